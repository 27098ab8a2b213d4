// The outgoing channel to one peer. It is dialled when there is something to send, and redialled
// with exponential backoff. Frames queued during a failed dial are dropped; Paxos resends what
// matters. A connection that seems to deliver nothing is *suspect*: it is pinged and, without a
// pong, replaced. Waiting would be slower, since TCP's own backoff keeps growing during a
// partition. Silence is also reported to paths.ts, which may move the channel to a relay.
//
// If neither the ping nor the dial is answered, the peer is *down*. Its calls then end, and new ones
// fail unsent until it responds. All these waits come from its monitor (failure-monitor.ts).

import { assert, isStrict } from '../base/assert.ts'
import {
  PEER_IDLE_MS,
  PEER_PING_MS,
  PEER_RESPONSE_MS_MIN,
  PEER_RETRY_MIN_MS,
  PEER_SUSPECT_BYTES,
} from '../base/limits.ts'
import type { ObjectOf } from '../base/schema.ts'
import type { peerFields } from '../base/status.ts'
import type { PeerFailure } from './counters.ts'
import { type Dialled, type DialTarget, dial } from './dial.ts'
import { afterAwake, type FailureMonitor } from './failure-monitor.ts'
import type { Versions } from './identity.ts'
import { type LinkHandlers, type Outgoing, PeerLink, PeerQueue } from './link.ts'
import type { Paths } from './paths.ts'
import type { Relay } from './relay.ts'
import { admits, ROLLED_BACK_STATUS } from './rollback-detection.ts'
import { Opening } from './shared/opening.ts'
import type { LinkContext } from './transport.ts'

/** The state of the channel to one peer, for status and metrics. */
export type PeerState = ObjectOf<typeof peerFields> & { readonly versions: Versions | null }

export type ChannelPaths = Pick<Paths, 'relayOf' | 'onSilent' | 'forget'>

/** A measurement's failed dials start a search for a relay up to this count of failures. */
const SEARCHING_FAILURES = 2
const IDLE_SWEEPS = Math.ceil(PEER_IDLE_MS / PEER_PING_MS)

export class PeerChannel {
  readonly to: DialTarget
  readonly queue = new PeerQueue<Outgoing>()
  /** The open connection, if there is one. */
  link: PeerLink | null = null
  /** The relay of the open connection; null if it is direct. */
  relay: string | null = null
  /** The last dial reached a process, but one side rejected the other: the link is not at fault. */
  isRejected = false
  /** The last dial gave no link. */
  hasFailed = false
  isFlushDue = false
  private readonly context: LinkContext
  private readonly handlers: LinkHandlers
  private readonly paths: ChannelPaths
  private readonly probes: Pick<Relay, 'onDialFailed' | 'probe'>
  /** The relayed connection that the open one has replaced, while calls wait for replies on it. */
  private drained: PeerLink | null = null
  private isDown = false
  /** Cancels the timer that will declare the peer down. */
  private cancelVerdict: (() => void) | null = null
  /** The timer that checks for silence while calls are open, since no later write may come. */
  private callWatch: NodeJS.Timeout | null = null
  /** When silence was last reported to `paths`. */
  private reportedAt = Number.NEGATIVE_INFINITY
  private isClosed = false
  /** Set while only a measurement wants the dial in progress; `isSlow` once that is overdue. */
  private measuringDial: { isSlow: boolean } | null = null
  /** Consecutive failed dials, which determine the backoff. */
  private failures = 0
  /** Consecutive dials that connected and got no response, which slow down the next (dial.ts). */
  private unansweredDials = 0
  private dialledAt = 0
  private openedAt = 0
  /** When the first frame was written since the last contact from the peer; null if none was. */
  private unansweredSince: number | null = null
  /** The bytes sent since the last contact from the peer. */
  private unansweredBytes = 0
  /** Cancels the timer that runs while the connection is suspect, and dials a replacement. */
  private suspicion: (() => void) | null = null
  private suspectedAt = 0
  /** The calls of `sweep` since the channel was last used. */
  private idleSweeps = 0
  /** The timer that delays the next dial after a failed one. */
  private backoff: NodeJS.Timeout | null = null
  /** Cancels the dial in progress. */
  private cancelDial: (() => void) | null = null

