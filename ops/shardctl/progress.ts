// A progress line on standard error for long commands. Only terminals get it, so logs stay clean.

import { invocation } from '../../server/process/invocation.ts'
import type { Output } from './session.ts'

const REDRAW_MS = 200
const LOG_MS = 30_000
const ERASE_LINE = '\r\x1b[K'

export class Progress {
  private readonly isShown: boolean
  private drawnAt: number | null = null
  private loggedAt = performance.now()
  private readonly log: ((text: string) => void) | undefined

  /** Without a terminal, `log` gets the line now and then. */
  constructor({ isJson }: Output, log?: (text: string) => void) {
    this.log = log
    this.isShown = invocation().stderr.isTTY === true && !isJson && invocation().env.TERM !== 'dumb'
  }

  show(text: string): void {
    const now = performance.now()
    if (!this.isShown && now >= this.loggedAt + LOG_MS) {
      this.loggedAt = now
      this.log?.(text)
    }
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
