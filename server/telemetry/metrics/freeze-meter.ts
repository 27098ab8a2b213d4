// Measures how much of the time the process does not run at all: suspended, swapped out, or on a paused
// machine. A timer that is late because the thread was busy, or waiting for a CPU, does not count.

import { readFileSync } from 'node:fs'

const WINDOW_MS = 15_000
/** Less is within the precision of timers and of the scheduler's accounting. */
const FREEZE_MS_MIN = 30
const SUSPICIOUS_MS = 3_000

export class FreezeMeter {
  private readonly runnableMs: () => number
  private runnableBefore: number
  private freezes: { readonly endedAt: number; readonly ms: number }[] = []

  constructor(runnableMs: () => number = threadRunnableMs) {
    this.runnableMs = runnableMs
    this.runnableBefore = runnableMs()
  }

  onTimer({ dueAt, firedAt }: { readonly dueAt: number; readonly firedAt: number }): void {
    const runnable = this.runnableMs()
    const ms = firedAt - dueAt - Math.abs(runnable - this.runnableBefore)
    this.runnableBefore = runnable
    if (ms < FREEZE_MS_MIN) return
    this.freezes = this.freezes.filter(({ endedAt }) => endedAt > firedAt - WINDOW_MS)
    this.freezes.push({ endedAt: firedAt, ms })
  }

  /** After a freeze, timers should be short: only the part of a freeze past its timer is seen. */
  isSuspicious(nowMs: number): boolean {
    return nowMs - (this.freezes.at(-1)?.endedAt ?? Number.NEGATIVE_INFINITY) < SUSPICIOUS_MS
  }

  /** A lower bound, over the last 15 s. */
  ratio(nowMs: number): number {
    const start = nowMs - WINDOW_MS
    const parts = this.freezes.map(({ endedAt, ms }) => Math.max(0, Math.min(ms, endedAt - start)))
    return parts.reduce((sum, ms) => sum + ms, 0) / WINDOW_MS
  }
}

/** Time spent running or waiting for a CPU. Only Linux reports the waiting. */
function threadRunnableMs(): number {
  const [runningNanos = 0, waitingNanos = 0] = schedulerStatistics()
  if (runningNanos > 0) return (runningNanos + waitingNanos) / 1e6
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e3
}

function schedulerStatistics(): readonly number[] {
  if (process.platform !== 'linux') return []
  try {
    return readFileSync('/proc/self/schedstat', 'utf8').split(' ').map(Number)
  } catch {
    return [] // no /proc, or no file descriptor left
  }
}
