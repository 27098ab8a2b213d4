// Counts a replica's Paxos events. This runs for every slot, so it must stay cheap.

import { unreachable } from '../../base/assert.ts'
import {
  ExemplarHistogram,
  Histogram,
  LATENCY_SECONDS,
  ROUND_TRIP_SECONDS,
} from '../../base/histogram.ts'
import type { AcceptorTiming, PaxosEvent } from '../../paxos/event.ts'
import type { CompareEvent } from '../../replica/event.ts'
import { COUNT, LONG, SIZE } from './metric-family.ts'
import { NamedCounts } from './named-counts.ts'

type Of<Type extends PaxosEvent['type']> = Extract<PaxosEvent, { type: Type }>

const FREQUENT = [
  'applied',
  'acceptAnswered',
  'slotDecided',
  'acceptedLate',
  'readsConfirmed',
] as const

const SECOND = 1e6

/** One histogram per replica of the group, created at its first response. */
export class PeerHistograms {
  private readonly histograms: Histogram[] = []

  add(replica: number, seconds: number): void {
    let histogram = this.histograms[replica]
    if (histogram === undefined) {
      histogram = new Histogram(ROUND_TRIP_SECONDS)
      this.histograms[replica] = histogram
    }
    histogram.add(seconds)
  }

  *entries(): Iterable<readonly [number, Histogram]> {
    for (const [replica, histogram] of this.histograms.entries()) {
      if (histogram !== undefined) yield [replica, histogram]
    }
  }
}

export class PaxosMetrics {
  /** Finished instances, by origin and outcome. */
  readonly instances = new NamedCounts()
  /** The durations of instances that this leader began. Each exemplar stores its slot. */
  readonly ownInstances = new ExemplarHistogram(LATENCY_SECONDS)
  /** The same for slots that a new leader inherited or filled with a no-op. */
  readonly settledInstances = new ExemplarHistogram(LATENCY_SECONDS)
  readonly queuePhase = new Histogram(LATENCY_SECONDS)
  readonly applyPhase = new Histogram(LATENCY_SECONDS)
  readonly batchCommands = new Histogram(COUNT)
  readonly batchBytes = new Histogram(SIZE)
  readonly peerAnswers = new PeerHistograms()
  readonly peerDurable = new PeerHistograms()
  readonly acceptorAnswers = new Histogram(ROUND_TRIP_SECONDS)
  /** Messages of this replica that peers rejected, by phase. */
  readonly rejections = new NamedCounts()
  /** Messages of peers that this replica rejected, by phase and reason. */
  readonly refusals = new NamedCounts()
  readonly stepDowns = new NamedCounts()
  /** State comparisons by result. All three start at 0, because an alert watches their increase. */
  readonly comparisons = { equal: 0, different: 0, undecided: 0 }
  readonly elections = new NamedCounts()
  readonly electionDurations = new Histogram(LONG)
  readonly catchUps = new NamedCounts()
  readonly catchUpSlots = new NamedCounts()
  readonly catchUpDurations = new Histogram(LONG)
  readonly snapshots = new NamedCounts()
  readonly snapshotBytes = new NamedCounts()
  readonly snapshotDurations = {
    sent: new Histogram(LONG),
    installed: new Histogram(LONG),
  } as const
  readonly reads = { quorum: 0, lease: 0 }
  vouchedReads = 0
  readonly readWaits = {
    quorum: new Histogram(LATENCY_SECONDS),
    lease: new Histogram(LATENCY_SECONDS),
  }
  resends = 0
  skippedBatches = 0
  suspicions = 0
  leaderChanges = 0
  trimmedBelow = 0
  /** µs from the start of the process until it was ready; 0 until then. */
  readyAfter = 0
  private readonly startedAt: number
  private readonly nowMicros: () => number
  /** The slots that were decided here and are not applied yet, in order. */
  private unapplied: { readonly slot: number; readonly decidedAt: number }[] = []

  constructor(nowMicros: () => number) {
    this.nowMicros = nowMicros
    this.startedAt = nowMicros()
  }

  onCompared(event: CompareEvent): void {
    if (event.type === 'stateDiffers') return
    const { different } = event
    const isEqual = different?.length === 0
    this.comparisons[isEqual ? 'equal' : different === null ? 'undecided' : 'different'] += 1
  }

  /** Counts one event. The most frequent types are tested first. */
  on(event: PaxosEvent, micros: number): void {
    switch (event.type) {
      case 'applied':
        return this.onApplied(event)
      case 'acceptAnswered':
        return this.onAcceptAnswered(event)
      case 'slotDecided':
        return this.onDecided(event)
      case 'acceptedLate':
        return this.onAnswer(event.timing)
      case 'readsConfirmed':
        return this.onReadsConfirmed(event)
      default:
        return this.onRare(event, micros)
    }
  }

