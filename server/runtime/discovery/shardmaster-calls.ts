// How a group's replica sends requests to the shardmasters, authenticated by the peer token.

import type { GroupReply } from '../../base/machine.ts'
import type { Transport } from '../../network/transport.ts'
import { poll } from '../../process/poll.ts'
import { possibleReplicas } from '../../shardkv/config/possible-replicas.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'

export type ShardmasterTransport = Transport<ShardmasterRequest, ShardmasterReply | GroupReply>

/** How long `callLeader` keeps trying, which is long enough for an election. */
const LEADER_MS = 4_000
const RETRY_MS = 100
const RETRIED: ReadonlySet<string> = new Set(['notLeader', 'overloaded', 'unknown'])

/**
 * Calls all shardmasters at once, so that an unresponsive one costs no time. Null if no leader
 * responded. The request must be safe to repeat.
 */
export function callLeader(
  masters: Pick<ShardmasterTransport, 'call'>,
  request: ShardmasterRequest,
): Promise<ShardmasterReply | null> {
  const round = (): Promise<ShardmasterReply | null> => {
    const attempts = possibleReplicas(0).map(async address => {
      const reply = await masters.call(address, request, LEADER_MS / 2)
      if (reply.type === 'unreachable' || RETRIED.has(reply.type)) throw new Error(reply.type)
      return reply
    })
    return Promise.any(attempts).catch(() => null)
  }
  return poll(round, Boolean, { intervalMs: RETRY_MS, timeoutMs: LEADER_MS })
}
