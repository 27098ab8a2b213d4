// What carries the frames of one link (link.ts): a stream of a shared connection
// (shared/stream.ts), or a socket of its own, through a relay.

import type { Duplex } from 'node:stream'
import { PEER_WINDOW_BYTES } from '../base/limits.ts'
import { type FrameListener, FrameSocket } from './frame-socket.ts'
import type { Outgoing, Pong } from './link.ts'
import type { Ping } from './messages.ts'

export type CarrierListener = FrameListener & {
  /** The peer has pinged the shared connection. One of its links is also asked for the pong. */
  readonly onSharedPing: (ping: Ping) => void
  readonly pongFor: (ping: Ping, bytes: number) => Outgoing
  /** Answers the link's oldest pending ping, which the connection wrote at `sentAt`, in µs. */
  readonly onSharedPong: (pong: Pong, bytes: number, sentAt: number) => void
}

/** `main` and `bulk` are the two connections to another process. `local` stays in this one. */
export type Lane = 'main' | 'bulk' | 'local'

export type Carrier = {
  readonly socket: FrameSocket
  /** Null for a socket that is not shared. */
  readonly lane: Lane | null
  listen(listener: CarrierListener): void
  /** How many bytes may be added now. The last frame may exceed that. */
  room(): number
  add(item: Outgoing): void
  /** Sends what was added. With `hasMore`, calls `onDrain` once there is room again. */
  send(hasMore: boolean): void
  /** Reports that the socket seems to deliver nothing, so that no new link relies on it. */
  doubt(): void
  /** Closes, by force after `graceMs`. */
  end(graceMs: number): void
}

/** `head` holds the bytes that arrived with the handshake. */
export function socketCarrier(raw: Duplex, head: Buffer): Carrier {
  const socket = new FrameSocket(raw)
  return {
    socket,
    lane: null,
    listen: listener => socket.listen(listener, head),
    room: () => PEER_WINDOW_BYTES - raw.writableLength,
    add: ({ frame }) => socket.add(frame),
    send: () => socket.write(),
    doubt: () => undefined,
    end: graceMs => socket.end(graceMs),
  }
}
