// How long to wait for one peer process. Every wait of the network for that peer is a multiple of
// one timeout, which is learned from its pongs and heartbeat replies. Redials and searches for a
// relay cost handshakes, which help if a link is broken and do harm if the peer is slow.
//
//   silent for `silenceMs` ─▶ ping ─ `responseMs` ─▶ redial ─ `responseMs` ─▶ down: calls fail, and
//                                                                             a relay is searched

import { LearnedTimeout } from '../base/learned-timeout.ts'
import {
  PEER_IDLE_MS,
  PEER_RESPONSE_MS_MAX,
  PEER_RESPONSE_MS_MIN,
  REQUEST_TIMEOUT_MS,
} from '../base/limits.ts'

/** The parts of a wait in `afterAwake`. A stall of this process uses up at most one. */
const SLICES = 3

export class FailureMonitor {
  usedAt = performance.now()
  private readonly timeout = new LearnedTimeout({
    minMs: PEER_RESPONSE_MS_MIN,
    maxMs: PEER_RESPONSE_MS_MAX,
  })

  /** How long the peer may take to answer a ping. */
  get responseMs(): number {
    this.usedAt = performance.now()
    return this.timeout.ms(this.usedAt)
  }

  /** How long it may be silent after a write before it is pinged. */
  get silenceMs(): number {
    return PEER_RESPONSE_MS_MIN + this.responseMs
  }

  /** The timeout of a dial, and of a message sent by POST: several round trips. */
  get dialMs(): number {
    return Math.min(REQUEST_TIMEOUT_MS, Math.ceil((20 * this.responseMs) / 3))
  }

  /** The timeout of a probe, which may need a dial first. A connection this silent is closed. */
  get probeMs(): number {
    return Math.ceil(10 * this.responseMs)
  }

  /** Records a wait that a response has just ended. A peer that stays dead teaches nothing. */
  onWaited(ms: number): void {
    this.usedAt = performance.now()
    this.timeout.onWaited(this.usedAt - ms, this.usedAt)
  }
}

/** The monitors of all peers of a process. They outlive connections, and restarts of a peer. */
export class FailureMonitors {
  /** By base URL, and by process for those URLs that share a connection. */
  private readonly monitors = new Map<string, FailureMonitor>()

  of(url: string): FailureMonitor {
    const known = this.monitors.get(url)
    if (known !== undefined) return known
    const monitor = new FailureMonitor()
    this.monitors.set(url, monitor)
    return monitor
  }

  /** A dial has shown that the URL leads to this process. */
  onLocated(url: string, process: string): void {
    const monitor = this.monitors.get(process) ?? this.of(url)
    this.monitors.set(process, monitor).set(url, monitor)
  }

  sweep(): void {
    const oldest = performance.now() - PEER_IDLE_MS
    for (const [key, { usedAt }] of this.monitors) if (usedAt < oldest) this.monitors.delete(key)
  }
}

/**
 * Like `setTimeout`, but leaves out most of the time in which this process was stalled, and reads
 * the sockets before it calls `run`. Returns the function that cancels it.
 */
export function afterAwake(ms: number, run: () => void): () => void {
  let left = SLICES
  let last: NodeJS.Immediate | undefined
  const onSlice = (): void => {
    left -= 1
    if (left > 0) timer.refresh()
    else last = setImmediate(run)
  }
  const timer = setTimeout(onSlice, ms / SLICES)
  return () => {
    clearTimeout(timer)
    clearImmediate(last)
  }
}
