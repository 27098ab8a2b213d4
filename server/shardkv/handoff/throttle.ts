// Throttles the background work of handoffs while clients are active; an idle group runs it at full
// speed. A follower that falls far behind counts as a client, so the work slows down for it but
// never waits for it.

import { IDLE_MS, IDLE_STRIDE, REST_MS_MAX, REST_SHARE } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'

export class Throttle {
  /** When a client last sent a request, or a follower was last seen straggling, µs. */
  private requestAt = Number.NEGATIVE_INFINITY
  /**
   * When a destination last reported that it has clients, µs. `hasClients` leaves this out, or two
   * groups that exchange shards would keep each other throttled.
   */
  private destinationBusyAt = Number.NEGATIVE_INFINITY

  onRequest(micros: number): void {
    this.requestAt = micros
  }

  onApplied(context: Pick<MachineContext<unknown>, 'now' | 'hasStraggler'>): void {
    const { micros } = context.now
    if (!this.hasClients(micros) && context.hasStraggler) this.requestAt = micros
  }

  onDestinationBusy(micros: number): void {
    this.destinationBusyAt = micros
  }

  /** Whether this group itself has active clients. */
  hasClients(micros: number): boolean {
    return micros - this.requestAt < IDLE_MS * 1_000
  }

  isIdle(micros: number): boolean {
    return micros - Math.max(this.requestAt, this.destinationBusyAt) >= IDLE_MS * 1_000
  }

  /** How many steps may run at once: one while there are clients, more when idle. */
  stride(micros: number): number {
    return this.isIdle(micros) ? IDLE_STRIDE : 1
  }

  /** When the next step may start, after one that took `tookMicros` and ended at `micros`. */
  nextStepAt(micros: number, tookMicros: number): number {
    if (this.isIdle(micros)) return micros
    return micros + pauseAfter(tookMicros)
  }
}

/** The pause after a step while there are clients, µs. */
export function pauseAfter(tookMicros: number): number {
  return Math.min(REST_SHARE * tookMicros, REST_MS_MAX * 1_000)
}
