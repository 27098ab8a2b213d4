// Reads keys of several groups at one instant, without locks or log entries. The reader polls the
// groups' leaders in rounds. Each report is a linearizable read that brings the reader's copy of
// that group up to date (views.ts). The copies are the state at the start of a round if:
//
//  1. The groups that responded in the round serve all selected shards, and the coordinator shards
//     of all locks on selected keys.
//  2. None of them has changed a selected key, or gained or lost a shard, since its last report.
//  3. No such lock belongs to a committed transaction, whose writes the copies would lack.
//
//   group 1   ──report────────┬───report──       the reports before and after the instant
//   group 2   ───────report───┼──────report──    show the same state
//                      start of the round
//
// A single group needs no second report. If writers spoil a round, the next polls ask the leaders
// to hold back commits on the selected keys (write-pauses.ts), while those under way finish.
//
// Time and the network come through a port, so a node and the simulation run the same code.

import { assert, isStrict } from '../../base/assert.ts'
import { SNAPSHOT_BYTES_MAX, SNAPSHOT_KEYS_MAX } from '../../base/limits.ts'
import type { RefusedReply, ShardkvReply } from '../wire/reply.ts'
import { GroupCopy } from './group-copy.ts'
import { PauseSchedule } from './pause-schedule.ts'
import type { Report, Selection, SnapshotEntry, SnapshotRequest } from './protocol.ts'

export type SnapshotPort = {
  /** Runs the request at its group's leader. Calls `done` once, later; with null on a timeout. */
  call(
    request: SnapshotRequest,
    timeoutMs: number,
    done: (reply: ShardkvReply | null) => void,
  ): void
  /** Starts a timer, and returns the function that cancels it. */
  after(ms: number, run: () => void): () => void
  nowMs(): number
  /** The groups that own the shards. With `isWide`, all groups that might serve them. */
  groupsOf(shards: readonly number[], isWide: boolean): Iterable<number>
  /** Reports the size of the reader's copies. Returns false if there is no memory for them. */
  reserve(bytes: number): boolean
}

export type SnapshotQuery = {
  /** Unique to this read. */
  readonly reader: string
  readonly selection: Selection
  /** The shards that the selection covers. */
  readonly shards: readonly number[]
  readonly timeoutMs: number
  /** How long to search for a shard that no group serves. Default: until the timeout. */
  readonly retryMs?: number | undefined
}

export type Snapshot = {
  readonly type: 'read'
  /** The selected keys that exist, in byte order. */
  readonly entries: readonly SnapshotEntry[]
  /** The selected shards whose data was lost. */
  readonly lost: readonly number[]
  /** The slot at which the group of the first selected shard was read. */
  readonly slot: number
}

export type SnapshotOutcome =
  | Snapshot
  | { readonly type: 'tooLarge' }
  | { readonly type: 'refused'; readonly reply: RefusedReply }
  /** `shard` is one for which no group responded; null if the groups were only too slow. */
  | { readonly type: 'timeout'; readonly shard: number | null }

/** How long a round waits for a silent group, whose shards may have moved to the others. */
const ROUND_MS = 500
/** Silence doubles that up to this. Only late reports make a round longer still. */
const ROUND_MS_MAX = 2_000
/** The longest delay between rounds while a shard moves or a commit finishes. */
const RETRY_MS_MAX = 50
/** A move restarts two copies. More restarts suggest that writers keep overflowing a view. */
const RESTARTS_MAX = 2
const CLOSE_MS = 1_000
/** Copies from different moments may add up to more than the selection ever held at one. */
const SIZE_SLACK = 1.25

export class SnapshotReader {
  private readonly query: SnapshotQuery
  private readonly port: SnapshotPort
  private readonly done: (outcome: SnapshotOutcome) => void
  private readonly deadlineAt: number
  private readonly schedule = new PauseSchedule()
  private readonly copies = new Map<number, GroupCopy>()
  /** The groups that are polled, and those of them with a poll in flight. */
  private readonly gids = new Set<number>()
  private readonly pending = new Set<number>()
  /** The running round, with the copies that its own polls have updated; null between rounds. */
  private round: { readonly startedAt: number; readonly copies: GroupCopy[] } | null = null
  private roundMs = ROUND_MS
  private retryMs = 0
  private restarts = 0
  /** A round has left a shard uncovered, so its owner may not be the group that serves it. */
  private isSearching = false
  /** A group's rejection in the running round, which is final if the read needs that group. */
  private refusal: RefusedReply | null = null
  /** The outcome if the deadline passes now. */
  private failure: SnapshotOutcome = { type: 'timeout', shard: null }
  private cancelTimer: () => void = () => undefined
  private isOver = false

