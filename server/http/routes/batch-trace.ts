// Builds the span summary of a batch: the group, attempts and slot of its slowest request, or the
// group and error of the first operation that was not served.

import type { ByteString } from '../../base/bytes.ts'
import type { ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import type { Outcome } from '../gateway/gateway.ts'
import { KEYLESS, type RequestSummary } from '../request-trace.ts'
import type { KeyLocation } from './kv-replies.ts'

/** One gateway request of the batch. */
type Part = {
  readonly request: ShardkvRequest
  readonly outcome: Outcome<ShardkvReply>
  readonly sentAt: number
  readonly tookMs: number
}

export class BatchTrace {
  /** The key and error code of the first operation that was not served. */
  unserved: { readonly key: ByteString; readonly code: string } | null = null
  private readonly startedAt = performance.now()
  private slowest: Part | null = null

  onOutcome(request: ShardkvRequest, outcome: Outcome<ShardkvReply>, sentAt: number): void {
    const tookMs = performance.now() - sentAt
    if (tookMs >= (this.slowest?.tookMs ?? 0)) this.slowest = { request, outcome, sentAt, tookMs }
  }

  summary(
    ops: readonly { readonly key: ByteString }[],
    describe: (key: ByteString) => KeyLocation,
  ): Omit<RequestSummary, 'op' | 'outcome'> {
    const { slowest, unserved } = this
    const slowGid = slowest && describe(firstKey(slowest.request)).group
    const gid = unserved === null ? slowGid : describe(unserved.key).group
    const keys = () => ops.map(({ key }) => ({ key, shard: describe(key).shard }))
    const common = { ...KEYLESS, gid, keys, reason: unserved?.code }
    if (slowest === null || gid !== slowGid) return { ...common, attempts: [], tries: 1 }
    const { reply, attempts, tries } = slowest.outcome
    const first = reply?.type === 'each' ? reply.replies[0] : reply
    const offsetMs = slowest.sentAt - this.startedAt
    return {
      ...common,
      slot: first && 'slot' in first ? first.slot : null,
      read: ['get', 'gets'].includes(slowest.request.type) ? 'linearizable' : null,
      attempts: attempts.map(attempt => ({ ...attempt, afterMs: attempt.afterMs + offsetMs })),
      tries,
    }
  }
}

function firstKey(request: ShardkvRequest): ByteString {
  if (request.type === 'writes') return request.writes[0]?.key ?? ''
  if (request.type === 'gets') return request.keys[0] ?? ''
  return request.type === 'get' || request.type === 'write' ? request.key : ''
}
