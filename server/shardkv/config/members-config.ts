// The *members configuration*: the one from which a group takes seats and addresses, its own and
// those of other groups. A group adopts configurations in order, and a move may hold the next one up
// for hours. From cluster version 5 on, the leader then logs the newest configuration for its
// members alone. No shard changes its owner by it, and adopting an older one does not revert it.
//
// The whole configuration is stored, so that shardmasters that lose their history can be rebuilt
// from it (reporter.ts). Its number rises, except that a rebuilt configuration always replaces it.

import { assert } from '../../base/assert.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import type { StoreTransaction } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { applyDelta, deltaBetween, isBaseOf } from '../../shardmaster/config/delta.ts'
import { isNewRecovery } from '../recovery/reconciler.ts'
import type { GroupState } from '../state.ts'
import type { Command } from '../wire/command.ts'

type MembersCommand = Extract<Command, { type: 'membersConfig' | 'membersDelta' }>

/**
 * The command that makes the last of `pending` the members configuration; null if none is due.
 * `pending` holds the configurations after the adopted one, in order.
 */
export function membersCommandOf(
  state: GroupState,
  pending: readonly Config[],
  rules: Rules,
): MembersCommand | null {
  const config = pending.at(-1)
  if (config === undefined || !canTakeMembers(state, config, rules)) return null
  // A recovery may have replaced this log, which must then not attract the group's new learners.
  if (pending.some(next => isNewRecovery(state, next))) return null
  // A rebuilt configuration waits for no move, and its adoption would undo the command.
  if (pending[0]?.cause.op === 'rebuild') return null
  const delta = deltaBetween(state.membersConfig, config)
  return delta === null ? { type: 'membersConfig', config } : { type: 'membersDelta', delta }
}

/** Applies the command. An outdated one, as from an earlier leader, has no effect. */
export function applyMembersCommand(
  state: GroupState,
  command: MembersCommand,
  { applied, transaction }: { readonly applied: Applied; readonly transaction: StoreTransaction },
  { event, isLeader }: Pick<MachineContext<never>, 'event' | 'isLeader'>,
): void {
  const config = configIn(command, state.membersConfig)
  if (config === null || !canTakeMembers(state, config, applied.rules)) return
  state.setMembersConfig(config, transaction)
  const { slot, wallMs: loggedMs } = applied
  const adopted = state.config?.num ?? 0
  event({ type: 'membersConfigLogged', config: config.num, adopted, slot, loggedMs, isLeader })
}

/** A group's first configuration waits for no move, so a group without one takes no members. */
function canTakeMembers(
  { membersConfig, recovery }: GroupState,
  config: Config,
  rules: Rules,
): boolean {
  if (!rules.separatesMembers || recovery.isFenced || !canLogCause(config, rules)) return false
  return membersConfig !== null && config.num > membersConfig.num
}

/** A replica of an earlier release could not decode the configuration's cause. */
export function canLogCause({ cause }: Config, { recordsRollbacks }: Rules): boolean {
  return recordsRollbacks || cause.op !== 'rollback'
}

/** Null for a delta from another configuration than `base`. */
function configIn(command: MembersCommand, base: Config | null): Config | null {
  if (command.type === 'membersConfig') return command.config
  if (!isBaseOf(base, command.delta)) return null
  const config = applyDelta(base, command.delta)
  assert(config !== null, "a replica's members configuration equals that of its leader")
  return config
}
