// Sums of what comes with each shard, on the taker's leader. The giver asks for them when the shard is taken
// over, and compares them with what it gave (departures.ts). A leader that has not seen all parts of a shard
// can't tell.

import type { ReceiveResult } from '../wire/message.ts'
import { ShardSum } from './shard-checksum.ts'

type Arrival = { readonly config: number; readonly sum: ShardSum }

/** Of the newest; others were asked for long ago. */
const ARRIVALS_MAX = 1_000

export class Arrivals {
  private readonly arrivals = new Map<number, Arrival>()

  clear(): void {
    this.arrivals.clear()
  }

  /** To be given the next part of a shard; null: an earlier one was missed. */
  sumFor(shard: number, config: number, isFirst: boolean): ShardSum | null {
    if (isFirst) {
      this.arrivals.delete(shard)
      this.arrivals.set(shard, { config, sum: new ShardSum() })
      const [oldest] = this.arrivals.keys()
      if (this.arrivals.size > ARRIVALS_MAX && oldest !== undefined) this.arrivals.delete(oldest)
    }
    const arrival = this.arrivals.get(shard)
    return arrival?.config === config ? arrival.sum : null
  }

  /** The shard is served here since this configuration. */
  resultOf(shard: number, config: number): ReceiveResult {
    const arrival = this.arrivals.get(shard)
    if (arrival?.config !== config) return { type: 'installed' }
    return { type: 'installed', sum: arrival.sum.value }
  }
}
