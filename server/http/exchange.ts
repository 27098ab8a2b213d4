// An exchange is one request and its response, as the gate and the routes see them. Subclasses
// implement it on Node's HTTP objects (node-exchange.ts) and on a bare socket (fast/). A response
// is a plain value whose body may be a stream.

import { STATUS_CODES } from 'node:http'
import { REQUEST_TIMEOUT_MS_MAX } from '../base/limits.ts'
import { parseRetried, RETRIED_HEADER, retriesIn } from '../client/calls/retry-report.ts'
import type { CallTrace } from '../client/trace/callers.ts'
import { isAdministrative, rowOf } from './acts/catalog.ts'
import type { Act } from './acts/recorder.ts'
import { type ActSink, RequestActs } from './acts/request-acts.ts'
import type { Outcomes } from './clients/client-report.ts'
import { classOf, type Ending } from './clients/endings.ts'
import {
  type Auth,
  BACKUP_GRANT,
  type Caller,
  FORWARDED_FOR,
  type Grant,
  PEER_GRANT,
  roleProblem,
} from './gate/auth.ts'
import { Bodies } from './gate/bodies.ts'
import { Cors } from './gate/cors.ts'
import { traceParentOf, traceStateOf } from './gate/headers.ts'
import type { Closing, Meter } from './gate/meters.ts'
import {
  forAttempt,
  type Problem,
  type ProblemCode,
  problem,
  problemResponse,
} from './gate/problem.ts'
import { NO_QUERY, type Query, splitTarget } from './gate/target.ts'
import type { HttpFacts, RequestSummary, RequestTrace } from './request-trace.ts'
import type { Body } from './responses/body.ts'
import type { Route } from './route.ts'
import { defaultSummary } from './spans/default-summary.ts'
import { type BatchCaller, childTraceOf } from './spans/sampled-calls.ts'
import { type RequestOp, Traffic } from './traffic.ts'

export type HttpResponse = {
  readonly status: number
  /** Precomputed headers, written before `headers`. */
  readonly common?: HeaderBlock
  /** Flat list of names and values. */
  readonly headers: readonly string[]
  readonly body: string | Uint8Array | Body | null | EventStream
  /** The error code, if the response reports a problem. */
  readonly problem?: ProblemCode
  /** For a write that ran: the log slot that decided it. */
  readonly slot?: number
  /** The group whose log contains `slot`. */
  readonly group?: number
}

/** Headers shared by many responses, both as a flat list and in wire format. */
export type HeaderBlock = { readonly list: readonly string[]; readonly text: string }

/** A streamed response body, such as server-sent events or JSON lines. */
export type EventStream = {
  /** Yields the formatted text. Must end soon after the signal is aborted. */
  readonly events: (signal: AbortSignal) => AsyncIterable<string | Body>
  /** Set if a process of the cluster opened the stream. Metrics do not count it as a watch. */
  readonly isInternal?: true
}

export const EMPTY = Buffer.alloc(0)
export const LOOPBACK = /^(localhost|\[::1\]|127(\.\d{1,3}){3})(:\d{1,5})?$/i
const NO_HEADERS: readonly string[] = []
const NO_CALLERS: readonly BatchCaller[] = []

/**
 * The response to an unexpected exception. Its outcome is unknown, because the request may have
 * taken effect before the error.
 */
const FAULT = problem('internal', "an unexpected error; see the node's log", {
  outcome: 'unknown',
})

/** How long an aborted wait may delay its response to clean up. A closing server waits 500 ms. */
const CLEANUP_MS = 250
const CLOSING = problem('not-ready', 'the node is shutting down: repeat the request at another')
const REVOKED = problem('unauthorized', 'the token was revoked or changed during the wait', {
  headers: ['WWW-Authenticate', 'Bearer realm="shardglass", error="invalid_token"'],
})