  constructor(query: SnapshotQuery, port: SnapshotPort, done: (outcome: SnapshotOutcome) => void) {
    this.query = query
    this.port = port
    this.done = done
    this.deadlineAt = port.nowMs() + query.timeoutMs
  }

  start(): void {
    for (const gid of this.port.groupsOf(this.query.shards, false)) this.gids.add(gid)
    this.beginRound()
  }

  private beginRound(): void {
    if (isStrict)
      assert(this.round === null && !this.isOver, 'a read runs one round at a time, until it ends')
    const startedAt = this.port.nowMs()
    const leftMs = this.deadlineAt - startedAt
    if (leftMs < 1) return this.finish(this.failure)
    this.round = { startedAt, copies: [] }
    this.refusal = null
    this.cancelTimer = this.port.after(Math.min(this.roundMs, leftMs), () => {
      this.roundMs = Math.max(this.roundMs, Math.min(ROUND_MS_MAX, 2 * this.roundMs))
      this.endRound()
    })
    for (const gid of this.gids) if (!this.pending.has(gid)) this.poll(gid, leftMs)
  }

  private poll(gid: number, timeoutMs: number): void {
    const { round, port } = this
    const { reader, selection } = this.query
    const after = this.copies.get(gid)?.last.cursor ?? null
    const sentAt = port.nowMs()
    const pauseMs = this.schedule.remainingMs(sentAt)
    const step = { op: 'poll', selection, after, pauseMs } as const
    this.pending.add(gid)
    port.call({ type: 'snapshot', gid, reader, step }, timeoutMs, reply => {
      this.pending.delete(gid)
      if (this.isOver) return reply?.type === 'snapshot' ? this.close(gid) : undefined
      const copy = this.onReply(gid, reply)
      // A late report counts only for its own round: it may predate the start of a later one.
      if (copy !== null) round?.copies.push(copy)
      if (copy !== null) this.roundMs = Math.max(this.roundMs, 2 * (port.nowMs() - sentAt))
      if (this.round === null) return
      if (this.pending.size === 0 || this.uncovered(this.round.copies).length === 0) this.endRound()
    })
  }

  /** Returns the copy that the reply has updated, if any. */
  private onReply(gid: number, reply: ShardkvReply | null): GroupCopy | null {
    if (reply?.type === 'snapshot') {
      if (reply.result.type === 'report') return this.onReport(gid, reply.result)
      this.finish({ type: 'tooLarge' })
    } else if (reply !== null && isLasting(reply)) this.refusal = reply
    return null
  }

  private onReport(gid: number, report: Report): GroupCopy {
    const { restart } = report
    const copy = restart === null ? this.copies.get(gid) : new GroupCopy(restart, report)
    assert(copy !== undefined, "a group's first report is a restart")
    if (restart === null) copy.update(report)
    else if (this.copies.has(gid)) this.restarts += 1
    this.copies.set(gid, copy)
    if (!this.port.reserve(sumOf([...this.copies.values()], ({ bytes }) => bytes))) {
      this.finish({ type: 'refused', reply: { type: 'overloaded' } })
    }
    return copy
  }

  /** The shards that the read needs, and that none of the copies covers. */
  private uncovered(copies: readonly GroupCopy[]): readonly number[] {
    const served = new Set(copies.flatMap(({ shards }) => shards.served))
    const coordinators = copies.flatMap(({ last }) => last.locked.map(([, home]) => home))
    return [...this.query.shards, ...coordinators].filter(shard => !served.has(shard))
  }

  private endRound(): void {
    if (this.round === null) return
    const { copies, startedAt } = this.round
    this.round = null
    this.cancelTimer()
    if (exceedsLimits(copies, SIZE_SLACK) && !overlap(copies)) {
      return this.finish({ type: 'tooLarge' })
    }
    const uncovered = this.uncovered(copies)
    if (uncovered.length > 0) return this.search(uncovered)
    this.failure = { type: 'timeout', shard: null }
    const nowMs = this.port.nowMs()
    const time = { nowMs, roundMs: nowMs - startedAt }
    if (this.restarts > RESTARTS_MAX) {
      this.restarts = 0
      this.schedule.onDisturbed([], time)
    }
    if (!copies.every(({ isComplete }) => isComplete)) return this.beginRound()
    const blockers = committedLocks(copies)
    const isAtRest = copies.length === 1 || copies.every(({ isUnchanged }) => isUnchanged)
    if (isAtRest && blockers.length === 0) return this.finish(this.outcomeOf(copies))
    if (blockers.length > 0 || copies.some(({ hasWriters }) => hasWriters)) {
      this.schedule.onDisturbed(blockers, time)
    }
    if (blockers.length > 0) this.failure = { type: 'refused', reply: { type: 'keyHeld' } }
    this.retry()
  }

