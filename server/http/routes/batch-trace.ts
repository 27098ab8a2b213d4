// Builds the span summary of a batch: the group, attempts and slot of its slowest request, or the
// group and error of the first operation that was not served. Each sampled caller of a shared batch
// gets the same for its own operations.

import type { ByteString } from '../../base/bytes.ts'
import { formatCallers } from '../../client/trace/callers.ts'
import type { ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import type { Outcome } from '../gateway/gateway.ts'
import { type CallSummary, KEYLESS, type RequestSummary } from '../request-trace.ts'
import type { BatchCaller } from '../spans/sampled-calls.ts'
import type { KeyLocation } from './kv-replies.ts'

/** One gateway request of the batch. `position` is that of the first operation of interest in it. */
type Part = {
  readonly request: ShardkvRequest
  readonly position: number
  readonly outcome: Outcome<ShardkvReply>
  readonly afterMs: number
  readonly tookMs: number
}

type OpProblem = { readonly key: ByteString; readonly code: string; readonly status: number }
type Ops = readonly { readonly name: string; readonly key: ByteString }[]
type Describe = (key: ByteString) => KeyLocation
type Call = { readonly caller: BatchCaller; readonly progress: Progress }

export class BatchTrace {
  private readonly startedAt = performance.now()
  private readonly whole = new Progress()
  private readonly calls: readonly Call[]
  /** An operation's index → its call, if that is sampled. */
  private readonly callAt: Call[] = []

  constructor(callers: readonly BatchCaller[]) {
    this.calls = callers.map(caller => ({ caller, progress: new Progress() }))
    for (const call of this.calls) {
      const { first, count } = call.caller
      for (let index = first; index < first + count; index++) this.callAt[index] = call
    }
  }

  /** The trace contexts of these operations, for the leader. Null if the batch names no callers. */
  callersOf(indexes: () => readonly number[]): string | null {
    if (this.calls.length === 0) return null
    return formatCallers(indexes().map(index => this.callAt[index]?.caller.childTrace ?? null))
  }

  onOutcome(
    request: ShardkvRequest,
    outcome: Outcome<ShardkvReply>,
    sentAt: number,
    indexes: () => readonly number[],
  ): void {
    const tookMs = performance.now() - sentAt
    const part = { request, position: 0, outcome, afterMs: sentAt - this.startedAt, tookMs }
    this.whole.onPart(part)
    if (this.calls.length === 0) return
    for (const [position, index] of indexes().entries()) {
      const call = this.callAt[index]
      // A lone operation is described by its last request, which has its result.
      call?.progress.onPart({ ...part, position }, call.caller.count === 1)
    }
  }

  onProblem(index: number, problem: OpProblem): void {
    this.whole.onProblem(problem)
    this.callAt[index]?.progress.onProblem(problem)
  }

  /** `refusal` is set if admission refused the whole batch. */
  summary(ops: Ops, describe: Describe, refusal: { readonly code: string } | null): RequestSummary {
    const refused = refusal && { outcome: refusal.code, isFailed: true }
    const calls = this.calls.map(call => ({ ...callSummary(call, ops, describe), ...refused }))
    return { ...this.whole.summary(ops, describe), ...refused, calls }
  }
}

/** What has happened to some operations of a batch. */
class Progress {
  isFailed = false
  /** The code of the last problem, which may be an expected one. */
  code: string | null = null
  /** The first operation that was not served. */
  private unserved: OpProblem | null = null
  private slowest: Part | null = null

  onPart(part: Part, isDecisive = false): void {
    if (isDecisive || part.tookMs >= (this.slowest?.tookMs ?? 0)) this.slowest = part
  }

  onProblem(problem: OpProblem): void {
    const { code, status } = problem
    this.code = code
    if (status >= 500 || status === 421) this.unserved ??= problem
    if (status >= 500 && code !== 'key-locked') this.isFailed = true
  }

  summary(ops: Ops, describe: Describe): RequestSummary {
    const { slowest, unserved } = this
    const slowGid = slowest && describe(keyOf(slowest)).group
    const gid = unserved === null ? slowGid : describe(unserved.key).group
    const common = {
      ...KEYLESS,
      op: 'batch',
      outcome: this.isFailed ? 'partial' : 'ok',
      operations: ops.length,
      gid,
      keys: () => ops.map(({ key }) => ({ key, shard: describe(key).shard })),
      reason: unserved?.code,
    }
    if (slowest === null || gid !== slowGid) return { ...common, attempts: [], tries: 1 }
    const { reply, attempts, tries } = slowest.outcome
    const own = reply?.type === 'each' ? reply.replies[slowest.position] : reply
    return {
      ...common,
      slot: own && 'slot' in own ? own.slot : null,
      read: ['get', 'gets'].includes(slowest.request.type) ? 'linearizable' : null,
      attempts: attempts.map(one => ({ ...one, afterMs: one.afterMs + slowest.afterMs })),
      tries,
    }
  }
}

/** A call of one operation is described as if it had been sent alone. */
function callSummary({ caller, progress }: Call, ops: Ops, describe: Describe): CallSummary {
  const own = ops.slice(caller.first, caller.first + caller.count)
  const summary = { ...progress.summary(own, describe), caller, isFailed: progress.isFailed }
  const [only] = own
  if (only === undefined || own.length > 1) return summary
  const { keys: _keys, operations: _operations, ...single } = summary
  const { shard, config } = describe(only.key)
  return { ...single, op: only.name, outcome: progress.code ?? 'ok', key: only.key, shard, config }
}

function keyOf({ request, position }: Part): ByteString {
  if (request.type === 'writes') return request.writes[position]?.key ?? ''
  if (request.type === 'gets') return request.keys[position] ?? ''
  return request.type === 'get' || request.type === 'write' ? request.key : ''
}
