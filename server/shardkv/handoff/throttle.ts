// How long work that nobody waits for leaves the processors to clients: not at all where there are none.
// A follower that does not keep up counts as a client: it is slowed down for, and never waited for.

import { IDLE_MS, IDLE_STRIDE, REST_MS_MAX, REST_SHARE } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'

export class Rest {
  /** When a client asked the group for something last, or a follower straggled, µs. */
  private askedAt = Number.NEGATIVE_INFINITY
  /** When a taker said last that it has clients. Not passed on: two that give to each other would never be idle. */
  private toldAt = Number.NEGATIVE_INFINITY

  onRequest(micros: number): void {
    this.askedAt = micros
  }

  onApplied(context: Pick<MachineContext<unknown>, 'now' | 'hasStraggler'>): void {
    const { micros } = context.now
    if (!this.hasClients(micros) && context.hasStraggler) this.askedAt = micros
  }

  onTakerAsked(micros: number): void {
    this.toldAt = micros
  }

  /** This group itself. */
  hasClients(micros: number): boolean {
    return micros - this.askedAt < IDLE_MS * 1_000
  }

  isIdle(micros: number): boolean {
    return micros - Math.max(this.askedAt, this.toldAt) >= IDLE_MS * 1_000
  }

  /** How many of the steps that clients bear may be taken at once. */
  stride(micros: number): number {
    return this.isIdle(micros) ? IDLE_STRIDE : 1
  }

  /** When the next step is due, after one that has ended at `micros`. */
  endsAt(micros: number, tookMicros: number): number {
    if (this.isIdle(micros)) return micros
    return micros + restAfter(tookMicros)
  }
}

/** Beside clients, µs. */
export function restAfter(tookMicros: number): number {
  return Math.min(REST_SHARE * tookMicros, REST_MS_MAX * 1_000)
}
