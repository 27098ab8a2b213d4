// Decides whether a supervised process hangs for good. Silence alone does not show that: a process
// that gets little CPU, or waits for its disk, is silent too. So the kernel is asked what a silent
// process does. It hangs if it does nothing at all, or computes without its event loop turning.
//
// Time is counted in the supervisor's own ticks. A pause of the whole machine is thus one tick.

import { parseBoolean } from '../../../server/base/boolean.ts'
import type { Log } from '../../../server/process/log.ts'
import type { ProcessSample } from './process-sample.ts'

export const WATCHDOG_TICK_MS = 5_000
/** Longer than the time between two heartbeats, so that a healthy process is never examined. */
const QUIET_TICKS = 3
/** A minute. With the quiet ticks and a restart, a process is replaced within two. */
const HUNG_TICKS = 12
/** A process without state loses nothing by a restart. One that computes still gets HUNG_TICKS. */
const STATELESS_IDLE_TICKS = 1
/**
 * More than any one turn of the event loop needs, since long work is done in slices. An endless
 * loop uses this much within two minutes even on an eighth of a core.
 */
const TURN_CPU_MS_MAX = 10_000

/** An operator turns it off to hold a process in a debugger. */
export function isWatchdogOn(env: NodeJS.ProcessEnv): boolean {
  return parseBoolean(env.SHARDGLASS_WATCHDOG?.trim() ?? '') !== false
}

/** Logs the event, whichever supervisor kills the process. */
export function logHang(
  log: Log,
  fields: { readonly process: string; readonly pid: number; readonly reason: string },
): void {
  log('error', 'killing a process that hangs', { event: 'processHung', ...fields })
}

/** Watches one run of a process. */
export class Watchdog {
  private readonly sample: () => ProcessSample | null
  private readonly idleTicksMax: number
  /** Until the first one, the process may be loading, or be a program that sends none. */
  private sendsHeartbeats = false
  /** The rest is about the current silence. */
  private silentTicks = 0
  private idleTicks = 0
  private cpuMs: { readonly first: number; readonly last: number } | null = null

  /** A tick for which `sample` returns null counts for nothing. */
  constructor(sample: () => ProcessSample | null, isStateless = false) {
    this.idleTicksMax = isStateless ? STATELESS_IDLE_TICKS : HUNG_TICKS
    this.sample = sample
  }

  onHeartbeat(): void {
    this.sendsHeartbeats = true
    this.endSilence()
  }

  /** Call it every WATCHDOG_TICK_MS. Returns why the process must be killed, or null. */
  tick(): string | null {
    if (this.silentTicks < QUIET_TICKS) {
      this.silentTicks += 1
      return null
    }
    const sample = this.sample()
    const reason = sample === null ? null : this.judge(sample)
    // A process in a system call may outlive SIGKILL, and is not reported at every tick.
    if (reason !== null) this.endSilence()
    return reason
  }

  private judge({ state, cpuMs }: ProcessSample): string | null {
    const isIdle = state === 'stopped' || (state === 'sleeping' && this.sendsHeartbeats)
    this.silentTicks += 1
    if (isIdle && cpuMs === this.cpuMs?.last) this.idleTicks += 1
    this.cpuMs = { first: this.cpuMs?.first ?? cpuMs, last: cpuMs }
    const silence = `no sign of life for ${(this.silentTicks * WATCHDOG_TICK_MS) / 1_000} s`
    if (this.idleTicks >= this.idleTicksMax) {
      const cause = state === 'stopped' ? 'stopped by a signal or a debugger' : 'blocked'
      return `${silence}: it is ${cause}`
    }
    const usedMs = cpuMs - this.cpuMs.first
    const isLong = this.silentTicks > QUIET_TICKS + HUNG_TICKS
    if (!this.sendsHeartbeats || !isLong || usedMs < TURN_CPU_MS_MAX) return null
    return `${silence}: it is in an endless loop, and has used ${Math.round(usedMs / 1_000)} s of CPU`
  }

  private endSilence(): void {
    this.silentTicks = 0
    this.idleTicks = 0
    this.cpuMs = null
  }
}
