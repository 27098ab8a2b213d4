// Measures the machine's idle CPU and its disk's sync rate, as baselines for other figures.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { cpus } from 'node:os'
import { join } from 'node:path'

const MB = 1_000_000
const STAT = '/proc/stat'
const TICK_MS = 10

export const coresHead = ['cores idle, %', 'stolen, %']

/** The function that it returns tells for how much of the time since then the cores had nothing to do, from 0 to 1. */
export function idleFromNow(): () => number {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)
  const [before, at] = [idleMs(), performance.now()]
  return () => (idleMs() - before) / cpus().length / (performance.now() - at)
}

/** Of Linux's `/proc/stat`: for how long the host of a virtual machine has given its cores to others. */
export function stolenMsIn(stat: string): number {
  return TICK_MS * Number(/^cpu(?: +\d+){7} +(\d+)/.exec(stat)?.[1] ?? 0)
}

/** The function that it returns gives the cells of `coresHead` since then. Rows of which much was stolen do not compare. */
export function coresFromNow(): () => readonly string[] {
  const stolenMs = (): number => (existsSync(STAT) ? stolenMsIn(readFileSync(STAT, 'utf8')) : 0)
  const [idle, before, at] = [idleFromNow(), stolenMs(), performance.now()]
  return () => {
    const stolen = (stolenMs() - before) / cpus().length / (performance.now() - at)
    return [idle(), stolen].map(share => (100 * share).toFixed(0))
  }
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
