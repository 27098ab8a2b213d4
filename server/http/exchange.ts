// One request and its one answer, as the gate and the routes see them: on Node's own objects, or on a bare
// socket (fast/). Answers are plain values; an answer's body may be a stream.

import { STATUS_CODES } from 'node:http'
import { parseRetried, RETRIED_HEADER } from '../client/retry-report.ts'
import { type Auth, type Caller, type Grant, roleProblem } from './gate/auth.ts'
import { ANSWER_TIMEOUT_MS, BODIES_BYTES_MAX } from './gate/bounds.ts'
import { Cors } from './gate/cors.ts'
import { traceParentOf, traceStateOf } from './gate/headers.ts'
import {
  forAttempt,
  type Problem,
  type ProblemCode,
  problem,
  problemAnswer,
} from './gate/problem.ts'
import { NO_QUERY, type Query, splitTarget } from './gate/target.ts'
import type { RequestTrace, Told } from './request-trace.ts'
import type { Route } from './route.ts'
import { type RequestOp, Traffic } from './traffic.ts'

export type Answer = {
  readonly status: number
  /** More headers, before the others. */
  readonly common?: HeaderBlock
  /** Flat list of names and values. */
  readonly headers: readonly string[]
  readonly body: string | Uint8Array | null | EventStream
  /** Set where it is the answer of a problem. */
  readonly problem?: ProblemCode
  /** Of a write that was run: the slot that decided it, in the log of `group`. */
  readonly slot?: number
  readonly group?: number
}

/** Headers that many answers have alike: as a flat list, and as they are written. */
export type HeaderBlock = { readonly list: readonly string[]; readonly text: string }

/** Server-sent events or lines, already formatted; ends soon after the signal is aborted. */
export type EventStream = {
  readonly events: (signal: AbortSignal) => AsyncIterable<string>
  /** Not counted among clients' watches. */
  readonly isInternal?: true
}

export const EMPTY = Buffer.alloc(0)
const NO_HEADERS: readonly string[] = []

/** What failed unexpectedly may have had its effect before. */
const FAULT = problem('internal', "an unexpected error; see the node's log", {
  outcome: 'unknown',
})

export abstract class Exchange implements Caller {
  abstract readonly remoteAddress: string
  abstract readonly connection: object | null
  readonly method: string
  /** The request target as it was received: nothing decoded, nothing normalised. */
  readonly target: string
  readonly path: string
  /** What stands behind its path, as received. */
  readonly search: string
  /** Once it was let in: its parameters, and who asks. Nobody is asked for on public routes. */
  query: Query = NO_QUERY
  grant: Grant | null = null
  /** What it is counted as. */
  op: RequestOp = 'other'
  /** ms of `performance.now()`: when it began, and when its body was there. */
  startedAt = 0
  protected wholeAt = 0
  /** Bytes of its body that are counted until it is answered. */
  heldBytes = 0
  protected readonly shared: ExchangeShared
  private route: Route | null = null
  private isCounted = false

  constructor(shared: ExchangeShared, method: string, target: string) {
    const { path, query } = splitTarget(target)
    this.shared = shared
    this.method = method
    this.target = target
    this.path = path
    this.search = query
  }

  /** Value of a header given in lower case. */
  abstract header(name: string): string | undefined
  /**
   * `done` gets the whole body or why it is refused; never called when the client went away. What it throws
   * is answered like a handler's error.
   */
  abstract readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void
  /** Gives the answer to the client, exactly once. */
  protected abstract send(answer: Answer): void

  get authorization(): string | undefined {
    return this.header('authorization')
  }

  /** Whether it could change something: then errors say the outcome. */
  get mayChange(): boolean {
    return this.method !== 'GET' && this.method !== 'HEAD'
  }

  /** Counts it from here on, until its answer. */
  begin(route: Route | null): void {
    this.route = route
    this.op = route?.op ?? 'other'
    this.startedAt = performance.now()
    this.wholeAt = this.startedAt
    this.isCounted = true
    this.shared.traffic.begun += 1
  }

  /** Exactly once. */
  answer(found: Answer | Problem): void {
    const answer = 'code' in found ? this.answerOf(found) : found
    const origin = this.header('origin')
    const { cors } = this.shared
    if (origin === undefined || !cors.allows(origin)) return this.send(answer)
    this.send({ ...answer, headers: [...answer.headers, ...cors.headersFor(origin)] })
  }

  private answerOf(found: Problem): Answer {
    const hasKey = this.mayChange && this.header('idempotency-key') !== undefined
    const shown = hasKey ? forAttempt(found) : found
    return this.route?.problemAnswer?.(shown, this) ?? problemAnswer(shown, this.mayChange)
  }

  /** Runs a part that is called back later: what it throws is answered like a handler's error. */
  attempt(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    this.shared.onFault(error)
    this.answer(FAULT)
  }

