// Estimates how fast this group hands off shards, so that the shardmasters can forecast how long a
// rebalancing will take (shardmaster/changes/forecast.ts). Copies are slower beside busy clients, so busy
// and idle rates are averaged separately. Until a shard has moved, the busy pause is derived from
// the group's round-trip time for a slot.

import { USUAL_PACES } from '../../base/limits.ts'
import type { Pace } from '../wire/message.ts'

type Load = keyof typeof USUAL_PACES

/** The move of a small shard has a pause, but says nothing about the rate. */
export type MeasuredPace = { readonly bytesPerSecond?: number; readonly pauseMicros: number }

/** Reading, sending, deciding and applying a chunk takes about this many round trips. */
const ROUND_TRIPS_PER_CHUNK = 4
/**
 * How long a shard is frozen, as a multiple of one chunk's time. The source and the destination
 * each have to log one slot.
 */
const CHUNKS_PER_PAUSE = 2
/** The weight of one sample in the mean round trip. A sample reflects only the last few slots. */
const SAMPLE_WEIGHT = 0.1

export class RateEstimator {
  private readonly means = new Map<Load, MeasuredPace>()
  /** The mean round trip of a slot, µs; 0 if unknown. */
  private roundTripMicros = 0

  /** The expected rate of a handoff that starts now. */
  at(load: Load): Pace {
    const rate = { ...this.expected(load), ...this.means.get(load) }
    return load === 'idle' ? rate : { ...rate, hasClients: true }
  }

  /** Adds a finished handoff's rate to the mean, with a weight of one third. Null is ignored. */
  note(load: Load, rate: MeasuredPace | null): void {
    if (rate === null) return
    const before = this.means.get(load)
    const bytesPerSecond = meanOf(before?.bytesPerSecond, rate.bytesPerSecond)
    this.means.set(load, {
      ...(bytesPerSecond !== undefined && { bytesPerSecond }),
      pauseMicros: meanOf(before?.pauseMicros, rate.pauseMicros) ?? rate.pauseMicros,
    })
  }

  /**
   * Adds a sample of the slots' round-trip time. The mean is geometric, because one stall says
   * little about the next minutes.
   */
  noteRoundTrip(micros: number): void {
    if (micros <= 0) return
    this.roundTripMicros ||= micros
    this.roundTripMicros *= (micros / this.roundTripMicros) ** SAMPLE_WEIGHT
  }

  private expected(load: Load): Pace {
    if (load === 'idle' || this.roundTripMicros === 0) return USUAL_PACES[load]
    const chunkMicros = ROUND_TRIPS_PER_CHUNK * this.roundTripMicros
    return {
      ...USUAL_PACES.busy,
      pauseMicros: Math.round(CHUNKS_PER_PAUSE * chunkMicros),
    }
  }
}

function meanOf(before: number | undefined, sample: number | undefined): number | undefined {
  if (before === undefined || sample === undefined) return before ?? sample
  return Math.round((2 * before + sample) / 3)
}
