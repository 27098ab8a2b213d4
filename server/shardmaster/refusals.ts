// The replies to a request that this replica cannot take.

import type { MachineContext, Taken } from '../base/machine.ts'
import type { ShardmasterReply } from './operation.ts'

type Context = MachineContext<ShardmasterReply>

/**
 * Replies `notLeader`, so the request had no effect. A leader with no configuration does so too.
 */
export function refuseAsFollower(id: number, context: Context): void {
  const leader = context.isLeader ? null : context.leader
  context.reply(id, { type: 'notLeader', leader })
}

/** Rejects the request if the replica did not accept its proposal or read. */
export function refuseUnlessTaken(id: number, taken: Taken, context: Context): void {
  if (taken === 'overloaded') context.reply(id, { type: 'overloaded' })
  if (taken === 'notLeader') refuseAsFollower(id, context)
}
