// One open connection to a peer, dialled by either side: frames out, in whole turns, and frames in.
// It never holds more than a window of bytes in the socket; the rest stays in the queue, where the
// oldest can be dropped while the peer does not read.

import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { DecodeError } from '../base/bytes.ts'
import type { Sender } from '../base/contract.ts'
import {
  PEER_PATIENCE_BYTES,
  PEER_PINGS_MAX,
  PEER_QUEUE_BYTES_MAX,
  PEER_QUEUE_FRAMES_MAX,
  PEER_WINDOW_BYTES,
} from '../base/limits.ts'
import { monotonicMicros } from '../node/clock.ts'
import { readShared } from '../sockets/direct.ts'
import type { PeerFailure } from './counters.ts'
import { FrameReader } from './frame.ts'
import { PING } from './messages.ts'
import type { Presence } from './starts.ts'

/** A frame on its way. */
export type Outgoing = {
  readonly frame: Buffer
  readonly size: number
  /** Of the message, for counters. */
  readonly type: string
  /** The first version of the messages that has it. */
  readonly wire: number
  /** The number of the call in it, if someone here waits for its reply. */
  readonly call: number | null
  /** Of a ping: its very answer has come. */
  readonly onPong?: () => void
}

export type LinkHandlers = {
  /** False: not worth sending any more. */
  isWanted(item: Outgoing, link: PeerLink): boolean
  onWritten(item: Outgoing, link: PeerLink): void
  /** May throw a DecodeError: the connection is then closed. */
  onFrame(frame: Buffer, link: PeerLink): void
  onDropped(items: readonly Outgoing[], failure: PeerFailure): void
  /** A ping was answered. */
  onRoundTrip(peer: Sender, micros: number): void
  /** Called once. Null: closed on purpose, by either side. */
  onClosed(link: PeerLink, failure: PeerFailure | null): void
}

const TCP_PROBE_MS = 10_000
/** Up to here, copying frames into one buffer costs less than passing each through the stream. */
const JOINED_BYTES_MAX = 32 * 1024

export class PeerLink {
  /** Who is at the other end, by the handshake. */
  readonly peer: Sender
  readonly presence: Presence
  readonly queue: PeerQueue<Outgoing>
  isOpen = true
  /** Of the last answered ping, in µs; null before the first. */
  roundTripMicros: number | null = null
  /** The quickest of all answered pings, in µs: what the way takes, without what lay in it; null before. */
  leastRoundTripMicros: number | null = null
  /** When the last frame came in, in ms of `performance.now`; 0: none has. */
  heardAt = 0
  /** Pings that were written and not answered yet, oldest first. */
  private readonly asked: { readonly at: number | null; readonly ping: Outgoing }[] = []
  /** Looks without a frame that came in since. */
  private unanswered = 0
  /** A ping is in the queue, for the next frame to take along. */
  private isPingWaiting = false
  /** Bytes written since the last frame came in. */
  private unansweredBytes = 0
  /** Something else than pings was written since the last ping. */
  private isUsed = false
  private readonly socket: Duplex
  private readonly handlers: LinkHandlers
  private readonly reader = new FrameReader()

  /** The queue may hold something already, and outlive the connection. */
  constructor(
    presence: Presence,
    socket: Duplex,
    queue: PeerQueue<Outgoing>,
    handlers: LinkHandlers,
  ) {
    this.peer = presence.sender
    this.presence = presence
    this.socket = socket
    this.queue = queue
    this.handlers = handlers
    presence.links.add(this)
    if (socket instanceof Socket) {
      socket.setNoDelay(true)
      socket.setKeepAlive(true, TCP_PROBE_MS)
      socket.setTimeout(0)
      readShared(socket, chunk => this.read(chunk))
    }
    socket.on('error', () => this.finish('reset'))
    socket.on('close', () => this.finish(null))
    socket.on('end', () => this.destroy(null))
    socket.on('drain', () => this.flush())
    socket.on('data', (chunk: Buffer) => this.read(chunk))
  }

  /** Bytes that have come already; for those that came with the handshake. */
  read(chunk: Buffer): void {
    try {
      this.reader.push(chunk, frame => {
        this.unanswered = 0
        this.unansweredBytes = 0
        this.handlers.onFrame(frame, this)
      })
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      this.destroy('invalid')
    }
  }

  push(item: Outgoing): void {
    this.handlers.onDropped(this.queue.push(item), 'queueFull')
  }

  /** Writes what waits, as one system call where the socket takes it. */
  flush(): void {
    const { socket, queue } = this
    if (!this.isOpen || queue.length === 0) return
    const frames: Buffer[] = []
    const room = PEER_WINDOW_BYTES - socket.writableLength
    let bytes = 0
    while (bytes < room) {
      const item = queue.shift()
      if (item === undefined) break
      if (!this.handlers.isWanted(item, this)) continue
      frames.push(item.frame)
      bytes += item.size
      this.onWritten(item)
    }
    writeFrames(socket, frames, bytes)
  }