export abstract class Exchange implements Caller {
  protected abstract readonly socketAddress: string
  abstract readonly connection: Closing | null
  /** The connection has closed, so no response can reach the client. */
  abstract readonly isClientGone: boolean
  readonly method: string
  /** The request target as it was received: nothing decoded, nothing normalised. */
  readonly target: string
  readonly path: string
  /** The query string as received, without the `?`. */
  readonly search: string
  /** The parsed query string. Set by the gate. */
  query: Query = NO_QUERY
  /** What the request's token allows. Set by the gate; stays null on public routes. */
  grant: Grant | null = null
  /** The operation under which metrics count the request. */
  op: RequestOp = 'other'
  /** The group that owns the request's key; null without one, or if nothing can be forwarded. */
  owner: number | null = null
  /** How many requests this one counts as for its client: a batch counts by operation. */
  operations = 1
  /** The problems of the operations, if these have results of their own. */
  operationProblems: readonly Problem[] | null = null
  /** The results of the operations, if the request's `op` and error code do not tell them. */
  outcomes: Outcomes | null = null
  /** What the client's counters record in place of the response's error code. */
  ending: Ending | null = null
  /** When the request began, in ms of `performance.now()`. */
  startedAt = 0
  /** When the request's body was complete, on the same clock. */
  protected bodyReadAt = 0
  /** The meter of the request's token, if that has limits. */
  meter: Meter | null = null
  /** Operation → its count, for a batch. */
  methods: ReadonlyMap<string, number> | null = null
  /** Bytes of the request body that count in `bodies` until the response. */
  heldBytes = 0
  /** How long the request has waited for a lock or a change, which does not make it slow. */
  waitedMs = 0
  /** The key of a lock or a wait, for its span. */
  subject: Pick<RequestSummary, 'key' | 'shard' | 'gid'> | null = null
  /** The sampled callers of a shared batch. */
  batchCallers = NO_CALLERS
  protected shared: ExchangeShared
  private route: Route<never> | null = null
  /** Set once the request was offered to the tracer. */
  private summarize: (() => RequestSummary) | null = null
  private isOfferedAsFailed = false
  /** Set if the request's span is kept. */
  private httpFacts: HttpFacts | null = null
  private knownChildTrace: CallTrace | null = null
  private acts: RequestActs | null = null
  /** The response, if it has had to wait for the audit log. */
  private delayed: HttpResponse | Problem | null = null

  constructor(shared: ExchangeShared, method: string, target: string) {
    const { path, query } = splitTarget(target)
    this.shared = shared
    this.method = method
    this.target = target
    this.path = path
    this.search = query
  }

  /** Returns a header's value. `name` must be in lower case. */
  abstract header(name: string): string | undefined
  /**
   * Passes the whole body, or the reason for rejecting it, to `done`. `done` is not called if the
   * client disconnects. An exception from `done` is treated like a handler's.
   */
  abstract readBody(bytesMax: number, done: (body: Buffer | Problem) => void): void
  /** Writes the response to the client. Called exactly once. */
  protected abstract send(response: HttpResponse): void

  get authorization(): string | undefined {
    return this.header('authorization')
  }

  /** The client's address, also if another process of the cluster has forwarded its request. */
  get remoteAddress(): string {
    const forwarded = this.header(FORWARDED_FOR)
    return (forwarded && this.shared.auth.signedAddress(forwarded)) || this.socketAddress
  }

  /** How many of `operations` repeat one that has failed. */
  get retries(): number {
    return retriesIn(this, this.operations)
  }

  get isTraceable(): boolean {
    return this.shared.trace !== undefined
  }

  /** The context for spans below the request's own; null unless its caller has sampled it. */
  get childTrace(): CallTrace | null {
    if (this.isTraceable) this.knownChildTrace ??= childTraceOf(this)
    return this.knownChildTrace
  }

  /** Whether the method can change state. Error responses then include an `outcome`. */
  get mayChange(): boolean {
    return this.method !== 'GET' && this.method !== 'HEAD'
  }

  /** Counts the request as in flight at an entry, until its response. */
  begin(route: Route<never> | null, shared: ExchangeShared = this.shared): void {
    this.shared = shared
    this.route = route
    this.op = route?.op ?? 'other'
    this.startedAt = performance.now()
    this.bodyReadAt = this.startedAt
    shared.open.add(this)
    shared.traffic.begun += 1
  }

  /** Counts, for the request's client, an ending that no response reports. */
  note(ending: Ending): void {
    if (this.op !== 'other') this.shared.traffic.clients.note(this, ending)
  }

  /** Puts an act that the catalog cannot describe into the audit log. Call it before the act runs. */
  record(act: Act): void {
    this.openActs()?.begin(act)
  }

  /** Receives the request's JSON body, from which the audit log may take fields. */
  onJson(body: object): void {
    if (this.route !== null && isAdministrative(this.route)) this.openActs()?.onBody({ ...body })
  }

  /** Null for the cluster's own traffic. */
  private openActs(): RequestActs | null {
    const { route, grant, shared } = this
    if (route === null || shared.acts === undefined) return null
    if (grant === PEER_GRANT || grant === BACKUP_GRANT) return null
    this.acts ??= new RequestActs(this, shared.acts, rowOf(route))
    return this.acts
  }