  constructor(
    to: DialTarget,
    context: LinkContext,
    handlers: LinkHandlers,
    paths: ChannelPaths,
    probes: Pick<Relay, 'onDialFailed' | 'probe'>,
  ) {
    this.paths = paths
    this.probes = probes
    this.to = to
    this.context = context
    this.handlers = handlers
  }

  /** The channel's state for status and metrics, or null if the peer is known only by its URL. */
  get state(): PeerState | null {
    const { to, link, queue } = this
    if (to.address === null) return null
    return {
      gid: to.address.gid,
      replica: to.address.replica,
      isConnected: link !== null,
      incarnation: link?.peer.incarnation ?? null,
      queuedFrames: queue.length,
      queuedBytes: queue.bytes,
      roundTripMicros: link?.roundTripMicros ?? null,
      versions: link?.presence.versions ?? null,
    }
  }

  /** Whether the channel is backing off after a failed dial. */
  get isBackingOff(): boolean {
    return this.backoff !== null
  }

  /** Whether a call may be queued. If not because the peer is down, checks whether it is back. */
  takesCalls(): boolean {
    if (this.isDown) this.open()
    return !this.isDown && !this.isBackingOff
  }

  push(item: Outgoing): void {
    const dropped = this.queue.push(item)
    if (dropped.length > 0) this.handlers.onDropped(dropped, 'queueFull')
    this.idleSweeps = 0
    if (this.link === null) this.open()
  }

  /** Dials unless the channel is connected, dialling or backing off. */
  open(): void {
    this.idleSweeps = 0
    if (this.measuringDial?.isSlow) this.reportSilence()
    this.measuringDial = null
    if (this.isIdle) this.dial()
  }

  /**
   * Like `open`, but searches for a relay only when a link that worked has just failed. A search
   * costs several handshakes, and those of all nodes together would swamp an overloaded peer.
   */
  openToMeasure(): void {
    this.idleSweeps = 0
    if (!this.isIdle) return
    this.dial()
    this.measuringDial = { isSlow: false }
  }

  flush(): void {
    if (this.link === null || this.queue.length === 0 || this.isSuspect) return
    this.unansweredBytes += this.queue.bytes
    const now = performance.now()
    this.unansweredSince ??= now
    if (this.isLong(now - this.unansweredSince)) this.beginSuspicion(now)
    this.link.flush()
    this.watchCalls(now)
  }

  /** When the connection became suspect, in ms of `performance.now`; null if it is not. */
  get suspectSince(): number | null {
    return this.isSuspect ? this.suspectedAt : null
  }

  /** Records a frame from the peer on any link. `now` is in ms of `performance.now`. */
  onHeard(link: PeerLink, now: number): void {
    if (link === this.link && !this.isSuspect) this.onResponsive()
    if (this.unansweredSince === null) return
    if (link !== this.link && this.isLong(now - this.unansweredSince)) this.beginSuspicion(now)
    this.resetUnanswered()
  }

  /** A heartbeat was answered after `micros`. Unless the channel is suspect, it went this way. */
  onEcho(micros: number): void {
    if (this.link === null || this.isSuspect) return
    const { socket } = this.link.carrier
    socket.echoedAt = performance.now()
    socket.echoMicros = micros
    this.monitor.onWaited(micros / 1000)
  }

  /** Checks the connection at once, because the peer has found the link between them broken. */
  suspect(): void {
    if (this.relay !== null) return
    this.beginSuspicion(performance.now())
    this.paths.onSilent(this.to.url)
  }

  /** Redials after `paths` has chosen another path. */
  onPathChanged(): void {
    if (this.backoff !== null) clearTimeout(this.backoff)
    this.backoff = null
    this.failures = 0
    this.endSuspicion()
    this.suspectedAt = performance.now()
    this.dial()
  }

