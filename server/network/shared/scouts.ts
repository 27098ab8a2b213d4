// Limits the searches for a relay (paths.ts) by channels that have no connection. Their probes
// need handshakes, and a machine that is starting or down would get them from every replica at once.
// So one replica at a time searches for each machine. If it finds a relay, all others may search.

import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { hostnameOf } from '../links/report.ts'

/** `scout` is null while every replica may search. `until` is in ms of `performance.now`. */
type Turn = { readonly scout: object | null; readonly until: number }

export class Scouts {
  /** By host name. */
  private readonly turns = new Map<string, Turn>()

  /** A scout's turn lasts `turnMs`. */
  maySearch(url: string, replica: object, turnMs: number): boolean {
    const machine = hostnameOf(url)
    const turn = this.turns.getOrInsertComputed(machine, () => ({
      scout: replica,
      until: performance.now() + turnMs,
    }))
    return turn.scout === null || turn.scout === replica
  }

  /** All may search for as long as a dial can take, after which every channel asks again. */
  onRelayFound(url: string): void {
    this.turns.set(hostnameOf(url), { scout: null, until: performance.now() + REQUEST_TIMEOUT_MS })
  }

  sweep(): void {
    for (const [machine, { until }] of this.turns)
      if (performance.now() >= until) this.turns.delete(machine)
  }
}