  /** Sends the response, once the audit log has the request's acts. Must be called exactly once. */
  respond(result: HttpResponse | Problem): void {
    const acts = this.route !== null && isAdministrative(this.route) ? this.openActs() : this.acts
    const storing = acts?.end(result)
    if (!storing) return this.respondNow(result)
    this.delayed = result
    storing.then(() => this.respondNow(result)).catch(error => this.fail(error))
  }

  /** Responds without waiting for the audit log: with the handler's result, or else the problem. */
  interrupt(problem: Problem): void {
    if (this.delayed === null) this.respond(problem)
    if (this.delayed !== null) this.respondNow(this.delayed)
  }

  /** Sends the response, adding CORS headers. */
  private respondNow(result: HttpResponse | Problem): void {
    const plain = 'code' in result ? this.responseOf(result) : result
    const offered = this.summarize === null ? this.withDefaultSpan(plain) : plain
    const response = this.withRejectionSpan(offered)
    if (this.httpFacts !== null) this.httpFacts.status = response.status
    const origin = this.header('origin')
    const { cors } = this.shared
    if (origin === undefined || !cors.allows(origin)) return this.send(response)
    this.send({ ...response, headers: [...response.headers, ...cors.headersFor(origin)] })
  }

  /** Offers an authenticated request to the tracer if it concerns keys, or its caller sampled it. */
  private withDefaultSpan(response: HttpResponse): HttpResponse {
    const { route } = this
    if (route === null || this.grant === null) return response
    if ((route.scope !== 'key' || this.op === 'other') && this.childTrace === null) return response
    const isCounted = this.shared.open.has(this)
    const outcome = isCounted ? (response.problem ?? 'ok') : 'aborted'
    const isFailed = isCounted && response.status >= 500
    const headers = this.traced(isFailed, () => defaultSummary(this, route, outcome))
    return { ...response, headers: [...response.headers, ...headers] }
  }

  /** Traces a failure that the client's counters show, but that is no fault of the cluster. */
  private withRejectionSpan(response: HttpResponse): HttpResponse {
    const { route, shared, grant } = this
    const rejection =
      this.operationProblems?.find(isFailure)?.code ?? this.ending ?? response.problem
    if (rejection === undefined || classOf(rejection) === 'expected') return response
    if (route === null || this.op === 'other' || this.isOfferedAsFailed) return response
    if (shared.trace === undefined || grant === PEER_GRANT || !shared.open.has(this))
      return response
    if (this.httpFacts !== null) {
      this.httpFacts.rejection = rejection
      return response
    }
    // A request whose token has ended, or lacks the role, has no grant.
    const tokenName = (grant ?? shared.traffic.clients.tokens?.entryOf(this))?.name
    if (tokenName === undefined || !shared.trace.isRejectionKept(tokenName, performance.now()))
      return response
    const summary = this.summarize?.() ?? defaultSummary(this, route, rejection)
    this.httpFacts = { method: this.method, route: route.path, status: null, rejection }
    // Only a caller with a grant may add spans to a trace of its choice.
    const traceParent = grant === null ? null : traceParentOf(this)
    const { bodyReadAt: startedAt, waitedMs, httpFacts: http } = this
    const request = { startedAt, waitedMs, traceParent, isFailed: true, http }
    const own = shared.trace.keep({ tokenName, ...summary, ...request })
    if (traceParent !== null) return response
    return { ...response, headers: [...response.headers, 'traceparent', own] }
  }

  private responseOf(result: Problem): HttpResponse {
    const hasKey = this.mayChange && this.header('idempotency-key') !== undefined
    const reported = hasKey ? forAttempt(result) : result
    return (
      this.route?.problemResponse?.(reported, this) ?? problemResponse(reported, this.mayChange)
    )
  }

