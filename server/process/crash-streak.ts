// Counts the recent crashes of a process. A node or the archive keeps the count in its data
// directory, and an agent keeps one for each child, so a single scrape shows a crash loop.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isRecord } from '../base/json.ts'
import { checkPinned } from '../storage/pinned-folder.ts'
import { describe, EXIT } from './lifecycle.ts'
import type { Log } from './log.ts'

/** Unclean exits that followed each other within STREAK_MS. `lastAt` is in ms since 1970. */
export type CrashStreak = { readonly count: number; readonly lastAt: number }

export const NO_CRASHES: CrashStreak = { count: 0, lastAt: 0 }
const STREAK_MS = 15 * 60_000
const FILE = 'crashes.json'

/** The length of the streak; 0 once it has ended. */
export function crashCount({ count, lastAt }: CrashStreak, nowMs: number): number {
  return Math.abs(nowMs - lastAt) < STREAK_MS ? count : 0
}

export function withCrash(streak: CrashStreak, nowMs: number): CrashStreak {
  return { count: crashCount(streak, nowMs) + 1, lastAt: nowMs }
}

let ownStreak = NO_CRASHES

/** The recent crashes in a data directory; by default in that of this process. */
export function recentCrashes(streak: CrashStreak = ownStreak): number {
  return crashCount(streak, Date.now())
}

/**
 * Marks the locked data directory as in use until this process exits cleanly. Returns a function
 * that clears the mark earlier.
 */
export function trackCrashes(dir: string, log: Log): () => void {
  const { streak, clear } = markInUse(dir, log)
  ownStreak = streak
  process.once('exit', code => {
    if (code === EXIT.stopped) clear()
  })
  return clear
}

/** A mark that the previous user of the directory has not cleared counts as a crash. */
export function markInUse(dir: string, log: Log): { readonly streak: CrashStreak; clear(): void } {
  const path = join(dir, FILE)
  const streak = readStreak(path)
  const save = (isRunning: boolean): void => {
    try {
      checkPinned(dir)
      writeFileSync(path, `${JSON.stringify({ ...streak, isRunning })}\n`, { mode: 0o600 })
    } catch (error) {
      // A full disk must not keep the process from serving reads and deletes.
      if (isRunning) log('warn', 'cannot record crashes', { reason: describe(error) })
    }
  }
  save(true)
  return { streak, clear: () => save(false) }
}

function readStreak(path: string): CrashStreak {
  try {
    const stored: unknown = JSON.parse(readFileSync(path, 'utf8'))
    const { count, lastAt, isRunning } = isRecord(stored) ? stored : {}
    if (typeof count !== 'number' || typeof lastAt !== 'number') return NO_CRASHES
    return isRunning === true ? withCrash({ count, lastAt }, Date.now()) : { count, lastAt }
  } catch {
    return NO_CRASHES // a first start, or a file that a power cut has torn
  }
}
