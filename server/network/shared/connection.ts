// One connection between two processes, which carries the streams of all their replicas
// (control.ts has its frames).
//
// The pings of all streams that leave in one write become one ping of the connection. Its pong
// vouches for each of them: a stream that had ended at the peer would have been closed before it.

import type { Duplex } from 'node:stream'
import { assert } from '../../base/assert.ts'
import { DecodeError } from '../../base/bytes.ts'
import { PEER_IDLE_MS, PEER_PING_MS, PEER_QUEUE_BYTES_MAX } from '../../base/limits.ts'
import { monotonicMicros } from '../../process/clock.ts'
import type { CarrierListener, Lane } from '../carrier.ts'
import type { PeerFailure } from '../counters.ts'
import { FrameSocket } from '../frame-socket.ts'
import type { Outgoing } from '../link.ts'
import { CLOCK_PING, decodePing, EXAMINING_PING, PADDED_PING, PING, PONG } from '../messages.ts'
import { refusal } from '../post/receiver.ts'
import {
  CLOSE,
  CONTROL_MARK,
  decodeRequest,
  decodeResponse,
  encodeControl,
  nestedFrame,
  OPENED_STATUS,
  REQUEST,
  RESPONSE,
  SHARED_PING,
  SHARED_PONG,
  type StreamRequest,
  type StreamResponse,
  SWITCH,
  streamOf,
} from './control.ts'
import type { Outbox } from './outbox.ts'
import { Stream } from './stream.ts'

export type ConnectionOptions = {
  readonly lane: Lane
  readonly outbox: Outbox
  /** Null on the side that has dialled. */
  readonly onRequest: ((request: StreamRequest, stream: Stream) => void) | null
}

/** Enough for a channel between any two of 256 replicas on each side. */
export const STREAMS_MAX = 65_536
const STREAM_ID_MAX = 2 ** 32 - 1
const IDLE_SWEEPS = Math.ceil(PEER_IDLE_MS / PEER_PING_MS)
/** The pong of each of these also answers those before it. */
const PINGS: readonly Buffer[] = [PING, CLOCK_PING, PADDED_PING, EXAMINING_PING].map(
  ({ frame }) => frame,
)

/** `sentAt` is in µs of the monotonic clock. */
type SharedPing = { rank: number; endsDoubt: boolean; sentAt: number; readonly streams: Stream[] }

export class SharedConnection {
  readonly socket: FrameSocket
  readonly lane: Lane
  isOpen = true
  /** A stream has found the connection silent, and no pong has disproved that. */
  isDoubted = false
  private readonly options: ConnectionOptions
  private readonly streams = new Map<number, Stream>()
  /** The streams whose window is full. */
  private readonly blocked = new Set<Stream>()
  private readonly sentPings: SharedPing[] = []
  private nextPing: SharedPing | null = null
  private writing: Stream | null = null
  private reading: Stream | undefined
  private isWriteDue = false
  /** Control frames have no window. These bytes were added while the socket was full. */
  private unreadControlBytes = 0
  private lastId = 0
  private idleSweeps = 0

  /** `head` holds the bytes that arrived with the handshake. */
  constructor(raw: Duplex, head: Buffer, options: ConnectionOptions) {
    this.options = options
    this.lane = options.lane
    this.socket = new FrameSocket(raw)
    const { onFrame, onDrain, onClosed } = this
    this.socket.listen({ onFrame, onDrain, onClosed }, head)
  }

  /** Whether new streams should be opened here. */
  get isSound(): boolean {
    return this.isOpen && !this.isDoubted
  }

  /** Opens a stream. `done` gets null if it closes without a response. */
  request(request: StreamRequest, done: (response: StreamResponse | null) => void): Stream {
    assert(this.options.onRequest === null, 'only the side that has dialled opens streams')
    do this.lastId = (this.lastId % STREAM_ID_MAX) + 1
    while (this.streams.has(this.lastId))
    const stream = this.createStream(this.lastId)
    stream.onResponse = done
    this.control(REQUEST, stream.id, Buffer.from(JSON.stringify(request)))
    return stream
  }

  add(stream: Stream, { type, frame }: Outgoing): void {
    if (type === 'ping') return void this.ping(frame).streams.push(stream)
    if (this.writing !== stream) this.socket.add(stream.switchFrame)
    this.writing = stream
    this.socket.add(frame)
    this.writeSoon()
  }

  control(kind: number, id: number, payload?: Buffer): void {
    const { socket } = this
    const frame = encodeControl(kind, id, payload)
    if (socket.raw.writableNeedDrain) this.unreadControlBytes += frame.length
    if (this.unreadControlBytes > PEER_QUEUE_BYTES_MAX) socket.end(0)
    socket.add(frame)
    this.writeSoon()
  }

  awaitDrain(stream: Stream): void {
    this.blocked.add(stream)
    this.writeSoon()
  }

  remove(stream: Stream): void {
    this.streams.delete(stream.id)
    this.blocked.delete(stream)
  }

  doubt(): void {
    if (!this.isSound) return
    this.isDoubted = true
    this.ping(PING.frame).endsDoubt = true
  }