  /** Adds the groups that may serve the shards, and tries again. */
  private search(shards: readonly number[]): void {
    const { port, gids, refusal, isSearching } = this
    if (refusal !== null && isSearching) return this.finish({ type: 'refused', reply: refusal })
    // The deadline cuts the last round short, which says nothing about its groups.
    const isCutShort = this.deadlineAt - port.nowMs() < 1
    const [shard] = isCutShort ? this.uncovered([...this.copies.values()]) : shards
    if (shard !== undefined) this.failure = { type: 'timeout', shard }
    const { timeoutMs, retryMs = timeoutMs } = this.query
    const isRetryOver = this.deadlineAt - port.nowMs() < timeoutMs - retryMs
    if (isRetryOver && isSearching && this.pending.size === 0) return this.finish(this.failure)
    const known = gids.size
    for (const gid of port.groupsOf(shards, false)) gids.add(gid)
    if (gids.size === known) {
      this.isSearching = true
      const peers = [...this.copies.values()].flatMap(copy => copy.shards.peers)
      for (const gid of [...port.groupsOf(shards, true), ...peers]) gids.add(gid)
    }
    this.retry()
  }

  /** The first rounds follow at once, since writers may be waiting. */
  private retry(): void {
    const delayMs = Math.floor(this.retryMs)
    this.retryMs = Math.min(RETRY_MS_MAX, 1.25 * this.retryMs + 0.25)
    if (delayMs === 0) this.beginRound()
    else this.cancelTimer = this.port.after(delayMs, () => this.beginRound())
  }

  private outcomeOf(copies: readonly GroupCopy[]): SnapshotOutcome {
    assert(
      copies.every(({ isComplete }) => isComplete),
      'a snapshot is made of complete copies',
    )
    if (isStrict) assert(!overlap(copies), 'a shard has one owner at the instant of a snapshot')
    if (exceedsLimits(copies, 1)) return { type: 'tooLarge' }
    const { shards } = this.query
    const entries = copies.flatMap(copy => [...copy.entries.values()])
    const lost = new Set(copies.flatMap(copy => copy.shards.lost))
    const first = copies.find(copy => copy.shards.served.includes(shards[0] ?? 0))
    return {
      type: 'read',
      entries: entries.sort((one, other) => (one.key < other.key ? -1 : 1)),
      lost: shards.filter(shard => lost.has(shard)),
      slot: first?.last.cursor.slot ?? 0,
    }
  }

  private finish(outcome: SnapshotOutcome): void {
    if (isStrict) assert(!this.isOver, 'a snapshot read has one outcome')
    this.isOver = true
    this.round = null
    this.cancelTimer()
    for (const gid of this.copies.keys()) if (!this.pending.has(gid)) this.close(gid)
    this.copies.clear()
    this.done(outcome)
  }

  /** Ends the group's view and pause. If the request is lost, both time out. */
  private close(gid: number): void {
    const { reader } = this.query
    const request = { type: 'snapshot', gid, reader, step: { op: 'close' } } as const
    this.port.call(request, CLOSE_MS, () => undefined)
  }
}

/** Whether polling the group again within this read is pointless. */
function isLasting(reply: ShardkvReply): reply is RefusedReply {
  if (reply.type === 'noGroup') return reply.missing !== undefined
  if (reply.type === 'olderRules') return reply.isPending !== true
  return reply.type === 'restoring' || reply.type === 'overloaded'
}

/** The committed transactions whose writes of selected keys are not applied yet. */
function committedLocks(copies: readonly GroupCopy[]): readonly string[] {
  const locked = copies.flatMap(({ last }) => last.locked.map(([name]) => name))
  return locked.filter(name => copies.some(({ committed }) => committed.has(name)))
}

/** Whether a shard is in two copies, because it moved between their reports. */
function overlap(copies: readonly GroupCopy[]): boolean {
  const served = copies.flatMap(({ shards }) => shards.served)
  return new Set(served).size < served.length
}

function exceedsLimits(copies: readonly GroupCopy[], factor: number): boolean {
  return (
    sumOf(copies, ({ entries }) => entries.size) > factor * SNAPSHOT_KEYS_MAX ||
    sumOf(copies, ({ bytes }) => bytes) > factor * SNAPSHOT_BYTES_MAX
  )
}

function sumOf(copies: readonly GroupCopy[], size: (copy: GroupCopy) => number): number {
  return copies.reduce((sum, copy) => sum + size(copy), 0)
}
