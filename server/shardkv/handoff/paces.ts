// How a giver's last shards went over, for the forecasts of plans (shardmaster/forecast.ts). Copies rest for clients, so
// one beside them says nothing of one without. Before the first, the time of the group's own slots says how long they will.

import { COPY_PART_BYTES, USUAL_PACES } from '../../base/limits.ts'
import type { Pace } from '../wire/message.ts'
import { type Rest, restAfter } from './throttle.ts'

type Mood = keyof typeof USUAL_PACES

/** A part is read, sent, decided and applied in about the time of so many answers to a slot of puts. */
const ANSWERS_PER_PART = 4
/** From the freeze to the taker's answer: a slot on either side, of which one is a part. */
const PARTS_PER_PAUSE = 2
/** Of one look at the answers, in their mean: it knows the last few alone. */
const LOOK_WEIGHT = 0.1

export class Paces {
  private readonly rest: Rest
  private readonly means = new Map<Mood, Pace>()
  /** 0: not known. */
  private answerMicros = 0

  constructor(rest: Rest) {
    this.rest = rest
  }

  /** Of a shard that would begin to move now. */
  at(micros: number): Pace {
    const mood = this.moodAt(micros)
    const pace = this.means.get(mood) ?? this.expected(mood)
    return mood === 'idle' ? pace : { ...pace, hasClients: true }
  }

  /** A shard has arrived. It counts for a third; null: for nothing. */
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

  /** See `MachineContext.answerMicros`. The mean is that of their logarithms: a stall says little of the next minutes. */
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
