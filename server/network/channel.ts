// The outgoing channel to one peer. It is dialled when there is something to send, and redialled
// with exponential backoff. Frames queued during a failed dial are dropped; Paxos resends what
// matters. A connection that seems to deliver nothing is *suspect*: it is pinged and, without a
// pong, replaced. Waiting would be slower, since TCP's own backoff keeps growing during a
// partition.

import type { Address } from '../base/contract.ts'
import {
  PEER_CONNECT_MS,
  PEER_DOUBT_BYTES,
  PEER_DOUBT_MS,
  PEER_IDLE_MS,
  PEER_PING_MS,
  PEER_RETRY_MAX_MS,
  PEER_RETRY_MIN_MS,
  PEER_SILENT_MS,
} from '../base/limits.ts'
import { type Dialled, type DialTarget, dial } from './dial.ts'
import type { Versions } from './identity.ts'
import { type LinkHandlers, type Outgoing, PeerLink, PeerQueue } from './link.ts'
import { admits, OLD_STATUS } from './rollback-detection.ts'
import type { Shared } from './transport.ts'

/** The state of the channel to one peer, for status and metrics. */
export type PeerState = Address & {
  readonly isConnected: boolean
  readonly queuedFrames: number
  readonly queuedBytes: number
  readonly roundTripMicros: number | null
  /** Null while there is no connection. */
  readonly versions: Versions | null
  readonly incarnation: string | null
}

/** A channel that broke sooner than this after it opened counts as one more failed dial. */
const SETTLED_MS = 1_000
const IDLE_SWEEPS = Math.ceil(PEER_IDLE_MS / PEER_PING_MS)

export class PeerChannel {
  readonly to: DialTarget
  readonly queue = new PeerQueue<Outgoing>()
  /** The open connection, if there is one. */
  link: PeerLink | null = null
  private readonly shared: Shared
  private readonly handlers: LinkHandlers
  private isClosed = false
  private failures = 0
  private dialledAt = 0
  private openedAt = 0
  /** When the first frame was written since the last contact from the peer; null if none was. */
  private askedAt: number | null = null
  private askedBytes = 0
  /** Runs while the connection is suspect, and dials a replacement when it fires. */
  private doubt: NodeJS.Timeout | null = null
  private doubtBeganAt = 0
  private idleSweeps = 0
  /** The backoff after a failed dial. */
  private pausing: NodeJS.Timeout | null = null
  /** Cancels the dial in progress. */
  private giveUp: (() => void) | null = null

  constructor(to: DialTarget, shared: Shared, handlers: LinkHandlers) {
    this.to = to
    this.shared = shared
    this.handlers = handlers
  }

  /** Null if the peer is known only by its URL. */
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
  get isPausing(): boolean {
    return this.pausing !== null
  }

  push(item: Outgoing): void {
    this.handlers.onDropped(this.queue.push(item), 'queueFull')
    this.open()
  }

  /** Dials unless the channel is connected, dialling or backing off. */
  open(): void {
    this.idleSweeps = 0
    if (this.isIdle) this.dial()
  }

  flush(): void {
    if (this.link === null || this.queue.length === 0 || this.isDoubted) return
    this.askedBytes += this.queue.bytes
    const now = performance.now()
    this.askedAt ??= now
    if (now - this.askedAt >= PEER_SILENT_MS) this.beginDoubt(now)
    this.link.flush()
  }

  /** When the connection became suspect, in ms of `performance.now`; null if it is not. */
  get doubtedAt(): number | null {
    return this.isDoubted ? this.doubtBeganAt : null
  }

  /** Records a frame from the peer on any connection. `now` is in ms of `performance.now`. */
  onHeard(now: number): void {
    if (this.askedAt === null) return
    if (now - this.askedAt >= PEER_SILENT_MS) this.beginDoubt(now)
    this.forgetAsked()
  }

  /**
   * Called every PEER_PING_MS. Pings, and closes an idle connection. Returns false once the channel
   * can be discarded.
   */
  sweep(): boolean {
    this.idleSweeps += 1
    this.link?.probe(!this.isDoubted)
    if (this.idleSweeps <= IDLE_SWEEPS) return true
    this.link?.destroy(null)
    return !this.isIdle
  }

  close(graceMs: number): void {
    this.isClosed = true
    if (this.pausing !== null) clearTimeout(this.pausing)
    this.endDoubt()
    this.link?.end(graceMs)
    this.handlers.onDropped(this.queue.clear(), 'unreachable')
  }

  private forgetAsked(): void {
    this.askedAt = null
    this.askedBytes = 0
  }