  /** Asks at once for a sign of life on this very connection. */
  ask(onPong: () => void): void {
    this.push({ ...PING, onPong })
    this.flush()
  }

  /** The oldest ping is answered. */
  onPong(): void {
    const answered = this.asked.shift()
    answered?.ping.onPong?.()
    if (answered === undefined || answered.at === null) return
    const micros = monotonicMicros() - answered.at
    this.roundTripMicros = micros
    this.leastRoundTripMicros = Math.min(this.leastRoundTripMicros ?? micros, micros)
    this.handlers.onRoundTrip(this.peer, micros)
  }

  /**
   * Called every PEER_PING_MS. Counts pings, not time: after a stall of our own the answers come before
   * the next look. `mayWrite` false: what waits is for another connection.
   */
  probe(mayWrite: boolean): void {
    if (this.isPingWaiting) {
      // It found nothing to go along with.
      this.isPingWaiting = false
      if (mayWrite) this.flush()
      return
    }
    const patience = PEER_PINGS_MAX + this.unansweredBytes / PEER_PATIENCE_BYTES
    if (this.unanswered >= patience) return this.destroy('silent')
    if (!this.isUsed && this.unanswered === 0) return
    this.isUsed = false
    this.unanswered += 1
    // The first goes along with the link's next frame: alone it would wake its receiver for itself.
    this.isPingWaiting = this.unanswered === 1
    this.push(PING)
    if (!this.isPingWaiting && mayWrite) this.flush()
  }

  /** Writes what waits and closes; at once if the peer does not take it in time. */
  end(graceMs: number): void {
    if (!this.isOpen) return
    this.flush()
    this.finishSending(graceMs)
  }

  /** Another connection has taken its place: what it was given may still arrive, nothing more. */
  retire(graceMs: number): void {
    this.finish('silent')
    this.finishSending(graceMs)
  }

  destroy(failure: PeerFailure | null): void {
    this.finish(failure)
    this.socket.destroy()
  }

  private onWritten(item: Outgoing): void {
    this.unansweredBytes += item.size
    if (item.type === 'ping') {
      this.isPingWaiting = false
      // The answer to one behind another may come with that of the first: it measures nothing.
      this.asked.push({ at: this.asked.length === 0 ? monotonicMicros() : null, ping: item })
    } else if (item.type !== 'pong') this.isUsed = true
    this.handlers.onWritten(item, this)
  }

  private finishSending(graceMs: number): void {
    this.socket.end()
    const timer = setTimeout(() => this.destroy(null), graceMs)
    this.socket.once('close', () => clearTimeout(timer))
  }

  private finish(failure: PeerFailure | null): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.handlers.onClosed(this, failure)
  }
}

/** As one system call. */
function writeFrames(socket: Duplex, frames: readonly Buffer[], bytes: number): void {
  const [first] = frames
  if (first === undefined) return
  if (frames.length === 1) socket.write(first)
  else if (bytes <= JOINED_BYTES_MAX) socket.write(Buffer.concat(frames, bytes))
  else {
    socket.cork()
    for (const frame of frames) socket.write(frame)
    socket.uncork()
  }
}

export type QueueBounds = { readonly bytesMax: number; readonly countMax: number }

const BOUNDS: QueueBounds = { bytesMax: PEER_QUEUE_BYTES_MAX, countMax: PEER_QUEUE_FRAMES_MAX }

/**
 * What waits for one peer: first in, first out, bounded in bytes and count. When it is full the oldest go:
 * Paxos repeats what still matters, and late messages after a long silence help nobody.
 */
export class PeerQueue<T extends { readonly size: number }> {
  private readonly bounds: QueueBounds
  private items: T[] = []
  private total = 0

  constructor(bounds = BOUNDS) {
    this.bounds = bounds
  }

  /** Gives what had to make room. The newest always stays. */
  push(item: T): readonly T[] {
    const { bytesMax, countMax } = this.bounds
    this.items.push(item)
    this.total += item.size
    const dropped: T[] = []
    while (this.length > 1 && (this.total > bytesMax || this.length > countMax)) {
      const oldest = this.shift()
      if (oldest !== undefined) dropped.push(oldest)
    }
    return dropped
  }

  shift(): T | undefined {
    const item = this.items.shift()
    this.total -= item?.size ?? 0
    return item
  }

  /** Empties it. */
  clear(): readonly T[] {
    const { items } = this
    this.items = []
    this.total = 0
    return items
  }

  get length(): number {
    return this.items.length
  }

  get bytes(): number {
    return this.total
  }
}
