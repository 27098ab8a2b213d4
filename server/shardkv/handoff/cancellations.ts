// Cancels moves, on the source's leader. The source first logs a `cancel` command, after which it
// never hands the shard over in that move. It then reports the cancellation to the shardmasters
// until a configuration records it (shardmaster/changes/cancel.ts). The source acts on all known
// configurations, adopted or not, because the move itself may block their adoption.

import { CANCEL_SHARDS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { type CancelledHandoff, selectionOf } from '../../shardmaster/changes/cancel.ts'
import { isPresent } from '../../shardmaster/changes/change.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import { isOutgoing, isSending, isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import type { ShardkvMessage } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { voidedIn } from './voided-moves.ts'

type Context = MachineContext<ShardkvReply>
type Cancel = Extract<Command, { type: 'cancel' }>
type Response = Extract<ShardkvMessage, { type: 'receiveShardReply' }>
type Request = { readonly force: boolean; readonly selects: ReturnType<typeof selectionOf> }

/**
 * A move that a later configuration has superseded is cancelled after this many timeouts without
 * progress, which is longer than an election.
 */
const STALL_TIMEOUTS = 15
const NEVER = Number.POSITIVE_INFINITY

export class Cancellations {
  /** When `tick` has something to do next, µs. */
  wakeAt = NEVER
  private readonly state: GroupState
  /** Destination → when it last made progress, or else when the wait for it began, µs. */
  private readonly progressAt = new Map<number, number>()
  /** Destination → a configuration whose moves it will never accept. */
  private readonly rejected = new Map<number, number>()
  /** How many `cancel` commands are proposed and not yet applied. */
  private queued = 0
  /** The last report: the newest configuration known then, and its time in µs. */
  private reported = { base: -1, at: 0 }

  constructor(state: GroupState) {
    this.state = state
  }

  clear(): void {
    this.progressAt.clear()
    this.rejected.clear()
    this.queued = 0
    this.wakeAt = NEVER
  }

  onResponse(gid: number, { shard, config, result }: Response, micros: number): void {
    const record = this.state.shard(shard)
    if (!isSending(record) || record.config !== config || record.gid !== gid) return
    if (result.type === 'notLeader') return
    if (result.type !== 'notReady') this.progressAt.set(gid, micros)
    else if (result.isUnexpected === true) this.rejected.set(gid, config)
  }

  onApplied(): void {
    this.queued = Math.max(0, this.queued - 1)
  }

  /**
   * Proposes or reports the cancellations that are due. `coming` holds the configurations after the
   * adopted one. Returns true if adopting the next one must wait, because adoption forgets its
   * cancel request.
   */
  tick(coming: ReadonlyMap<number, Config>, context: Context): boolean {
    this.wakeAt = NEVER
    const { config, moving } = this.state
    if (config === null || moving.size + this.progressAt.size === 0) return false
    if (this.state.recovery.isFenced) return false
    if (this.queued > 0) return true
    const later = [...coming.values()].filter(({ num }) => num > config.num)
    const due = this.due(config, later, context)
    for (const command of due.slice(0, CANCEL_SHARDS_MAX)) {
      if (context.propose(encodeCommand(command), null) === 'taken') this.queued += 1
    }
    if (due.length === 0) this.report(config, later, context)
    return due.length > 0
  }

  private due(adopted: Config, later: readonly Config[], context: Context): readonly Cancel[] {
    const sending = [...this.state.moving].filter(shard => isSending(this.state.shard(shard)))
    const stalled = this.stalled(
      new Set(sending.map(shard => this.state.shard(shard).gid)),
      context,
    )
    // Skip requests from before a forced recovery: the log entries that were lost acted on them.
    const requests = requestsIn(later.filter(({ num }) => num > this.state.recovery.config))
    const recorded = voidedIn(adopted.num, later)
    if (stalled.size + requests.length + recorded.size === 0) return []
    const known = [adopted, ...later]
    const isMember = isPresent(later.at(-1) ?? adopted, this.state.gid)
    return sending.flatMap(shard => {
      const record = this.state.shard(shard)
      const { config, gid: to } = record
      const isReassigned = known.some(({ shards }) => shards[shard] !== to)
      const matching = requests.filter(({ selects }) => selects(shard, to))
      const isRecorded = recorded.has(shard) && voidedIn(config, later).has(shard)
      const isForced = isRecorded || matching.some(({ force }) => force)
      // A group that has left cannot keep the shard: the same move would begin again.
      const isRequested = matching.length > 0 && (isMember || isReassigned || isForced)
      const isPointless = stalled.has(to) && (isReassigned || this.rejected.get(to) === config)
      const isDue = (isRequested || isPointless || isRecorded) && (isServed(record) || isForced)
      return isDue ? [{ type: 'cancel', config, shard, isRequested, isForced } as const] : []
    })
  }

  /** The destinations that have made no progress for `STALL_TIMEOUTS`. */
  private stalled(destinations: ReadonlySet<number>, context: Context): ReadonlySet<number> {
    const { micros } = context.now
    for (const gid of this.progressAt.keys())
      if (!destinations.has(gid)) this.progressAt.delete(gid)
    const stalled = new Set<number>()
    for (const gid of destinations) {
      const since = this.progressAt.get(gid) ?? micros
      this.progressAt.set(gid, since)
      const stallsAt = since + this.state.handoffTimeout.micros(context, STALL_TIMEOUTS)
      if (micros >= stallsAt) stalled.add(gid)
      else this.wakeAt = Math.min(this.wakeAt, stallsAt)
    }
    return stalled
  }

  private report(adopted: Config, later: readonly Config[], context: Context): void {
    const { now, send } = context
    const handoffs = this.unrecorded(adopted, later)
    if (handoffs.length === 0) return
    const { num: base } = later.at(-1) ?? adopted
    const pause = this.state.handoffTimeout.micros(context)
    if (base !== this.reported.base || now.micros >= this.reported.at + pause) {
      this.reported = { base, at: now.micros }
      send(possibleReplicas(0), { type: 'movesCancelled', base, handoffs })
    }
    this.wakeAt = Math.min(this.wakeAt, this.reported.at + pause)
  }

  private unrecorded(adopted: Config, later: readonly Config[]): readonly CancelledHandoff[] {
    const recorded = voidedIn(adopted.num, later)
    const handoffs: CancelledHandoff[] = []
    for (const shard of this.state.moving) {
      const record = this.state.shard(shard)
      const { config, gid: to, cancelled } = record
      if (!isOutgoing(record) || cancelled === 'no' || recorded.has(shard)) continue
      handoffs.push({ shard, config, to, isRequested: cancelled === 'requested' })
    }
    return handoffs.slice(0, CANCEL_SHARDS_MAX)
  }
}

function requestsIn(configs: readonly Config[]): readonly Request[] {
  return configs.flatMap(({ cause }) =>
    cause.op === 'cancel' ? [{ force: cause.force, selects: selectionOf(cause) }] : [],
  )
}
