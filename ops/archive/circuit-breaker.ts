// A circuit breaker shared by the clients of one archive. Once a query has hung, later queries fail
// at once. After a cooldown, one query probes the archive again, and its caller waits only briefly.

import type { Found } from './client.ts'

/** A quicker failure, such as a refused connection, is cheap to retry and does not count. */
const HUNG_MS = 250
const REST_MS = 5_000
/** A recovered archive responds within this time. A slower response still closes the breaker. */
const TRY_MS = 250

const STILL: Found<never> = {
  type: 'failed',
  code: 'timeout',
  reason: 'the archive did not respond in time',
}

export class Silence {
  private readonly nowMs: () => number
  /** When a query last hung; null while the archive responds. */
  private since: number | null = null
  private isTrying = false

  constructor(nowMs: () => number = () => performance.now()) {
    this.nowMs = nowMs
  }

  /** Runs `request` unless the breaker is open. Rejects only if `request` does. */
  async around<T>(ask: () => Promise<Found<T>>): Promise<Found<T>> {
    if (this.since === null) return this.noted(ask)
    if (this.isTrying || this.nowMs() - this.since < REST_MS) return STILL
    this.isTrying = true
    const tried = this.noted(ask).finally(() => {
      this.isTrying = false
    })
    return Promise.race([tried, soon()])
  }

  private async noted<T>(ask: () => Promise<Found<T>>): Promise<Found<T>> {
    const startedAt = performance.now()
    const found = await ask()
    const isAway =
      found.type === 'failed' && (found.code === 'timeout' || found.code === 'unreachable')
    const hasHung = isAway && performance.now() - startedAt >= HUNG_MS
    this.since = hasHung ? this.nowMs() : null
    return found
  }
}

function soon(): Promise<Found<never>> {
  return new Promise(resolve => setTimeout(() => resolve(STILL), TRY_MS))
}
