// The checksums of incoming shards, on the destination's leader. After a handoff, the source
// requests the checksum and compares it with its own (departures.ts). A leader that has not applied
// all chunks of a shard has no checksum for it.

import type { Rules } from '../../base/rules.ts'
import type { ReceiveResult } from '../wire/message.ts'
import { ShardChecksum } from './shard-checksum.ts'

type Arrival = { readonly config: number; readonly sum: ShardChecksum }

/** How many checksums are kept. The oldest is dropped, since it was requested long ago. */
const ARRIVALS_MAX = 1_000

export class ArrivalChecksums {
  private readonly arrivals = new Map<number, Arrival>()

  clear(): void {
    this.arrivals.clear()
  }

  /** The checksum to add the shard's next chunk to; null if this leader missed an earlier chunk. */
  checksumFor(shard: number, config: number, isFirst: boolean, rules: Rules): ShardChecksum | null {
    if (isFirst) {
      this.arrivals.delete(shard)
      this.arrivals.set(shard, { config, sum: new ShardChecksum(rules) })
      const [oldest] = this.arrivals.keys()
      if (this.arrivals.size > ARRIVALS_MAX && oldest !== undefined) this.arrivals.delete(oldest)
    }
    const arrival = this.arrivals.get(shard)
    return arrival?.config === config ? arrival.sum : null
  }

  /** The response for a shard that was installed in configuration `config`. */
  resultOf(shard: number, config: number): ReceiveResult {
    const arrival = this.arrivals.get(shard)
    if (arrival?.config !== config) return { type: 'installed' }
    return { type: 'installed', [arrival.sum.field]: arrival.sum.value }
  }
}
