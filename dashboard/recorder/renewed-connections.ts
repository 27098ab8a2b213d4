// The prober's connections, which are replaced every few probes. An open connection survives an
// expired certificate or a new firewall rule, and would hide that no client can connect.

import {
  type Answer,
  Connections,
  type Exchange,
  type ExchangeLimits,
} from '../../server/client/connection/connections.ts'

/** Longer than any probe. A TLS handshake for each probe would cost more than the probe itself. */
const RENEW_MS = 12_000

export class RenewedConnections {
  private readonly nowMs: () => number
  private current = new Connections({ perNode: 1 })
  /** Stays open for one more period, so that its probes in flight finish. */
  private previous: Connections | null = null
  private renewedAt: number
  /** The base URLs to which `current` has connected. */
  private readonly bases = new Set<string>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
    this.renewedAt = nowMs()
  }

  exchange(base: string, request: Exchange, limits: ExchangeLimits): Promise<Answer> {
    if (!this.current.isClosed && Math.abs(this.nowMs() - this.renewedAt) >= RENEW_MS) {
      void this.previous?.close()
      for (const used of this.bases) this.closeIdle(used)
      this.bases.clear()
      this.previous = this.current
      // A new pool also drops the TLS sessions, whose resumption skips the certificate check.
      this.current = new Connections({ perNode: 1 })
      this.renewedAt = this.nowMs()
    }
    this.bases.add(base)
    return this.current.exchange(base, request, limits)
  }

  closeIdle(base: string): void {
    this.current.closeIdle(base)
  }

  async close(): Promise<void> {
    await Promise.all([this.current.close(), this.previous?.close()])
  }
}
