// Measures *freezes*: times in which the process does not run at all, because it is suspended,
// swapped out or on a paused machine. A freeze shows as a late timer. Lateness while the thread was
// busy, or waiting for a CPU, does not count.

import { readFileSync } from 'node:fs'

const WINDOW_MS = 15_000
/** The shortest freeze that counts. Less is within the error of timers and CPU accounting. */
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

  /**
   * Whether a freeze ended recently. The caller should then use short timers, because only the part
   * of a freeze after a timer's due time is measured.
   */
  isSuspicious(nowMs: number): boolean {
    return nowMs - (this.freezes.at(-1)?.endedAt ?? Number.NEGATIVE_INFINITY) < SUSPICIOUS_MS
  }

  /** The share of the last 15 s in which the process was frozen; a lower bound. */
  ratio(nowMs: number): number {
    const start = nowMs - WINDOW_MS
    const parts = this.freezes.map(({ endedAt, ms }) => Math.max(0, Math.min(ms, endedAt - start)))
    return parts.reduce((sum, ms) => sum + ms, 0) / WINDOW_MS
  }
}

/** The main thread's total time spent running or waiting for a CPU. Only Linux reports waiting. */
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
