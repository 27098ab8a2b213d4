// One open channel to a peer, dialled by either side. Its carrier (carrier.ts) buffers one window of
// bytes. Further frames wait in a bounded queue, which drops its oldest frames if the peer does not
// read. Pings measure the round trip and detect a dead connection.

import { assert } from '../base/assert.ts'
import { DecodeError } from '../base/bytes.ts'
import type { Sender } from '../base/contract.ts'
import {
  PEER_BYTES_PER_EXTRA_PING,
  PEER_PING_MS,
  PEER_QUEUE_BYTES_MAX,
  PEER_QUEUE_FRAMES_MAX,
} from '../base/limits.ts'
import { monotonicMicros } from '../process/clock.ts'
import type { Carrier } from './carrier.ts'
import type { PeerFailure } from './counters.ts'
import type { FailureMonitor } from './failure-monitor.ts'
import type { OnSkipped } from './frame.ts'
import { addressKey } from './identity.ts'
import { PING, type Ping } from './messages.ts'
import { Repeats } from './repeats.ts'
import type { Presence } from './starts.ts'

/** The fields of a pong that answers a measuring ping (links/probe.ts). */
export type Pong = {
  readonly wallMs?: number
  /** The longest that the ping may have waited in the peer's process. */
  readonly waitedMicros?: number
  /** The running total of the peer's stalls. */
  readonly stalledMicros?: number
}

type OnPong = (pong: Pong, roundTripMicros: number) => void

/** A frame that waits to be written. */
export type Outgoing = {
  readonly frame: Buffer
  readonly size: number
  /** The message type, for counters. */
  readonly type: string
  /** The id of the call in this frame, if a local caller waits for its reply. */
  readonly call: number | null
  /** Set only on a ping, and called when the pong for that ping arrives. */
  readonly onPong?: OnPong
  /** Set only on a large reply, and called if a full queue drops it. */
  readonly onDropped?: () => void
}

export type LinkHandlers = {
  /** Returns false for a frame that is no longer worth sending. */
  isWanted(item: Outgoing): boolean
  onWritten(item: Outgoing, link: PeerLink): void
  /** Handles a received frame. If it throws a DecodeError, the connection is closed. */
  onFrame(frame: Buffer, link: PeerLink): void
  /** See CarrierListener. `onSharedPong` returns false if it has closed the link. */
  onSharedPing(ping: Ping, link: PeerLink): void
  pongFor(ping: Ping, bytes: number): Outgoing
  onSharedPong(bytes: number, link: PeerLink): boolean
  onDropped(items: readonly Outgoing[], failure: PeerFailure): void
  monitorOf(link: PeerLink): FailureMonitor
  /** Ends the calls that wait for a reply on this link. */
  failCalls(link: PeerLink): void
  /** A ping was answered. */
  onRoundTrip(link: PeerLink, micros: number): void
  /** The round trip of the heartbeat that stands in for a ping. */
  onEcho(peer: Sender, micros: number): void
  /** Called once when the link closes. `failure` is null if either side closed on purpose. */
  onClosed(link: PeerLink, failure: PeerFailure | null): void
}

type PendingPing = { readonly at: number; readonly isFirst: boolean; readonly ping: Outgoing }

export class PeerLink {
  /** The peer, as identified by the handshake. */
  readonly peer: Sender
  /** The peer's `addressKey`. */
  readonly key: number
  /** Kept for the decoder of this link's frames. */
  onSkipped: OnSkipped | null = null
  readonly repeats = new Repeats()
  /** The peer's process, which all connections to it share (starts.ts). */
  readonly presence: Presence
  queue: PeerQueue<Outgoing>
  readonly carrier: Carrier
  /** The channel that has dialled this link; null if the peer has. */
  channel: {
    readonly to: { readonly url: string }
    onHeard(link: PeerLink, now: number): void
  } | null = null
  /** The calls that were written here and wait for their reply. Kept by calls.ts. */
  openCalls = 0
  isOpen = true
  isFlushDue = false
  /** The round trip of the last ping in µs, or null before the first pong. */
  roundTripMicros: number | null = null
  /**
   * The shortest round trip in µs, which approximates the latency without queueing; null before the
   * first pong.
   */
  roundTripMicrosMin: number | null = null
  /** Pings that were written and not answered yet, oldest first. */
  private readonly pendingPings: PendingPing[] = []
  /** The pings that `probe` has queued since `probedHeardAt`. */
  private unanswered = 0
  /** The socket's `heardAt` at the last `probe`. */
  private probedHeardAt = 0
  /** A ping is queued, to be written together with the next frame. */
  private isPingWaiting = false
  /** A frame other than a ping or pong was written since the last ping. */
  private isUsed = false
  /** A frame has arrived on this very link since the last `probe`. */
  private hasReceived = false
  private isDestroyed = false
  private readonly earlierBytes: number
  private readonly handlers: LinkHandlers

