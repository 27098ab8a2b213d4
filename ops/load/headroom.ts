// What the machine has left, and what its disk can do: a figure is measured against these.

import { randomBytes } from 'node:crypto'
import { open, rm } from 'node:fs/promises'
import { cpus } from 'node:os'
import { join } from 'node:path'

const MB = 1_000_000

/** The function that it returns tells for how much of the time since then the cores had nothing to do, from 0 to 1. */
export function idleFromNow(): () => number {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const [before, at] = [idleMs(), performance.now()]
  return () => (idleMs() - before) / cpus().length / (performance.now() - at)
}

/** MB a second that a new file in this folder takes, until they are on the disk. */
export async function diskPace(folder: string, megabytes: number): Promise<number> {
  const path = join(folder, 'pace')
  const bytes = randomBytes(MB)
  const file = await open(path, 'wx')
  try {
    const startedAt = performance.now()
    for (let written = 0; written < megabytes; written++) await file.writeFile(bytes)
    await file.datasync()
    return (1_000 * megabytes) / (performance.now() - startedAt)
  } finally {
    await file.close()
    await rm(path)
  }
}
