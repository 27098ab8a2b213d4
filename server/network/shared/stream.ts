// One stream of a shared connection: a request, its response and, if that opens a channel, the
// frames between two replicas. A receiver handles each frame at once, so only senders need a limit.
// Each stream has its own window in the socket's buffer; the rest waits in its link's bounded queue.

import { assert } from '../../base/assert.ts'
import type { Carrier, CarrierListener, Lane } from '../carrier.ts'
import type { PeerFailure } from '../counters.ts'
import type { FrameSocket } from '../frame-socket.ts'
import type { Outgoing } from '../link.ts'
import type { SharedConnection } from './connection.ts'
import {
  CLOSE,
  encodeControl,
  OPENED_STATUS,
  RESPONSE,
  type StreamResponse,
  SWITCH,
} from './control.ts'

/** What a stream may put ahead of its neighbours' frames, apart from one last frame. */
export const STREAM_WINDOW_BYTES = 256 * 1024

export class Stream implements Carrier {
  readonly id: number
  readonly socket: FrameSocket
  readonly lane: Lane
  readonly switchFrame: Buffer
  isOpen = true
  listener: CarrierListener | null = null
  /** Set while a request waits. Gets null if the stream closes first. */
  onResponse: ((response: StreamResponse | null) => void) | null = null
  private readonly connection: SharedConnection
  /** Bytes added since the socket's buffer was last seen empty. */
  private bufferedBytes = 0

  constructor(connection: SharedConnection, id: number) {
    this.connection = connection
    this.id = id
    this.socket = connection.socket
    this.lane = connection.lane
    this.switchFrame = encodeControl(SWITCH, id)
  }

  listen(listener: CarrierListener): void {
    assert(this.listener === null, 'a stream carries one link')
    this.listener = listener
  }

  room(): number {
    const { socket } = this
    if (this.bufferedBytes > STREAM_WINDOW_BYTES / 2 && socket.raw.writableLength === 0)
      this.bufferedBytes = Math.min(this.bufferedBytes, socket.addedBytes)
    return STREAM_WINDOW_BYTES - this.bufferedBytes
  }

  add(item: Outgoing): void {
    this.bufferedBytes += item.size
    this.connection.add(this, item)
  }

  send(hasMore: boolean): void {
    if (hasMore) this.connection.awaitDrain(this)
  }

  onDrain(): void {
    this.bufferedBytes = 0
    this.listener?.onDrain()
  }

  doubt(): void {
    this.connection.doubt()
  }

  respond(response: StreamResponse): void {
    if (!this.isOpen) return
    this.connection.control(RESPONSE, this.id, Buffer.from(JSON.stringify(response)))
    if (response.status !== OPENED_STATUS) this.onClosed(null)
  }

  /** Frames that were added still arrive. A waiting request gets no callback. */
  end(): void {
    this.onResponse = null
    if (this.isOpen) this.connection.control(CLOSE, this.id)
    this.onClosed(null)
  }

  onClosed(failure: PeerFailure | null): void {
    const { listener, onResponse } = this
    this.isOpen = false
    this.listener = null
    this.onResponse = null
    this.connection.remove(this)
    listener?.onClosed(failure)
    onResponse?.(null)
  }
}
