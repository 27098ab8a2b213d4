// What the requests of a shardkv node cost, and which of them pass through admission. Watches,
// backups and restores have limits of their own, and a stale read is as cheap as its refusal.

import { bytesOf, type ShardkvRequest, type Write } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import type { AdmissionPolicy } from './admission.ts'

/** A batch counts as hot by its first keys. In a larger one, a hot key is little of the work. */
const BATCH_KEYS_TRACKED = 16
/** A transaction prepares and finishes each key in separate log commands. */
const TRANSACTION_FACTOR = 3
/** A scan reads this many keys in about the time of one get. */
const LISTED_KEYS_PER_COST = 8

export const SHARDKV_ADMISSION: AdmissionPolicy<ShardkvRequest, ShardkvReply> = {
  kindOf(request) {
    switch (request.type) {
      case 'write':
      case 'writes':
        return 'write'
      case 'get':
        return request.consistency === 'stale' ? null : 'read'
      case 'gets':
      case 'list':
        return 'read'
      case 'atomic':
        return 'transaction'
      default:
        return null
    }
  },

  costOf(request) {
    switch (request.type) {
      case 'write':
        return 2 + (bytesOf(request.write).length >> 10)
      case 'writes':
        return costOfWrites(request.writes)
      case 'atomic':
        return TRANSACTION_FACTOR * costOfWrites(request.items)
      case 'gets':
        return 1 + request.keys.length
      case 'list':
        return 1 + Math.ceil(request.limit / LISTED_KEYS_PER_COST)
      default:
        return 2
    }
  },

  keysOf(request) {
    switch (request.type) {
      case 'get':
      case 'write':
        return [request.key]
      case 'gets':
        return request.keys.slice(0, BATCH_KEYS_TRACKED)
      case 'writes':
        return request.writes.slice(0, BATCH_KEYS_TRACKED).map(({ key }) => key)
      case 'atomic':
        return request.items.map(({ key }) => key)
      default:
        return []
    }
  },

  refusal: retryAfterMs => ({ type: 'overloaded', retryAfterMs }),
  full: { type: 'overloaded' },
}

function costOfWrites(writes: readonly { readonly write: Write | null }[]): number {
  let bytes = 0
  for (const { write } of writes) if (write !== null) bytes += bytesOf(write).length
  return 1 + writes.length + (bytes >> 10)
}
