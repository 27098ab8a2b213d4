// The timeout of `--wait`: `--wait-seconds` if given, or else five minutes without progress, since
// moving gigabytes can take hours.

import { poll } from '../../server/process/poll.ts'
import { microsOf } from './session.ts'

const STALL_MS = 300_000

export class WaitTimeout {
  /** The value of `--wait-seconds` in ms; null if it was not given. */
  private readonly givenMs: number | null
  private readonly nowMs: () => number
  /** The time of the first check or the last progress, in ms. */
  private since: number | null = null
  private state = ''

  constructor(waitSeconds: string | undefined, nowMs = () => performance.now()) {
    const why = '--wait-seconds must be seconds'
    this.givenMs = waitSeconds === undefined ? null : microsOf(waitSeconds, 1e6, why) / 1e3
    this.nowMs = nowMs
  }

  /** Records the current state of the wait. Any change of `state` counts as progress. */
  note(state: string): void {
    if (state !== this.state && this.givenMs === null) this.since = this.nowMs()
    this.state = state
  }

  /** Repeats `step` until its result is truthy. The result is falsy on timeout. */
  async until<T>(intervalMs: number, step: () => Promise<T>): Promise<T | false> {
    return !this.isOver() && poll(step, Boolean, { intervalMs, isOver: () => this.isOver() })
  }

  isOver(): boolean {
    this.since ??= this.nowMs()
    return this.nowMs() - this.since >= (this.givenMs ?? STALL_MS)
  }
}
