// How a group's replica sends requests to the shardmasters, authenticated by the peer token.

import type { GroupReply } from '../../base/machine.ts'
import { type PeerNetwork, type PeerTokens, Transport } from '../../network/transport.ts'
import { poll } from '../../process/poll.ts'
import { possibleReplicas } from '../../shardkv/config/possible-replicas.ts'
import { shardmasterCalls } from '../../shardmaster/calls.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { PeerLines } from '../../telemetry/logs/peer-lines.ts'
import type { ShardkvOptions } from '../options.ts'

export type ShardmasterTransport = Transport<ShardmasterRequest, ShardmasterReply | GroupReply>

export type TransportOptions = {
  readonly options: Pick<ShardkvOptions, 'gid' | 'replica' | 'cluster'>
  readonly incarnation: string
  readonly network: PeerNetwork
  readonly startId: string
  readonly peerTokens: PeerTokens
  /** Logs changes in the state of peers. */
  readonly peerLines: PeerLines
  /** Base URL of a shardmaster. */
  readonly urlOf: (replica: number) => string | null
}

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

export function openShardmasters({
  options,
  incarnation,
  network,
  startId,
  peerTokens,
  peerLines,
  urlOf,
}: TransportOptions): ShardmasterTransport {
  const { gid, replica, cluster } = options
  return new Transport<ShardmasterRequest, ShardmasterReply | GroupReply>({
    self: { gid, replica, incarnation },
    start: startId,
    cluster,
    peerTokens,
    // A channel would be taken for that of the replica itself, and get its messages.
    mode: 'post',
    network,
    sharesPosts: true,
    calls: shardmasterCalls,
    resolve: address => urlOf(address.replica),
    onMessage: () => undefined, // this transport only sends requests
    onCall: () => undefined,
    onNote: peerLines.onNote,
  })
}
