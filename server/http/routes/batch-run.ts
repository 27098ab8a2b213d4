// Runs the operations of a batch concurrently, except that those on one key keep their order. The
// first operation on each key is sent together with the others for the same group, as one
// sub-batch, which costs little more than a single operation. An operation that gets no final reply
// that way is retried individually, under the same request number.

import { assert } from '../../base/assert.ts'
import { BATCH_BYTES_MAX } from '../../base/limits.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { RequestId } from '../../replica/session.ts'
import { bytesOf, type NumberedWrite, type ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { BatchResult } from '../../shardkv/wire/batch-form.ts'
import { isFinal, type KeyReply, type KeysReply, singleReply } from '../../shardkv/wire/reply.ts'
import { BATCH_RESPONSE_BYTES_MAX } from '../gate/bounds.ts'
import { TOO_MANY_WRITES } from '../gate/headers.ts'
import {
  forAttempt,
  type Problem,
  type ProblemCode,
  problem,
  problemBody,
  statusOf,
} from '../gate/problem.ts'
import type { BatchCaller } from '../spans/sampled-calls.ts'
import { BatchTrace } from './batch-trace.ts'
import type { BatchOp } from './kv-batch.ts'
import {
  countRun,
  decideShardkvRetry,
  type KvRoutesOptions,
  replyProblem,
  shedProblem,
} from './kv-replies.ts'

export type BatchSettings = {
  readonly isDirect: boolean
  readonly tokenName: string | undefined
  /** The deadline of the whole batch, in ms of `performance.now()`. */
  readonly deadlineAt: number
  /** When the node stops retrying rejections, on the same clock. Default: at the deadline. */
  readonly retriesEndAt?: number
  /** The first operation's id; the others follow consecutively. Null if no id could be assigned. */
  readonly session: RequestId | null
  /** The client sent an Idempotency-Key, so this may be a retry. */
  readonly hasKey: boolean
  /** The client takes one refusal for all operations, as every Clerk does. Others expect results. */
  readonly isRefusedWhole?: boolean
  /** The trace context of the whole batch, as in `Requester`. `batchCallers` take precedence. */
  readonly callers?: string | undefined
  readonly batchCallers?: readonly BatchCaller[]
}

/** An operation and its index in the batch. */
type IndexedOp = { readonly op: BatchOp; readonly index: number }

/** The operations on one key. */
type Chain = { readonly first: IndexedOp; readonly others: IndexedOp[] }

/** Chains whose first operations go in one request to the group believed to own their keys. */
type SubBatch = { readonly isRead: boolean; readonly chains: Chain[]; bytes: number }

/** The outcome of one gateway call. If `isDefinite` is false, it may still take effect. */
type CallResult<Reply> = { readonly reply: Reply | null; readonly isDefinite: boolean }

export class BatchRun {
  /** The results, in the order of the operations. */
  readonly results: BatchResult[] = []
  /** At least one operation failed with a 5xx problem other than `key-locked`. */
  isFailed = false
  /** At least one write got the stored result of an earlier attempt. */
  isReplayed = false
  /** The operations' problem codes, in order of completion; undefined: ok. */
  readonly codes = new Set<ProblemCode | undefined>()
  /** The problems of the operations that failed, in order of completion. */
  readonly problems: Problem[] = []
  readonly outcomes = { reads: 0, misses: 0, writes: 0, conflicts: 0 }
  /** Operation → its count. */
  readonly methods = new Map<string, number>()
  /** Set in place of the results if admission refused the whole batch. */
  refusal: Problem | null = null
  readonly trace: BatchTrace
  private readonly options: KvRoutesOptions
  private readonly settings: BatchSettings
  private valueBytes = 0
  private opCount = 0

  constructor(options: KvRoutesOptions, settings: BatchSettings) {
    this.options = options
    this.settings = settings
    this.trace = new BatchTrace(settings.batchCallers ?? [])
  }

  /** Resolves when every operation has its result. */
  async run(ops: readonly BatchOp[]): Promise<void> {
    this.opCount = ops.length
    const chains = new Map<string, Chain>()
    for (const [index, op] of ops.entries()) {
      const chain = chains.get(op.key)
      if (chain === undefined) chains.set(op.key, { first: { op, index }, others: [] })
      else chain.others.push({ op, index })
    }
    await Promise.all(
      this.subBatchesOf(chains.values()).map(subBatch => this.runSubBatch(subBatch)),
    )
  }

  /** The response has no room for further values. */
  private get isFull(): boolean {
    return this.valueBytes > BATCH_RESPONSE_BYTES_MAX
  }

  private subBatchesOf(chains: Iterable<Chain>): readonly SubBatch[] {
    const subBatches: SubBatch[] = []
    const open = new Map<number, SubBatch>()
    for (const chain of chains) {
      const { key, write } = chain.first.op
      const isRead = write === null
      const bytes = key.length + (isRead ? 0 : bytesOf(write).length)
      const group = this.options.describe(key).group * 2 + Number(isRead)
      const known = open.get(group)
      // Send puthash alone: several previous values might not fit in one reply.
      const isAlone = !isRead && OPERATIONS[write.op].returns === 'before'
      if (known !== undefined && !isAlone && known.bytes + bytes <= BATCH_BYTES_MAX) {
        known.chains.push(chain)
        known.bytes += bytes
        continue
      }
      const subBatch = { isRead, chains: [chain], bytes }
      subBatches.push(subBatch)
      if (!isAlone) open.set(group, subBatch)
    }
    return subBatches
  }

  /**
   * Sends a sub-batch, then runs what remains of its chains. `mayHaveRun` means that an earlier
   * attempt at these operations has an unknown outcome.
   */
  private async runSubBatch({ isRead, chains }: SubBatch, mayHaveRun = false): Promise<void> {
    const { isDirect, session } = this.settings
    const isAlone = chains.length === 1 || (isRead ? this.isFull : session === null)
    const { reply, isDefinite } = isAlone
      ? { reply: null, isDefinite: !mayHaveRun }
      : await this.call(this.requestOf(chains), mayHaveRun, () =>
          chains.map(({ first }) => first.index),
        )
    const shedMs = reply?.type === 'overloaded' ? reply.retryAfterMs : undefined
    if (shedMs !== undefined && isDefinite) return this.refuse(chains, shedProblem(shedMs))
    const isLast = !isAlone && (isDirect || shedMs !== undefined || this.isOver(reply))
    const running: Promise<void>[] = []
    const incoming: Chain[] = []
    const unread: Chain[] = []
    for (const [position, { first, others }] of chains.entries()) {
      const opReply = reply?.type === 'each' ? (reply.replies[position] ?? null) : reply
      // Keys of an incoming shard that its source still serves are forwarded there together.
      if (reply?.type === 'each' && opReply?.type === 'wrongGroup' && opReply.isComing === true) {
        incoming.push({ first, others })
        continue
      }
      // A delete gets `overloaded` if it was batched with writes for which there is no disk space.
      // Retry it alone.
      const isLeftOver = reply?.type === 'each' && opReply?.type === 'overloaded'
      // The gets that did not fit into the reply follow together. One by one, all would be read at
      // once.
      if (isLeftOver && isRead && position > 0) {
        unread.push({ first, others })
        continue
      }
      if (isLeftOver || (!isLast && (opReply === null || !isFinal(opReply)))) {
        running.push(this.runChain([first, ...others], !isDefinite))
        continue
      }
      const isUncertain = this.record(
        first,
        this.resultOf(first.op, { reply: opReply, isDefinite }),
      )
      if (others.length > 0) running.push(this.runChain(others, false, isUncertain))
    }
    if (unread.length > 0) running.push(this.runSubBatch({ isRead, chains: unread, bytes: 0 }))
    const isPart = incoming.length < chains.length
    if (isPart && incoming.length > 0)
      running.push(this.runSubBatch({ isRead, chains: incoming, bytes: 0 }, !isDefinite))
    else
      for (const { first, others } of incoming)
        running.push(this.runChain([first, ...others], !isDefinite))
    await Promise.all(running)
  }

  /** Whether the time for retries is over. Operations with different replies have had no round yet. */
  private isOver(reply: KeysReply | null): boolean {
    const { deadlineAt, retriesEndAt = deadlineAt } = this.settings
    const isMixed = reply !== null && decideShardkvRetry(reply).type === 'partly'
    return performance.now() >= (isMixed ? deadlineAt : Math.min(deadlineAt, retriesEndAt))
  }

  /** Fails the operations of a sub-batch that admission refused. Single retries would cost more. */
  private refuse(chains: readonly Chain[], refusal: Problem): void {
    const refused = chains.flatMap(({ first, others }) => [first, ...others])
    if (refused.length < this.opCount || !this.settings.isRefusedWhole) {
      for (const indexed of refused) this.record(indexed, refusal)
      return
    }
    for (const { op } of refused) this.count(op, refusal.code)
    this.refusal = refusal
  }

  private count({ name, key }: BatchOp, code: ProblemCode | undefined): void {
    const { traffic, describe } = this.options
    traffic.batchOp(name, code, this.settings.isDirect ? null : describe(key).group)
  }

  /** Builds one request from the first operations of the chains. */
  private requestOf(chains: readonly Chain[]): ShardkvRequest {
    const writes: NumberedWrite[] = []
    const { number: first, ...client } = this.settings.session ?? NO_SESSION
    for (const { op, index } of chains.map(chain => chain.first)) {
      const { key, write, condition } = op
      if (write !== null) writes.push({ number: first + index, key, write, condition })
    }
    if (writes.length > 0) return { type: 'writes', ...client, writes }
    return { type: 'gets', keys: chains.map(chain => chain.first.op.key) }
  }

  /**
   * Runs a chain's operations one at a time. `mayHaveRun`: the first was tried before.
   * `isUncertain`: the preceding operation may still take effect, so these are skipped to keep the
   * order.
   */
  private async runChain(
    chain: readonly IndexedOp[],
    mayHaveRun: boolean,
    isUncertain = false,
  ): Promise<void> {
    let [isTried, isLost] = [mayHaveRun, isUncertain]
    for (const indexed of chain) {
      const opResult = isLost ? AFTER_UNKNOWN : await this.runSingle(indexed, isTried)
      isLost = this.record(indexed, opResult) || isLost
      isTried = false
    }
  }

  private async runSingle(
    { op, index }: IndexedOp,
    mayHaveRun: boolean,
  ): Promise<BatchResult | Problem> {
    const { key, write, condition } = op
    const { session } = this.settings
    if (write !== null && session === null) return TOO_MANY_WRITES
    if (write === null && this.isFull) return RESPONSE_TOO_LARGE
    const result = await this.call(
      write === null || session === null
        ? { type: 'get', key, consistency: 'linearizable' }
        : {
            type: 'write',
            key,
            write,
            condition,
            session: { ...session, number: session.number + index },
          },
      mayHaveRun,
      () => [index],
    )
    return this.resultOf(op, { ...result, reply: singleReply(result.reply) })
  }

  /** `indexes` returns the positions in the batch of the request's operations. */
  private async call(
    request: ShardkvRequest,
    mayHaveRun: boolean,
    indexes: () => readonly number[],
  ): Promise<CallResult<KeysReply>> {
    const { isDirect, deadlineAt, retriesEndAt, tokenName } = this.settings
    const sentAt = performance.now()
    const deadlineMs = Math.max(1, deadlineAt - sentAt)
    const callers = this.trace.callersOf(indexes) ?? this.settings.callers
    const retryMs = retriesEndAt === undefined ? undefined : retriesEndAt - sentAt
    const routing = { isDirect, deadlineMs, retryMs, mayHaveRun, tokenName, callers }
    const outcome = await this.options.gateway.call(request, routing)
    this.trace.onOutcome(request, outcome, sentAt, indexes)
    const { reply, isDefinite } = outcome
    const isOfKeys =
      reply?.type !== 'listed' &&
      reply?.type !== 'changes' &&
      reply?.type !== 'restoreStatus' &&
      reply?.type !== 'snapshot' &&
      reply?.type !== 'backup'
    assert(isOfKeys, 'keys that are named are answered one by one')
    return { reply, isDefinite }
  }

  private countOutcome({ name, write, condition }: BatchOp, code: ProblemCode | undefined): void {
    const { outcomes, methods } = this
    if (code === 'wrong-group') return
    const method = name === 'cas' ? 'put' : name
    methods.set(method, (methods.get(method) ?? 0) + 1)
    outcomes[write === null ? 'reads' : 'writes'] += 1
    if (write === null && code === 'no-such-key') outcomes.misses += 1
    if (code === 'condition-failed' && condition.type !== 'ifAbsent') outcomes.conflicts += 1
  }

  /** Records an operation's result. Returns whether the operation may still take effect. */
  private record({ op, index }: IndexedOp, opResult: BatchResult | Problem): boolean {
    const isRejected = 'code' in opResult
    this.count(op, isRejected ? opResult.code : undefined)
    this.codes.add(isRejected ? opResult.code : undefined)
    this.countOutcome(op, isRejected ? opResult.code : undefined)
    if (!isRejected) {
      this.results[index] = opResult
      return false
    }
    this.problems.push(opResult)
    const status = statusOf(opResult)
    this.trace.onProblem(index, { key: op.key, code: opResult.code, status })
    const members = problemBody(
      this.settings.hasKey && op.write !== null ? forAttempt(opResult) : opResult,
      op.write !== null,
    )
    this.results[index] = { type: 'problem', status, members }
    if (status >= 500 && opResult.code !== 'key-locked') this.isFailed = true
    return op.write !== null && opResult.outcome === 'unknown'
  }

  private resultOf(
    op: BatchOp,
    { reply, isDefinite }: CallResult<KeyReply>,
  ): BatchResult | Problem {
    const { isDirect } = this.settings
    const isRead = op.write === null
    const location = this.options.describe(op.key)
    countRun(this.options.traffic, isRead, reply, location.shard)
    if (reply?.isReplayed === true) this.isReplayed = true
    if (reply === null || reply.type !== 'ok') {
      return replyProblem(reply, isDefinite, { isRead, location, isDirect })
    }
    const { version, slot, value, ttlMs } = reply
    // Version 0 means absent, and can be used in a later condition.
    if (op.write?.op === 'delete') return { type: 'written', version: 0, slot }
    if (op.write !== null && OPERATIONS[op.write.op].returns === 'nothing')
      return { type: 'written', version, slot }
    this.valueBytes += value.length
    if (!this.isFull) return { type: 'value', version, slot, value, ttlMs }
    return isRead ? RESPONSE_TOO_LARGE : { type: 'valueOmitted', version, slot }
  }
}

/** A placeholder for reads, which have no request id. */
const NO_SESSION: RequestId = { client: '', number: 0, acked: 0 }
const RESPONSE_TOO_LARGE = problem(
  'too-large',
  'the values of this batch exceed the response size limit',
)
const AFTER_UNKNOWN = problem(
  'timeout',
  'skipped: an earlier operation on this key has no known outcome',
  { outcome: 'not_applied' },
)
