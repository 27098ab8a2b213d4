// Checks what the clients of one keyspace are told. The history is strictly serializable if each
// response is the model's at its revision, no revision is below one that a client knew before the
// call, and each revision is the effect of one request or of a lease's expiry.

import { History, type Revision, type Stage } from './history.ts'
import { effectOf, type Request, textOf } from './model.ts'

export type Call = {
  readonly request: Request
  readonly at: number
  /** The highest revision that any client had been told, and the highest acknowledged compaction. */
  readonly floor: number
  readonly compacted: number
  /** The revision that it wrote; null if it changed nothing. */
  wrote: Revision | null | 'unknown'
}

type Lease = {
  readonly grantedAt: number
  /** Of each acknowledged grant or renewal: when it was called, and until when it must hold, µs. */
  readonly promises: { readonly at: number; readonly until: number }[]
  isRevoked: boolean
}

export type Tolerances = {
  /** µs of the world that pass at least in one ms of any clock; 0 if clocks leap. */
  readonly msAtLeast: number
  /** Recoveries or a restore may lose revisions. */
  mayLose: boolean
}

export class Checker {
  readonly history: History
  /** The highest revision that any client has been told. */
  floor = 1
  private readonly stage: Stage
  private readonly tolerances: Tolerances
  private readonly calls: Call[] = []
  private readonly writers = new Set<Revision>()
  private readonly leases = new Map<bigint, Lease>()
  private compacted = 0

  constructor(id: number, stage: Stage, tolerances: Tolerances) {
    this.history = new History(id, stage)
    this.stage = stage
    this.tolerances = tolerances
  }

  begin(request: Request): Call {
    const { floor, compacted } = this
    const call: Call = { request, at: this.stage.now(), floor, compacted, wrote: 'unknown' }
    this.calls.push(call)
    const lease = this.leases.get(request.revoke)
    if (lease !== undefined) lease.isRevoked = true
    return call
  }

  /** A client is told a revision, in response to something that began when `floor` was known. */
  onRevision(number: number, floor = 0): Revision {
    const { history } = this
    history.check(number >= floor, `a revision never goes back: ${number} follows ${floor}`)
    history.check(this.tolerances.mayLose || history.gap === null, 'only a loss leaves a gap')
    this.floor = Math.max(this.floor, number)
    return history.get(number)
  }

  onResponse(call: Call, response): void {
    const { history } = this
    const revision = this.onRevision(response.header.revision, call.floor)
    const text = textOf(response)
    const written = revision.number > call.floor ? this.effectIn(revision, call) : null
    if (written !== null && textOf(written.response) === text && !this.writers.has(revision)) {
      call.wrote = revision
      this.writers.add(revision)
      return this.stage.count('keyspace: write checked')
    }
    call.wrote = null
    const read = history.get(call.request.request_range?.revision || revision.number)
    if (read !== revision) {
      history.check(history.lineOf(revision).has(read), 'a lost revision is not read')
      const isKept = read.number >= call.compacted || history.gap !== null
      history.check(isKept, 'a compacted revision is not read')
      this.stage.count('keyspace: past read')
    }
    const model = effectOf(call.request, read.keys, revision.number + 1)
    history.check(
      model.changes.length === 0 && textOf(model.response) === text,
      `a response is the model's at revision ${revision.number}`,
      () => `${textOf(call.request)} got ${text}, not ${textOf((written ?? model).response)}`,
    )
    this.stage.count('keyspace: read checked')
  }

  onCompaction(revision: number): void {
    this.compacted = Math.max(this.compacted, revision)
  }

  /** A read or a watch from this revision on has failed as compacted. */
  onCompacted(revision: number): void {
    const { history } = this
    const oldest = Math.max(history.compacted, history.gap?.number ?? 0)
    history.check(revision < oldest, `revision ${revision} is kept until it is compacted`)
  }

  /** A grant or a renewal that was called at `at` has succeeded. */
  onRenewed(id: bigint, at: number, seconds: number): void {
    const lease = this.leases.get(id) ?? { grantedAt: at, promises: [], isRevoked: false }
    this.leases.set(id, lease)
    // The group's clock counts whole milliseconds.
    lease.promises.push({ at, until: at + (seconds * 1000 - 2) * this.tolerances.msAtLeast })
  }

  /** A client is told that the lease does not exist. A loss may have taken its grant. */
  onLeaseMissing(id: bigint): void {
    const { history } = this
    const lease = this.leases.get(id)!
    if (lease.isRevoked || (history.gap?.at ?? -1) >= lease.grantedAt) return
    const now = this.stage.now()
    history.check(
      lease.promises.every(({ until }) => until <= now),
      `no lease ends early: ${id} is missing`,
    )
  }

  /** Finds the cause of each revision whose writer got no response. `last` is the final revision. */
  finish(last: Revision): void {
    const { history } = this
    const line = history.lineOf(last)
    // A loss takes sessions along, so a request may run once on each branch.
    const free = this.calls.filter(({ wrote, at }) =>
      wrote === 'unknown' ? true : !line.has(wrote) && at <= (history.gap?.at ?? -1),
    )
    const taken = new Map<Call, Revision>()
    const assign = (revision: Revision, tried: Set<Call>): boolean =>
      free.some(call => {
        if (tried.has(call) || this.effectIn(revision, call) === null) return false
        tried.add(call)
        if (taken.has(call) && !assign(taken.get(call)!, tried)) return false
        taken.set(call, revision)
        return true
      })
    for (const revision of history.revisions.values()) {
      if (revision.changes.length === 0 || this.writers.has(revision)) continue
      const ended = this.leaseEndedBy(revision)
      if (ended !== null && this.wasDue(ended, revision)) {
        this.stage.count('keyspace: lease expired')
        continue
      }
      const isExplained = line.has(revision)
        ? assign(revision, new Set())
        : this.calls.some(call => this.effectIn(revision, call) !== null)
      const claim = ended === null ? 'a request runs at most once' : 'no lease ends early'
      history.check(isExplained, `${claim}: revision ${revision.number} has no cause`, () =>
        textOf(revision.changes),
      )
      this.stage.count('keyspace: write without a response')
    }
  }

  /** The call's effect, if that is this revision. */
  private effectIn({ parent, number, changes, at }: Revision, call: Call) {
    if (parent === null || changes.length === 0 || at < call.at) return null
    const effect = effectOf(call.request, parent.keys, number)
    return textOf(effect.changes) === textOf(changes) ? effect : null
  }

  private leaseEndedBy(revision: Revision): Lease | null {
    const id = revision.parent?.keys.get(revision.changes[0]!.key)?.lease
    const isEnd = id && this.effectIn(revision, { request: { revoke: id }, at: 0 }) !== null
    return isEnd ? this.leases.get(id)! : null
  }

  /** Without a loss, a later renewal must not succeed either. */
  private wasDue({ promises }: Lease, end: Revision): boolean {
    const mayReturn = (this.history.gap?.at ?? -1) >= end.at
    return promises.every(({ at, until }) => until <= end.at || (mayReturn && at > end.at))
  }
}