  /**
   * Called every PEER_PING_MS. Pings, and closes an idle connection. Returns false once the channel
   * can be discarded.
   */
  sweep(): boolean {
    this.idleSweeps += 1
    this.link?.probe(!this.isSuspect)
    if (this.drained?.openCalls === 0) this.endDrain()
    this.drained?.probe(true)
    // Nothing has checked the verdict for a while.
    if (this.isIdle && this.idleSweeps > 1) this.onResponsive()
    // A pong on the old connection cancels a dial, even one that was to change the path.
    const isAstray = this.link !== null && this.relay !== this.paths.relayOf(this.to.url)
    if (isAstray && !this.isSuspect) this.onPathChanged()
    if (this.idleSweeps <= IDLE_SWEEPS) return true
    this.link?.destroy(null)
    return !this.isIdle
  }

  close(graceMs: number): void {
    this.isClosed = true
    if (this.backoff !== null) clearTimeout(this.backoff)
    this.endSuspicion()
    this.onResponsive()
    if (this.callWatch !== null) clearTimeout(this.callWatch)
    this.link?.end(graceMs)
    this.drained?.end(graceMs)
    this.handlers.onDropped(this.queue.clear(), 'unreachable')
  }

  private get monitor(): FailureMonitor {
    return this.context.monitors.of(this.to.url)
  }

  /** Whether a silence calls for a ping. The first comparison spares most writes the lookup. */
  private isLong(silentMs: number): boolean {
    return silentMs >= PEER_RESPONSE_MS_MIN && silentMs >= this.monitor.silenceMs
  }

  /** Suspects a connection on which calls are open, and nothing arrives after `since`. */
  private watchCalls(since: number): void {
    if (this.callWatch !== null || !this.link?.openCalls) return
    const { silenceMs } = this.monitor
    const check = (): void => {
      this.callWatch = null
      if (!this.link?.openCalls || this.isClosed) return
      const now = performance.now()
      const { heardAt } = this.link.carrier.socket
      if (heardAt <= since) this.beginSuspicion(now)
      this.watchCalls(heardAt <= since ? now : heardAt)
    }
    const waitMs = since + silenceMs - performance.now()
    this.callWatch = setTimeout(() => setImmediate(check), Math.max(1, waitMs)).unref()
  }

  /** Declares the peer down unless it responds within `ms`. An earlier deadline stands. */
  private expectResponse(ms: number): void {
    if (this.isDown || this.cancelVerdict !== null) return
    const since = performance.now()
    this.cancelVerdict = afterAwake(ms, () => {
      this.cancelVerdict = null
      // The response may wait behind a large frame that is still arriving.
      if ((this.link?.carrier.socket.heardAt ?? 0) > since) this.expectResponse(ms)
      else this.onDown()
    })
  }

  private onDown(): void {
    const { handlers, link, drained, queue } = this
    this.isDown = true
    if (link !== null) handlers.failCalls(link)
    if (drained !== null) handlers.failCalls(drained)
    const unsent = [...queue].filter(({ call }) => call !== null)
    handlers.onDropped(unsent, 'unreachable')
  }

  private onResponsive(): void {
    this.isDown = false
    this.cancelVerdict?.()
    this.cancelVerdict = null
  }

  private endDrain(): void {
    this.drained?.end(this.monitor.dialMs)
    this.drained = null
  }

  private resetUnanswered(): void {
    this.unansweredSince = null
    this.unansweredBytes = 0
  }

  private get isIdle(): boolean {
    const isBusy = this.link !== null || this.cancelDial !== null || this.backoff !== null
    return !isBusy && !this.isClosed
  }

  /** Whether frames must stay queued until a pong or a new connection arrives. */
  get isSuspect(): boolean {
    return this.suspicion !== null || this.cancelDial !== null
  }

  /**
   * Marks the connection as suspect and pings the peer on it. Frames on other connections prove
   * nothing about this one, because after a partition each TCP connection resumes at its own time.
   */
  private beginSuspicion(now: number): void {
    const { link } = this
    // Bulk data is answered on the main channel, and may take long. Routine pings watch over it.
    if (link === null || this.isSuspect || this.to.lane === 'bulk') return
    // A ping would wait behind so much data, but a probe has a connection of its own.
    if (this.unansweredBytes > PEER_SUSPECT_BYTES || link.carrier.socket.isLoaded)
      return this.probeBeside(link)
    this.suspectedAt = now
    link.ping(() => {
      if (link !== this.link) return
      this.monitor.onWaited(performance.now() - now)
      this.endSuspicion()
      this.onResponsive()
      this.flush()
    })
    // The last round trip may itself have spanned a partition, so wait for twice the shortest.
    const { roundTripMicrosMin: shortest } = link
    const waitMs = Math.max(this.monitor.responseMs, (2 * (shortest ?? 0)) / 1_000)
    this.replaceAfter(waitMs)
    this.expectResponse(2 * waitMs)
  }

