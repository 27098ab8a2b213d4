// Runs the operations of a batch concurrently, except that those on one key keep their order. The
// first operations of one group's keys go there as one sub-batch, which costs little more than a
// single operation. An operation that gets no final reply that way is retried individually, under
// the same request number.

import { assert } from '../../base/assert.ts'
import { BATCH_BYTES_MAX } from '../../base/limits.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { RequestId } from '../../replica/session.ts'
import { bytesOf, type NumberedWrite, type ShardkvRequest } from '../../shardkv/kv/operation.ts'
import type { BatchResult } from '../../shardkv/wire/batch-form.ts'
import { isFinal, type KeyReply, type KeysReply, singleReply } from '../../shardkv/wire/reply.ts'
import { BATCH_ANSWER_BYTES_MAX } from '../gate/bounds.ts'
import { TOO_MANY_WRITES } from '../gate/headers.ts'
import {
  forAttempt,
  type Problem,
  type ProblemCode,
  problem,
  problemBody,
  statusOf,
} from '../gate/problem.ts'
import { BatchTrace } from './batch-trace.ts'
import type { BatchOp } from './kv-batch.ts'
import { countRun, type KvRoutesOptions, replyProblem } from './kv-replies.ts'

export type BatchTerms = {
  readonly isDirect: boolean
  /** ms of `performance.now()`. */
  readonly deadlineAt: number
  /** The first operation's id; the others follow consecutively. Null if no id could be assigned. */
  readonly session: RequestId | null
  /** The client sent an Idempotency-Key, so this may be a retry. */
  readonly hasKey: boolean
}

/** An operation and its index in the batch. */
type Placed = { readonly op: BatchOp; readonly index: number }

/** The operations on one key. */
type Chain = { readonly first: Placed; readonly others: Placed[] }

/** Chains whose first operations go in one request to the group believed to own their keys. */
type Parcel = { readonly isRead: boolean; readonly chains: Chain[]; bytes: number }

/** If `isDefinite` is false, the request may still take effect. */
type Heard<Reply> = { readonly reply: Reply | null; readonly isDefinite: boolean }

export class BatchRun {
  /** In the order of the operations. */
  readonly results: BatchResult[] = []
  /** At least one operation failed with a 5xx problem other than `key-locked`. */
  isFailed = false
  /** At least one write had run before. */
  isReplayed = false
  /** The operations' problem codes, in order of completion; undefined: ok. */
  readonly codes = new Set<ProblemCode | undefined>()
  readonly trace = new BatchTrace()
  private readonly options: KvRoutesOptions
  private readonly terms: BatchTerms
  private valueBytes = 0

  constructor(options: KvRoutesOptions, terms: BatchTerms) {
    this.options = options
    this.terms = terms
  }

  /** Resolves when every operation has its result. */
  async run(ops: readonly BatchOp[]): Promise<void> {
    const chains = new Map<string, Chain>()
    for (const [index, op] of ops.entries()) {
      const chain = chains.get(op.key)
      if (chain === undefined) chains.set(op.key, { first: { op, index }, others: [] })
      else chain.others.push({ op, index })
    }
    await Promise.all(this.parcelsOf(chains.values()).map(parcel => this.runParcel(parcel)))
  }

