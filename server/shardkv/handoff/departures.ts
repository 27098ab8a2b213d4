// Shards that were given away, on the giver's leader: before their data is deleted here, it is compared with
// what arrived (arrivals.ts). Where they differ it stays, and somebody is told. A taker that can't tell, or
// does not answer, holds nothing up; nor does a change of leaders.

import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { encodeCommand } from '../wire/command.ts'
import { COPY_END, type ReceiveResult } from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { ShardSum } from './shard-checksum.ts'
import type { Rest } from './throttle.ts'

type Context = MachineContext<ShardkvReply>
type Departure = {
  readonly config: number
  readonly to: Address
  readonly sum: ShardSum
  /** The last key that is in the own sum; null: all are. */
  after: ByteString | null
  nextAt: number
  /** Since when the taker is asked, µs; null: the own sum is not there yet. */
  askedAt: number | null
  /** They differ: it is to be kept. */
  isKept: boolean
}

/** Between two steps of the own sum, so that clients get their turn. */
const SUM_PAUSE_MICROS = 20_000
const IDLE_PAUSE_MICROS = 2_000
const ASK_MICROS = 200_000
/** A taker that is silent for so long is not waited for. */
const SILENCE_MICROS = 10_000_000

/** No part: who has the shard answers so. */
export const QUESTION = { after: COPY_END, entries: [], total: null } as const

export class Departures {
  private readonly departures = new Map<number, Departure>()
  private readonly rest: Rest

  constructor(rest: Rest) {
    this.rest = rest
  }

  clear(): void {
    this.departures.clear()
  }

  /** The shard was released just now. */
  begin(shard: number, config: number, to: Address, { now }: Context): void {
    const start = { after: '', nextAt: now.micros, askedAt: null, isKept: false }
    this.departures.set(shard, { config, to, sum: new ShardSum(), ...start })
  }

  /** Does what is due. When to look again, µs; null: the shard's data may go. */
  tick(shard: number, config: number, context: Context): number | null {
    const departure = this.departures.get(shard)
    // One that was kept may come back, by a later configuration.
    if (departure?.config !== config) return null
    const { micros } = context.now
    if (micros < departure.nextAt) return departure.nextAt
    if (departure.isKept) this.keep(shard, departure, context)
    else if (departure.after !== null) {
      const steps = this.rest.stride(micros)
      departure.after = departure.sum.addFrom(context.store, shard, departure.after, steps)
      departure.nextAt = micros + (this.rest.isIdle(micros) ? IDLE_PAUSE_MICROS : SUM_PAUSE_MICROS)
    } else {
      departure.askedAt ??= micros
      if (micros >= departure.askedAt + SILENCE_MICROS) {
        this.departures.delete(shard)
        return null
      }
      context.send([departure.to], { type: 'receiveShard', config, shard, ...QUESTION })
      departure.nextAt = micros + ASK_MICROS
    }
    return departure.nextAt
  }

  onReply(
    from: Sender,
    { shard, config, result }: { shard: number; config: number; result: ReceiveResult },
    context: Context,
  ): void {
    const departure = this.departures.get(shard)
    if (departure === undefined || departure.after !== null || departure.isKept) return
    if (departure.config !== config || departure.to.gid !== from.gid) return
    const theirs = result.type === 'installed' ? result.sum : undefined
    if (theirs !== undefined) {
      const isEqual = theirs === departure.sum.value
      const checksums = { source: departure.sum.value, destination: theirs }
      context.event({ type: 'shardCompared', config, shard, to: from.gid, isEqual, checksums })
      if (!isEqual) {
        departure.isKept = true
        return this.keep(shard, departure, context)
      }
    }
    this.departures.delete(shard)
  }

  private keep(shard: number, departure: Departure, { propose, now }: Context): void {
    propose(encodeCommand({ type: 'keep', config: departure.config, shard }), null)
    departure.nextAt = now.micros + ASK_MICROS
  }
}
