// Operations for one node. What concurrent callers ask for leaves together as one batch: at once
// while few requests are under way, else with the next one that may go. So a lone caller never waits,
// and many callers cost few HTTP requests. Each operation keeps its own number, deadline, signal and
// outcome; writes of a batch that failed as a whole are repeated as a batch.

import { type Batch, nextBatch, nextOpsMax, OPS_AT_FIRST } from './batch.ts'
import type { Call, NodeAnswer } from './call.ts'
import type { Answer, Connections } from './connections.ts'
import { type Numbering, sessionHeaders } from './numbering.ts'
import { batchAnswers, batchRequest, singleAnswer, singleRequest } from './operation.ts'

/** Enough to hide a round trip; more would only make the batches smaller. */
const REQUESTS_MAX = 4
/**
 * Refusals of a whole batch for which one of its operations may be to blame; 415 is that of a node of
 * an earlier release, which knows no compact batches.
 */
const ONE_TO_BLAME = new Set([400, 403, 413, 415])
/** After so many silences a large body is sent unasked: a proxy on the way may not know the question. */
const ASKED_SILENCES_MAX = 3

export type NodeQueueOptions = {
  readonly base: string
  readonly connections: Connections
  readonly numbering: Numbering
  readonly headers: () => Readonly<Record<string, string>>
  /** For how long the node may be silent once it was asked: at first, … */
  readonly patienceMs: number
  /** … and at most. */
  readonly patienceMsMax: number
}

export class NodeQueue {
  /** When the node last answered anybody, ms of `performance.now()`. */
  servedAt = 0
  private readonly options: NodeQueueOptions
  private waiting: Call[] = []
  private underWay = 0
  private opsMax = OPS_AT_FIRST
  private isScheduled = false

  constructor(options: NodeQueueOptions) {
    this.options = options
  }

  /** The call's time must not be over. */
  ask(call: Call, onAnswer: (answer: NodeAnswer) => void): void {
    call.expect(onAnswer)
    this.add(call)
  }

  private add(call: Call): void {
    call.enter(this)
    this.waiting.push(call)
    this.schedule()
  }

  /** Once all that goes on now is done: who has just been answered often asks for more, and what is asked
   * for together leaves together. */
  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    setImmediate(() => {
      this.isScheduled = false
      while (this.underWay < REQUESTS_MAX && this.waiting.length > 0) this.dispatch()
    })
  }

  private dispatch(): void {
    const live = this.waiting.filter(({ end }) => end === null)
    const batch = nextBatch(live, REQUESTS_MAX - this.underWay, this.opsMax)
    this.waiting = live.filter(({ request }) => request === null)
    if (live.length > 0) void this.send(batch)
  }

  /** Never rejects. */
  private async send(batch: Batch): Promise<void> {
    const calls = batch.writes.concat(batch.reads)
    this.underWay += 1
    try {
      const answers = answersTo(calls, await this.exchange(batch, calls))
      for (const [index, call] of calls.entries()) this.give(call, answers[index])
    } catch (thrown) {
      // Arguments were checked before, so this is a fault of ours: it must not leave calls open.
      const cause = new Error('the request could not be made', { cause: thrown })
      const isDefinite = !batch.isSent
      for (const call of calls)
        call.answer({ type: 'failed', reason: 'aborted', isDefinite, cause })
    }
    this.underWay -= 1
    this.schedule()
  }

  private give(call: Call, answer: NodeAnswer | Alone = { type: 'notUnderstood' }): void {
    if (answer.type !== 'alone') return call.answer(answer)
    call.isAlone = true
    this.add(call)
  }

  private async exchange(batch: Batch, calls: readonly Call[]): Promise<Answer> {
    const { base, connections, headers } = this.options
    const [only] = calls
    const isSingle = only !== undefined && calls.length === 1
    const request = isSingle ? singleRequest(only.operation) : batchRequest(calls, batch.bytes)
    const [first] = batch.writes
    if (first?.numbers === null) this.number(batch.writes)
    const session = first?.numbers ? sessionHeaders(first.numbers, first.number) : {}
    const all = { ...headers(), ...request.headers, ...session }
    const limits = {
      ...this.limitsOf(calls),
      ...(isSingle && { signal: only.signal }),
      onSent: () => {
        batch.isSent = true
      },
    }
    const startedAt = performance.now()
    const answer = await connections.exchange(base, { ...request, headers: all }, limits)
    const now = performance.now()
    const silentMs = now - Math.max(startedAt, this.servedAt)
    if (!isSingle) this.opsMax = nextOpsMax(this.opsMax, calls.length, now - startedAt)
    if (answer.type === 'answer') this.servedAt = now
    else if (isDead(answer, silentMs, limits.silenceMs)) this.sendAway()
    return answer
  }

  private number(writes: readonly Call[]): void {
    const numbers = this.options.numbering.take(writes.length)
    for (const [index, call] of writes.entries()) {
      call.numbers = numbers
      call.number = numbers.first + index
    }
  }

  /** As long as the most patient of them; who gives up sooner does so by himself. */
  private limitsOf(calls: readonly Call[]) {
    const { patienceMs, patienceMsMax } = this.options
    let endsAt = 0
    let silences = 0
    for (const call of calls) {
      endsAt = Math.max(endsAt, call.endsAt())
      silences = Math.max(silences, call.silences)
    }
    return {
      timeoutMs: Math.max(1, endsAt - performance.now()),
      // Doubling: where all are slow, to ask again and again would make them slower.
      silenceMs: Math.min(patienceMsMax, patienceMs * 2 ** silences),
      isAsking: silences < ASKED_SILENCES_MAX,
    }
  }

  /** Those who wait for a node that is silent need not find that out one batch after the other. */
  private sendAway(): void {
    const { waiting } = this
    this.waiting = []
    const cause = new Error('it does not answer others')
    for (const call of waiting) {
      call.answer({ type: 'failed', reason: 'unreachable', isDefinite: true, cause })
    }
  }
}

type Alone = { readonly type: 'alone' }

/** What an answer says to each of the calls that it is for. */
function answersTo(calls: readonly Call[], answer: Answer): readonly (NodeAnswer | Alone)[] {
  if (answer.type === 'failed') return calls.map(() => answer)
  const isBatch = calls.length > 1
  if (isBatch && answer.status === 200) return batchAnswers(answer.body, calls.length)
  // Refused as a whole: the same for each, unless it may be one operation's fault.
  if (isBatch && ONE_TO_BLAME.has(answer.status)) return calls.map(() => ({ type: 'alone' }))
  return calls.map(({ operation }) => singleAnswer(operation, answer))
}

/** Not reached, or silent to all for long, and not only for longer than one caller could wait. */
function isDead(
  { reason, isDefinite }: Extract<Answer, { type: 'failed' }>,
  silentMs: number,
  silenceMs: number,
): boolean {
  return reason === 'unreachable' ? isDefinite : reason === 'timeout' && silentMs >= silenceMs
}
