// The leader's record of one proposed slot. It keeps the core's event as it is, and becomes a span
// only when it is exported or requested; until then, times are µs of the core's clock. If the
// export queue is long, an *ordinary* (fast and uneventful) instance is *thinned*: a few summary
// attributes replace its events.

import { formatBallot } from '../../paxos/ballot.ts'
import type { AcceptorTiming, PromiseTiming, ProposalStats } from '../../paxos/event.ts'
import { ATTR, EVENT, instanceIds, type LogName, SPAN, type TraceIds } from '../otlp/span-model.ts'
import { CLOCK_OFFSET_ATTRIBUTE } from './clock-mark.ts'
import {
  type Attributes,
  type PackedSpanWriter,
  PlainSpanWriter,
  type Span,
  type SpanSource,
  type SpanWriter,
} from './span.ts'

/** The timings of phase 1, for a slot that a new leader inherited. */
export type Phase1 = {
  readonly preparedAt: number
  readonly promises: readonly PromiseTiming[]
}

/** Why this leader gave up a proposal before seeing its outcome, and which acceptor rejected it. */
export type Abandoned = { readonly reason: string; readonly refusedBy: number | null }

export type GroupInfo = {
  readonly log: LogName
  readonly quorum: number
  readonly members: number
  /** The voters' ids as text, such as `0, 1, 3`. */
  readonly voters: string
  /** Added to the core's µs to get µs since 1970. */
  readonly offset: number
  /** The clock offset that `offset` corrects for; normally 0. */
  readonly correctionMs: number
}

/** An instance that takes this long to decide is not ordinary, and is never thinned. */
const SLOW_MICROS = 50_000

export class InstanceRecord implements SpanSource {
  readonly name = SPAN.instance
  readonly facts: ProposalStats
  readonly group: GroupInfo
  readonly phase1: Phase1 | null
  readonly abandoned: Abandoned | null
  /** When the slot was decided, or 0 if this replica did not see the decision. */
  readonly decidedAt: number
  /** Whether another replica reported the decision, instead of a quorum of responses. */
  readonly isLearned: boolean
  /** When this record was made. */
  readonly recordedAt: number
  appliedAt = 0
  /** The record was passed to the exporters, so later responses are not part of its span. */
  isClosed = false
  /** The responses that arrived after the decision. */
  private late: AcceptorTiming[] | null = null
  private knownIds: TraceIds | null = null

  constructor(options: {
    readonly facts: ProposalStats
    readonly group: GroupInfo
    readonly phase1: Phase1 | null
    readonly abandoned: Abandoned | null
    readonly decidedAt: number
    readonly isLearned: boolean
    readonly recordedAt: number
  }) {
    this.facts = options.facts
    this.group = options.group
    this.phase1 = options.phase1
    this.abandoned = options.abandoned
    this.decidedAt = options.decidedAt
    this.isLearned = options.isLearned
    this.recordedAt = options.recordedAt
  }

  get slot(): number {
    return this.facts.slot
  }

  /** Adds a response that came after the decision. Returns false for a duplicate. */
  addLate(timing: AcceptorTiming): boolean {
    if (this.facts.acceptors.some(({ replica }) => replica === timing.replica)) return false
    if (this.late?.some(({ replica }) => replica === timing.replica)) return false
    this.late ??= []
    this.late.push(timing)
    return true
  }

  /** Whether every member has responded and the slot is applied, so that nothing can be added. */
  get isComplete(): boolean {
    const answers = this.facts.acceptors.length + (this.late?.length ?? 0)
    return this.appliedAt !== 0 && answers >= this.group.members
  }

  get isOrdinary(): boolean {
    const { origin, resends, proposedAt } = this.facts
    if (this.abandoned !== null || this.isLearned) return false
    if (origin === 'inherited' || resends.length > 0) return false
    return this.decidedAt - proposedAt < SLOW_MICROS
  }

  /** The span's ids. They are cached, since each traced request of this slot links to them. */
  get ids(): TraceIds {
    const { slot, ballot } = this.facts
    this.knownIds ??= instanceIds(this.group.log, slot, formatBallot(ballot))
    return this.knownIds
  }

