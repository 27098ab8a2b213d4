// One call on a key, over all its attempts and wherever it waits.

import type { ByteString } from '../base/bytes.ts'
import type { Answer } from './connections.ts'
import type { Numbers } from './numbering.ts'
import { type KvAnswer, keyBytes, type Operation } from './operation.ts'
import { CallTime } from './retry.ts'

/** What an attempt at one node ends with. */
export type NodeAnswer =
  | Exclude<KvAnswer, { type: 'alone' }>
  | Extract<Answer, { readonly type: 'failed' }>

/** A bound on what piles up where more is asked for than a cluster can do. */
const HELD_MS_MAX = 60_000

export type CallTerms = {
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
  /** The caller has named no deadline: time in which others were served before it does not count. */
  readonly isPatient: boolean
}

/** The HTTP request that carries a call, often together with others. */
export type Carrier = {
  /** Cancels the request if that is still possible. True: it was not sent and never will be. */
  withdraw(): boolean
}

export class Call extends CallTime {
  readonly operation: Operation
  readonly key: ByteString
  /** Of a write, drawn when it leaves first: each attempt has the same. */
  numbers: Numbers | null = null
  number = 0
  /** Never again in a batch. */
  isAlone = false
  /** Attempts that timed out, here or at the node. */
  silences = 0
  /** A node has reported its key as unavailable. */
  isStalled = false
  /** A batch response confirmed the write but omitted its value, so it is retried to fetch that. */
  isApplied = false
  /** It has lost a request because another call withdrew it. */
  wasDisplaced = false
  /** The request that it left with; null while it waits for one. */
  request: Carrier | null = null
  /** Takes what its attempt ends with. */
  private onAnswer: ((answer: NodeAnswer) => void) | null = null
  private readonly isPatient: boolean
  private queue: { readonly servedAt: number } | null = null
  private queuedAt = 0
  private heldMs = 0

  constructor(operation: Operation, terms: CallTerms) {
    // First: a bad key must leave no deadline behind.
    const key = keyBytes(operation.key)
    super(terms.timeoutMs, terms.signal)
    this.isPatient = terms.isPatient
    this.operation = operation
    this.key = key
  }

  get isRead(): boolean {
    return this.operation.op === 'get'
  }

  override endsAt(): number {
    return super.endsAt() + this.held()
  }

  /** From here on it waits for its turn at a node; it may have waited at another, and been sent away. */
  enter(queue: { readonly servedAt: number }): void {
    this.heldMs = this.held()
    this.queue = queue
    this.queuedAt = performance.now()
    this.request = null
  }

  leave(request: Carrier): void {
    this.heldMs = this.held()
    this.queue = null
    this.request = request
  }

  /** An attempt begins. `onAnswer` is called once, at the latest when the call's time is over. */
  expect(onAnswer: (answer: NodeAnswer) => void): void {
    this.onAnswer = onAnswer
  }

  answer(answer: NodeAnswer): void {
    const { onAnswer } = this
    this.onAnswer = null
    onAnswer?.(answer)
  }

  protected override finish(end: 'timeout' | 'aborted'): void {
    super.finish(end)
    if (this.onAnswer) this.answer(this.unanswered())
  }

  /** Its time was over before there was an answer. */
  private unanswered(): NodeAnswer {
    const reason = this.end ?? 'timeout'
    const cause = new Error(reason === 'aborted' ? 'aborted by the caller' : 'no response in time')
    // A request that is still connecting would deliver the write later, unless it is withdrawn.
    const isDefinite = this.isRead || this.request === null || this.request.withdraw()
    return { type: 'failed', isDefinite, reason, cause }
  }

  private held(): number {
    const { heldMs, queue, queuedAt } = this
    if (queue === null || !this.isPatient) return heldMs
    return Math.min(HELD_MS_MAX, heldMs + Math.max(0, queue.servedAt - queuedAt))
  }
}