  /** Writes the frames of all streams in one system call. */
  write(): void {
    if (!this.isOpen) return
    const { nextPing, socket } = this
    if (nextPing !== null) {
      assert(this.isWriteDue, 'a ping has asked for its write')
      this.nextPing = null
      nextPing.sentAt = monotonicMicros()
      this.sentPings.push(nextPing)
      this.control(SHARED_PING, 0, PINGS[nextPing.rank])
    }
    this.isWriteDue = false
    socket.write()
    if (this.blocked.size > 0 && !socket.raw.writableNeedDrain) setImmediate(this.onDrain)
  }

  /** Called every PEER_PING_MS. Closes an unused connection, normally from the dialling side. */
  sweep(): void {
    if (this.streams.size > 0) return
    this.idleSweeps += 1
    const sweepsMax = this.options.onRequest === null ? IDLE_SWEEPS : 2 * IDLE_SWEEPS
    if (this.isDoubted || this.idleSweeps > sweepsMax) this.close(null, 0)
  }

  /** Closes all streams now. Frames already added have `graceMs` to leave. */
  close(failure: PeerFailure | null, graceMs: number): void {
    if (!this.isOpen) return
    if (graceMs > 0) this.write()
    this.socket.end(graceMs)
    this.onClosed(failure)
  }

  private createStream(id: number): Stream {
    assert(this.isOpen, 'a closed connection gets no stream')
    assert(!this.streams.has(id), 'an id names one open stream', id)
    const stream = new Stream(this, id)
    this.streams.set(id, stream)
    this.idleSweeps = 0
    return stream
  }

  private ping(frame: Buffer): SharedPing {
    this.nextPing ??= { rank: 0, endsDoubt: false, sentAt: 0, streams: [] }
    this.nextPing.rank = Math.max(this.nextPing.rank, PINGS.indexOf(frame))
    this.writeSoon()
    return this.nextPing
  }

  private writeSoon(): void {
    if (this.isWriteDue) return
    this.isWriteDue = true
    this.options.outbox.addConnection(this)
  }

  private readonly onDrain = (): void => {
    if (this.socket.raw.writableNeedDrain) return
    const blocked = [...this.blocked]
    this.blocked.clear()
    this.unreadControlBytes = 0
    for (const stream of blocked) stream.onDrain()
  }

  private readonly onClosed = (failure: PeerFailure | null): void => {
    this.isOpen = false
    for (const stream of this.streams.values()) stream.onClosed(failure)
    assert(this.streams.size === 0, 'no stream outlives its connection')
  }

  /** Frames of a stream that this side has closed may still arrive, and are dropped. */
  private readonly onFrame = (frame: Buffer): void => {
    if (frame[3] !== CONTROL_MARK) this.reading?.listener?.onFrame(frame)
    else if (frame[0] === SWITCH) this.reading = this.streams.get(streamOf(frame))
    else if (this.isOpen) this.onControl(streamOf(frame), frame)
  }

  /** Skips the kinds of a later release. */
  private onControl(id: number, frame: Buffer): void {
    const [kind] = frame
    if (kind === REQUEST) this.onRequest(id, decodeRequest(frame))
    else if (kind === RESPONSE) this.onResponse(id, decodeResponse(frame))
    else if (kind === CLOSE) this.streams.get(id)?.onClosed(null)
    else if (kind === SHARED_PING) this.onPing(nestedFrame(frame))
    else if (kind === SHARED_PONG) this.onPong(nestedFrame(frame))
  }

  private onRequest(id: number, request: StreamRequest): void {
    const { onRequest } = this.options
    if (onRequest === null || this.streams.has(id)) throw new DecodeError('unexpected request')
    const stream = this.createStream(id)
    if (this.streams.size <= STREAMS_MAX) onRequest(request, stream)
    else stream.respond(refusal(503, `a connection carries at most ${STREAMS_MAX} streams`))
  }

  private onResponse(id: number, response: StreamResponse): void {
    const stream = this.streams.get(id)
    if (!stream?.onResponse) return
    const { onResponse } = stream
    stream.onResponse = null
    if (response.status !== OPENED_STATUS) stream.onClosed(null)
    onResponse(response)
  }

  private onPing(frame: Buffer): void {
    const ping = decodePing(frame)
    if (ping?.type !== 'ping') throw new DecodeError('not a ping')
    let responder: CarrierListener | null = null
    for (const { listener } of this.streams.values()) {
      listener?.onSharedPing(ping)
      responder ??= listener
    }
    this.control(SHARED_PONG, 0, (responder?.pongFor(ping, frame.length) ?? PONG).frame)
    // Write at once: any later work of this turn would count as time in the network.
    if (ping.isExamining !== undefined) this.write()
  }

  private onPong(frame: Buffer): void {
    const pong = decodePing(frame)
    const ping = this.sentPings.shift()
    if (pong?.type !== 'pong' || ping === undefined) throw new DecodeError('unexpected pong')
    if (ping.endsDoubt) this.isDoubted = false
    for (const { listener } of ping.streams) listener?.onSharedPong(pong, frame.length, ping.sentAt)
  }
}
