// Reports the group's configurations and shards to shardmasters that are rebuilding their state
// (shardmaster/rebuild/). A leader reports when they answer its configuration poll with a `survey`
// message. A leaderless group does not poll, and so gets no survey. Its replicas report on their
// own; otherwise a cluster that lost the majority of both the group and the shardmasters could not
// be repaired.

import { nextMultiple } from '../../base/cadence.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type { GroupReport, ReportedShard, Reservation } from '../../shardmaster/rebuild/messages.ts'
import { isAwaited, isFrozenForHandoff, isWhole, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { possibleReplicas } from './possible-replicas.ts'

type Context = MachineContext<ShardkvReply>

const SURVEYED_MICROS = 300_000
const LEADERLESS_MICROS = 2_000_000

export class Reporter {
  wakeAt = 0
  private readonly state: GroupState
  private readonly newest: () => Config | null
  private isSurveyed = false
  private wasLeaderless = false
  /** The highest configuration number that a survey has asked this group to reserve. */
  private wanted: Reservation | null = null
  private sentAt = Number.NEGATIVE_INFINITY

  /** `newest` returns the newest configuration that was received, adopted or not. */
  constructor(state: GroupState, newest: () => Config | null) {
    this.state = state
    this.newest = newest
  }

  /** Schedules a report in response to a survey. Called only on the leader. */
  onSurvey(reservation: Reservation | null): void {
    this.isSurveyed = true
    if ((reservation?.num ?? 0) > (this.wanted?.num ?? 0)) this.wanted = reservation
    this.wakeAt = Math.min(this.wakeAt, Math.max(0, this.sentAt + SURVEYED_MICROS))
  }

  /**
   * Schedules a report if a shardmaster, whose newest configuration is `latest`, lacks the members
   * configuration. A new leader's polls name only the adopted one, and would not reveal that loss.
   */
  onConfigs(latest: number): void {
    if (latest < (this.state.membersAhead?.num ?? 0)) this.onSurvey(null)
  }

  tick(context: Context): void {
    const { now, isLeader, leaderSilentMicros, life } = context
    if (now.micros < this.wakeAt) return
    // Two checks in a row stay apart, so that a stall of this process cannot pass for both.
    this.wakeAt = nextMultiple(now.micros + LEADERLESS_MICROS / 2, LEADERLESS_MICROS)
    const isLeaderless = leaderSilentMicros >= LEADERLESS_MICROS && this.state.config !== null
    const isDue = isLeader ? this.isSurveyed : isLeaderless && this.wasLeaderless
    this.wasLeaderless = isLeaderless
    this.isSurveyed = false
    if (!isDue || life === null) return
    if (isLeader) this.reserve(context)
    this.sentAt = now.micros
    context.send(possibleReplicas(0), { type: 'groupReport', ...this.report(life, context) })
  }

  private reserve({ propose }: Context): void {
    const { wanted } = this
    if (wanted === null || wanted.num <= (this.state.rebase.reservation?.num ?? 0)) return
    propose(encodeCommand({ type: 'rebase', step: { type: 'reserve', ...wanted } }), null)
  }

  private report(formation: string, { isLeader, rules }: Context): GroupReport {
    const { config, membersConfig, shards, servers, rebase, recovery } = this.state
    const received = this.newest()
    const newest = (membersConfig?.num ?? -1) > (received?.num ?? -1) ? membersConfig : received
    const isAhead = config !== null && newest !== null && newest.num > config.num
    return {
      formation,
      isLeader: isLeader && !recovery.isFenced,
      rules: rules.current.number,
      configs: config === null ? [] : [config, ...(isAhead ? [newest] : [])],
      recoveredIn: recovery.config,
      reservation: rebase.reservation,
      shards: [...shards].map(([shard, record]) => {
        const { gid: peer, config, installed, keys } = record
        return { shard, state: stateOf(record), peer, config, installed, keys }
      }),
      servers: Object.fromEntries(servers),
    }
  }
}

function stateOf(record: ShardState): ReportedShard['state'] {
  if (isFrozenForHandoff(record) && record.cancelled === 'no') return 'frozen'
  if (isWhole(record)) return 'held'
  return isAwaited(record) ? 'awaited' : 'gone'
}
