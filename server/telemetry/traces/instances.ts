// Collects the leader's records of Paxos instances. A record stays open after the decision until
// all members have responded and the slot is applied, or until a timeout, and then goes to the
// exporters. The latest records are also kept in a ring, so that a node can show them while the
// archive is down.

import { compareBallots } from '../../paxos/ballot.ts'
import type { PaxosEvent, ProposalStats } from '../../paxos/event.ts'
import type { Member } from '../../paxos/message.ts'
import { ATTR, EVENT } from '../otlp/span-model.ts'
import type { Acceptances } from './acceptances.ts'
import { type Abandoned, type GroupInfo, InstanceRecord, type Phase1 } from './instance-record.ts'
import type { SpanContext } from './span-context.ts'

type Of<T extends PaxosEvent['type']> = Extract<PaxosEvent, { type: T }>

/** The longest time that a record stays open for the responses of further members. */
const OPEN_MICROS_MAX = 500_000
/** The size of the ring, which must be a power of two. */
const RING_SLOTS = 1024
/** Closed records are removed from the open list in batches of this size. */
const COMPACTION_BATCH = 256

export class Instances {
  private readonly context: SpanContext
  private readonly acceptances: Acceptances
  /** Slot modulo RING_SLOTS → the newest record of such a slot. */
  private readonly ring: (InstanceRecord | null)[] = new Array(RING_SLOTS).fill(null)
  /** The records from index `first` on may still be open. They are ordered oldest first. */
  private open: InstanceRecord[] = []
  private first = 0
  private newest = 0
  private group: GroupInfo | null = null
  private voters: readonly Member[] = []
  private won: Of<'electionWon'> | null = null
  private rejected: Of<'rejected'> | null = null
  private timer: NodeJS.Timeout | null = null

  constructor(context: SpanContext, acceptances: Acceptances) {
    this.context = context
    this.acceptances = acceptances
  }

  onWon(event: Of<'electionWon'>): void {
    this.won = event
  }

  onRejected(event: Of<'rejected'>): void {
    if (event.phase === 'accept') this.rejected = event
  }

  onDecided(event: Of<'slotDecided'>): void {
    const { decidedAt, isLearned } = event
    this.add(event, { decidedAt, isLearned, abandoned: null })
  }

  onAbandoned(event: Of<'slotAbandoned'>): void {
    const { rejected } = this
    const isRefused = rejected !== null && rejected.slot === event.slot
    const refusedBy = isRefused ? rejected.by : null
    const abandoned = { reason: event.reason, refusedBy }
    this.close(this.add(event, { decidedAt: 0, isLearned: false, abandoned }))
  }

  onLate(event: Of<'acceptedLate'>): void {
    const { slot, ballot, timing } = event
    const record = this.ring[slot & (RING_SLOTS - 1)]
    if (record === null || record === undefined) return
    const order = record.slot - slot || compareBallots(record.facts.ballot, ballot)
    // A later proposal has taken the instance's place in the ring.
    if (order > 0) return this.emitLate(event, timing.askedAt)
    // With an earlier one in its place, the instance was skipped during a pause.
    if (order < 0 || !record.addLate(timing)) return
    if (record.isClosed) this.emitLate(event, Math.max(timing.askedAt, record.facts.proposedAt))
    else if (record.isComplete) this.close(record)
  }

  /** Marks the open records of these slots as applied. A follower has none, and returns at once. */
  onApplied({ from, to }: Of<'applied'>): void {
    if (this.first === this.open.length) return
    for (let slot = Math.max(from, to - RING_SLOTS + 1); slot <= to; slot++) {
      const record = this.of(slot)
      if (record === null || record.isClosed || record.appliedAt !== 0) continue
      record.appliedAt = this.context.now
      if (record.isComplete) this.close(record)
    }
  }

