// The gateway's two waits: the backoff between rounds, and the polling of the local replica while
// another replica of the group is being called.

import type { DeadlineList, Timed } from '../../client/calls/deadline-list.ts'
import { BACKOFF_MS_MAX, BACKOFF_MS_MIN, LOCAL_CHECK_MS } from '../gate/bounds.ts'

/** Exponential backoff with jitter: between half of the current ceiling and all of it. */
export function backoffMs(retries: number, random: () => number): number {
  const ceiling = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(retries, 10))
  return ceiling / 2 + (random() * ceiling) / 2
}

/**
 * Calls `check` every LOCAL_CHECK_MS until it is stopped. A leader that does not respond may have
 * been replaced, and the local replica would learn that before the call times out.
 */
export class LocalCheck implements Timed {
  before: Timed | null = null
  after: Timed | null = null
  isTimed = false
  deadlineAt = performance.now() + LOCAL_CHECK_MS
  private readonly list: DeadlineList
  private readonly check: () => void

  constructor(list: DeadlineList, check: () => void) {
    this.list = list
    this.check = check
    list.add(this)
  }

  onDeadline(): void {
    this.deadlineAt = performance.now() + LOCAL_CHECK_MS
    this.list.add(this)
    this.check()
  }

  stop(): void {
    this.list.remove(this)
  }
}