  /** `queue` may already hold frames, and may outlive this connection. */
  constructor(
    presence: Presence,
    carrier: Carrier,
    queue: PeerQueue<Outgoing>,
    handlers: LinkHandlers,
  ) {
    this.peer = presence.sender
    this.key = addressKey(presence.sender)
    this.presence = presence
    this.carrier = carrier
    this.earlierBytes = carrier.socket.carriedBytes
    this.queue = queue
    this.handlers = handlers
    presence.links.add(this)
  }

  /** Bytes written and read on the socket since the link opened, also by others that share it. */
  get carriedBytes(): number {
    return this.carrier.socket.carriedBytes - this.earlierBytes
  }

  /** Starts receiving. Frames that came with the handshake are handled before it returns. */
  listen(): void {
    const { handlers } = this
    this.carrier.listen({
      onFrame: this.onFrame,
      onDrain: () => this.flush(),
      onClosed: failure => this.finish(failure),
      onSharedPing: ping => handlers.onSharedPing(ping, this),
      pongFor: handlers.pongFor,
      onSharedPong: (pong, bytes, sentAt) => {
        if (handlers.onSharedPong(bytes, this)) this.onPong(pong, sentAt)
      },
    })
  }

  private readonly onFrame = (frame: Buffer): void => {
    if (this.isDestroyed) return
    this.hasReceived = true
    try {
      this.handlers.onFrame(frame, this)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      this.destroy('invalid')
    }
  }

  push(item: Outgoing): void {
    const dropped = this.queue.push(item)
    if (dropped.length > 0) this.handlers.onDropped(dropped, 'queueFull')
  }

  /** Gives the carrier the queued frames that fit its window. */
  flush(): void {
    const { carrier, queue } = this
    if (!this.isOpen || queue.length === 0) return
    let room = carrier.room()
    while (room > 0 && queue.length > 0) {
      const item = queue.shift()
      if (item === undefined || !this.handlers.isWanted(item)) continue
      carrier.add(item)
      room -= item.size
      this.onWritten(item)
    }
    carrier.send(queue.length > 0)
  }

  /** Sends a ping on this connection at once, and calls `onPong` when it is answered. */
  ping(onPong: OnPong, ping = PING): void {
    this.push({ ...ping, onPong })
    this.flush()
  }

  /** Makes `probe` treat an idle connection like one in use, and so close it if it stays silent. */
  expectResponse(): void {
    this.isUsed = true
  }

  /** Handles a pong, which answers the oldest pending ping, and records the round trip. */
  onPong(pong: Pong, sentAt?: number): void {
    const answered = this.pendingPings.shift()
    if (answered === undefined) return
    const micros = monotonicMicros() - (sentAt ?? answered.at)
    answered.ping.onPong?.(pong, micros)
    if (!answered.isFirst) return
    this.roundTripMicros = micros
    this.roundTripMicrosMin = Math.min(this.roundTripMicrosMin ?? micros, micros)
    this.handlers.onRoundTrip(this, micros)
  }

  /**
   * Pings the peer, and closes the connection after too many unanswered pings. Called every
   * PEER_PING_MS. Counting pings instead of time keeps a stall of this process from being blamed on
   * the peer. `mayWrite` is false while the queue is held for a replacement connection.
   */
  probe(mayWrite: boolean): void {
    // A stream that gets responses, as to configuration polls, needs no further proof of life.
    const isProven = this.hasReceived && this.carrier.lane !== null && this.roundTripMicros !== null
    this.hasReceived = false
    if (isProven) return
    if (this.isUsed && this.isEchoed)
      return this.handlers.onEcho(this.peer, this.carrier.socket.echoMicros)
    if (this.isPingWaiting) {
      // No frame was written since the ping was queued, so write the ping alone.
      this.isPingWaiting = false
      if (mayWrite) this.flush()
      return
    }
    const { heardAt, unansweredBytes } = this.carrier.socket
    if (heardAt !== this.probedHeardAt) this.unanswered = 0
    this.probedHeardAt = heardAt
    if (this.unanswered === 0 && !this.isUsed && this.openCalls === 0) return
    const probesMax =
      Math.round(this.handlers.monitorOf(this).probeMs / PEER_PING_MS) +
      unansweredBytes / PEER_BYTES_PER_EXTRA_PING
    if (this.unanswered >= probesMax) return this.destroy('silent')
    this.isUsed = false
    this.unanswered += 1
    // The first ping waits for the next frame: alone it would cost the peer an extra wake-up.
    this.isPingWaiting = this.unanswered === 1
    this.push(PING)
    if (!this.isPingWaiting && mayWrite) this.flush()
  }

