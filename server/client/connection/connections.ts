// HTTP exchanges over keep-alive connections, pooled per node. A failure states whether the request
// can have had an effect: a request that fails before it reaches a connected socket (a refused or
// slow connect, a full pool) certainly had none.

import type { Agent, ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import { ShardglassError } from '../problem.ts'
import type { Carrier, Relays } from '../relay/relays.ts'
import { uninstrumented } from '../trace/context.ts'
import {
  type ClientTls,
  createAgent,
  IS_NODE,
  type PlainRule,
  requestFor,
  usesTls,
} from './connect.ts'
import { type ConnectionDefaults, connectionDefaults } from './defaults.ts'
import { RunningExchange } from './exchange.ts'
import { watchLiveness } from './liveness.ts'
import { explainTls, TlsError } from './tls-error.ts'
import { TlsPool } from './tls-pool.ts'
import { TlsSessions } from './tls-sessions.ts'

const KEEP_ALIVE_MS = 30_000
const PROBE: Exchange = { method: 'GET', path: '/healthz', headers: {} }
/** The timeout of a probe, unless the caller has its own. */
const PROBE_TIMEOUT_MS = 1_000
/**
 * The slowest link that timeouts allow for, in bytes per ms. Buffers in the kernel or a tunnel
 * accept a whole body at once, so the progress of an upload cannot be observed.
 */
export const BYTES_PER_MS_MIN = 64
/**
 * How much of an error response to a stream request is read. The server's own errors are much
 * shorter, and a proxy's error page need not be read to its end.
 */
const REFUSAL_CHARS_MAX = 64 * 1024

export type Exchange = {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Path and query, already percent-encoded; sent unchanged. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: Uint8Array | string
}

/** The outcome of an exchange: an HTTP response of any status, or a failure to get one. */
export type Answer =
  | {
      readonly type: 'answer'
      readonly status: number
      readonly headers: Readonly<Record<string, string | string[] | undefined>>
      readonly body: Buffer
    }
  | {
      readonly type: 'failed'
      /** The request certainly had no effect. */
      readonly isDefinite: boolean
      readonly reason: 'timeout' | 'aborted' | 'unreachable'
      readonly cause: Error
      /** The request cannot be sent at all, so a retry is pointless. */
      readonly isFinal?: boolean
    }

/** An error response to a request for a stream. */
export type StreamRefusal = { readonly status: number; readonly body: string }

export type ExchangeLimits = {
  /** The time limit for the whole exchange. */
  readonly timeoutMs: number
  /** Fail after this long without progress. If omitted, only `timeoutMs` applies. */
  readonly silenceMs?: number
  /**
   * For a request that may rightly take long: probe the node after this much silence, and fail if
   * the probe gets no response in the same time (liveness.ts).
   */
  readonly probeMs?: number
  /** Send a large body only after the node's `100 Continue`. */
  readonly usesContinue?: boolean
  /** A longer response body fails the exchange. */
  readonly answerBytesMax?: number
  readonly signal?: AbortSignal | undefined
  /** Receives a function that ends the exchange like an abort, without the cost of a signal. */
  readonly onStart?: (cancel: () => void) => void
  /** Called once the node may receive the whole request, and may execute it. */
  readonly onSent?: () => void
}

export type ConnectionsOptions = {
  /** The most concurrent exchanges per node; streams do not count. */
  readonly perNode: number
  /** How long an idle connection is kept; default 30 s. */
  readonly keepAliveMs?: number
  /** The CAs to trust and this side's certificate, for `https:` URLs. */
  readonly tls?: ClientTls | null
  /** Which http:// URLs may be reached without TLS. Default: all. */
  readonly mayBePlain?: PlainRule
  /** The current token, which replaces the one that a request was built with. */
  readonly token?: () => string
  /** The way to nodes that cannot be reached directly. Shared by all connections of a client. */
  readonly relays?: Relays
}

/** Sets the default for the option `token` of all connections, in a process with a single token. */
export function setProcessToken(current: (() => string) | null): void {
  connectionDefaults().token = current
}

/** One connection pool per base URL. */
export class Connections {
  private readonly defaults = connectionDefaults()
  isClosed = this.defaults.hasEnded
  private readonly pools = new Map<string, ConnectionPool>()
  private readonly streamPools = new Map<string, ConnectionPool>()
  /**
   * The exchanges in flight. Not a Set, because a long-lived Set keeps removed entries in memory,
   * and with them all their calls.
   */
  private readonly running: RunningExchange[] = []
  private readonly probes = new Map<string, Promise<boolean>>()
  private readonly sessions = new TlsSessions()
  private readonly options: ConnectionsOptions

  constructor(options: ConnectionsOptions) {
    this.options = options
    this.defaults.opened?.add(this)
  }

  /** Sends one request. Never rejects, and resolves after `timeoutMs` at the latest. */
  exchange(base: string, request: Exchange, limits: ExchangeLimits): Promise<Answer> {
    const { relays } = this
    if (!relays?.covers(base)) return this.send(base, request, limits)
    let endsAt: number | undefined
    const send: Carrier['send'] = way => {
      const timeoutMs = endsAt === undefined ? limits.timeoutMs : endsAt - performance.now()
      if (endsAt !== undefined && timeoutMs <= 0) return null
      endsAt ??= performance.now() + timeoutMs
      return this.send(way, request, { ...limits, timeoutMs })
    }
    return relays.deliver(base, this.carrier(request, send))
  }

  private get relays(): Relays | undefined {
    return this.defaults.relays ?? this.options.relays
  }

  private carrier({ method }: Exchange, send: Carrier['send']): Carrier {
    return {
      isRead: method === 'GET',
      send,
      probe: async base => {
        const answer = await this.send(base, PROBE, { timeoutMs: 2 * PROBE_TIMEOUT_MS })
        return answer.type === 'answer'
      },
      closeIdle: base => {
        this.closeIdle(base)
        this.streamPools.get(base)?.closeIdle()
      },
    }
  }

  private send(base: string, request: Exchange, limits: ExchangeLimits): Promise<Answer> {
    return new Promise(resolve => {
      let stopProbing: (() => void) | undefined
      const running = new RunningExchange(limits, answer => {
        stopProbing?.()
        const index = this.running.indexOf(running)
        if (index >= 0) this.running.splice(index, 1)
        if (answer.type === 'answer') this.relays?.onResponse(base, answer.headers)
        resolve(answer)
      })
      if (this.isClosed) return running.fail('aborted', closed())
      this.running.push(running)
      try {
        // A probe must not wait for a free connection.
        const pool = request === PROBE ? this.streamPool(base) : this.pool(base)
        const { probeMs, timeoutMs } = limits
        if (probeMs !== undefined && 2 * probeMs < timeoutMs) {
          stopProbing = watchLiveness(pool, probeMs, {
            // A first handshake is as good as a probe, which would only begin a second one.
            probe: () => void (pool.tls?.isConnecting || this.probe(base, probeMs)),
            onSilent: () => running.fail('timeout', new Error('no response in time')),
          })
        }
        running.start(pool, request)
      } catch (cause) {
        running.failUnsendable(cause)
      }
    })
  }

  /** Resolves to whether the node responds at all. Concurrent callers share one request. */
  probe(base: string, timeoutMs = PROBE_TIMEOUT_MS): Promise<boolean> {
    const key = `${timeoutMs} ${base}`
    const probe =
      this.probes.get(key) ??
      this.exchange(base, PROBE, { timeoutMs }).then(({ type }) => {
        this.probes.delete(key)
        if (type === 'answer') this.pool(base).respondedAt = performance.now()
        return type === 'answer'
      })
    this.probes.set(key, probe)
    return probe
  }

  /**
   * Resolves to the chunks of the response as they arrive, or to the error response. Rejects if the
   * connection fails. Has no timeout.
   */
  async stream(
    base: string,
    request: Exchange,
    signal: AbortSignal,
  ): Promise<AsyncIterable<string> | StreamRefusal> {
    let stream: AsyncIterable<string> | undefined
    const send = async (way: string): Promise<Answer> => {
      try {
        const response = await this.open(way, request, signal)
        const { statusCode: status = 0, headers } = response
        this.relays?.onResponse(way, headers)
        // A character may be split between chunks.
        const texts = response.setEncoding('utf8')
        if (status === 200) stream = texts
        const body = Buffer.from(status === 200 ? '' : await refusalIn(texts))
        return { type: 'answer', status, headers, body }
      } catch (cause) {
        const reason = signal.aborted || this.isClosed ? 'aborted' : 'unreachable'
        // Not `instanceof`: under Jest, Node's errors belong to another realm.
        return { type: 'failed', isDefinite: false, reason, cause: cause as Error }
      }
    }
    const { relays } = this
    const answer = await (relays?.covers(base)
      ? relays.deliver(base, this.carrier(request, send))
      : send(base))
    if (answer.type === 'failed') throw answer.cause
    return stream ?? { status: answer.status, body: answer.body.toString() }
  }

  private open(base: string, request: Exchange, signal: AbortSignal): Promise<IncomingMessage> {
    if (this.isClosed) throw closed()
    const sent = this.streamPool(base).request(request)
    return new Promise<IncomingMessage>((resolve, reject) => {
      const abort = (): void => {
        sent.destroy()
        // A request that still waits for a connection emits no error.
        reject(new Error('aborted by the caller'))
      }
      signal.addEventListener('abort', abort, { once: true })
      sent.on('close', () => signal.removeEventListener('abort', abort))
      sent.on('response', resolve).on('error', error => reject(explainTls(error)))
      sent.end(request.body)
      if (signal.aborted) abort()
    })
  }

  /** Makes the next exchange with the node open a new connection, unless one is in use. */
  closeIdle(base: string): void {
    this.pools.get(base)?.closeIdle()
  }

  /** Ends all connections; exchanges under way fail. */
  async close(): Promise<void> {
    this.isClosed = true
    this.defaults.opened?.delete(this)
    for (const running of this.running.splice(0)) running.fail('aborted', closed())
    for (const pools of [this.pools, this.streamPools]) {
      for (const pool of pools.values()) pool.close()
      pools.clear()
    }
  }

  private pool(base: string): ConnectionPool {
    return this.poolIn(this.pools, base, this.options.perNode)
  }

  /** The node's pool for streams. It has no size limit, since a stream may never end. */
  private streamPool(base: string): ConnectionPool {
    return this.poolIn(this.streamPools, base, Number.POSITIVE_INFINITY)
  }

  private poolIn(
    pools: Map<string, ConnectionPool>,
    base: string,
    connectionsMax: number,
  ): ConnectionPool {
    const pool =
      pools.get(base) ??
      new ConnectionPool(base, connectionsMax, this.options, this.sessions, this.defaults)
    pools.set(base, pool)
    return pool
  }
}

/** The error for an exchange that got no response. */
export function failure(
  answer: Extract<Answer, { type: 'failed' }>,
  isWrite: boolean,
  base: string,
): ShardglassError {
  const outcome = isWrite && !answer.isDefinite ? 'unknown' : 'not_applied'
  const detail = `${base}: ${answer.cause.message}`
  const reason = answer.cause instanceof TlsError ? 'tls' : answer.reason
  const code = answer.isFinal === true ? 'bad-request' : reason
  return new ShardglassError({ code, detail, outcome, cause: answer.cause })
}

async function refusalIn(texts: AsyncIterable<string>): Promise<string> {
  let body = ''
  for await (const text of texts) {
    body += text
    if (body.length > REFUSAL_CHARS_MAX) break
  }
  return body
}

function closed(): Error {
  return new Error('the client was closed')
}

/**
 * The keep-alive connections to one node, and the traffic on them. A slow link must not look like a
 * dead node, so silence counts only while no request or response body is in transit.
 */
export class ConnectionPool {
  readonly url: URL
  /** Null for plain HTTP, whose connections are cheap. */
  readonly tls: TlsPool | null
  /** When a response last made progress without ending, ms of `performance.now()`. */
  progressAt = Number.NEGATIVE_INFINITY
  /** When a response last began, ms of `performance.now()`. */
  respondedAt = Number.NEGATIVE_INFINITY
  /** Bytes of request bodies that were sent and whose responses have not begun. */
  sendingBytes = 0
  /** For callers that make their own requests to this node. */
  readonly agent: Agent
  private readonly send: (options: RequestOptions) => ClientRequest
  private readonly target: RequestOptions
  private readonly pathPrefix: string
  private readonly token: ConnectionsOptions['token']
  private readonly defaults: ConnectionDefaults

  /** `base` is an http(s) URL, with a path if a proxy is in front. Throws on an invalid URL. */
  constructor(
    base: string,
    connectionsMax: number,
    options: Omit<ConnectionsOptions, 'perNode'>,
    sessions = new TlsSessions(),
    defaults = connectionDefaults(),
  ) {
    const url = new URL(base)
    const { protocol, hostname, port, pathname } = url
    const { keepAliveMs: timeout = KEEP_ALIVE_MS, tls = null, mayBePlain } = options
    const hasTlsPool = IS_NODE && usesTls(url, tls, mayBePlain, defaults)
    const maxSockets = hasTlsPool ? Number.POSITIVE_INFINITY : connectionsMax
    const agent = createAgent(
      url,
      { keepAlive: true, maxSockets, timeout, sessions },
      tls,
      mayBePlain,
      defaults,
    )
    const probe = () => this.request(PROBE)
    this.url = url
    this.agent = agent
    this.tls = hasTlsPool ? new TlsPool({ url, agent, connectionsMax, probe, tls, defaults }) : null
    this.token = options.token
    this.defaults = defaults
    this.send = requestFor(url)
    this.pathPrefix = pathname.replace(/\/+$/, '')
    const host = hostname.replace(/^\[|\]$/g, '')
    this.target = { agent: this.agent, protocol, host, ...(port !== '' && { port }) }
  }

  /** Starts a request; the caller writes the body. Throws on an invalid header. */
  request({ method, path, headers }: Omit<Exchange, 'body'>): ClientRequest {
    const { send, target, pathPrefix } = this
    const token =
      headers.authorization === undefined ? undefined : (this.token ?? this.defaults.token)?.()
    const current = token ? { ...headers, authorization: `Bearer ${token.trim()}` } : headers
    return uninstrumented(() =>
      send({ ...target, method, path: pathPrefix + path, headers: current }),
    )
  }

  /** When an exchange that is silent since `sinceMs` times out, ms of `performance.now()`. */
  silenceDeadline(sinceMs: number, silenceMs: number): number {
    return Math.max(sinceMs, this.progressAt) + silenceMs + this.sendingBytes / BYTES_PER_MS_MIN
  }

  closeIdle(): void {
    for (const socket of Object.values(this.agent.freeSockets).flat()) socket?.destroy()
  }

  close(): void {
    this.tls?.close()
    this.agent.destroy()
  }
}
