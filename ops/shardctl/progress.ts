// A progress line on standard error for long commands. Only terminals get it, so logs stay clean.

import { invocation } from '../../server/process/invocation.ts'
import type { Output } from './session.ts'

const REDRAW_MS = 200
const ERASE_LINE = '\r\x1b[K'

export class Progress {
  private readonly isShown: boolean
  private drawnAt: number | null = null

  constructor({ isJson }: Output) {
    this.isShown = invocation().stderr.isTTY === true && !isJson && invocation().env.TERM !== 'dumb'
  }

  show(text: string): void {
    const now = performance.now()
    if (!this.isShown || (this.drawnAt !== null && now < this.drawnAt + REDRAW_MS)) return
    this.drawnAt = now
    // A line that wraps could not be erased.
    invocation().stderr.write(ERASE_LINE + text.slice(0, (invocation().stderr.columns || 80) - 1))
  }

  /** Erases the progress line. Call it before anything else is printed. */
  clear(): void {
    if (this.drawnAt !== null) invocation().stderr.write(ERASE_LINE)
    this.drawnAt = null
  }
}