  private get isIdle(): boolean {
    const isBusy = this.link !== null || this.giveUp !== null || this.pausing !== null
    return !isBusy && !this.isClosed
  }

  /** While true, frames stay queued until the pong or the new connection arrives. */
  private get isDoubted(): boolean {
    return this.doubt !== null || this.giveUp !== null
  }

  /**
   * Pings the peer on this connection. Frames on other connections prove nothing about this one,
   * because after a partition each TCP connection resumes at its own time.
   */
  private beginDoubt(now: number): void {
    const { link } = this
    if (link === null || this.isDoubted || this.askedBytes > PEER_DOUBT_BYTES) return
    this.doubtBeganAt = now
    link.ask(() => {
      if (link !== this.link) return
      this.endDoubt()
      this.flush()
    })
    // The last round trip may itself have spanned a partition, so wait for twice the shortest.
    const { leastRoundTripMicros: least } = link
    this.replaceAfter(Math.max(PEER_DOUBT_MS, (2 * (least ?? 0)) / 1_000))
  }

  private replaceAfter(ms: number): void {
    this.doubt = setTimeout(() => {
      this.doubt = null
      this.dial()
    }, ms)
  }

  private endDoubt(): void {
    if (this.doubt !== null) clearTimeout(this.doubt)
    this.doubt = null
    this.giveUp?.()
    this.giveUp = null
  }

  private dial(): void {
    this.dialledAt = performance.now()
    this.shared.counters.dials += 1
    this.giveUp = dial(this.to, this.shared, dialled => this.onDialled(dialled))
  }

  private onDialled(dialled: Dialled): void {
    const { shared } = this
    this.giveUp = null
    if (dialled.type === 'open') {
      if (this.onOpen(dialled)) return
      shared.starts.askFirst(dialled.peer.from, () => {})
    } else {
      shared.counters.failures[dialled.failure] += 1
      if (dialled.failure === 'twin') shared.onTwin(null)
      if (dialled.refused?.status === OLD_STATUS) shared.onOld()
    }
    if (this.link !== null) return this.replaceAfter(PEER_DOUBT_MS)
    if (dialled.type === 'failed') this.tell(dialled)
    this.handlers.onDropped(this.queue.clear(), 'unreachable')
    this.pause(this.dialledAt)
  }

  /**
   * Reports a failed dial. A peer that rejected the dial, or is connected through its own channel,
   * is not reported as lost.
   */
  private tell({ failure, refused }: Extract<Dialled, { type: 'failed' }>): void {
    const { reach, starts, onNote } = this.shared
    const { address, url } = this.to
    if (refused === null) {
      if (address !== null && !starts.isThere(address)) reach.onFailed(address, failure)
    } else if (failure !== 'twin') onNote({ type: 'refusedByPeer', ...refused, peer: address, url })
  }

  /** Returns false if the peer is a duplicate process or has a rolled-back directory. */
  private onOpen({ peer, socket, head }: Extract<Dialled, { type: 'open' }>): boolean {
    const { shared, handlers, link: old } = this
    if (peer.from.gid === shared.identity.self.gid && !admits(shared.pasts, peer)) {
      socket.destroy()
      return false
    }
    const presence = shared.starts.enter(peer)
    if (presence === null) {
      socket.destroy()
      return false
    }
    shared.reach.onMet(peer.from, peer.versions)
    this.openedAt = performance.now()
    this.forgetAsked()
    const link = new PeerLink(presence, socket, this.queue, {
      ...handlers,
      onFrame: (frame, from) => {
        if (from === this.link) this.forgetAsked()
        handlers.onFrame(frame, from)
      },
      onClosed: (closed, failure) => {
        if (closed === this.link) this.onClosed()
        handlers.onClosed(closed, failure)
      },
    })
    this.link = link
    old?.retire(PEER_CONNECT_MS)
    if (head.length > 0) link.read(head)
    this.flush()
    return true
  }

  private onClosed(): void {
    this.link = null
    if (this.doubt !== null) clearTimeout(this.doubt)
    this.doubt = null
    if (this.isClosed) return
    if (performance.now() - this.openedAt >= SETTLED_MS) this.failures = 0
    if (this.giveUp === null) this.pause(this.openedAt)
  }

  /** Backs off, counted from `since`, then dials again if frames are queued. */
  private pause(since: number): void {
    const whole = Math.min(PEER_RETRY_MAX_MS, PEER_RETRY_MIN_MS * 2 ** this.failures)
    const delay = Math.max(0, since + whole - performance.now())
    this.failures += 1
    this.pausing = setTimeout(() => {
      this.pausing = null
      if (this.queue.length > 0) this.dial()
    }, delay)
  }
}