  private parcelsOf(chains: Iterable<Chain>): readonly Parcel[] {
    const parcels: Parcel[] = []
    const open = new Map<number, Parcel>()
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
      const parcel = { isRead, chains: [chain], bytes }
      parcels.push(parcel)
      if (!isAlone) open.set(group, parcel)
    }
    return parcels
  }

  /** `mayHaveRun`: an earlier attempt at these operations has an unknown outcome. */
  private async runParcel({ isRead, chains }: Parcel, mayHaveRun = false): Promise<void> {
    const { isDirect, deadlineAt, session } = this.terms
    const isAlone = chains.length === 1 || (!isRead && session === null)
    const { reply, isDefinite } = isAlone
      ? { reply: null, isDefinite: !mayHaveRun }
      : await this.ask(this.togetherOf(chains), mayHaveRun)
    const isLast = !isAlone && (isDirect || performance.now() >= deadlineAt)
    const running: Promise<void>[] = []
    const coming: Chain[] = []
    for (const [place, { first, others }] of chains.entries()) {
      const own = reply?.type === 'each' ? (reply.replies[place] ?? null) : reply
      // Keys of an incoming shard that its source still serves are forwarded there together.
      if (reply?.type === 'each' && own?.type === 'wrongGroup' && own.isComing === true) {
        coming.push({ first, others })
        continue
      }
      // A delete that was batched with writes for which there is no disk space: retry it alone.
      const isLeftOver = reply?.type === 'each' && own?.type === 'overloaded'
      if (isLeftOver || (!isLast && (own === null || !isFinal(own)))) {
        running.push(this.runAlone([first, ...others], !isDefinite))
        continue
      }
      const isUncertain = this.end(first, this.resultOf(first.op, { reply: own, isDefinite }))
      if (others.length > 0) running.push(this.runAlone(others, false, isUncertain))
    }
    const isPart = coming.length < chains.length
    if (isPart && coming.length > 0)
      running.push(this.runParcel({ isRead, chains: coming, bytes: 0 }, !isDefinite))
    else
      for (const { first, others } of coming)
        running.push(this.runAlone([first, ...others], !isDefinite))
    await Promise.all(running)
  }

  /** Builds one request from the first operations of the chains. */
  private togetherOf(chains: readonly Chain[]): ShardkvRequest {
    const writes: NumberedWrite[] = []
    const { number: first, ...client } = this.terms.session ?? NO_SESSION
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
  private async runAlone(
    chain: readonly Placed[],
    mayHaveRun: boolean,
    isUncertain = false,
  ): Promise<void> {
    let [isTried, isLost] = [mayHaveRun, isUncertain]
    for (const placed of chain) {
      const found = isLost ? AFTER_UNKNOWN : await this.resultAlone(placed, isTried)
      isLost = this.end(placed, found) || isLost
      isTried = false
    }
  }

  private async resultAlone(
    { op, index }: Placed,
    mayHaveRun: boolean,
  ): Promise<BatchResult | Problem> {
    const { key, write, condition } = op
    const { session } = this.terms
    if (write !== null && session === null) return TOO_MANY_WRITES
    const heard = await this.ask(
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
    )
    return this.resultOf(op, { ...heard, reply: singleReply(heard.reply) })
  }

  private async ask(request: ShardkvRequest, mayHaveRun = false): Promise<Heard<KeysReply>> {
    const { isDirect, deadlineAt } = this.terms
    const askedAt = performance.now()
    const deadlineMs = Math.max(1, deadlineAt - askedAt)
    const terms = { isDirect, deadlineMs, mayHaveRun }
    const outcome = await this.options.gateway.ask(request, terms)
    this.trace.onOutcome(request, outcome, askedAt)
    const { reply, isDefinite } = outcome
    const isOfKeys =
      reply?.type !== 'listed' &&
      reply?.type !== 'changes' &&
      reply?.type !== 'restoreStatus' &&
      reply?.type !== 'backup'
    assert(isOfKeys, 'keys that are named are answered one by one')
    return { reply, isDefinite }
  }

  /** Records an operation's result. Returns whether the operation may still take effect. */
  private end({ op, index }: Placed, found: BatchResult | Problem): boolean {
    const isRefused = 'code' in found
    this.options.traffic.batchOp(op.name, isRefused ? found.code : undefined)
    this.codes.add(isRefused ? found.code : undefined)
    if (!isRefused) {
      this.results[index] = found
      return false
    }
    const status = statusOf(found)
    if (status >= 500 || status === 421) this.trace.unserved ??= { key: op.key, code: found.code }
    const members = problemBody(
      this.terms.hasKey && op.write !== null ? forAttempt(found) : found,
      op.write !== null,
    )
    this.results[index] = { type: 'problem', status, members }
    if (status >= 500 && found.code !== 'key-locked') this.isFailed = true
    return op.write !== null && found.outcome === 'unknown'
  }

  private resultOf(op: BatchOp, { reply, isDefinite }: Heard<KeyReply>): BatchResult | Problem {
    const { isDirect } = this.terms
    const isRead = op.write === null
    const place = this.options.describe(op.key)
    countRun(this.options.traffic, isRead, reply, place.shard)
    if (reply?.isReplayed === true) this.isReplayed = true
    if (reply === null || reply.type !== 'ok') {
      return replyProblem(reply, isDefinite, { isRead, place, isDirect })
    }
    const { version, slot, value, ttlMs } = reply
    // Version 0 means absent, and can be used in a later condition.
    if (op.write?.op === 'delete') return { type: 'written', version: 0, slot }
    if (op.write !== null && OPERATIONS[op.write.op].returns === 'nothing')
      return { type: 'written', version, slot }
    this.valueBytes += value.length
    if (this.valueBytes <= BATCH_ANSWER_BYTES_MAX)
      return { type: 'value', version, slot, value, ttlMs }
    return isRead ? ANSWER_TOO_LARGE : { type: 'valueOmitted', version, slot }
  }
}

/** A placeholder for reads, which have no request id. */
const NO_SESSION: RequestId = { client: '', number: 0, acked: 0 }
const ANSWER_TOO_LARGE = problem(
  'too-large',
  'the values of this batch exceed the response size limit',
)
const AFTER_UNKNOWN = problem(
  'timeout',
  'skipped: an earlier operation on this key has no known outcome',
  { outcome: 'not_applied' },
)
