// One process of `run.ts --jobs`: is sent its seeds, tells each result, ends when its parent does.

import type { RunShape } from './options.ts'
import { playSeed } from './play.ts'

export type Job = { readonly seeds: readonly number[]; readonly shape: RunShape }

process.once('message', ({ seeds, shape }: Job) => {
  const next = async (place: number) => {
    const seed = seeds[place]
    if (seed === undefined) process.disconnect()
    else process.send?.(await playSeed(seed, shape), () => next(place + 1))
  }
  next(0)
})
