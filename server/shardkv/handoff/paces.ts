// Estimates how fast this group hands off shards, for the forecasts of plans
// (shardmaster/forecast.ts). Copies are throttled while there are clients, so busy and idle rates
// are averaged separately. Until a shard has moved, the busy rate is derived from the group's
// round-trip time for a slot.

import { COPY_PART_BYTES, USUAL_PACES } from '../../base/limits.ts'
import type { Pace } from '../wire/message.ts'
import { type Rest, restAfter } from './throttle.ts'

type Mood = keyof typeof USUAL_PACES

/** Reading, sending, deciding and applying a chunk takes about this many round trips. */
const ANSWERS_PER_PART = 4
/**
 * The time from the freeze to the destination's response, in chunk times: one slot on each side.
 */
const PARTS_PER_PAUSE = 2
/** The weight of one sample in the mean round trip. A sample reflects only the last few slots. */
const LOOK_WEIGHT = 0.1

export class Paces {
  private readonly rest: Rest
  private readonly means = new Map<Mood, Pace>()
  /** The mean round trip of a slot, µs; 0 if unknown. */
  private answerMicros = 0

  constructor(rest: Rest) {
    this.rest = rest
  }

  /** The expected rate of a handoff that starts now. */
  at(micros: number): Pace {
    const mood = this.moodAt(micros)
    const pace = this.means.get(mood) ?? this.expected(mood)
    return mood === 'idle' ? pace : { ...pace, hasClients: true }
  }

  /** Adds a finished handoff's rate to the mean, with a weight of one third. Null is ignored. */
  note(micros: number, pace: Pace | null): void {
    if (pace === null) return
    const mood = this.moodAt(micros)
    const before = this.means.get(mood) ?? pace
    const mean = (one: number, other: number) => Math.round((2 * one + other) / 3)
    this.means.set(mood, {
      bytesPerSecond: mean(before.bytesPerSecond, pace.bytesPerSecond),
      pauseMicros: mean(before.pauseMicros, pace.pauseMicros),
    })
  }

  /**
   * Adds a sample of the slots' round-trip time. The mean is geometric, because one stall says
   * little about the next minutes.
   */
  noteAnswers(micros: number): void {
    if (micros <= 0) return
    this.answerMicros ||= micros
    this.answerMicros *= (micros / this.answerMicros) ** LOOK_WEIGHT
  }

  private expected(mood: Mood): Pace {
    if (mood === 'idle' || this.answerMicros === 0) return USUAL_PACES[mood]
    const partMicros = ANSWERS_PER_PART * this.answerMicros
    return {
      bytesPerSecond: Math.ceil((1e6 * COPY_PART_BYTES) / (partMicros + restAfter(partMicros))),
      pauseMicros: Math.round(PARTS_PER_PAUSE * partMicros),
    }
  }

  private moodAt(micros: number): Mood {
    return this.rest.isIdle(micros) ? 'idle' : 'busy'
  }
}
