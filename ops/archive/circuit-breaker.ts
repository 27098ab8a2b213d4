// A circuit breaker shared by the clients of one archive. Once a query has hung, later queries fail
// at once. After a cooldown, one query probes the archive again, and its caller waits only briefly.

import type { Found } from './client.ts'

/**
 * A query counts as hung if it fails after this long. A quicker failure, such as a refused
 * connection, is cheap to retry and does not open the breaker.
 */
const HUNG_MS = 250
const COOLDOWN_MS = 5_000
/** How long the caller of a probe waits. A response that arrives later still closes the breaker. */
const PROBE_MS = 250

export const TIMED_OUT: Found<never> = {
  type: 'failed',
  code: 'timeout',
  reason: 'the archive did not respond in time',
}

export class CircuitBreaker {
  private readonly nowMs: () => number
  /** When a query last hung; null while the archive responds. */
  private hungAt: number | null = null
  /** How that query failed. A refused connection is slow too on a busy machine. */
  private failure = TIMED_OUT
  private isProbing = false

  constructor(nowMs: () => number = () => performance.now()) {
    this.nowMs = nowMs
  }

  /** Runs `request` unless the breaker is open. Rejects only if `request` does. */
  async call<T>(request: () => Promise<Found<T>>): Promise<Found<T>> {
    if (this.hungAt === null) return this.observe(request)
    if (this.isProbing || this.nowMs() - this.hungAt < COOLDOWN_MS) return this.failure
    this.isProbing = true
    const probe = this.observe(request).finally(() => {
      this.isProbing = false
    })
    return Promise.race([probe, probeTimeout()])
  }

  private async observe<T>(request: () => Promise<Found<T>>): Promise<Found<T>> {
    const startedAt = performance.now()
    const found = await request()
    const isDown =
      found.type === 'failed' && (found.code === 'timeout' || found.code === 'unreachable')
    const hasHung = isDown && performance.now() - startedAt >= HUNG_MS
    this.hungAt = hasHung ? this.nowMs() : null
    if (hasHung) this.failure = found
    return found
  }
}

function probeTimeout(): Promise<Found<never>> {
  return new Promise(resolve => setTimeout(() => resolve(TIMED_OUT), PROBE_MS))
}
