// What a driver with a disk offers its core for catching up. As with the store, each call returns at
// once. The I/O runs in the background, and its result is a later input (contract.ts).

import type { Slot, StoreCopy } from './contract.ts'

/** The decided values `first`…`last` on disk. The oldest may be given up at any time. */
export interface RetainedLog {
  /** `last + 1` if no slot is retained. */
  readonly first: Slot
  readonly last: Slot
  /** How many bytes the disk has room for. */
  readonly roomBytes: number
  /** Adds a decided slot above `last`. A gap discards all earlier slots. */
  append(slot: Slot, value: Uint8Array): void
  /** Keeps the slots from this one on while the disk has room; Infinity for none. */
  pin(slot: Slot): void
}

export interface CatchUpIo {
  readonly retained: RetainedLog
  /** Reads retained slots for a peer, until their size reaches `bytes`. A `logRead` input follows. */
  read(request: { readonly replica: number; readonly from: Slot; readonly bytes: number }): void
  /** Fetches a store file from a peer on the log with this id. A `storeCopied` input follows. */
  copyStore(logId: string): StoreCopy
}