  /**
   * Runs a handler that may wait for long. Its signal is aborted when the client disconnects, the
   * token is revoked or the server closes. None of these is a failure of the cluster, so metrics
   * count no response then.
   */
  async wait(
    work: (signal: AbortSignal) => Promise<HttpResponse | Problem>,
  ): Promise<HttpResponse | Problem> {
    const { auth, traffic, isClosing } = this.shared
    const control = new AbortController()
    const { signal } = control
    const unsubscribe = auth.onChange(() => {
      if (!this.isStillGranted()) control.abort(REVOKED)
    })
    traffic.waits.add(control)
    const watcher = this.op === 'lock' ? null : traffic.clients.of(this.grant)
    if (watcher !== null) watcher.watches += 1
    this.onDisconnect(() => control.abort())
    if (isClosing) control.abort()
    try {
      const result = signal.aborted
        ? CLOSING
        : await Promise.race([work(signal), afterCleanup(signal)])
      if (!this.isStillGranted()) control.abort(REVOKED)
      if (!signal.aborted) return result
      const left = this.shared.isClosing ? 'node-closing' : 'wait-cancelled'
      this.abandon(signal.reason === REVOKED ? 'token-ended' : left)
      const outcome = 'code' in result ? result.outcome : 'unknown'
      return { ...(signal.reason === REVOKED ? this.lostGrant() : CLOSING), outcome }
    } finally {
      unsubscribe()
      // A lock counts only its time in the queue (locks/gateway-keys.ts).
      if (this.op !== 'lock') this.waitedMs = performance.now() - this.bodyReadAt
      traffic.waits.delete(control)
      watcher?.onWatchEnded()
    }
  }

  /** Returns what a new request would be told about the token, such as that it has expired. */
  private lostGrant(): Problem {
    const result = this.shared.auth.authenticate(this)
    return 'code' in result && result.code === 'unauthorized' ? result : REVOKED
  }

  /** Calls the listener if the client disconnects before the response, or has done so already. */
  protected onDisconnect(_listener: () => void): void {}

  /** Runs a handler's callback, and turns an exception into a 500 response. */
  guard(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    this.shared.onFault(error)
    this.respond(FAULT)
  }

  /**
   * Offers the request to the tracer and returns the trace headers for the response: those of the
   * request's span if the span is kept, otherwise those received. `summarize` is called only for
   * kept requests and for retries. `isAlways` forces the span to be kept.
   */
  traced(isFailed: boolean, summarize: () => RequestSummary, isAlways = false): readonly string[] {
    const { trace } = this.shared
    const { bodyReadAt: startedAt, waitedMs } = this
    let traceParent = traceParentOf(this)
    this.summarize = summarize
    this.isOfferedAsFailed = isFailed
    if (trace) {
      const now = performance.now()
      const report = this.header(RETRIED_HEADER)
      const retried = report === undefined ? null : parseRetried(report)
      const sampledBy = this.batchCallers[0]?.traceParent ?? traceParent
      const isKept =
        isAlways ||
        trace.isKept(startedAt + waitedMs, now, isFailed, sampledBy) ||
        (retried !== null &&
          trace.isRetryKept(now - startedAt + retried.waitedMs, now, summarize()))
      if (isKept) {
        this.httpFacts = { method: this.method, route: this.route?.path ?? '', status: null }
        const request = {
          startedAt,
          traceParent,
          traceState: traceStateOf(this),
          isFailed,
          childTrace: this.childTrace,
          http: this.httpFacts,
        }
        const summary = { tokenName: this.grant?.name, ...summarize() }
        traceParent = trace.keep({ ...summary, ...request, retried, waitedMs })
      }
    }
    if (traceParent === null) return NO_HEADERS
    const traceState = traceStateOf(this)
    const state = traceState === null ? NO_HEADERS : ['tracestate', traceState]
    return ['traceparent', traceParent, ...state]
  }

  /** Whether the token still grants the same access. A stream can outlive its token. */
  protected isStillGranted(): boolean {
    const { grant, shared } = this
    if (grant === null) return true
    if (this.route?.isForPeers === true && shared.auth.isPeer(this)) return true
    const result = shared.auth.authenticate(this)
    return (
      !('code' in result) &&
      result.rights?.name === grant.rights?.name &&
      !roleProblem(result, grant.role)
    )
  }

  /** Returns why a body of `length` bytes is rejected, or null. `length` includes `heldBytes`. */
  protected bodyProblem(length: number, bytesMax: number): Problem | null {
    if (length > bytesMax) return problem('too-large', `the body exceeds ${bytesMax} bytes`)
    const { grant, shared } = this
    if (shared.bodies.admits(grant, length - this.heldBytes)) return null
    if (grant !== null && grant !== PEER_GRANT)
      shared.traffic.excesses.note({ kind: 'token', name: grant.name }, 'memory')
    return problem('overloaded', 'too many bodies are being received')
  }

  protected chargeBody(bytes: number): void {
    this.heldBytes += bytes
    this.shared.bodies.add(this.grant, bytes)
  }

  protected releaseBody(): void {
    this.shared.bodies.add(this.grant, -this.heldBytes)
    this.heldBytes = 0
  }

