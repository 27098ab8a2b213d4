// Holds the fronts' long polls for changes until their keyspace has one, or can no longer be served.

import { KEYSPACE_POLLS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { GroupState } from '../state.ts'
import type { KeyspaceRequest } from './calls.ts'

type Poll = { readonly id: number; readonly request: KeyspaceRequest; readonly until: number }

export class Polls {
  wakeAt = Number.POSITIVE_INFINITY
  private readonly state: GroupState
  private waiting: Poll[] = []
  /** The keyspaces whose revision has changed since the last `takeEnded`. */
  private readonly changed = new Set<number>()
  /** Changes when any shard's polls may have to end. */
  private servedMark = ''

  constructor(state: GroupState) {
    this.state = state
  }

  /** Returns false if too many polls wait. `until` is in µs. */
  add(id: number, request: KeyspaceRequest, until: number): boolean {
    if (this.waiting.length >= KEYSPACE_POLLS_MAX) return false
    if (this.waiting.length === 0) this.servedMark = this.markNow()
    this.waiting.push({ id, request, until })
    this.wakeAt = Math.min(this.wakeAt, until)
    return true
  }

  onChanged(keyspace: number): void {
    if (this.waiting.length > 0) this.changed.add(keyspace)
  }

  takeEnded({ now, isLeader }: MachineContext<never>): readonly Poll[] {
    if (this.waiting.length === 0) return this.waiting
    const { changed } = this
    const endsAll = !isLeader || this.servedMark !== this.markNow()
    if (!endsAll && changed.size === 0 && now.micros < this.wakeAt) return []
    const all = this.waiting
    const ended: Poll[] = []
    this.waiting = []
    this.wakeAt = Number.POSITIVE_INFINITY
    for (const poll of all) {
      if (endsAll || poll.until <= now.micros || changed.has(poll.request.id)) ended.push(poll)
      else this.add(poll.id, poll.request, poll.until)
    }
    changed.clear()
    return ended
  }

  private markNow(): string {
    return `${this.state.servedChanges} ${this.state.recovery.epoch}`
  }
}
