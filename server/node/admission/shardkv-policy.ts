// What the requests of a shardkv node cost, and which of them pass through admission. Watches, sizes,
// backups and restores have limits of their own, and a stale read is as cheap as its refusal.

import { LIST_KEYS_MAX } from '../../base/limits.ts'
import {
  asksForSizes,
  bytesOf,
  type ShardkvRequest,
  ttlOf,
  type Write,
  type WriteRequest,
} from '../../shardkv/kv/operation.ts'
import type { SnapshotStep } from '../../shardkv/snapshot/protocol.ts'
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
        return 'read'
      case 'list':
        return asksForSizes(request) ? null : 'read'
      case 'snapshot':
        // Only the scan queues: paused writers may be waiting for the later steps.
        return request.step.op === 'poll' && request.step.after?.scan !== null ? 'read' : null
      case 'atomic':
        return 'transaction'
      case 'keyspace':
        if (request.kind === 'poll') return null
        return request.kind === 'read' ? 'read' : 'write'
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
      case 'keyspace':
        return 1 + request.count + (request.calls.length >> 10)
      case 'snapshot':
        return 1 + Math.ceil(keysScannedBy(request.step) / LISTED_KEYS_PER_COST)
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

  // A front has one batch of renewals in flight for each token.
  goesFirst: request => request.type === 'keyspace' && request.kind === 'renew',

  isRenewal(request) {
    if (request.type === 'writes') return request.writes.every(isRenewal)
    return request.type === 'write' && isRenewal(request)
  },

  refusal: retryAfterMs => ({ type: 'overloaded', retryAfterMs }),
  full: { type: 'overloaded' },
}

/**
 * The policy of a node that forwards. Transactions and snapshot reads bypass it: they often wait for
 * locks, which only the leader can tell from a backlog.
 */
export const FORWARDING_ADMISSION: AdmissionPolicy<ShardkvRequest, ShardkvReply> = {
  ...SHARDKV_ADMISSION,
  kindOf: request =>
    request.type === 'atomic' || request.type === 'snapshot'
      ? null
      : SHARDKV_ADMISSION.kindOf(request),
}

/** A lock is taken and renewed by conditional writes with a TTL. A cache's puts have no condition. */
function isRenewal({ write, condition }: Pick<WriteRequest, 'write' | 'condition'>): boolean {
  return write.op === 'touch' || (ttlOf(write) > 0 && condition.type !== 'none')
}

/** The size of a range is unknown, so it counts as a full page of a list. */
function keysScannedBy(step: SnapshotStep): number {
  const selection = step.op === 'poll' ? step.selection : null
  return selection?.type === 'keys' ? selection.keys.length : LIST_KEYS_MAX
}

function costOfWrites(writes: readonly { readonly write: Write | null }[]): number {
  let bytes = 0
  for (const { write } of writes) if (write !== null) bytes += bytesOf(write).length
  return 1 + writes.length + (bytes >> 10)
}
