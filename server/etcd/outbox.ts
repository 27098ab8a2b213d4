// Writes the messages of one call or stream a little at a time. TLS keeps a buffer of the size of its
// largest write for as long as the connection lasts, so one value of 1 MB to each of 1,500 connections
// would take 1.5 GB for good.

import { Fifo } from '../base/fifo.ts'
import type { Connection } from './access.ts'
import type { Connections } from './shares/connections.ts'

/** Calls `done` once the pieces have left, or never will. */
export type Write = (pieces: readonly Uint8Array[], done: () => void) => void
type Entry = { readonly piece: Uint8Array; readonly done: (() => void) | null }

/** Each stream may write this much whatever the others do, so one that is stuck holds up no other. */
const OWN_BYTES = 4 * 1024

export class Outbox {
  private readonly connection: Pick<Connection, 'unsentBytes'>
  private readonly connections: Pick<Connections, 'writeBytesMax'>
  private readonly writeNow: Write
  private waiting: Fifo<Entry> | null = null
  private unsentBytes = 0
  private onEmpty: (() => void) | null = null

  constructor(connection: Outbox['connection'], connections: Outbox['connections'], write: Write) {
    this.connection = connection
    this.connections = connections
    this.writeNow = write
  }

  write(pieces: readonly Uint8Array[], done: () => void): void {
    let bytes = 0
    for (const piece of pieces) bytes += piece.length
    if (this.waiting === null && bytes <= this.room) return this.pass(pieces, bytes, done)
    this.waiting ??= new Fifo()
    for (const [at, piece] of pieces.entries())
      this.waiting.push({ piece, done: at === pieces.length - 1 ? done : null })
    if (this.unsentBytes === 0) this.passWaiting()
  }

  /** Calls `end` once all that was written has been passed on. */
  afterWrites(end: () => void): void {
    if (this.waiting === null) end()
    else this.onEmpty = end
  }

  /** Drops what waits. */
  close(): void {
    const waiting = this.waiting?.extract(() => true) ?? []
    this.waiting = null
    for (const { done } of waiting) done?.()
  }

  private get room(): number {
    const shared = this.connections.writeBytesMax - this.connection.unsentBytes
    return Math.max(shared, OWN_BYTES - this.unsentBytes)
  }

  private pass(pieces: readonly Uint8Array[], bytes: number, done: () => void): void {
    this.unsentBytes += bytes
    this.connection.unsentBytes += bytes
    this.writeNow(pieces, () => {
      this.unsentBytes -= bytes
      this.connection.unsentBytes -= bytes
      done()
      if (this.unsentBytes === 0) this.passWaiting()
    })
  }

  private passWaiting(): void {
    const { waiting, room } = this
    if (waiting === null) return
    const pieces: Uint8Array[] = []
    const dones: (() => void)[] = []
    let bytes = 0
    for (
      let next = waiting.shift();
      next !== undefined;
      next = bytes < room ? waiting.shift() : undefined
    ) {
      const piece = next.piece.subarray(0, room - bytes)
      pieces.push(piece)
      bytes += piece.length
      if (piece.length < next.piece.length)
        waiting.unshift({ ...next, piece: next.piece.subarray(piece.length) })
      else if (next.done !== null) dones.push(next.done)
    }
    if (waiting.length === 0) this.waiting = null
    this.pass(pieces, bytes, () => {
      for (const done of dones) done()
    })
    if (this.waiting === null) this.onEmpty?.()
  }
}
