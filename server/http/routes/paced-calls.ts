// Marks the lists and writes of a request as bulk work, which their leaders then pace
// (shardkv/paced-requests.ts).

import { PACED_WAIT_MS_MAX } from '../../base/limits.ts'
import { PACED_KINDS, type PacedKind } from '../../shardkv/kv/operation.ts'
import type { Exchange } from '../exchange.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

/** Parses `Shardglass-Paced`. Another value, as from a later release, asks for no pacing. */
export function pacedKindOf(exchange: Exchange): PacedKind | undefined {
  const header = exchange.header('shardglass-paced')
  return PACED_KINDS.find(kind => kind === header)
}

/** The options with a gateway that marks its calls, unless they have too little time to wait. */
export function paced(
  options: KvRoutesOptions,
  pacedAs: PacedKind | undefined,
  deadlineMs: number,
): KvRoutesOptions {
  if (pacedAs === undefined || deadlineMs < 2 * PACED_WAIT_MS_MAX) return options
  const { gateway } = options
  const call: typeof gateway.call = (request, routing) => {
    const takesMark =
      request.type === 'list' || request.type === 'write' || request.type === 'writes'
    return gateway.call(takesMark ? { ...request, pacedAs } : request, routing)
  }
  return { ...options, gateway: { ...gateway, call } }
}
