// Holds the fronts' long polls for changes until their keyspace has one, or can no longer be served.
// A change costs only the polls of its keyspace, however many others wait.

import { KEYSPACE_POLLS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupState } from '../state.ts'
import type { KeyspaceRequest } from './calls.ts'

/** `id` is the request's. Times are in µs. */
type Poll = {
  readonly id: number
  readonly request: KeyspaceRequest
  readonly since: number
  readonly until: number
}

/** Longer polls end at multiples of this time, so that they share a step and a write. */
const COARSE_MICROS = 5_000_000
const NONE: readonly Poll[] = []

export class Polls {
  /** No poll ends by its time before this. */
  wakeAt = Number.POSITIVE_INFINITY
  private readonly state: GroupState
  /** By keyspace. No list is empty. */
  private readonly waiting = new Map<number, Poll[]>()
  /** The number of polls in `waiting`. */
  private size = 0
  /** The polls that have left `waiting` since the last `takeEnded`. */
  private ended: Poll[] = []
  /** No poll can make room for another before this time. */
  private crowdedUntil = 0
  /** The state's count and epoch when the waiting polls began. A change of either may end any. */
  private served = { changes: 0, epoch: 0 }

  constructor(state: GroupState) {
    this.state = state
  }

  /** Returns false if too many polls wait. */
  add(id: number, request: KeyspaceRequest, waitMs: number, now: number): boolean {
    if (this.size >= KEYSPACE_POLLS_MAX) this.makeRoom(now)
    if (this.size >= KEYSPACE_POLLS_MAX) return false
    const { servedChanges: changes, recovery } = this.state
    if (this.size === 0) this.served = { changes, epoch: recovery.epoch }
    const exact = now + 1000 * waitMs
    const until = exact - now > 2 * COARSE_MICROS ? exact - (exact % COARSE_MICROS) : exact
    this.waiting.getOrInsert(request.id, []).push({ id, request, since: now, until })
    this.size += 1
    this.wakeAt = Math.min(this.wakeAt, until)
    return true
  }

  onChanged(keyspace: number): void {
    const polls = this.waiting.get(keyspace)
    if (polls === undefined) return
    this.waiting.delete(keyspace)
    this.size -= polls.length
    this.ended.push(...polls)
  }

  takeEnded({ now, isLeader }: MachineContext<never>): readonly Poll[] {
    if (this.size > 0 && (!isLeader || this.isServedChanged())) this.endWhere(() => true)
    else if (now.micros >= this.wakeAt) this.endWhere(({ until }) => until <= now.micros)
    if (this.ended.length === 0) return NONE
    const { ended } = this
    this.ended = []
    return ended
  }

  /** A front that has lost its connection has left its polls here. The others poll again. */
  private makeRoom(now: number): void {
    if (now < this.crowdedUntil) return
    this.crowdedUntil = now + COARSE_MICROS / 5
    this.endWhere(({ since }) => since <= now - COARSE_MICROS)
    if (this.ended.length > 0) this.wakeAt = now
  }

  private endWhere(isEnded: (poll: Poll) => boolean): void {
    this.wakeAt = Number.POSITIVE_INFINITY
    for (const [keyspace, polls] of this.waiting) {
      const left: Poll[] = []
      for (const poll of polls) (isEnded(poll) ? this.ended : left).push(poll)
      for (const { until } of left) this.wakeAt = Math.min(this.wakeAt, until)
      this.size -= polls.length - left.length
      if (left.length > 0) this.waiting.set(keyspace, left)
      else this.waiting.delete(keyspace)
    }
  }

  private isServedChanged(): boolean {
    const { servedChanges, recovery } = this.state
    return servedChanges !== this.served.changes || recovery.epoch !== this.served.epoch
  }
}