  /** Checks a peer whose connection is loaded with data. */
  private probeBeside(link: PeerLink): void {
    this.reportSilence()
    if (link.openCalls === 0 || this.isDown || this.cancelVerdict !== null) return
    const { monitor } = this
    const sentAt = performance.now()
    this.expectResponse(4 * monitor.responseMs)
    void this.probes.probe(this.to.url, this.relay).then(isReached => {
      if (!isReached || link !== this.link || this.isSuspect) return
      monitor.onWaited(performance.now() - sentAt)
      this.onResponsive()
    })
  }

  private reportSilence(): void {
    const now = performance.now()
    if (!this.isLong(now - this.reportedAt)) return
    this.reportedAt = now
    const { paths, to, link, context, monitor } = this
    const isKnown = link !== null || paths.relayOf(to.url) !== null
    if (isKnown || context.network.scouts.maySearch(to.url, context, monitor.probeMs))
      paths.onSilent(to.url)
  }

  private replaceAfter(ms: number): void {
    this.suspicion = afterAwake(ms, () => {
      this.suspicion = null
      this.dial()
    })
  }

  private endSuspicion(): void {
    this.suspicion?.()
    this.suspicion = null
    this.cancelDial?.()
    this.cancelDial = null
  }

  private dial(): void {
    // These rest on the transport's callbacks, which must not send while a dial is being settled.
    if (isStrict) assert(this.cancelDial === null, 'a channel has one dial at a time')
    if (isStrict) assert(this.backoff === null, 'a channel does not dial while it backs off')
    this.dialledAt = performance.now()
    this.context.counters.dials += 1
    const relay = this.paths.relayOf(this.to.url)
    this.measuringDial = null
    const { responseMs, dialMs } = this.monitor
    this.expectResponse(dialMs)
    const cancelSlow = afterAwake(responseMs, () => {
      if (this.measuringDial === null) this.reportSilence()
      else this.measuringDial.isSlow = true
    })
    const { unansweredDials } = this
    const cancel = this.connect({ ...this.to, relay, unansweredDials }, dialled => {
      cancelSlow()
      const isUnanswered = dialled.type === 'failed' && dialled.isUnanswered
      this.unansweredDials = isUnanswered ? unansweredDials + 1 : 0
      this.onDialled(dialled, relay)
    })
    this.cancelDial = () => {
      cancelSlow()
      cancel()
    }
  }

  /** A relayed channel shares no connection, since that would end with the relaying replica. */
  private connect(target: DialTarget, done: (dialled: Dialled) => void): () => void {
    const { context } = this
    this.link?.carrier.doubt()
    if (target.relay === null) return new Opening({ lane: 'main', ...target }, context, done).cancel
    return dial(target, context, dialled => {
      assert(dialled.type !== 'shared', 'only a dial with a lane is shared')
      done(dialled)
    })
  }

  private onDialled(dialled: Dialled, relay: string | null): void {
    assert(this.cancelDial !== null, 'a cancelled dial has no result')
    const { context } = this
    const hasJustFailed = this.openedAt > 0 && this.failures <= SEARCHING_FAILURES
    const maySearch = this.measuringDial === null || hasJustFailed
    this.measuringDial = null
    this.cancelDial = null
    this.hasFailed = false
    if (dialled.type === 'open') {
      this.isRejected = !this.onOpen(dialled, relay)
      if (!this.isRejected) return
      context.starts.checkEarlier(dialled.peer.from, () => {})
    } else {
      this.isRejected = dialled.refused !== null
      context.counters.failures[dialled.failure] += 1
      this.probes.onDialFailed(relay ?? this.to.url)
      if (dialled.failure === 'twin') context.onDuplicate(null)
      if (dialled.refused?.status === ROLLED_BACK_STATUS) context.onRolledBack()
      // A rejection on the direct link shows that the link works, unless a proxy sent it.
      const isSilent = relay !== null || (dialled.refused?.status ?? 500) >= 500
      if (isSilent && maySearch) this.reportSilence()
    }
    this.hasFailed = true
    if (this.link !== null) return this.replaceAfter(this.monitor.responseMs)
    // After any other failure, calls fail at once anyway.
    if (dialled.type !== 'failed' || dialled.failure !== 'timeout') this.onResponsive()
    if (dialled.type === 'failed') this.reportFailure(dialled)
    this.handlers.onDropped(this.queue.clear(), 'unreachable')
    this.backOff(this.dialledAt)
  }

