// HTTP exchanges over kept connections, by Node's own client, which Bun and Deno have too. A failure
// says whether the request can have had an effect: what fails before it is on a connected socket (a
// refused or slow connect, a full queue) certainly had none.

import type { Agent, ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import { type ClientTls, createAgent, type PlainRule, requestFor } from './connect.ts'
import { Running } from './exchange.ts'
import { needsLookup } from './host-lookup.ts'
import { ShardglassError } from './problem.ts'
import { explainTls, TlsError } from './tls-error.ts'

const KEEP_ALIVE_MS = 30_000
/** What the slowest line carries that is waited for, in bytes per ms. Buffers on the way (the kernel's, a
 * tunnel's) take a body at once, so that its progress cannot be seen from here. */
export const BYTES_PER_MS_MIN = 64
/** A problem is much shorter; a proxy's page need not be read to its end. */
const REFUSAL_CHARS_MAX = 64 * 1024

export type Exchange = {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Path and query, already percent-encoded; sent as it is. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: Uint8Array | string
}

export type Answer =
  | {
      readonly type: 'answer'
      readonly status: number
      readonly headers: Readonly<Record<string, string | string[] | undefined>>
      readonly body: Buffer
    }
  | {
      readonly type: 'failed'
      /** It certainly never left this process. */
      readonly isDefinite: boolean
      readonly reason: 'timeout' | 'aborted' | 'unreachable'
      readonly cause: Error
      /** It cannot be sent at all: no other attempt would do better. */
      readonly isFinal?: boolean
    }

/** The answer in the place of a stream. */
export type StreamRefusal = { readonly status: number; readonly body: string }

export type ExchangeLimits = {
  /** For all of it. */
  readonly timeoutMs: number
  /** For how long nothing may move; without it only `timeoutMs` counts. */
  readonly silenceMs?: number
  /** A large body is sent only when the node says that it is there. */
  readonly isAsking?: boolean
  /** A longer answer is a failure. */
  readonly answerBytesMax?: number
  readonly signal?: AbortSignal | undefined
  /** Receives a function that ends the exchange like an abort, without the cost of a signal. */
  readonly onStart?: (cancel: () => void) => void
  /** From here on the node may have all of the request, and act on it. */
  readonly onSent?: () => void
}

export type ConnectionsOptions = {
  /** Exchanges under way at once; streams do not count. */
  readonly perNode: number
  /** For `https:` URLs: whom to trust, and this side's own certificate. */
  readonly tls?: ClientTls | null
  /** Default: every http:// URL is reached without TLS. */
  readonly mayBePlain?: PlainRule
  /** The current token, which replaces the one that a request was built with. */
  readonly token?: () => string
}

let processToken: (() => string) | null = null

/** For a process that has a single token: as the option `token` of all its connections. */
export function setProcessToken(current: (() => string) | null): void {
  processToken = current
}

/** Connections by base URL. */
export class Connections {
  isClosed = false
  private readonly lines = new Map<string, Line>()
  private readonly streamLines = new Map<string, Line>()
  /** An array: the entries of a long-lived Set outlive their removal, with all their calls. */
  private readonly running: Running[] = []
  private readonly options: ConnectionsOptions

  constructor(options: ConnectionsOptions) {
    this.options = options
  }

  /** Never rejects; resolves once, at `timeoutMs` at the latest. */
  exchange(base: string, request: Exchange, limits: ExchangeLimits): Promise<Answer> {
    return new Promise(resolve => {
      const running = new Running(limits, answer => {
        const place = this.running.indexOf(running)
        if (place >= 0) this.running.splice(place, 1)
        resolve(answer)
      })
      if (this.isClosed) return running.fail('aborted', closed())
      this.running.push(running)
      try {
        running.start(this.line(base), request)
      } catch (cause) {
        running.refuse(cause)
      }
    })
  }

  /** The texts of an answer as they come, or why there are none. Rejects when it breaks; has no timeout of its own. */
  async stream(
    base: string,
    request: Exchange,
    signal: AbortSignal,
  ): Promise<AsyncIterable<string> | StreamRefusal> {
    if (this.isClosed) throw closed()
    const sent = this.streamLine(base).request(request)
    const abort = (): void => void sent.destroy()
    signal.addEventListener('abort', abort, { once: true })
    sent.on('close', () => signal.removeEventListener('abort', abort))
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      sent.on('response', resolve).on('error', error => reject(explainTls(error)))
      sent.end(request.body)
      if (signal.aborted) abort()
    })
    // A character may be split between chunks.
    const texts = response.setEncoding('utf8')
    if (response.statusCode === 200) return texts
    let body = ''
    for await (const text of texts) {
      body += text
      if (body.length > REFUSAL_CHARS_MAX) break
    }
    return { status: response.statusCode ?? 0, body }
  }

  /** Ends all connections; exchanges under way fail. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const running of this.running.splice(0)) running.fail('aborted', closed())
    for (const lines of [this.lines, this.streamLines]) {
      for (const line of lines.values()) line.close()
      lines.clear()
    }
  }

  private line(base: string): Line {
    return this.lineIn(this.lines, base, this.options.perNode)
  }

  /** A stream keeps its connection for ever: a few of them would leave none for the next one, nor for requests. */
  private streamLine(base: string): Line {
    return this.lineIn(this.streamLines, base, Number.POSITIVE_INFINITY)
  }

  private lineIn(lines: Map<string, Line>, base: string, connectionsMax: number): Line {
    const line = lines.get(base) ?? new Line(base, connectionsMax, this.options)
    lines.set(base, line)
    return line
  }
}

