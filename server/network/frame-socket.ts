// A socket that carries frames. It collects outgoing frames for one system call, and splits the
// incoming bytes. It serves one channel (carrier.ts) or many (shared/connection.ts).

import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { DecodeError } from '../base/bytes.ts'
import { PEER_SUSPECT_BYTES, TCP_IDLE_MS } from '../base/limits.ts'
import type { PeerFailure } from './counters.ts'
import { FrameReader } from './frame.ts'

export type FrameListener = {
  /** Gets a frame without its length prefix. A DecodeError closes the socket. */
  readonly onFrame: (frame: Buffer) => void
  readonly onDrain: () => void
  /** May be called repeatedly. `failure` is null if either side closed on purpose. */
  readonly onClosed: (failure: PeerFailure | null) => void
}

/** Up to this total size, joining frames in one buffer costs less than writing each separately. */
const JOINED_BYTES_MAX = 32 * 1024

export class FrameSocket {
  readonly raw: Duplex
  /** Bytes written and read. */
  carriedBytes = 0
  /** Bytes written since the last read. */
  unansweredBytes = 0
  /** Since the last read, a write was so large that it takes time on a slow network. */
  isLoaded = false
  /** When the last bytes arrived, in ms of `performance.now`; 0 if none have. */
  heardAt = 0
  /** When a heartbeat sent here was last answered, on any connection, and its round trip. */
  echoedAt = Number.NEGATIVE_INFINITY
  echoMicros = 0
  /** The size of the frames that wait for `write`. */
  addedBytes = 0
  private added: Buffer[] = []
  private readonly reader = new FrameReader()

  constructor(raw: Duplex) {
    this.raw = raw
    if (raw instanceof Socket) raw.setNoDelay(true).setKeepAlive(true, TCP_IDLE_MS).setTimeout(0)
  }

  /** Starts reading. `head` holds the bytes that arrived with the handshake. */
  listen({ onFrame, onDrain, onClosed }: FrameListener, head: Buffer): void {
    const { raw } = this
    const close = (failure: PeerFailure | null): void => {
      onClosed(failure)
      raw.destroy()
    }
    const read = (chunk: Buffer): void => {
      this.carriedBytes += chunk.length
      this.unansweredBytes = 0
      this.isLoaded = false
      this.heardAt = performance.now()
      try {
        this.reader.push(chunk, onFrame)
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error
        close('invalid')
      }
    }
    raw.on('error', () => close('reset'))
    raw.on('close', () => close(null))
    raw.on('end', () => close(null))
    raw.on('drain', onDrain)
    raw.on('data', read)
    if (head.length > 0) read(head)
  }

  add(frame: Buffer): void {
    this.added.push(frame)
    this.addedBytes += frame.length
  }

  /** Writes the added frames in one system call. */
  write(): void {
    const { raw, added, addedBytes } = this
    if (addedBytes === 0) return
    this.added = []
    this.addedBytes = 0
    this.carriedBytes += addedBytes
    this.unansweredBytes += addedBytes
    this.isLoaded ||= addedBytes > PEER_SUSPECT_BYTES
    if (added.length === 1) raw.write(added[0])
    else if (addedBytes <= JOINED_BYTES_MAX) raw.write(join(added, addedBytes))
    else {
      raw.cork()
      for (const frame of added) raw.write(frame)
      raw.uncork()
    }
  }

  /** Closes once the written bytes have left, and by force after `graceMs`. */
  end(graceMs: number): void {
    const { raw } = this
    if (graceMs === 0 || raw.destroyed) return void raw.destroy()
    raw.end()
    const timer = setTimeout(() => raw.destroy(), graceMs)
    raw.once('close', () => clearTimeout(timer))
  }
}

/** Like Buffer.concat, without its checks of each part. */
function join(frames: readonly Buffer[], bytes: number): Buffer {
  const joined = Buffer.allocUnsafe(bytes)
  let at = 0
  for (const frame of frames) {
    joined.set(frame, at)
    at += frame.length
  }
  return joined
}