  /** Closes the records that were made before this time in µs, and drops closed ones. */
  sweep(before: number): void {
    for (; this.first < this.open.length; this.first++) {
      const record = this.open[this.first]
      if (record === undefined || record.isClosed) continue
      if (record.recordedAt >= before) break
      this.close(record)
    }
    if (this.first < COMPACTION_BATCH && this.first < this.open.length) return
    this.open = this.open.slice(this.first)
    this.first = 0
  }

  /** Closes the records that have timed out. Call it after the events of each step. */
  settle(): void {
    if (this.first < this.open.length) this.sweep(this.context.now - OPEN_MICROS_MAX)
  }

  stop(): void {
    if (this.timer !== null) clearTimeout(this.timer)
    this.timer = null
    this.sweep(Number.POSITIVE_INFINITY)
  }

  /** Up to `limit` of the latest records in the ring, newest slot first. */
  newestFirst(limit: number): readonly InstanceRecord[] {
    const found: InstanceRecord[] = []
    for (let slot = this.newest; slot > 0 && slot > this.newest - RING_SLOTS; slot--) {
      if (found.length >= limit) break
      const record = this.of(slot)
      if (record !== null) found.push(record)
    }
    return found
  }

  of(slot: number): InstanceRecord | null {
    const record = this.ring[slot & (RING_SLOTS - 1)] ?? null
    return record?.slot === slot ? record : null
  }

  private add(
    facts: ProposalStats,
    outcome: {
      readonly decidedAt: number
      readonly isLearned: boolean
      readonly abandoned: Abandoned | null
    },
  ): InstanceRecord {
    const { context } = this
    const recordedAt = context.now
    const phase1 = this.phase1Of(facts)
    const record = new InstanceRecord({
      facts,
      group: this.groupInfo(facts.slot),
      phase1,
      recordedAt,
      ...outcome,
    })
    this.ring[facts.slot & (RING_SLOTS - 1)] = record
    this.newest = Math.max(this.newest, facts.slot)
    if (this.first === this.open.length) this.arm()
    this.open.push(record)
    return record
  }

  /**
   * The group's voters and clock offset. Records share one object until something in it changes.
   */
  private groupInfo(slot: number): GroupInfo {
    const { group, context } = this
    const { log, time } = context
    const voters = context.votersAt(slot)
    if (group?.log === log && group.offset === time.offset && voters === this.voters) return group
    this.voters = voters
    this.group = {
      log,
      quorum: Math.floor(voters.length / 2) + 1,
      members: voters.length,
      voters: voters.map(({ replica }) => replica).join(', '),
      offset: time.offset,
      correctionMs: time.correctionMs,
    }
    return this.group
  }

  /** The election's timings if the election itself proposed this slot, otherwise null. */
  private phase1Of({ slot, ballot, origin }: ProposalStats): Phase1 | null {
    const { won } = this
    if (origin === 'own' || won === null || slot >= won.barrier) return null
    return compareBallots(won.ballot, ballot) === 0 ? won : null
  }

  /** Writes a separate span for a response that can no longer be added to the instance's span. */
  private emitLate({ slot, ballot, timing }: Of<'acceptedLate'>, askedAt: number): void {
    const { time } = this.context
    const { replica: acceptor, at, durableMicros, answeredMicros } = timing
    this.acceptances.emit({
      slot,
      ballot,
      acceptor,
      start: time.of(askedAt),
      events: [{ name: EVENT.accepted, at: time.of(at), attributes: {} }],
      outcome: {
        [ATTR.outcome]: 'late',
        [ATTR.durable]: durableMicros,
        [ATTR.answered]: answeredMicros,
      },
    })
  }

  private close(record: InstanceRecord): void {
    if (record.isClosed) return
    record.isClosed = true
    this.context.spans(record)
  }

  /**
   * Starts the timer that closes records. It runs only while one is open, to let an idle node
   * sleep.
   */
  private arm(): void {
    if (this.timer !== null) return
    this.timer = setTimeout(() => {
      this.timer = null
      this.sweep(this.context.clock() - OPEN_MICROS_MAX)
      if (this.first < this.open.length) this.arm()
    }, OPEN_MICROS_MAX / 1000)
    this.timer.unref()
  }
}