  span(isThin: boolean): Span {
    const form = new PlainSpanWriter()
    const end = this.write(form, isThin)
    const { traceId, spanId } = this.ids
    return {
      traceId,
      spanId,
      name: this.name,
      kind: 'internal',
      parentSpanId: null,
      start: this.start,
      end,
      status: this.status,
      attributes: form.attributes,
      events: form.events,
      links: [],
    }
  }

  get status(): Span['status'] {
    return this.abandoned === null ? 'ok' : 'unset'
  }

  /** Writes the attributes and events to `form`. Returns the span's end in µs since 1970. */
  write(form: SpanWriter, isThin: boolean): number {
    const moments = this.moments()
    this.writeAttributes(form)
    if (isThin) this.writeSummary(form)
    else for (const moment of moments) this.writeMoment(form, moment)
    return Math.max(this.start, this.wall(this.endAmong(moments)))
  }

  /** Whether ATTR.packed can represent all events of this instance, which is nearly always so. */
  get isPackable(): boolean {
    return this.phase1 === null && this.abandoned === null && this.facts.resends.length === 0
  }

  /**
   * Like `write`, with the events as one list of numbers (ATTR.packed). Only the archive reads
   * that.
   */
  writePacked(form: PackedSpanWriter): number {
    const { facts, start, decidedAt, appliedAt } = this
    const after = (at: number): number => (at === 0 ? 0 : this.wall(at) - start + 1)
    const packed = [facts.queuedAt, facts.proposedAt, decidedAt, appliedAt].map(after)
    let end = Math.max(facts.queuedAt, facts.proposedAt, decidedAt, appliedAt)
    for (const answer of this.answers()) {
      const { replica, at, durableMicros, answeredMicros } = answer
      const asked = Math.max(0, this.askedAfter(answer))
      if (asked === 0) end = Math.max(end, at)
      packed.push(replica, this.wall(at) - start, durableMicros, answeredMicros, asked)
    }
    this.writeAttributes(form)
    form.numbers(ATTR.packed, packed)
    return Math.max(start, this.wall(end))
  }

  /**
   * The time at which the span ends: that of its last event. Responses of acceptors that were sent
   * the accept late are ignored, since they delayed nothing.
   */
  private endAmong(moments: readonly Moment[]): number {
    for (let index = moments.length - 1; index >= 0; index--) {
      const moment = moments[index]
      if (moment === undefined) continue
      if (moment.answer === null || this.askedAfter(moment.answer) <= 0) return moment.at
    }
    return Number.NEGATIVE_INFINITY
  }

  /** The span's start, in µs since 1970. */
  get start(): number {
    const { queuedAt, proposedAt } = this.facts
    const phase1At = this.phase1?.preparedAt ?? proposedAt
    const first = Math.min(proposedAt, phase1At, queuedAt === 0 ? proposedAt : queuedAt)
    return this.wall(first)
  }

  private writeAttributes(form: SpanWriter): void {
    const { facts, group, abandoned } = this
    form.attribute(ATTR.slot, facts.slot)
    form.attribute(ATTR.ballot, formatBallot(facts.ballot))
    form.attribute(ATTR.origin, facts.origin)
    form.attribute(ATTR.path, this.phase1 === null ? 'accept_only' : 'full')
    form.attribute(ATTR.commands, facts.commands)
    form.attribute(ATTR.bytes, facts.bytes)
    form.attribute(ATTR.quorum, group.quorum)
    form.attribute(ATTR.members, group.members)
    form.attribute(ATTR.voters, group.voters)
    form.attribute(ATTR.outcome, abandoned === null ? 'ok' : abandoned.reason)
    if (this.isLearned) form.attribute(ATTR.reason, 'learned')
    if (group.correctionMs) form.attribute(CLOCK_OFFSET_ATTRIBUTE, group.correctionMs)
  }

  private answers(): readonly AcceptorTiming[] {
    const { acceptors } = this.facts
    return this.late === null ? acceptors : [...acceptors, ...this.late]
  }

