// How long `--wait` waits: as long as `--wait-seconds` says, or else while things get further. Gigabytes take hours.

import { microsOf } from './session.ts'

const STILL_MS = 300_000

export class Patience {
  /** Null: nobody has said. */
  private readonly givenMs: number | null
  private readonly nowMs: () => number
  /** The first look, or the last progress, ms. */
  private since: number | null = null
  private state = ''

  constructor(waitSeconds: string | undefined, nowMs = () => performance.now()) {
    const why = '--wait-seconds must be seconds'
    this.givenMs = waitSeconds === undefined ? null : microsOf(waitSeconds, 1e6, why) / 1e3
    this.nowMs = nowMs
  }

  /** `state` is another one than before only where something has got further. */
  note(state: string): void {
    if (state !== this.state && this.givenMs === null) this.since = this.nowMs()
    this.state = state
  }

  isOver(): boolean {
    this.since ??= this.nowMs()
    return this.nowMs() - this.since >= (this.givenMs ?? STILL_MS)
  }
}
