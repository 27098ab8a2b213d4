// Verifies released shards, on the source's leader. Before a shard's data is deleted, its checksum
// is compared with the destination's (arrivals.ts). If they differ, the data is retained and an
// event reports it. The check is skipped if the destination has no checksum or does not respond, or
// if the leader changes.

import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { encodeCommand } from '../wire/command.ts'
import { COPY_END, type ReceiveResult } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { ShardChecksum } from './shard-checksum.ts'
import type { Throttle } from './throttle.ts'

type Context = MachineContext<ShardkvReply>
type Departure = {
  readonly config: number
  readonly to: Address
  readonly sum: ShardChecksum
  /** The last key included in `sum`; null once the checksum is complete. */
  after: ByteString | null
  /** When the next step of the check is due, µs. */
  nextAt: number
  /** When the destination was first queried, µs; null until then. */
  queriedAt: number | null
  /** Whether the checksums differed, so that the data must be retained. */
  isRetained: boolean
}

/** The pause between two steps of the checksum, so that clients are still served. */
const SUM_PAUSE_MICROS = 20_000
const IDLE_PAUSE_MICROS = 2_000
const RETRY_MICROS = 200_000
/** The check is skipped if the destination does not respond for this long. */
const TIMEOUT_MICROS = 10_000_000

/** The fields of an empty `receiveShard`, which only asks for the destination's state. */
export const PROBE = { after: COPY_END, entries: [], total: null } as const

export class DepartureChecks {
  private readonly departures = new Map<number, Departure>()
  private readonly throttle: Throttle

  constructor(throttle: Throttle) {
    this.throttle = throttle
  }

  clear(): void {
    this.departures.clear()
  }

  /** Starts the check of a shard that was just released. */
  begin(shard: number, config: number, to: Address, { now }: Context): void {
    const start = { after: '', nextAt: now.micros, queriedAt: null, isRetained: false }
    this.departures.set(shard, { config, to, sum: new ShardChecksum(), ...start })
  }

  /** Runs the next step. Returns when to call again, µs, or null if the data may be deleted. */
  tick(shard: number, config: number, context: Context): number | null {
    const departure = this.departures.get(shard)
    // An entry can be stale: a later configuration may have brought a retained shard back.
    if (departure?.config !== config) return null
    const { micros } = context.now
    if (micros < departure.nextAt) return departure.nextAt
    if (departure.isRetained) this.retain(shard, departure, context)
    else if (departure.after !== null) {
      const steps = this.throttle.stride(micros)
      departure.after = departure.sum.addFrom(context.store, shard, departure.after, steps)
      departure.nextAt =
        micros + (this.throttle.isIdle(micros) ? IDLE_PAUSE_MICROS : SUM_PAUSE_MICROS)
    } else {
      departure.queriedAt ??= micros
      if (micros >= departure.queriedAt + TIMEOUT_MICROS) {
        this.departures.delete(shard)
        return null
      }
      context.send([departure.to], { type: 'receiveShard', config, shard, ...PROBE })
      departure.nextAt = micros + RETRY_MICROS
    }
    return departure.nextAt
  }

  onReply(
    from: Sender,
    { shard, config, result }: { shard: number; config: number; result: ReceiveResult },
    context: Context,
  ): void {
    const departure = this.departures.get(shard)
    if (departure === undefined || departure.after !== null || departure.isRetained) return
    if (departure.config !== config || departure.to.gid !== from.gid) return
    const remote = result.type === 'installed' ? result.sum : undefined
    if (remote !== undefined) {
      const isEqual = remote === departure.sum.value
      const checksums = { source: departure.sum.value, destination: remote }
      context.event({ type: 'shardCompared', config, shard, to: from.gid, isEqual, checksums })
      if (!isEqual) {
        departure.isRetained = true
        return this.retain(shard, departure, context)
      }
    }
    this.departures.delete(shard)
  }

  private retain(shard: number, departure: Departure, { propose, now }: Context): void {
    propose(encodeCommand({ type: 'retain', config: departure.config, shard }), null)
    departure.nextAt = now.micros + RETRY_MICROS
  }
}