  /** Records the response in the metrics and releases the request body. */
  protected end(response: HttpResponse, bytesOut: number): void {
    if (this.shared.open.delete(this)) this.shared.traffic.end(this, response, bytesOut)
    this.meter?.calls.add(Math.max(0, this.operations - 1))
    this.meter?.bytes.add(this.heldBytes + bytesOut)
    this.releaseBody()
  }

  /** Ends the exchange without counting a response, as when the client has disconnected. */
  protected abandon(ending: Ending): void {
    if (this.shared.open.delete(this)) {
      this.shared.traffic.ended += 1
      this.note(ending)
    }
    this.releaseBody()
  }
}

function isFailure({ code }: Problem): boolean {
  return classOf(code) !== 'expected'
}

function afterCleanup(signal: AbortSignal): Promise<Problem> {
  const unfinished = { ...CLOSING, outcome: 'unknown' } as const
  return new Promise(resolve => {
    signal.addEventListener('abort', () => setTimeout(resolve, CLEANUP_MS, unfinished))
  })
}

/** State shared by all exchanges of one entry. */
export type ExchangeShared = {
  readonly auth: Auth
  /** Receives errors that no handler expected. Must end the process on a broken invariant. */
  readonly onFault: (error: unknown) => void
  /** Undefined on a port that has no administrative route. */
  readonly acts: ActSink | undefined
  readonly cors: Cors
  /** Undefined if requests are not traced. */
  readonly trace: RequestTrace | undefined
  readonly traffic: Traffic
  /** The server is shutting down: new streams end at once, and connections are not kept alive. */
  isClosing: boolean
  /** A connection is closed if its client does not read the response for this long. */
  readonly responseTimeoutMs: number
  readonly bodies: Bodies
  /** The requests that have begun and have no response yet. */
  readonly open: Set<Exchange>
  readonly isOwnHost: (host: string) => boolean
}

export type SharedOptions = Pick<ExchangeShared, 'auth' | 'onFault'> & {
  /** Origins allowed by CORS, such as `https://app.example.org`; `*` for any. Default: none. */
  readonly corsOrigins?: readonly string[]
  readonly trace?: RequestTrace | undefined
  readonly acts?: ActSink
  /** The counters to update. Default: new ones that nothing reads. */
  readonly traffic?: Traffic
  readonly bodies?: ExchangeShared['bodies']
  /** Hosts, as in a Host header, that an absolute request target may name. */
  readonly ownHosts?: readonly string[]
  /** Overrides REQUEST_TIMEOUT_MS_MAX, for tests. */
  readonly responseTimeoutMs?: number
}

export function newShared(options: SharedOptions): ExchangeShared {
  const { auth, onFault, corsOrigins = [], trace, traffic = new Traffic() } = options
  const {
    responseTimeoutMs = REQUEST_TIMEOUT_MS_MAX,
    bodies = new Bodies(),
    ownHosts = [],
  } = options
  const hosts = new Set(ownHosts.map(host => host.toLowerCase()))
  return {
    auth,
    onFault,
    acts: options.acts,
    trace,
    traffic,
    responseTimeoutMs,
    bodies,
    cors: new Cors(corsOrigins),
    isClosing: false,
    open: new Set(),
    isOwnHost: host => hosts.has(host.toLowerCase()) || LOOPBACK.test(host),
  }
}

export function headerBlock(list: readonly string[]): HeaderBlock {
  return { list, text: headerLines(list) }
}

export function statusLine(status: number): string {
  return `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`
}

/**
 * Formats a flat list of names and values as header lines. Does not check for line breaks, so
 * callers must pass only text that the node has generated or validated.
 */
export function headerLines(list: readonly string[]): string {
  let text = ''
  for (let index = 0; index < list.length; index += 2) {
    text += `${list[index]}: ${list[index + 1]}\r\n`
  }
  return text
}

/** Formats a complete error response for a bare socket that is closed afterwards. */
export function problemText(result: Problem): string {
  const { status, headers, body } = problemResponse(result, true)
  const last = ['Content-Length', String(Buffer.byteLength(body)), 'Connection', 'close']
  return `${statusLine(status)}${headerLines([...headers, ...last])}\r\n${body}`
}

/** Returns all headers of a response as a new list. */
export function headersOf({ headers, common }: HttpResponse): string[] {
  return common === undefined ? headers.slice() : [...common.list, ...headers]
}

export function isEventStream(body: HttpResponse['body']): body is EventStream {
  return typeof body === 'object' && body !== null && 'events' in body
}

export function byteLength(body: string | Uint8Array | Body | null): number {
  if (body === null) return 0
  return typeof body === 'string' ? Buffer.byteLength(body) : body.length
}