  /** The events in order of time, and simultaneous ones in the order of the protocol. */
  private moments(): readonly Moment[] {
    const { facts, phase1 } = this
    const moments: Moment[] = []
    if (facts.queuedAt !== 0) moments.push(moment(EVENT.queued, facts.queuedAt))
    if (phase1 !== null) {
      moments.push(moment(EVENT.prepare, phase1.preparedAt))
      for (const { replica, at, accepted } of phase1.promises) {
        const more = { [ATTR.acceptor]: replica, [ATTR.entries]: accepted }
        moments.push(moment(EVENT.promise, at, more))
      }
    }
    moments.push(moment(EVENT.proposed, facts.proposedAt))
    for (const { to, at } of facts.resends) {
      moments.push(moment(EVENT.resent, at, { [ATTR.acceptor]: to }))
    }
    let rank = 0
    for (const answer of this.answers()) {
      rank += 1
      moments.push({ name: EVENT.accepted, at: answer.at, answer, rank, more: NONE })
    }
    if (this.decidedAt !== 0) moments.push(moment(EVENT.decided, this.decidedAt))
    if (this.appliedAt !== 0) moments.push(moment(EVENT.applied, this.appliedAt))
    if (this.abandoned !== null) moments.push(this.endOf(this.abandoned))
    return inOrder(moments)
  }

  private endOf({ reason, refusedBy }: Abandoned): Moment {
    const why = { [ATTR.reason]: reason }
    return refusedBy === null
      ? moment(EVENT.abandoned, this.recordedAt, why)
      : moment(EVENT.refused, this.recordedAt, { ...why, [ATTR.acceptor]: refusedBy })
  }

  private writeMoment(form: SpanWriter, { name, at, answer, rank, more }: Moment): void {
    form.event(name, this.wall(at))
    if (answer !== null) {
      const asked = this.askedAfter(answer)
      form.attribute(ATTR.acceptor, answer.replica)
      if (asked > 0) form.attribute(ATTR.asked, asked)
      form.attribute(ATTR.durable, answer.durableMicros)
      form.attribute(ATTR.answered, answer.answeredMicros)
      form.attribute(ATTR.isQuorum, rank === this.group.quorum)
    } else if (more !== NONE) {
      for (const [key, value] of Object.entries(more)) form.attribute(key, value)
    }
  }

  /** How many µs after the proposal the accept was sent to this acceptor. */
  private askedAfter({ askedAt }: AcceptorTiming): number {
    return askedAt - this.facts.proposedAt
  }

  /** Summarizes the events in a few attributes, for a thinned span. */
  private writeSummary(form: SpanWriter): void {
    const { facts, decidedAt, appliedAt, start } = this
    const after = (at: number): number => this.wall(at) - start
    const acceptors = this.answers()
      .map(answer => {
        const { replica, at, durableMicros, answeredMicros } = answer
        const asked = this.askedAfter(answer)
        const more = asked > 0 ? `/${asked}` : ''
        return `${replica}:${after(at)}/${durableMicros}/${answeredMicros}${more}`
      })
      .join(',')
    form.attribute(ATTR.acceptors, acceptors)
    form.attribute(ATTR.proposedAfter, after(facts.proposedAt))
    if (decidedAt !== 0) form.attribute(ATTR.decidedAfter, after(decidedAt))
    if (appliedAt !== 0) form.attribute(ATTR.appliedAfter, after(appliedAt))
  }

  private wall(micros: number): number {
    return Math.round(micros + this.group.offset)
  }
}

const NONE: Attributes = {}

/** One event of the span, before it is written. */
type Moment = {
  readonly name: string
  /** µs of the core's clock. */
  readonly at: number
  /** For an `accepted` event, the acceptor's response; otherwise null. */
  readonly answer: AcceptorTiming | null
  /** The response's position in order of arrival, from 1; 0 for other events. */
  readonly rank: number
  /** The attributes of an event that has no `answer`. */
  readonly more: Attributes
}

function moment(name: string, at: number, more: Attributes = NONE): Moment {
  return { name, at, answer: null, rank: 0, more }
}

/** An insertion sort in place, which beats Array.sort for a few nearly sorted items. */
function inOrder(moments: Moment[]): readonly Moment[] {
  for (let from = 1; from < moments.length; from++) {
    const one = moments[from]
    let to = from
    for (; one !== undefined && to > 0; to--) {
      const before = moments[to - 1]
      if (before === undefined || before.at <= one.at) break
      moments[to] = before
    }
    if (one !== undefined) moments[to] = one
  }
  return moments
}
