// HTTP exchanges over keep-alive connections, pooled per node. A failure states whether the request
// can have had an effect: a request that fails before it reaches a connected socket (a refused or
// slow connect, a full pool) certainly had none.

import type { IncomingMessage } from 'node:http'
import { Fifo } from '../../base/fifo.ts'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { ShardglassError } from '../problem.ts'
import type { Carrier, Relays } from '../relay/relays.ts'
import { ACT_HEADER, currentActTag } from './act-tag.ts'
import type { ClientTls, PlainRule } from './connect.ts'
import { connectionDefaults } from './defaults.ts'
import { noResponse, RunningExchange } from './exchange.ts'
import { type Evidence, Liveness } from './liveness.ts'
import { BYTES_PER_MS_MIN, ConnectionPool, PROBE, pathPrefixOf, type Route } from './pool.ts'
import { explainTls, TlsError } from './tls-error.ts'
import { TlsSessions } from './tls-sessions.ts'

export { ConnectionPool }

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
  readonly silenceMs?: number | undefined
  /** Fail before the deadline if the node or the connection proves dead (liveness.ts). */
  readonly evidence?: Evidence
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
  /** The most concurrent exchanges per node; streams, probes and late responses do not count. */
  readonly perNode: number
  /** How long an idle connection is kept; default 55 s. */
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

/** The exchanges with one node that count against `perNode`, and those that wait for their turn. */
type Turns = { running: number; readonly waiting: Fifo<() => void> }

/** What the shares of one client have in common. */
type Shared = {
  /** By origin. */
  readonly pools: Map<string, ConnectionPool>
  /** By base URL. */
  readonly routes: Map<string, Route>
  readonly probes: Map<string, { readonly sentAt: number; readonly responds: Promise<boolean> }>
  readonly sessions: TlsSessions
}

/** One connection pool per origin. */
export class Connections {
  private readonly defaults = connectionDefaults()
  isClosed = this.defaults.hasEnded
  private readonly shared: Shared
  private readonly turns = new Map<string, Turns>()
  /**
   * The exchanges in flight. Not a Set, because a long-lived Set keeps removed entries in memory,
   * and with them all their calls.
   */
  private readonly running: RunningExchange[] = []
  private readonly options: ConnectionsOptions

  constructor(options: ConnectionsOptions, shared?: Shared) {
    this.options = options
    this.shared = shared ?? {
      pools: new Map(),
      routes: new Map(),
      probes: new Map(),
      sessions: new TlsSessions(),
    }
    this.defaults.opened?.add(this)
  }

  get mayBePlain(): PlainRule | undefined {
    return this.options.mayBePlain
  }

  /** The same pools, for exchanges that must not wait for these. Close all shares together. */
  share(perNode: number): Connections {
    return new Connections({ ...this.options, perNode }, this.shared)
  }

  /** Sends one request. Never rejects, and resolves after `timeoutMs` at the latest. */
  exchange(base: string, given: Exchange, limits: ExchangeLimits): Promise<Answer> {
    const request = withActTag(given)
    const { relays } = this
    if (!relays?.covers(base)) return this.send(base, request, limits)
    let endsAt: number | undefined
    const send: Carrier['send'] = way => {
      const timeoutMs = endsAt === undefined ? limits.timeoutMs : endsAt - performance.now()
      if (endsAt !== undefined && timeoutMs <= 0) return null
      endsAt ??= performance.now() + timeoutMs
      const { evidence } = limits
      if (way === base || !evidence) return this.send(way, request, { ...limits, timeoutMs })
      // The relay may be what is silent, and then the other nodes are too.
      const others = () => [...relays.entries, ...(evidence.others?.() ?? [])]
      const relayed = { ...evidence, others }
      return this.send(way, request, { ...limits, timeoutMs, evidence: relayed })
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
      probe: base => this.probeWay(base),
      closeIdle: base => this.closeIdle(base),
    }
  }

  /** A probe or a copy (`isExtra`) does not wait for its turn. */
  private send(
    base: string,
    request: Exchange,
    limits: ExchangeLimits,
    isExtra = request === PROBE,
  ): Promise<Answer> {
    return new Promise(resolve => {
      let hasTurn = false
      const running = new RunningExchange(limits, answer => {
        const index = this.running.indexOf(running)
        if (index >= 0) this.running.splice(index, 1)
        if (answer.type === 'answer') this.relays?.onResponse(base, answer.headers)
        if (hasTurn) this.endTurn(base)
        resolve(answer)
      })
      if (this.isClosed) return running.fail('aborted', closed())
      this.running.push(running)
      const send = (): void => {
        hasTurn = !isExtra
        if (running.isDone) return void (hasTurn && this.endTurn(base))
        try {
          running.send(this.route(base), request)
        } catch (cause) {
          running.failUnsendable(cause)
        }
      }
      try {
        const { evidence } = limits
        running.begin(this.route(base), evidence ? () => this.watch(base, running, evidence) : null)
      } catch (cause) {
        return running.failUnsendable(cause)
      }
      if (isExtra) send()
      else this.inTurn(base, send)
    })
  }

