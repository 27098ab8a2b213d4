// Acts on the shardmasters' decision to recover this group. Runs on the group's leader.
//
// The surviving replica's log may lack its last entries, which may have handed shards over. So the
// replica suspends all shards (stops serving them), and then adopts the configurations that it has
// missed, in order. The lost entries are older than the decision. A shard that stays in the group
// up to the decision therefore exists nowhere else, and is resumed at once. Every other shard
// repeats its handoffs, and locator.ts ends those that cannot be repeated.

import type { MachineContext } from '../../base/machine.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import { mayResume } from './apply.ts'
import { HANDOFFS_MAX } from './messages.ts'
import type { RecoveryStep } from './step.ts'

type Context = Pick<MachineContext<never>, 'propose' | 'rules' | 'life'>

/** What the leader has received from the shardmasters. */
export type KnownConfigs = {
  /** The configurations after the adopted one, in order. */
  readonly pending: readonly Config[]
  /** The number of the newest configuration, adopted or not. */
  readonly known: number
  /** A recovery has replaced this log by another. */
  readonly isSuperseded: boolean
}

export class Reconciler {
  private readonly state: GroupState
  private readonly configs: KnownConfigs
  private isProposed = false

  constructor(state: GroupState, configs: KnownConfigs) {
    this.state = state
    this.configs = configs
  }

  /** Allows the next proposal. Called when a step was applied, or the leadership has changed. */
  clear(): void {
    this.isProposed = false
  }

  /**
   * Whether handoffs may run. They may not if a recovery has replaced this log (`isFenced`), or
   * while the group lacks a configuration that may have cancelled a move.
   */
  get mayHandOver(): boolean {
    const { isFenced, config } = this.state.recovery
    return !isFenced && this.configs.known >= config
  }

  tick(context: Context): void {
    if (this.isProposed) return
    const step = this.decisionStep(context) ?? this.resumeStep()
    if (step === null) return
    this.isProposed = context.propose(encodeCommand({ type: 'recovery', step }), null) === 'taken'
  }

  private decisionStep({ life }: Context): RecoveryStep | null {
    const { state, configs } = this
    const decision = configs.pending.findLast(config => isNewRecovery(state, config))
    if (decision?.cause.op === 'recover' && decision.cause.formation === life) {
      return { type: 'begin', config: decision.num, epoch: decision.epoch ?? 0 }
    }
    // A group without a configuration may be a new one under a gid that was used before.
    const isReplaced = configs.isSuperseded || (decision !== undefined && state.config !== null)
    return isReplaced && !state.recovery.isFenced ? { type: 'fence' } : null
  }

  private resumeStep(): RecoveryStep | null {
    const { state } = this
    if (state.suspended.size === 0 || !this.mayHandOver) return null
    const { pending } = this.configs
    const end = pending.findIndex(({ num }) => num >= state.recovery.config)
    const missed = state.isReplaying ? pending.slice(0, end + 1) : []
    const stays = (shard: number) => missed.every(({ shards }) => shards[shard] === state.gid)
    const shards = [...state.suspended].filter(shard => mayResume(state, shard) && stays(shard))
    return shards.length === 0 ? null : { type: 'resume', shards: shards.slice(0, HANDOFFS_MAX) }
  }
}

/** Whether the configuration decides a recovery of this group that its log has not begun. */
export function isNewRecovery({ gid, recovery }: GroupState, { num, cause }: Config): boolean {
  return cause.op === 'recover' && cause.gid === gid && num > recovery.config
}
