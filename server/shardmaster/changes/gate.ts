// The leader's checks of a change before it enters the log, and the soft state that is logged with
// it. A person's change and a step of the controller (fleet/) pass the same checks.

import { ACTOR_LENGTH_MAX, CLIENT_ID_LENGTH_MAX, REASON_LENGTH_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { ReportedDisks } from '../balancer/disks.ts'
import { encodeCommand } from '../command.ts'
import { type Config, placesOf } from '../config/config.ts'
import { type ClusterIdentity, newIdentity } from '../config/identity.ts'
import type { AnyChange, ShardmasterReply, ShardmasterRequest } from '../operation.ts'
import type { Holdings } from '../polls/holdings.ts'
import type { Rebuild } from '../rebuild/rebuild.ts'
import type { RecoveryGuard } from '../recovery/guard.ts'
import { joinMustWait, RESTORE_IN_PROGRESS } from '../recovery/restore.ts'
import { refuseUnlessTaken } from '../refusals.ts'
import type { Upgrade } from '../upgrade.ts'
import { problemOf, whyIncomplete, whyNotYet } from './change.ts'
import type { ReportedSizes } from './sizes.ts'

type Context = MachineContext<ShardmasterReply>
type ChangeRequest = Extract<ShardmasterRequest, { type: 'change' }>

/** The components whose soft state decides whether a change is safe. */
export type Guards = {
  readonly rebuild: Rebuild
  readonly recovery: RecoveryGuard
  readonly holdings: Holdings
  readonly sizes: ReportedSizes
  readonly disks: ReportedDisks
  readonly upgrade: Upgrade
}

const CLIENT = new RegExp(`^[A-Za-z0-9._-]{1,${CLIENT_ID_LENGTH_MAX}}$`)

/** Proposes a person's change, or rejects it. */
export function proposeChange(
  id: number,
  request: ChangeRequest,
  latest: Config,
  guards: Guards,
  context: Context,
): void {
  const detail = problemOfRequest(request)
  const refusal: ShardmasterReply | null =
    detail === null
      ? refusalOfChange(request.change, latest, guards, context)
      : { type: 'refused', kind: 'bad-request', detail, latest: latest.num }
  if (refusal !== null) return context.reply(id, refusal)
  const { op } = request.change
  const lastLeaveKeys = op === 'leave' ? guards.sizes.keys() : null
  const isSettled = op === 'join' && guards.sizes.isSettled(latest)
  const identity = identityToPropose(latest, guards, context)
  const command = { ...request, lastLeaveKeys, isSettled, ...(identity && { identity }) }
  refuseUnlessTaken(id, context.propose(encodeCommand(command), id), context)
}

/** Why the change must not be proposed now; null if it may be. */
export function refusalOfChange(
  change: AnyChange,
  latest: Config,
  { rebuild, recovery, holdings }: Guards,
  context: Context,
): ShardmasterReply | null {
  const refused = (kind: 'bad-request' | 'conflict', detail: string | null) =>
    detail === null ? null : ({ type: 'refused', kind, detail, latest: latest.num } as const)
  const { current } = context.rules
  const mustWait = change.op === 'join' && joinMustWait(latest, change.gid)
  return (
    refused('bad-request', problemOf(change, latest.shards.length, current)) ??
    refused('bad-request', problemOfOwnAddresses(change, latest, context)) ??
    rebuild.refusal(context) ??
    refused('conflict', whyNotYet(change, current)) ??
    refused('conflict', holdings.objectionTo(change, context.now.micros)) ??
    recovery.refusal(change, latest, context) ??
    refused('conflict', mustWait ? RESTORE_IN_PROGRESS : null)
  )
}

/**
 * The identity to give the cluster with the next change; null if it has one already. Also null
 * while a group lags in the upgrade, since that group could not store it.
 */
export function identityToPropose(
  latest: Config,
  { upgrade }: Guards,
  context: Context,
): ClusterIdentity | null {
  if (latest.identity !== undefined || context.life === null) return null
  if (!upgrade.isEverywhere('hasIdentity', context)) return null
  return newIdentity(context.life, context.now.wallMs, latest.num === 0)
}

/**
 * Checks the shardmasters' first address change against their membership, since no configuration
 * lists them yet.
 */
function problemOfOwnAddresses(change: AnyChange, latest: Config, { rules }: Context) {
  if (change.op !== 'address' || change.gid !== 0 || placesOf(latest, 0) !== null) return null
  return whyIncomplete(0, rules.members().length, change.servers)
}

/** Why the session, condition, actor or reason of a request cannot be logged; null if all can. */
function problemOfRequest({ session, ifConfig, actor, reason }: ChangeRequest): string | null {
  if (!CLIENT.test(session.client)) {
    return `client must be 1 to ${CLIENT_ID_LENGTH_MAX} of A-Za-z0-9._-`
  }
  if (!isLoggable(session.number) || session.number < 1) return 'request number must be at least 1'
  if (!isLoggable(session.acked)) return 'acknowledged number must be at least 0'
  if (ifConfig !== null && !isLoggable(ifConfig)) return 'If-Match is not a configuration number'
  if (actor.length > ACTOR_LENGTH_MAX) return `actor: at most ${ACTOR_LENGTH_MAX} characters`
  const isTooLong = reason.length > REASON_LENGTH_MAX
  return isTooLong ? `reason: at most ${REASON_LENGTH_MAX} characters` : null
}

/**
 * Whether the log can encode the number. The largest safe integer is excluded, because some numbers
 * are encoded as n + 1.
 */
function isLoggable(value: number): boolean {
  return Number.isSafeInteger(value + 1) && Number.isInteger(value) && value >= 0
}
