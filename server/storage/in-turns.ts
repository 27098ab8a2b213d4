// Runs long work without holding up the other replicas of the process.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Sliced } from '../base/sliced.ts'

/** Runs one slice per turn of the event loop. */
export async function inTurns<Result>(work: Sliced<Result>): Promise<Result> {
  for (;;) {
    const step = work.next()
    if (step.done) return step.value
    await nextTurn()
  }
}
