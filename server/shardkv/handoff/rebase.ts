// How a group adopts a configuration that the shardmasters have rebuilt (shardmaster/rebuild/). The
// group may skip any number of configurations, so it relies on its shard records alone: a group
// that holds a shard sends it to the new owner, and an owner without the shard accepts it from any
// group. A shard that was frozen earlier may have been installed, so it stays frozen until its
// destination responds.

import { ByteReader, ByteWriter, DecodeError } from '../../base/bytes.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { decodeConfig, encodeConfig } from '../../shardmaster/config/decode.ts'
import type { Reservation } from '../../shardmaster/rebuild/messages.ts'
import { ABSENT, isFrozenForHandoff, isSending, isWhole, type ShardState } from '../shard.ts'

export type RebaseStep =
  /** Reserves a configuration number for the shardmasters' rebuild. */
  | ({ readonly type: 'reserve' } & Reservation)
  /** The destination has reached configuration `reached` without installing the frozen shard. */
  | ({ readonly type: 'reclaim'; readonly reached: number } & Move)
  /** Names the source of a shard that was awaited from any group. */
  | ({ readonly type: 'source'; readonly gid: number } & Move)

type Move = { readonly shard: number; readonly config: number }

const BASE_KEY = 'B'
const RESERVATION_KEY = 'N'
const STEPS = ['reserve', 'reclaim', 'source'] as const

/** What a group stores about rebuilds. */
export class Rebase {
  /** The highest configuration number that was reserved for a rebuild, and by whom. */
  reservation: Reservation | null = null
  /** The last rebuilt configuration that was adopted. */
  private base: Config | null = null
  private readonly gid: number

  constructor(gid: number) {
    this.gid = gid
  }

  /** The number of the last rebuilt configuration that was adopted; 0 if none was. */
  get num(): number {
    return this.base?.num ?? 0
  }

  load(store: StoreReader): void {
    const [base, reservation] = [store.get(BASE_KEY), store.get(RESERVATION_KEY)]
    this.base = base === undefined ? null : decodeConfig(base)
    this.reservation =
      reservation === undefined ? null : readReservation(new ByteReader(reservation))
  }

  setBase(config: Config, transaction: StoreTransaction): void {
    this.base = config
    transaction.put(BASE_KEY, encodeConfig(config))
  }

  /** Reserves a configuration number for a rebuild. Each number is granted only once. */
  reserve({ num, by }: Reservation, transaction: StoreTransaction): void {
    if (num <= (this.reservation?.num ?? 0)) return
    this.reservation = { num, by }
    transaction.put(RESERVATION_KEY, new ByteWriter().uint(num).text(by).done())
  }

  /** The shard's record under the rebuilt configuration; the same object if nothing changes. */
  recordOf(shard: number, record: ShardState): ShardState {
    if (record.config >= this.num) return record
    if (isFrozenForHandoff(record) && record.cancelled === 'no') return record
    // After a forced recovery, treat the shard as frozen: a lost log entry may have frozen it.
    if (record.isSuspended && isSending(record)) return { ...record, phase: 'leaving' }
    if (isWhole(record)) return this.recordAsHolder(shard, record)
    const { phase, installed } = record
    const config = this.num
    if (this.base?.shards[shard] === this.gid) {
      return { ...ABSENT, phase: phase === 'absent' ? 'awaited' : 'clearing', config, installed }
    }
    const isPartial = phase === 'awaited' || phase === 'clearing'
    return isPartial ? { ...ABSENT, phase: 'releasing', config, installed } : record
  }

  /** Whether a destination at configuration `reached` can no longer install this frozen shard. */
  canReclaim(record: ShardState, reached: number): boolean {
    return isFrozenForHandoff(record) && record.config < this.num && reached >= this.num
  }

  /** The record for a shard that this group holds and no other group can have installed. */
  recordAsHolder(shard: number, record: ShardState): ShardState {
    const owner = this.base?.shards[shard] ?? 0
    const kept = {
      ...record,
      phase: 'serving',
      config: this.num,
      gid: 0,
      copy: 0,
      cancelled: 'no',
    } as const
    if (owner === this.gid) return { ...kept, installed: this.num }
    return owner === 0 ? { ...kept, phase: 'leaving' } : { ...kept, gid: owner }
  }
}

export function isAwaitedFromAnybody({ phase, gid }: ShardState): boolean {
  return phase === 'awaited' && gid === 0
}

export function writeRebaseStep(writer: ByteWriter, step: RebaseStep): ByteWriter {
  writer.u8(STEPS.indexOf(step.type))
  if (step.type === 'reserve') return writer.uint(step.num).text(step.by)
  writer.uint(step.shard).uint(step.config)
  return writer.uint(step.type === 'source' ? step.gid : step.reached)
}

export function readRebaseStep(reader: ByteReader): RebaseStep {
  const type = STEPS[reader.u8()]
  if (type === undefined) throw new DecodeError('rebase step')
  if (type === 'reserve') return { type, ...readReservation(reader) }
  const move = { shard: reader.uint(), config: reader.uint() }
  if (type === 'source') return { type, ...move, gid: reader.uint() }
  return { type, ...move, reached: reader.uint() }
}

function readReservation(reader: ByteReader): Reservation {
  return { num: reader.uint(), by: reader.text() }
}
