// Measures the link to one peer, by pings on the channel that carries its traffic. A healthy link
// is pinged rarely. A suspicious round trip starts an *examination*: frequent pings, during which
// both processes time their own stalls. Time is counted in sweeps (PEER_PING_MS), so a node that
// was suspended does not blame the pause on its links.

import type { PeerChannel } from '../channel.ts'
import type { PeerLink, Pong } from '../link.ts'
import { CLOCK_PING, EXAMINING_PING, PADDED_PING } from '../messages.ts'
import { gapMs, offsetOf, refine } from './clock-offset.ts'
import { LinkQuality, SAMPLES_MAX } from './quality.ts'
import type { ReadDelay } from './read-delay.ts'
import type { ClockOffset, LinkReport, LinkState } from './report.ts'
import type { Peer } from './selection.ts'

export type ProbeOptions = {
  readonly peer: Peer
  readonly intervalSweeps: number
  readonly firstSweep: number
  readonly readDelay: ReadDelay
  /** The channel to the peer; null if its URL is unknown. */
  channel(): PeerChannel | null
  wallMs(): number
  /** Reports a first offset, or with `isStep` that one of the two clocks has been set. */
  onClock(isStep: boolean): void
}

/** Sweeps without a direct pong until a link is `silent`, and until its failure is reported. */
const SILENT_SWEEPS = 2
const FAILED_SWEEPS = 10
/** Sweeps for which the peer must be known to run, so that its start is not taken for a cut. */
const PROOF_SWEEPS = 4
/** A connection from the peer counts as working for longer than the peer's longest ping interval. */
const INBOUND_SWEEPS = 20
const PINGS_PER_SWEEP = 3
const EXAMINATION_SWEEPS = SAMPLES_MAX / PINGS_PER_SWEEP
/** After an examination has found only a stalled process, late round trips start none for so long. */
const REST_SWEEPS = 2 * EXAMINATION_SWEEPS
/** With more bytes than this around it, a ping may have queued behind data. */
const BULK_BYTES = 256 * 1024
const CLOCK_STEP_MS = 100

/** A suspicious round trip, with the time that it waited in both processes as far as known. */
type Unsettled = Required<Omit<Pong, 'wallMs'>> & { readonly micros: number }

export class LinkProbe {
  readonly peer: Peer
  clock: ClockOffset | null = null
  private readonly options: ProbeOptions
  private quality = new LinkQuality()
  private channel: PeerChannel | null = null
  private unsettled: Unsettled | null = null
  private sweeps = 0
  private dueAt: number
  private examinedUntil = 0
  private restsUntil = 0
  /** The examination has found a delay that no stall explains. */
  private hasFinding = false
  /** The first attempt since the last direct pong. */
  private failingSince: number | null = null
  private relayedSince: number | null = null
  /** The peer's first and last direct contact while this node's own attempts fail. */
  private inbound: { readonly since: number; readonly last: number } | null = null
  private pending: { readonly link: PeerLink; readonly since: number } | null = null
  /** The bytes that the connection had carried at the previous sweep. */
  private carriedBytes = 0

  constructor(options: ProbeOptions) {
    this.options = options
    this.peer = options.peer
    this.dueAt = options.firstSweep
  }

  get state(): LinkState {
    const { channel, inbound } = this
    const failedFor = this.age(this.failingSince)
    if (channel === null || channel.isRejected) return 'unknown'
    if (failedFor < SILENT_SWEEPS) return channel.link === null ? 'unknown' : this.quality.state
    if (failedFor < FAILED_SWEEPS) return this.quality.state === 'lossy' ? 'lossy' : 'silent'
    const isHeard = inbound !== null && this.age(inbound.last) <= INBOUND_SWEEPS
    if (isHeard && inbound.last - inbound.since >= FAILED_SWEEPS) return 'oneWay'
    return this.age(this.relayedSince) >= PROOF_SWEEPS ? 'relayed' : 'unreachable'
  }

  get report(): LinkReport {
    const { state, quality, clock } = this
    const { gid, replica, url } = this.peer
    const isMeasured = state === 'ok' || state === 'lossy' || state === 'slow'
    return {
      ...{ gid, replica, url, state, clock },
      relay: this.channel?.link ? this.channel.relay : null,
      roundTripMicros: isMeasured ? quality.roundTripMicros : null,
      lossRatio: isMeasured && clock !== null ? quality.lossRatio : null,
    }
  }

  /** Routine pings fall on the same `count` in all probes, which lets a connection merge them. */
  sweep(count = 0): void {
    this.sweeps += 1
    const link = this.channel?.link ?? null
    if (this.pending?.link !== link) this.pending = null
    const isStuck = this.age(this.pending?.since ?? null) >= SILENT_SWEEPS
    if (isStuck) link?.expectResponse()
    if (link === null || this.channel?.relay === null) this.relayedSince = null
    else this.relayedSince ??= this.sweeps
    if (this.age(this.failingSince) >= FAILED_SWEEPS) {
      this.quality = new LinkQuality()
      if (link === null) this.clock = null
    }
    if (this.isExamining) this.options.readDelay.extend()
    // A connection that has just opened is pinged at once.
    const isUnproven = this.failingSince !== null && link !== null
    if (this.sweeps >= this.dueAt || this.isExamining || isUnproven) this.attempt(count)
    this.carriedBytes = link?.carriedBytes ?? 0
  }

