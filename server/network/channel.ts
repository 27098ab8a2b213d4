// This side's channel to one peer: dialled when there is something to say, again after a failure
// with growing pauses. What waits while a dial fails is dropped; Paxos says again what matters.
// A connection over which nothing seems to come through is replaced by a fresh one as soon as that
// can be opened: after a cut, TCP would try the old one again later and later.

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

/** One peer in the eyes of this process. */
export type PeerState = Address & {
  readonly isConnected: boolean
  readonly queuedFrames: number
  readonly queuedBytes: number
  readonly roundTripMicros: number | null
  /** Null as long as there is no connection. */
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
  /** When the first frame was written since the peer was last heard; null: none was. */
  private askedAt: number | null = null
  private askedBytes = 0
  /** Runs while the connection is doubted: then it is replaced. */
  private doubt: NodeJS.Timeout | null = null
  private doubtBeganAt = 0
  private idleSweeps = 0
  /** Runs after a failed dial: then there may be another. */
  private pausing: NodeJS.Timeout | null = null
  /** Ends the dial under way. */
  private giveUp: (() => void) | null = null

  constructor(to: DialTarget, shared: Shared, handlers: LinkHandlers) {
    this.to = to
    this.shared = shared
    this.handlers = handlers
  }

  /** Null where only its URL is known. */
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

  /** The peer could not be reached a moment ago, and is not being tried now. */
  get isPausing(): boolean {
    return this.pausing !== null
  }

  push(item: Outgoing): void {
    this.handlers.onDropped(this.queue.push(item), 'queueFull')
    this.open()
  }

  /** Sees to it that there is a connection, soon. */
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

  /** Since when nothing seems to come through, in ms of `performance.now`; null: nothing tells so. */
  get doubtedAt(): number | null {
    return this.isDoubted ? this.doubtBeganAt : null
  }

  /** Something came from the peer, on whatever connection; `now` in ms of `performance.now`. */
  onHeard(now: number): void {
    if (this.askedAt === null) return
    if (now - this.askedAt >= PEER_SILENT_MS) this.beginDoubt(now)
    this.forgetAsked()
  }

  /** Called every PEER_PING_MS: closes what was not used for long. False: it is not needed any more. */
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

  /** What is sent meanwhile waits for the sign of life, or for the fresh connection. */
  private get isDoubted(): boolean {
    return this.doubt !== null || this.giveUp !== null
  }

  /**
   * Asks for a sign of life on this very connection. Other frames only tell that it carries what the peer
   * is given: after a cut each side's TCP tries again at its own time.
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
    // The last round trip may have lain in a cut itself. Two of the quickest are time enough.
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

  /** One that answers is not lost, and neither is one that is heard on its own channel. */
  private tell({ failure, refused }: Extract<Dialled, { type: 'failed' }>): void {
    const { reach, starts, onNote } = this.shared
    const { address, url } = this.to
    if (refused === null) {
      if (address !== null && !starts.isThere(address)) reach.onFailed(address, failure)
    } else if (failure !== 'twin') onNote({ type: 'refusedByPeer', ...refused, peer: address, url })
  }

  /** False: it is one process too many. */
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

  /** Dials again after the pause, counted from `since`, if there is something to say by then. */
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
