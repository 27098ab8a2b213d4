// Chooses the node that serves a watch, and decides when to leave it. Nodes ping every second, so a
// frozen node is left within seconds. Silence counts only while the watch is waiting for data: a
// slow consumer must not look like a dead node.

import { setImmediate } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { LearnedTimeout } from '../../base/learned-timeout.ts'
import { backoffMs } from '../calls/retry.ts'
import type { Connections, Exchange } from '../connection/connections.ts'
import { eventsIn, type ServerEvent } from '../connection/events.ts'
import { TlsError } from '../connection/tls-error.ts'
import { errorOf, readProblem, ShardglassError } from '../problem.ts'

/**
 * The initial timeout for a response to begin. The timeout doubles when several nodes in a row miss
 * it, since that points to a slow network.
 */
const OPEN_MS_MIN = 500
const OPEN_MS_MAX = 10_000
const MISSES_PER_DOUBLING = 4
const PING_MS = 1_000
/** How long a calm stream with pings may stay silent: two missed pings. */
const PING_SILENCE_MS = 2 * PING_MS + OPEN_MS_MIN
/** How long a node's failure is remembered. */
const FAILURE_KEPT_MS = 600_000
/** Failing for this long is reported as a stall; anything shorter is an ordinary failover. */
const STALL_MS = 2_000
/** The longest pause before a reconnect. The pauses spread out the reconnects of many watches. */
const BACKOFF_MS_MAX = 400

/** Per client: base URL → when a watch last failed there. Lets new watches avoid a frozen node. */
const failures = new WeakMap<Connections, Map<string, number>>()
/** Per client: the time to allow for lateness, from streams that have opened or pinged late. */
const latenesses = new WeakMap<Connections, LearnedTimeout>()

/** Statuses that end a watch, because any other node would return them too. */
const FINAL = new Set([400, 401, 403, 413, 414, 431])

/** Throws the error if it must end the watch. After any other error, the next node takes over. */
export function throwIfFinal(error: unknown): void {
  if (error instanceof ShardglassError && FINAL.has(error.status ?? 0)) throw error
}

/** The attempts of one watch. */
export class Failover {
  /** Attempts that have ended since the last event. */
  tries = 0
  /** Events received in all attempts. */
  eventCount = 0
  private readonly connections: Connections
  private readonly signal: AbortSignal
  private readonly failedAt: Map<string, number>
  private readonly lateness: LearnedTimeout
  /** Responses in a row that did not begin in time. */
  private misses = 0
  private openMs = OPEN_MS_MIN
  /**
   * Whether the latest attempt has received pings. Pings count as a sign of life, because a healthy
   * stream may have no events.
   */
  private isAlive = false
  private bases: readonly string[] = []
  private readonly tlsFailures = new Set<string>()
  /** When the first attempt since the last sign of life began, ms of `performance.now()`. */
  private failingSince = performance.now()

  constructor(connections: Connections, signal: AbortSignal) {
    this.connections = connections
    this.signal = signal
    this.failedAt = failures.get(connections) ?? new Map()
    failures.set(connections, this.failedAt)
    this.lateness =
      latenesses.get(connections) ?? new LearnedTimeout({ minMs: OPEN_MS_MIN, maxMs: OPEN_MS_MAX })
    latenesses.set(connections, this.lateness)
  }

  get isOver(): boolean {
    return this.signal.aborted || this.connections.isClosed
  }

  private get extraMs(): number {
    return this.lateness.ms(performance.now()) - OPEN_MS_MIN
  }

  get isStalled(): boolean {
    return performance.now() - this.failingSince > STALL_MS
  }

  /**
   * Throws if TLS has failed at every node before the watch's first event. A null `base` means that
   * the error arose while asking the shardmasters for the nodes. A watch that has had events keeps
   * retrying, since certificates may be in the middle of a renewal.
   */
  throwIfUntrusted(error: unknown, base: string | null): void {
    if (this.eventCount > 0) return
    if (base === null && error instanceof ShardglassError && error.code === 'tls') throw error
    if (base === null || !(error instanceof TlsError)) return
    this.tlsFailures.add(base)
    if (!this.bases.every(one => this.tlsFailures.has(one))) return
    const detail = `${base}: ${error.message}`
    throw new ShardglassError({ code: 'tls', detail, outcome: 'not_applied', cause: error })
  }