  /**
   * The headers that join its answer to a trace: of its own span where that is kept, else as they came.
   * `tell` is called only for those and for retries; `isAlways`: it is one of them in any case.
   */
  traced(isFailed: boolean, tell: () => Told, isAlways = false): readonly string[] {
    const { trace } = this.shared
    const { wholeAt: startedAt } = this
    const came = traceParentOf(this)
    let traceParent = came
    if (trace) {
      const now = performance.now()
      const report = this.header(RETRIED_HEADER)
      const retried = report === undefined ? null : parseRetried(report)
      const isKept =
        isAlways ||
        trace.isKept(startedAt, now, isFailed, came) ||
        (retried !== null && trace.isRetryKept(now - startedAt + retried.waitedMs, now, tell()))
      if (isKept) {
        const request = { startedAt, traceParent: came, traceState: traceStateOf(this), isFailed }
        traceParent = trace.keep({ ...tell(), ...request, retried })
      }
    }
    if (traceParent === null) return NO_HEADERS
    const traceState = traceStateOf(this)
    const state = traceState === null ? NO_HEADERS : ['tracestate', traceState]
    return ['traceparent', traceParent, ...state]
  }

  /** Whether its token would let it in now as it did: a stream outlasts many changes of tokens. */
  protected isStillGranted(): boolean {
    const { grant, shared } = this
    if (grant === null) return true
    if (this.route?.isForPeers === true && shared.auth.isPeer(this)) return true
    const found = shared.auth.authenticate(this)
    return (
      !('code' in found) && found.keyPrefix === grant.keyPrefix && !roleProblem(found, grant.role)
    )
  }

  /** Why a body of so many bytes is not taken; those that are held already are among them. */
  protected bodyProblem(length: number, bytesMax: number): Problem | null {
    if (length > bytesMax) return problem('too-large', `the body exceeds ${bytesMax} bytes`)
    if (this.shared.bodyBytes + length - this.heldBytes <= BODIES_BYTES_MAX) return null
    return problem('overloaded', 'too many bodies are being received')
  }

  protected hold(bytes: number): void {
    this.heldBytes += bytes
    this.shared.bodyBytes += bytes
  }

  protected release(): void {
    this.shared.bodyBytes -= this.heldBytes
    this.heldBytes = 0
  }

  /** Its answer is known, with a body of so many bytes. */
  protected end(answer: Answer, bytesOut: number): void {
    if (this.isCounted) this.shared.traffic.end(this, answer, bytesOut)
    this.isCounted = false
    this.release()
  }

  /** The client went away in the middle of its body: there will be no answer. */
  protected leave(): void {
    if (this.isCounted) this.shared.traffic.ended += 1
    this.isCounted = false
    this.release()
  }
}

/** What the exchanges of one app share. */
export type ExchangeShared = {
  readonly auth: Auth
  /** Told of errors that no handler expected; a broken invariant is to end the process. */
  readonly onFault: (error: unknown) => void
  readonly cors: Cors
  /** Absent: no request leaves a trace. */
  readonly trace: RequestTrace | undefined
  readonly traffic: Traffic
  /** No stream may begin any more. */
  isClosing: boolean
  /** An answer that the client does not read for so long ends its connection, ms. */
  readonly answerTimeoutMs: number
  /** Bytes of bodies whose requests are not answered yet. */
  bodyBytes: number
}

export type SharedOptions = Pick<ExchangeShared, 'auth' | 'onFault'> & {
  /** Origins whose pages may ask, such as `https://app.example.org`; `*` for any. Absent: none. */
  readonly corsOrigins?: readonly string[]
  readonly trace?: RequestTrace | undefined
  /** Where requests are counted; its reader's, or one of its own. */
  readonly traffic?: Traffic
  /** Another bound than ANSWER_TIMEOUT_MS, for tests. */
  readonly answerTimeoutMs?: number
}

export function newShared(options: SharedOptions): ExchangeShared {
  const { auth, onFault, corsOrigins = [], trace, traffic = new Traffic() } = options
  const { answerTimeoutMs = ANSWER_TIMEOUT_MS } = options
  return {
    ...{ auth, onFault, cors: new Cors(corsOrigins), trace, traffic, answerTimeoutMs },
    ...{ isClosing: false, bodyBytes: 0 },
  }
}

export function headerBlock(list: readonly string[]): HeaderBlock {
  return { list, text: headerLines(list) }
}

export function statusLine(status: number): string {
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`
}

/** Names and values are ours: nobody looks for line breaks in them. */
export function headerLines(list: readonly string[]): string {
  let text = ''
  for (let index = 0; index < list.length; index += 2) {
    text += `${list[index]}: ${list[index + 1]}\r\n`
  }
  return text
}

/** The whole answer to a problem, for a bare socket that is closed behind it. */
export function problemText(found: Problem): string {
  const { status, headers, body } = problemAnswer(found, true)
  const last = ['Content-Length', String(Buffer.byteLength(body)), 'Connection', 'close']
  return `${statusLine(status)}${headerLines([...headers, ...last])}\r\n${body}`
}

/** All of an answer, in a list of its own. */
export function headersOf({ headers, common }: Answer): string[] {
  return common === undefined ? headers.slice() : [...common.list, ...headers]
}

export function isEventStream(body: Answer['body']): body is EventStream {
  return typeof body === 'object' && body !== null && 'events' in body
}

export function byteLength(body: string | Uint8Array | null): number {
  if (body === null) return 0
  return typeof body === 'string' ? Buffer.byteLength(body) : body.length
}
