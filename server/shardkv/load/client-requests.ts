// Decides which requests and log commands the host's pacer (base/pacer.ts) counts as clients.

import type { Applied, MachineContext } from '../../base/machine.ts'
import type { ShardkvRequest } from '../kv/operation.ts'

type Context = MachineContext<unknown>

/** A transaction locks its keys in other groups, and then logs its decision. */
const TRANSACTION_ROUNDS = 3
/** No client waits for an older command: the follower is replaying its log, or catching up. */
const RECENT_MS = 1_000
/** The log does not mark the batches of deletes and restores, so a follower goes by their size. */
const BULK_WRITES_MIN = 100

/** Times a client's request, unless this replica only redirects it. */
export function timeClient(id: number, request: ShardkvRequest, context: Context): void {
  if (context.isLeader) context.timeRequest(id, request.type === 'atomic' ? TRANSACTION_ROUNDS : 1)
  else if (request.type === 'get' && request.consistency === 'stale') context.timeRequest(id, 0)
}

/** Counts a client's write on a follower, whose vote for it had to wait for the thread. */
export function countFollowed({ wallMs }: Applied, context: Context, writes = 1): void {
  if (context.isLeader || writes >= BULK_WRITES_MIN) return
  const { pacer, now } = context
  if (Math.abs(now.wallMs - wallMs) > RECENT_MS) return
  pacer.onRequest(pacer.isActive(now.micros) ? pacer.threadLagMicros : null, now.micros)
}
