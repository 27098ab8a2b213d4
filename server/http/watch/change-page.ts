// One response of `/v1/changes`: the events of a watch, cut at a cursor and joined into one JSON
// document. The next request resumes from that cursor, so the guarantees are those of the stream.

import type { HttpResponse } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { textBody, withCommas } from '../responses/body.ts'
import { FREE_BYTES, type ResponseBudget } from '../responses/budget.ts'
import { jsonResponse } from '../route.ts'
import { START } from './cursor.ts'
import type { EncodedChange, WatchEvent } from './event-text.ts'
import { type Watched, type WatchSources, watchOutput } from './key-events.ts'

/** A page ends with the event that brings its text to this length. */
const PAGE_LENGTH = 1024 * 1024

type Limits = {
  readonly waitMs: number
  /** How long the page may take to catch up, beyond the wait. */
  readonly deadlineMs: number
  readonly signal: AbortSignal
}

export async function readChanges(
  sources: WatchSources,
  watched: Watched,
  { waitMs, deadlineMs, signal }: Limits,
): Promise<HttpResponse | Problem> {
  // A client without a cursor, or with half a listing, needs `current` before it can wait.
  const currentAt = performance.now() + (watched.after?.listedTo === null ? waitMs : 0)
  const page = new ChangePage(sources.feed.budget)
  const control = new AbortController()
  const end = (): void => control.abort()
  const timer = setTimeout(end, waitMs + deadlineMs)
  signal.addEventListener('abort', end)
  try {
    for await (const output of watchOutput(sources, { ...watched, currentAt }, control.signal)) {
      if (typeof output === 'string') continue
      for (const event of output) page.add(event)
      if (page.isComplete(performance.now() >= currentAt)) break
    }
    return page.response()
  } finally {
    page.clear()
    clearTimeout(timer)
    signal.removeEventListener('abort', end)
  }
}

class ChangePage {
  private readonly budget: ResponseBudget
  private readonly changes: EncodedChange[] = []
  private length = 0
  /** The position after `changes`; null if the last event had none. */
  private cursor: string | null = null
  /** The reason of the last reset. */
  private reason: string | null = null
  /** Why some of the keys are unavailable. */
  private stall: string | null = null
  private isCurrent = false
  /** The catch-up has passed changes of other keys, and has not stalled since. */
  private isAdvanced = false

  constructor(budget: ResponseBudget) {
    this.budget = budget
  }

  add(event: WatchEvent): void {
    const { name, cursor } = event
    if (name !== 'stalled') this.cursor = cursor === START ? null : cursor
    if ('changes' in event) {
      this.budget.hold(event.changes)
      for (const change of event.changes.splice(0)) {
        this.changes.push(change)
        this.length += change.size + 1
      }
      return
    }
    const { detail = null, reason = null } = event.data
    this.isCurrent = name === 'current'
    this.isAdvanced = name === 'advanced'
    this.stall = name === 'stalled' ? detail : null
    if (name !== 'reset') return
    this.reason = reason
    this.clear()
  }

  clear(): void {
    this.budget.release(this.changes.splice(0))
    this.length = 0
  }

  isComplete(isWaitOver: boolean): boolean {
    if (this.length >= PAGE_LENGTH) return true
    // Unfinished pages must not fill the budget, since they need room in it to finish.
    const isTight = this.budget.bytes > this.budget.bytesMax / 2
    if (isTight && this.length > FREE_BYTES && this.cursor !== null) return true
    // A stall may pass, so a page with nothing to deliver waits for its deadline.
    if (this.stall !== null) return this.changes.length > 0
    const hasNews = this.changes.length > 0 || this.reason !== null
    return this.isCurrent && (hasNews || isWaitOver)
  }

  /** A page without changes must be current, or at least bring its client nearer to that. */
  response(): HttpResponse | Problem {
    const { changes, cursor, reason, isCurrent: current } = this
    if (cursor !== null && (current || this.isAdvanced || changes.length > 0)) {
      const reset = reason === null ? { reset: false } : { reset: true, reason }
      const head = `${JSON.stringify(reset).slice(0, -1)},"changes":[`
      const tail = `],${JSON.stringify({ cursor, current }).slice(1)}`
      return { ...jsonResponse(null), body: textBody([head, ...withCommas(changes), tail]) }
    }
    return problem('timeout', this.stall ?? 'the groups did not respond in time')
  }
}