  /**
   * Whether a heartbeat of any group has just shown that the connection delivers. Its reply takes
   * the peer's connection, so it cannot answer a ping that is pending on this one.
   */
  private get isEchoed(): boolean {
    if (this.roundTripMicros === null || this.isPingWaiting || this.pendingPings.length > 0)
      return false
    const { silenceMs } = this.handlers.monitorOf(this)
    return performance.now() - this.carrier.socket.echoedAt < silenceMs
  }

  /** Writes the queued frames and closes, by force after `graceMs`. With 0 it writes nothing. */
  end(graceMs: number): void {
    if (!this.isOpen) return
    if (graceMs === 0) return this.destroy(null)
    this.flush()
    this.carrier.end(graceMs)
  }

  /** Closes a connection that was replaced. Frames already written may still arrive. */
  retire(graceMs: number): void {
    this.finish('silent')
    this.carrier.end(graceMs)
  }

  destroy(failure: PeerFailure | null): void {
    this.finish(failure)
    this.isDestroyed = true
    this.carrier.end(0)
  }

  private onWritten(item: Outgoing): void {
    if (item.type === 'ping') {
      this.isPingWaiting = false
      // Only the first pending ping is recorded: a later one's pong may arrive with the first.
      this.pendingPings.push({
        at: monotonicMicros(),
        isFirst: this.pendingPings.length === 0,
        ping: item,
      })
    } else if (item.type !== 'pong') this.isUsed = true
    this.handlers.onWritten(item, this)
  }

  private finish(failure: PeerFailure | null): void {
    if (!this.isOpen) return
    this.isOpen = false
    if (failure === 'silent') this.carrier.doubt()
    this.handlers.onClosed(this, failure)
    assert(!this.presence.links.has(this), 'a closed link has left its process')
  }
}

export type QueueBounds = { readonly bytesMax: number; readonly countMax: number }

const NONE: readonly never[] = []
const BOUNDS: QueueBounds = { bytesMax: PEER_QUEUE_BYTES_MAX, countMax: PEER_QUEUE_FRAMES_MAX }

/**
 * The frames for one peer: a FIFO queue, bounded in bytes and count. When it is full, the oldest
 * are dropped, since Paxos resends what still matters.
 */
export class PeerQueue<T extends { readonly size: number }> {
  private readonly bounds: QueueBounds
  private items: T[] = []
  /** The number of items and their total size. Callers must only read them. */
  length = 0
  bytes = 0

  constructor(bounds = BOUNDS) {
    this.bounds = bounds
  }

  /** Appends an item, which is always kept. Returns the older items dropped to make space. */
  push(item: T): readonly T[] {
    const { bytesMax, countMax } = this.bounds
    this.length = this.items.push(item)
    this.bytes += item.size
    if (this.bytes <= bytesMax && this.length <= countMax) return NONE
    const dropped: T[] = []
    while (this.length > 1 && (this.bytes > bytesMax || this.length > countMax)) {
      const oldest = this.shift()
      if (oldest !== undefined) dropped.push(oldest)
    }
    return dropped
  }

  shift(): T | undefined {
    const item = this.items.shift()
    this.length = this.items.length
    this.bytes -= item?.size ?? 0
    assert(this.length > 0 || this.bytes === 0, 'an empty queue holds no bytes', this.bytes)
    return item
  }

  [Symbol.iterator](): Iterator<T> {
    return this.items[Symbol.iterator]()
  }

  /** Removes and returns all items. */
  clear(): readonly T[] {
    const { items } = this
    this.items = []
    this.length = 0
    this.bytes = 0
    return items
  }
}