  private onRare(
    event: Exclude<PaxosEvent, { type: (typeof FREQUENT)[number] }>,
    micros: number,
  ): void {
    switch (event.type) {
      case 'slotAbandoned':
        return this.instances.add(`${event.origin} abandoned`)
      case 'resent':
        this.resends += 1
        return
      case 'rejected':
        return this.rejections.add(event.phase)
      case 'refused':
        return this.refusals.add(`${event.phase} ${event.reason}`)
      case 'suspected':
        this.suspicions += 1
        return
      case 'electionWon':
        return this.onElectionWon(event, micros)
      case 'electionLost':
        return this.elections.add(event.reason === 'timeout' ? 'timeout' : 'lost')
      case 'leaderChanged':
        if (event.leader !== null) this.leaderChanges += 1
        return
      case 'steppedDown':
        return this.stepDowns.add(event.reason)
      case 'ready':
        this.readyAfter = this.nowMicros() - this.startedAt
        return
      case 'caughtUp':
        return this.onCaughtUp(event, micros)
      case 'snapshotSent':
        return this.onSnapshot('sent', event, micros)
      case 'snapshotInstalled':
        return this.onSnapshot('installed', event, micros)
      case 'trimmed':
        this.trimmedBelow = event.below
        return
      case 'recovered': // these have only spans, or gauges from the status
      case 'formed':
      case 'membersChanged':
      case 'outdated':
      case 'learnerRefused':
      case 'electionStarted': // `elections` counts each one when it ends
        return
      default:
        return unreachable(event)
    }
  }

  private onDecided(event: Of<'slotDecided'>): void {
    const { slot, origin, commands, bytes, queuedAt, proposedAt, decidedAt, acceptors } = event
    this.instances.add(`${origin} ${event.isLearned ? 'learned' : 'decided'}`)
    const seconds = (decidedAt - proposedAt) / SECOND
    const histogram = origin === 'own' ? this.ownInstances : this.settledInstances
    histogram.addMarked(seconds, slot, performance.now())
    if (queuedAt > 0) this.queuePhase.add((proposedAt - queuedAt) / SECOND)
    if (origin !== 'noop') {
      this.batchCommands.add(commands)
      this.batchBytes.add(bytes)
    }
    for (const timing of acceptors) this.onAnswer(timing)
    this.unapplied.push({ slot, decidedAt })
  }

  private onAnswer({ replica, askedAt, at, durableMicros }: AcceptorTiming): void {
    this.peerAnswers.add(replica, (at - askedAt) / SECOND)
    this.peerDurable.add(replica, durableMicros / SECOND)
  }

  private onAcceptAnswered({ answeredMicros }: Of<'acceptAnswered'>): void {
    this.acceptorAnswers.add(answeredMicros / SECOND)
  }

  /**
   * Records the time from decision to apply. Events are handled after the step's replies were sent,
   * so that time includes responding.
   */
  private onApplied({ to }: Of<'applied'>): void {
    const { unapplied } = this
    const count = unapplied.findIndex(({ slot }) => slot > to)
    const applied = count < 0 ? unapplied.length : count
    if (applied === 0) return
    const now = this.nowMicros()
    for (const { decidedAt } of unapplied.splice(0, applied)) {
      this.applyPhase.add((now - decidedAt) / SECOND)
    }
  }

  private onReadsConfirmed({ count, waitMicros, path }: Of<'readsConfirmed'>): void {
    if (path === 'voucher') {
      this.reads.quorum += count
      this.vouchedReads += count
      return
    }
    this.reads[path] += count
    this.readWaits[path].add(waitMicros / SECOND)
  }

  private onElectionWon({ startedAt }: Of<'electionWon'>, micros: number): void {
    this.elections.add('won')
    this.electionDurations.add((micros - startedAt) / SECOND)
  }

  private onCaughtUp(
    { from, to, source, behindSince, isLevel }: Of<'caughtUp'>,
    micros: number,
  ): void {
    this.catchUps.add(source)
    this.catchUpSlots.add(source, to - from + 1)
    if (isLevel) this.catchUpDurations.add((micros - behindSince) / SECOND)
  }

  private onSnapshot(
    op: 'sent' | 'installed',
    { bytes, startedAt }: Of<'snapshotSent' | 'snapshotInstalled'>,
    micros: number,
  ): void {
    this.snapshots.add(op)
    this.snapshotBytes.add(op, bytes)
    this.snapshotDurations[op].add((micros - startedAt) / SECOND)
  }
}