  /**
   * Reports a failed dial. A peer that rejected the dial, or is connected through its own channel,
   * is not reported as lost.
   */
  private reportFailure({ failure, refused }: Extract<Dialled, { type: 'failed' }>): void {
    const { reachability, starts, onNote } = this.context
    const { address, url } = this.to
    if (refused === null) {
      if (address !== null && !starts.isConnected(address)) reachability.onFailed(address, failure)
    } else if (failure !== 'twin') onNote({ type: 'refusedByPeer', ...refused, peer: address, url })
  }

  /**
   * Adopts a newly dialled connection. Returns false, and closes it, if the peer is a duplicate
   * process or has a rolled-back directory.
   */
  private onOpen(
    { peer, carrier }: Extract<Dialled, { type: 'open' }>,
    relay: string | null,
  ): boolean {
    const { context, handlers, link: old } = this
    const isOwnGroup = peer.from.gid === context.identity.self.gid
    // What the handshake reveals may abort this replica, and so close the channel.
    if ((isOwnGroup && !admits(context.startCounts, peer)) || this.isClosed) {
      carrier.end(0)
      return false
    }
    const presence = context.starts.enter(peer)
    if (presence === null) {
      carrier.end(0)
      return false
    }
    if (this.to.address !== null) presence.reachedAt = this.to.url
    context.reachability.onMet(peer.from, peer.versions)
    this.openedAt = performance.now()
    this.resetUnanswered()
    // The peer was silent for so long that no connection was left to carry its pong.
    if (this.isDown && old === null && relay === null && this.suspectedAt > 0)
      this.monitor.onWaited(this.openedAt - this.suspectedAt)
    this.onResponsive()
    const link = new PeerLink(presence, carrier, this.queue, {
      ...handlers,
      onClosed: (closed, failure) => {
        if (closed === this.link) this.onClosed(failure)
        handlers.onClosed(closed, failure)
      },
    })
    if (isStrict) assert(this.backoff === null, 'a channel that backs off gets no connection')
    link.channel = this
    this.link = link
    if (old !== null && this.relay !== null && relay === null) {
      // The calls in flight can get their replies only on the old connection.
      this.endDrain()
      this.drained = old
      old.queue = new PeerQueue()
    } else old?.retire(this.monitor.dialMs)
    this.relay = relay
    this.paths.forget(this.to.url)
    link.listen()
    this.flush()
    return true
  }

  private onClosed(failure: PeerFailure | null): void {
    this.link = null
    this.suspicion?.()
    this.suspicion = null
    if (this.isClosed) return
    if (failure === 'silent') this.onDown()
    else if (this.cancelDial === null) this.onResponsive()
    // A connection that breaks soon after opening counts as one more failed dial.
    if (performance.now() - this.openedAt >= this.monitor.dialMs) this.failures = 0
    if (this.cancelDial === null) this.backOff(this.openedAt)
  }

  /** Backs off, counted from `since`, then dials again if frames are queued. */
  private backOff(since: number): void {
    assert(this.link === null, 'only a channel without a connection backs off')
    const backoffMs = Math.min(this.monitor.dialMs, PEER_RETRY_MIN_MS * 2 ** this.failures)
    const delay = Math.max(0, since + backoffMs - performance.now())
    this.failures += 1
    this.backoff = setTimeout(() => {
      this.backoff = null
      if (this.queue.length > 0) this.dial()
    }, delay)
  }
}
