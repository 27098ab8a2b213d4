// How a group's replica asks the shardmasters as a client of theirs, with its own credential.

import type { GroupReply } from '../../base/machine.ts'
import { type PeerTokens, Transport } from '../../network/transport.ts'
import { shardmasterCalls } from '../../shardmaster/calls.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { PeerLines } from '../../telemetry/logs/peer-lines.ts'
import type { ShardkvOptions } from '../options.ts'

export type Masters = Transport<ShardmasterRequest, ShardmasterReply | GroupReply>

export type Asker = {
  readonly options: ShardkvOptions
  readonly incarnation: string
  readonly peerTokens: PeerTokens
  readonly peerLines: PeerLines
  /** Base URL of a shardmaster. */
  readonly urlOf: (replica: number) => string | null
}

export function openMasters({
  options,
  incarnation,
  peerTokens,
  peerLines,
  urlOf,
}: Asker): Masters {
  const { gid, replica, cluster } = options
  return new Transport<ShardmasterRequest, ShardmasterReply | GroupReply>({
    self: { gid, replica, incarnation },
    cluster,
    peerTokens,
    mode: 'post',
    calls: shardmasterCalls,
    resolve: address => urlOf(address.replica),
    onMessage: () => undefined, // it only asks
    onCall: () => undefined,
    onNote: peerLines.onNote,
  })
}
