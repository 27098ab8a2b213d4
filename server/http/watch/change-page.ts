// One response of `/v1/changes`: the events of a watch, cut at a cursor and joined into one JSON
// document. The next request resumes from that cursor, so the guarantees are those of the stream.

import { eventsIn, type ServerEvent } from '../../client/events.ts'
import type { HttpResponse } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { jsonResponse } from '../route.ts'
import { START } from './cursor.ts'
import { keyEvents, type Watched, type WatchSources } from './key-events.ts'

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
  const page = new ChangePage()
  const control = new AbortController()
  const end = (): void => control.abort()
  const timer = setTimeout(end, waitMs + deadlineMs)
  signal.addEventListener('abort', end)
  try {
    const texts = keyEvents(sources, { ...watched, currentAt }, control.signal)
    for await (const event of eventsIn(texts)) {
      page.add(event)
      if (page.isComplete(performance.now() >= currentAt)) break
    }
    return page.response()
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', end)
  }
}

class ChangePage {
  private changes: unknown[] = []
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

  add({ name, id, data }: ServerEvent): void {
    const fields = JSON.parse(data)
    if (name !== 'stalled') this.cursor = id === START ? null : id
    if (name === 'keys' || name === 'changes') {
      for (const change of fields[name]) this.changes.push(change)
      this.length += data.length
      return
    }
    this.isCurrent = name === 'current'
    this.isAdvanced = name === 'advanced'
    this.stall = name === 'stalled' ? fields.detail : null
    if (name !== 'reset') return
    this.reason = fields.reason
    this.changes = []
    this.length = 0
  }

  isComplete(isWaitOver: boolean): boolean {
    if (this.length >= PAGE_LENGTH) return true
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
      return jsonResponse({ ...reset, changes, cursor, current })
    }
    if (this.length >= PAGE_LENGTH) {
      return problem('conflict', 'a listing of several pages needs cluster version 3')
    }
    return problem('timeout', this.stall ?? 'the groups did not respond in time')
  }
}
