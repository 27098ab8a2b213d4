// Verifies released shards, on the source's leader. Before a shard's data is deleted, its checksum
// is compared with the destination's (arrivals.ts). If they differ, the data is retained and an
// event reports it. The check is skipped if the destination has no checksum or does not respond, or
// if the leader or the checksum's algorithm changes meanwhile.

import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { ResponseTimeout } from '../response-timeout.ts'
import { encodeCommand } from '../wire/command.ts'
import { COPY_END, type ReceiveResult } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { ShardChecksum } from './shard-checksum.ts'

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

/** Reading an entry for the checksum takes about this share of the work of moving it. */
const SUM_COST_SHARE = 1 / 4
/** The check is skipped if the destination does not respond for this long. */
const TIMEOUT_MICROS = 10_000_000

/** The fields of an empty `receiveShard`, which only asks for the destination's state. */
export const PROBE = { after: COPY_END, entries: [], total: null } as const

export class DepartureChecks {
  private readonly departures = new Map<number, Departure>()
  /** When the next step of any checksum may run, µs. */
  private sumAt = 0
  private readonly timeout: ResponseTimeout

  constructor(timeout: ResponseTimeout) {
    this.timeout = timeout
  }

  clear(): void {
    this.departures.clear()
  }

  /** Starts the check of a shard that was just released. */
  begin(shard: number, config: number, to: Address, { now, rules }: Context): void {
    const start = { after: '', nextAt: now.micros, queriedAt: null, isRetained: false }
    this.departures.set(shard, { config, to, sum: new ShardChecksum(rules.current), ...start })
  }

  /** Runs the next step. Returns when to call again, µs, or null if the data may be deleted. */
  tick(shard: number, config: number, context: Context): number | null {
    const departure = this.departures.get(shard)
    // An entry can be stale: a later configuration may have brought a retained shard back.
    if (departure?.config !== config) return null
    const { micros } = context.now
    if (micros < departure.nextAt) return departure.nextAt
    if (departure.isRetained) this.retain(shard, departure, context)
    else if (departure.after !== null) return this.sumMore(shard, departure, context)
    else {
      departure.queriedAt ??= micros
      if (micros >= departure.queriedAt + TIMEOUT_MICROS) {
        this.departures.delete(shard)
        return null
      }
      context.send([departure.to], { type: 'receiveShard', config, shard, ...PROBE })
      departure.nextAt = micros + this.timeout.micros(context)
    }
    return departure.nextAt
  }

  /** Runs a step of the checksum if one is due, and returns when the next is. */
  private sumMore(shard: number, departure: Departure, { store, pacer, now }: Context): number {
    const { micros } = now
    if (micros < this.sumAt) return this.sumAt
    const costMax = pacer.stepCost('move', micros)
    const { last, cost } = departure.sum.addFrom(store, shard, departure.after ?? '', costMax)
    departure.after = last
    const paidAt = pacer.spend('move', { bytes: Math.ceil(SUM_COST_SHARE * cost) }, micros)
    // One step of the replica runs at most one full step of a checksum.
    const nextAt = Math.max(paidAt, micros + 1)
    this.sumAt = last === null ? paidAt : nextAt
    departure.nextAt = nextAt
    return nextAt
  }

  onReply(
    from: Sender,
    { shard, config, result }: { shard: number; config: number; result: ReceiveResult },
    context: Context,
  ): void {
    const departure = this.departures.get(shard)
    if (departure === undefined || departure.after !== null || departure.isRetained) return
    if (departure.config !== config || departure.to.gid !== from.gid) return
    // A late response to a chunk of the copy says nothing about the checksum.
    if (result.type === 'copied') return
    const remote = result.type === 'installed' ? result[departure.sum.field] : undefined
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

  private retain(shard: number, departure: Departure, context: Context): void {
    context.propose(encodeCommand({ type: 'retain', config: departure.config, shard }), null)
    departure.nextAt = context.now.micros + this.timeout.micros(context)
  }
}