  private inTurn(base: string, send: () => void): void {
    const turns = this.turns.get(base) ?? { running: 0, waiting: new Fifo() }
    this.turns.set(base, turns)
    if (turns.running >= this.options.perNode) return turns.waiting.push(send)
    turns.running += 1
    send()
  }

  private endTurn(base: string): void {
    const turns = this.turns.get(base)
    const next = turns?.waiting.shift()
    // The agent frees the connection at the end of this tick.
    if (next !== undefined) void Promise.resolve().then(next)
    else if (turns !== undefined) turns.running -= 1
  }

  private watch(base: string, request: RunningExchange, evidence: Evidence): Liveness {
    const route = this.route(base)
    const { monitor, pool } = route
    const never = Number.NEGATIVE_INFINITY
    return new Liveness(evidence, {
      monitor,
      request,
      handshakeAt: () => (request.isSent ? never : (pool.tls?.handshakeAt ?? never)),
      transitMs: () => route.sendingBytes / BYTES_PER_MS_MIN,
      // A first handshake is as good as a probe, which would only begin a second one.
      probe: async () => pool.tls?.isConnecting !== true && this.probeWay(base),
      probeOther: (other, since) => this.probe(other, since),
      send: async (copy, other) => {
        const limits = { timeoutMs: REQUEST_TIMEOUT_MS }
        const answer = await (other === undefined
          ? this.send(base, copy, limits, true)
          : this.exchange(other, copy, limits))
        // A refusal for overload overtakes the queue.
        return answer.type === 'answer' && answer.status < 500 && answer.status !== 429
      },
      redial: () => pool.tls?.redial(),
      onAlive: () => request.sendHeldBody(),
      onSilent: () => request.fail('timeout', noResponse()),
      onOvertaken: (since, isSameNode) => {
        if (request.isDone) return
        // Another node may only have had the shorter queue, and then the longer timeout stays.
        if (isSameNode) monitor.onOvertaken()
        // Idle connections may lead to the same frozen machine.
        if (isSameNode) pool.closeIdle()
        const overdue = this.running.filter(
          one => one.route === route && one.isMonitored && one.progressAt <= since,
        )
        for (const one of overdue) one.fail('timeout', noResponse())
      },
    })
  }

  /** Resolves to whether the node responds at all, directly or through a relay. */
  probe(base: string, since?: number): Promise<boolean> {
    if (!this.relays?.covers(base)) return this.probeWay(base, since)
    const limits = { timeoutMs: REQUEST_TIMEOUT_MS }
    return this.exchange(base, PROBE, limits).then(({ type }) => type === 'answer')
  }

  /** Probes this very address, and tells its monitor. Shares a probe that was sent after `since`. */
  private probeWay(base: string, since?: number): Promise<boolean> {
    const { probes, routes } = this.shared
    const monitor = routes.get(base)?.monitor ?? this.defaults.monitors.of(base)
    const sentAt = performance.now()
    const open = probes.get(base)
    const recent = since ?? sentAt - monitor.connectMs
    if (open && open.sentAt > recent) return open.responds
    const responds = this.send(base, PROBE, { timeoutMs: REQUEST_TIMEOUT_MS }).then(({ type }) => {
      if (probes.get(base)?.responds === responds) probes.delete(base)
      if (type !== 'answer') return false
      monitor.heardAt = performance.now()
      monitor.probeTimeout.onWaited(sentAt, monitor.heardAt)
      return true
    })
    probes.set(base, { sentAt, responds })
    return responds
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
    const { pool, pathPrefix } = this.route(base)
    const sent = pool.request(request, pathPrefix)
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
    this.shared.routes.get(base)?.pool.closeIdle()
  }

  /** Ends all connections; exchanges under way fail. */
  async close(): Promise<void> {
    this.isClosed = true
    this.defaults.opened?.delete(this)
    for (const running of this.running.splice(0)) running.fail('aborted', closed())
    const { pools, routes } = this.shared
    for (const pool of pools.values()) pool.close()
    pools.clear()
    routes.clear()
  }

  /** Throws on an invalid URL. */
  private route(base: string): Route {
    const { routes, pools, sessions } = this.shared
    const known = routes.get(base)
    if (known !== undefined) return known
    const url = new URL(base)
    const pool =
      pools.get(url.origin) ??
      new ConnectionPool(base, Number.POSITIVE_INFINITY, this.options, sessions, this.defaults)
    pools.set(url.origin, pool)
    const route = {
      pool,
      pathPrefix: pathPrefixOf(url),
      monitor: this.defaults.monitors.of(base),
      progressAt: Number.NEGATIVE_INFINITY,
      sendingBytes: 0,
      late: 0,
    }
    routes.set(base, route)
    return route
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

function withActTag(request: Exchange): Exchange {
  const tag = request.method === 'GET' ? undefined : currentActTag.getStore()
  if (tag === undefined) return request
  return { ...request, headers: { ...request.headers, [ACT_HEADER]: tag } }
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