/** The error behind an exchange without an answer. */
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

function closed(): Error {
  return new Error('the client was closed')
}

/**
 * The kept connections to one node, and what moves on them. A slow line is no dead node: its silence
 * counts only while nothing is on the way, neither bodies of requests nor the rest of an answer.
 */
export class Line {
  readonly needsLookup: boolean
  /** When a part of an answer came that was not its last, ms of `performance.now()`. */
  movedAt = Number.NEGATIVE_INFINITY
  /** Bytes of bodies that were sent and whose answers have not begun. */
  sendingBytes = 0
  private readonly agent: Agent
  private readonly send: (options: RequestOptions) => ClientRequest
  private readonly target: RequestOptions
  private readonly pathPrefix: string
  private readonly token: ConnectionsOptions['token']

  /** `base`: an http or https URL; it may have a path (a proxy in front). Throws on what is no URL. */
  constructor(base: string, connectionsMax: number, options: ConnectionsOptions) {
    const url = new URL(base)
    const { protocol, hostname, port, pathname } = url
    this.needsLookup = needsLookup(url)
    const pool = { keepAlive: true, maxSockets: connectionsMax, timeout: KEEP_ALIVE_MS }
    this.agent = createAgent(url, pool, options.tls ?? null, options.mayBePlain)
    this.token = options.token
    this.send = requestFor(url)
    this.pathPrefix = pathname.replace(/\/+$/, '')
    const host = hostname.replace(/^\[|\]$/g, '')
    this.target = { agent: this.agent, protocol, host, ...(port !== '' && { port }) }
  }

  /** Its body is still to come. Throws on what cannot be sent: a header with a line end. */
  request({ method, path, headers }: Omit<Exchange, 'body'>): ClientRequest {
    const { send, target, pathPrefix } = this
    const token = headers.authorization === undefined ? undefined : (this.token ?? processToken)?.()
    const current = token ? { ...headers, authorization: `Bearer ${token.trim()}` } : headers
    return send({ ...target, method, path: pathPrefix + path, headers: current })
  }

  /** When silence since `sinceMs` has lasted too long, ms of `performance.now()`. */
  patienceEnd(sinceMs: number, silenceMs: number): number {
    return Math.max(sinceMs, this.movedAt) + silenceMs + this.sendingBytes / BYTES_PER_MS_MIN
  }

  close(): void {
    this.agent.destroy()
  }
}