  /**
   * Chooses the node for the next attempt: the first one without a recent failure, or else the one
   * whose failure is oldest. Watches thus tend to share a node, which costs the cluster least.
   */
  choose(bases: readonly string[]): string | null {
    const { failedAt } = this
    this.bases = bases
    for (const [base, at] of failedAt)
      if (performance.now() - at > FAILURE_KEPT_MS) failedAt.delete(base)
    const doublings = Math.floor(this.misses / Math.min(bases.length, MISSES_PER_DOUBLING))
    const firstMs = bases.length > 1 ? OPEN_MS_MIN : PING_SILENCE_MS
    this.openMs = Math.min(OPEN_MS_MAX, firstMs * 2 ** doublings + this.extraMs)
    const byFailure = (one: string, other: string): number =>
      (failedAt.get(one) ?? 0) - (failedAt.get(other) ?? 0)
    return [...bases].sort(byFailure)[0] ?? null
  }

  /**
   * Yields the events of one stream from the node. Throws a ShardglassError for an error response,
   * or the error that broke the stream.
   */
  async *events(base: string, request: Exchange): AsyncGenerator<ServerEvent> {
    const { eventCount } = this
    this.isAlive = false
    try {
      for await (const event of eventsIn(this.chunks(base, request))) {
        if (this.isOver) return
        this.tries = 0
        this.eventCount += 1
        yield event
      }
    } finally {
      if (this.eventCount > eventCount || this.isAlive) this.failingSince = performance.now()
    }
  }

  /** Records that the attempt at this node has ended, and pauses before the next. */
  async backOff(base: string | null): Promise<void> {
    if (this.isOver) return
    if (base !== null) this.failedAt.set(base, performance.now())
    this.tries += 1
    const { signal } = this
    await sleep(backoffMs(this.tries, BACKOFF_MS_MAX), null, { signal }).catch(() => null)
  }

  private async *chunks(base: string, request: Exchange): AsyncGenerator<string> {
    const ending = new AbortController()
    const end = (): void => ending.abort()
    this.signal.addEventListener('abort', end, { once: true })
    try {
      if (this.isOver) return
      const chunks = await this.open(base, request, ending.signal)
      // Nodes send the first chunk at once, so a short timeout suffices for it.
      let silenceMs = Math.max(this.openMs, PING_SILENCE_MS)
      for (;;) {
        const pingAt = performance.now() + PING_MS
        const next = await within(silenceMs, chunks.next())
        if (next === null) throw new Error(`silent for ${silenceMs} ms`)
        if (next.done === true) return
        this.misses = 0
        if (this.isAlive) this.lateness.onWaited(pingAt, performance.now())
        this.isAlive ||= next.value.includes(': ping\n')
        silenceMs = PING_SILENCE_MS + this.extraMs
        yield next.value
      }
    } finally {
      this.signal.removeEventListener('abort', end)
      end()
    }
  }

  private async open(
    base: string,
    request: Exchange,
    signal: AbortSignal,
  ): Promise<AsyncIterator<string>> {
    const headers = { ...request.headers, accept: 'text/event-stream', 'shardglass-ping': '1' }
    const opening = this.connections.stream(base, { ...request, headers }, signal)
    const since = performance.now()
    const response = await within(this.openMs, opening)
    if (response === null) {
      this.misses += 1
      throw new Error(`no response within ${this.openMs} ms`)
    }
    this.lateness.onWaited(since, performance.now())
    if ('status' in response) {
      throw errorOf(readProblem(response.status, response.body), response.status, false)
    }
    return response[Symbol.asyncIterator]()
  }
}

/**
 * The result of `work`, or null after `ms`. The event loop reads the sockets once more before the
 * timeout counts, in case this process itself was paused.
 */
function within<T>(ms: number, work: Promise<T>): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => setImmediate(() => resolve(null)), ms)
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}