  /** Pings at the next sweep. */
  hurry(): void {
    this.dueAt = 0
  }

  /** The peer has pinged without a relay. */
  onInbound(): void {
    if (this.age(this.failingSince) < SILENT_SWEEPS) return
    const { inbound, sweeps } = this
    const isOngoing = inbound !== null && this.age(inbound.last) <= INBOUND_SWEEPS
    this.inbound = { since: isOngoing ? inbound.since : sweeps, last: sweeps }
    this.hurry()
  }

  /** The peer has no direct connection to this node any more. */
  onInboundClosed(): void {
    this.inbound = null
  }

  /** Takes a hint from the keep-alive pings of a channel in use, which cost nothing extra. */
  onRoundTrip(micros: number): void {
    if (!this.isExamining && this.quality.isSuspicious(micros)) this.examine()
  }

  private get isExamining(): boolean {
    return this.sweeps < this.examinedUntil
  }

  private examine(): void {
    if (this.sweeps < this.restsUntil) return
    if (!this.isExamining) this.hasFinding = false
    this.examinedUntil = this.sweeps + EXAMINATION_SWEEPS
  }

  private age(since: number | null): number {
    return since === null ? 0 : this.sweeps - since
  }

  private attempt(count: number): void {
    const { intervalSweeps } = this.options
    const channel = this.options.channel()
    this.channel = channel
    this.dueAt = this.sweeps + intervalSweeps - (count % intervalSweeps)
    if (channel === null || channel.isRejected) this.failingSince = null
    else this.failingSince ??= this.sweeps
    channel?.openToMeasure()
    if (channel?.link && channel.suspectSince === null && this.pending === null)
      this.ping(channel, channel.link, this.isExamining ? PINGS_PER_SWEEP : 1)
    // A connection that is closed as silent is redialled as soon as the channel allows.
    else if (channel?.link || channel?.isBackingOff) this.hurry()
  }

  private ping(channel: PeerChannel, link: PeerLink, count: number): void {
    const { carriedBytes, isExamining } = this
    const { readDelay } = this.options
    const stalledBefore = readDelay.stalledMicros
    // A large packet that never arrives blocks its connection, so only idle ones are given one.
    const routine = link.carriedBytes === carriedBytes ? PADDED_PING : CLOCK_PING
    const measuring = isExamining ? EXAMINING_PING : routine
    this.pending = { link, since: this.sweeps }
    const onPong = (pong: Pong, micros: number): void => {
      if (channel.link !== link) return
      this.pending = null
      if (pong.wallMs !== undefined) this.onClock(pong.wallMs, micros)
      if (channel.relay !== null) return
      this.failingSince = null
      this.inbound = null
      this.settle(pong)
      const read = isExamining ? readDelay.micros : null
      const local = read === null ? null : read + readDelay.stalledMicros - stalledBefore
      const isQueued = link.carriedBytes - carriedBytes > BULK_BYTES
      if (!isQueued || !this.quality.isSuspicious(micros)) this.onSample(pong, micros, local)
      const isFollowed = count > (this.unsettled === null ? 1 : 0)
      if (isFollowed && channel.suspectSince === null) this.ping(channel, link, count - 1)
    }
    link.ping(onPong, measuring)
  }

  /** `localMicros` bounds this process's share of the round trip; null if that is unknown. */
  private onSample(pong: Pong, micros: number, localMicros: number | null): void {
    const { waitedMicros, stalledMicros } = pong
    const isTimed =
      localMicros !== null && waitedMicros !== undefined && stalledMicros !== undefined
    if (isTimed && this.quality.isSuspicious(micros))
      this.unsettled = { micros, waitedMicros: localMicros + waitedMicros, stalledMicros }
    else if (this.quality.add(micros, null)) this.examine()
  }

  /** The peer may have stalled between filling in a pong and writing it. Its next pong tells. */
  private settle({ stalledMicros = -1 }: Pong): void {
    const sample = this.unsettled
    this.unsettled = null
    if (sample === null || stalledMicros < sample.stalledMicros) return
    const waited = sample.waitedMicros + stalledMicros - sample.stalledMicros
    if (this.quality.add(sample.micros, waited)) {
      this.examine()
      this.hasFinding = true
    } else if (!this.hasFinding) {
      // A process is slow, and frequent pings would slow it further.
      this.examinedUntil = 0
      this.restsUntil = this.sweeps + REST_SWEEPS
    }
  }

  private onClock(wallMs: number, micros: number): void {
    const known = this.clock
    const sample = offsetOf(wallMs - this.options.wallMs(), micros)
    this.clock = refine(known, sample)
    const isStep = known !== null && gapMs(known, sample) > CLOCK_STEP_MS
    if (known === null || isStep) this.options.onClock(isStep)
  }
}
