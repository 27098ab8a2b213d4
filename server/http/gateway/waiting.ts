// While the gateway waits for another replica of its own group, it asks its own replica now and
// then: silence may mean a leader that has lost its followers. All checks of a gateway share one
// timer.

import type { DeadlineList, Timed } from '../../client/deadline-list.ts'
import { LOCAL_CHECK_MS } from '../gate/bounds.ts'

/** Calls `check` every OWN_CHECK_MS until it is stopped. */
export class OwnCheck implements Timed {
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
