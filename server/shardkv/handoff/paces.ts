// How a giver's last shards went over, for the forecasts of plans (shardmaster/forecast.ts). Copies rest for clients, so
// one beside them says nothing of one without.

import { USUAL_PACES } from '../../base/limits.ts'
import type { Pace } from '../message.ts'
import type { Rest } from './rest.ts'

type Mood = keyof typeof USUAL_PACES

export class Paces {
  private readonly rest: Rest
  private readonly means = new Map<Mood, Pace>()

  constructor(rest: Rest) {
    this.rest = rest
  }

  /** Of a shard that would begin to move now. */
  at(micros: number): Pace {
    const mood = this.moodAt(micros)
    const pace = this.means.get(mood) ?? USUAL_PACES[mood]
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

  private moodAt(micros: number): Mood {
    return this.rest.isIdle(micros) ? 'idle' : 'busy'
  }
}
