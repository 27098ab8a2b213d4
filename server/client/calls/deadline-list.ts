// Many deadlines on one timer: at 100,000 calls a second, a timer per call would cost more than the
// calls. The list is doubly linked and sorted by deadline. Nearly all items have the same timeout,
// so insertion searches from the end, or else from the last item that had a shorter one.

/** The longest delay that `setTimeout` supports; it treats a longer one as 1 ms. */
export const TIMER_MS_MAX = 2 ** 31 - 1

/** An item with a deadline. Only the list may write `before`, `after` and `isTimed`. */
export interface Timed {
  /** When the item is due, in ms of `performance.now()`. */
  readonly deadlineAt: number
  /** The previous item in the list. */
  before: Timed | null
  /** The next item in the list. */
  after: Timed | null
  /** Whether the item is in the list. */
  isTimed: boolean
  onDeadline(): void
}

export class DeadlineList {
  private first: Timed | null = null
  private last: Timed | null = null
  /** An item at or beside the place of the last insertion that was not at the end. */
  private finger: Timed | null = null
  private timer: NodeJS.Timeout | null = null
  private timerAt = Number.POSITIVE_INFINITY

  add(item: Timed): void {
    let before = this.searchStart(item.deadlineAt)
    while (before !== null && before.deadlineAt > item.deadlineAt) before = before.before
    const after = before === null ? this.first : before.after
    item.before = before
    item.after = after
    item.isTimed = true
    if (this.first === null) this.timer?.ref()
    if (before === null) this.first = item
    else before.after = item
    if (after === null) this.last = item
    else after.before = item
    if (after !== null) this.finger = item
    this.arm()
  }

  /** Does nothing if the item is not in the list. */
  remove(item: Timed): void {
    if (!item.isTimed) return
    const { before, after } = item
    if (item === this.finger) this.finger = before ?? after
    if (before === null) this.first = after
    else before.after = after
    if (after === null) this.last = before
    else after.before = before
    item.before = null
    item.after = null
    item.isTimed = false
    // Keep the timer for the next item, but do not let it keep the process alive meanwhile.
    if (this.first === null) this.timer?.unref()
  }

  /** Calls the current items now, as if their deadlines had passed. */
  expireAll(): void {
    const items: Timed[] = []
    for (let item = this.first; item !== null; item = item.after) items.push(item)
    for (const item of items) {
      if (!item.isTimed) continue
      this.remove(item)
      item.onDeadline()
    }
  }

  /** Drops all items without calling them. */
  close(): void {
    this.first = null
    this.last = null
    this.finger = null
    this.disarm()
  }

  /** Returns an item near the deadline's place, after which all items are later. */
  private searchStart(at: number): Timed | null {
    let { finger } = this
    const { last } = this
    if (finger === null || last === null) return last
    if (last.deadlineAt - at <= Math.abs(finger.deadlineAt - at)) return last
    while (finger.after !== null && finger.after.deadlineAt <= at) finger = finger.after
    return finger
  }

  /**
   * Makes sure that the timer fires by the first deadline. A timer that is set too early is left
   * alone, which is cheap: most items are removed before their deadline, and `onTimer` rearms.
   */
  private arm(): void {
    const at = this.first?.deadlineAt ?? Number.POSITIVE_INFINITY
    if (at >= this.timerAt) return
    this.disarm()
    this.timerAt = at
    const leftMs = Math.max(1, Math.ceil(at - performance.now()))
    this.timer = setTimeout(() => this.onTimer(), Math.min(leftMs, TIMER_MS_MAX))
  }

  private disarm(): void {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.timerAt = Number.POSITIVE_INFINITY
  }

  private onTimer(): void {
    this.timer = null
    this.timerAt = Number.POSITIVE_INFINITY
    const now = performance.now()
    for (let { first } = this; first !== null && first.deadlineAt <= now; first = this.first) {
      this.remove(first)
      first.onDeadline()
    }
    this.arm()
  }
}
