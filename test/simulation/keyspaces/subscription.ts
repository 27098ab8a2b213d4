// One client's watch, which outlives its streams and checks each response. Its events must be exactly
// those of the history from where it stands: so they are ordered, unique and complete, and each
// response holds whole revisions. It resumes after the last event or report of progress.

import { WATCH_CREATE, type WatchCreate } from '../../../server/etcd/wire/messages.ts'
import type { Checker } from './checker.ts'
import type { Revision } from './history.ts'
import { covers, textOf } from './model.ts'

export class Subscription {
  /** The first revision that it has not been sent; 0 until a front has said where it starts. */
  next = 0
  /** The revision of the last event on its current stream. */
  private last = 0
  private floor = 0
  private readonly checker: Checker
  private readonly wanted: WatchCreate

  constructor(checker: Checker, wanted: Partial<WatchCreate>) {
    this.checker = checker
    this.wanted = { ...WATCH_CREATE.create(), ...wanted }
  }

  /** `floor` is the least revision at which it may be created. */
  request(id: bigint, floor: number): WatchCreate {
    this.floor = floor
    this.last = 0
    return { ...this.wanted, watch_id: id, start_revision: this.next }
  }

  onCreated(revision: number): void {
    this.checker.onRevision(revision, this.floor)
    this.next ||= revision + 1
  }

  onEvents(events): void {
    const { history } = this.checker
    const through = events.at(-1).kv.mod_revision
    // A compaction may have taken the previous value.
    const isOptional = ({ kv }) => kv.mod_revision <= history.compacted
    const expected = this.eventsThrough(through).map((event, index) =>
      isOptional(event) && !events[index]?.prev_kv ? { ...event, prev_kv: null } : event,
    )
    history.check(
      textOf(events) === textOf(expected),
      `a watch gets each event from ${this.next} on once, in order, in whole revisions`,
      () => `${textOf(events)}, not ${textOf(expected)}`,
    )
    this.checker.onRevision(through)
    this.next = through + 1
    this.last = through
  }

  onProgress(revision: number): void {
    const { history } = this.checker
    const missed = this.eventsThrough(revision)
    history.check(missed.length === 0, `progress to ${revision} overtakes no event`, () =>
      textOf(missed),
    )
    history.check(revision >= this.last, `progress to ${revision} is behind no event that was sent`)
    this.checker.onRevision(revision)
    this.next = Math.max(this.next, revision + 1)
  }

  onCompacted(oldest: number): void {
    this.checker.onCompacted(this.next)
    this.checker.history.check(oldest > this.next, 'a compacted watch is told a later revision')
    this.next = oldest
  }

  private eventsThrough(through: number) {
    const { history } = this.checker
    const events = []
    for (let number = this.next; number <= through; number++) {
      const revision = history.revisions.get(number)
      history.check(revision !== undefined, `a watch at ${this.next} ends at a gap`)
      events.push(...this.eventsOf(revision))
    }
    return events
  }

  private eventsOf({ changes, parent }: Revision) {
    const { wanted } = this
    return changes
      .map(kv => ({
        type: kv.version === 0 ? 1 : 0,
        kv,
        prev_kv: wanted.prev_kv ? parent?.keys.get(kv.key) : null,
      }))
      .filter(({ type, kv }) => covers(wanted, kv.key) && !wanted.filters.includes(type))
  }
}
