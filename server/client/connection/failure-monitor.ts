// What the clients of a process know about one address: when it was last heard, and how late it has
// recently been. It outlives requests, so a slow node is mistaken for a dead one only a few times.
// liveness.ts judges a silent request by it.

import { LearnedTimeout } from '../../base/learned-timeout.ts'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'

/**
 * How long a calm node may be silent before it is probed, and how long the probe may take. Both
 * together are longer than the election that replaces a frozen leader.
 */
export const PROBE_MS_MIN = 250
const PROBE_RANGE = { minMs: PROBE_MS_MIN, maxMs: REQUEST_TIMEOUT_MS }
/** A request may rightly wait for an election or a lock, so it gets far longer than a probe. */
const RESPONSE_RANGE = { minMs: 2_000, maxMs: Number.POSITIVE_INFINITY }
/** More addresses than a cluster has. */
const MONITORS_MAX = 4_096

/** Times are in ms of `performance.now()`. */
export class FailureMonitor {
  /** When a part of a response last arrived. */
  heardAt = Number.NEGATIVE_INFINITY
  readonly probeTimeout = new LearnedTimeout(PROBE_RANGE)
  responseTimeout = new LearnedTimeout(RESPONSE_RANGE)
  /** When an overdue request last caused a copy, or a second dial. */
  copiedAt = Number.NEGATIVE_INFINITY

  /** The timeout of a TCP connect, and how long a probe is shared: its connection may be dead. */
  get connectMs(): number {
    return 4 * this.probeTimeout.ms(performance.now())
  }

  /** A copy has overtaken its original, so a connection was dead and the node is not slow. */
  onOvertaken(): void {
    this.responseTimeout = new LearnedTimeout(RESPONSE_RANGE)
    this.copiedAt = Number.NEGATIVE_INFINITY
  }
}

export class FailureMonitors {
  private readonly byBase = new Map<string, FailureMonitor>()

  of(base: string): FailureMonitor {
    const known = this.byBase.get(base)
    if (known !== undefined) return known
    if (this.byBase.size >= MONITORS_MAX) this.byBase.clear()
    const monitor = new FailureMonitor()
    this.byBase.set(base, monitor)
    return monitor
  }
}
