// A progress line on standard error for long commands. Only terminals get it, so logs stay clean.

import type { Output } from './session.ts'

const REDRAW_MS = 200
const ERASE_LINE = '\r\x1b[K'

export class Progress {
  private readonly isShown: boolean
  private drawnAt: number | null = null

  constructor({ isJson }: Output) {
    this.isShown = process.stderr.isTTY === true && !isJson && process.env.TERM !== 'dumb'
  }

  show(text: string): void {
    const now = performance.now()
    if (!this.isShown || (this.drawnAt !== null && now < this.drawnAt + REDRAW_MS)) return
    this.drawnAt = now
    // A line that wraps could not be erased.
    process.stderr.write(ERASE_LINE + text.slice(0, (process.stderr.columns || 80) - 1))
  }

  /** Erases the progress line. Call it before anything else is printed. */
  clear(): void {
    if (this.drawnAt !== null) process.stderr.write(ERASE_LINE)
    this.drawnAt = null
  }
}
