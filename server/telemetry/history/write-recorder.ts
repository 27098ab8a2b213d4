// Collects the writes that a replica applies into batches (write-batch.ts). A leader sends its
// batches. A follower keeps its latest ones and sends them if it is elected, which supplies the
// writes that a crashed leader had not sent, though without their tokens.

import type { ByteString } from '../../base/bytes.ts'
import type { WriteKind, WriteOrigin } from '../../shardkv/kv/write-feed.ts'
import { HASH_BYTES, KeyHasher } from './key-hasher.ts'
import {
  AFTER_ROW,
  encodeBatch,
  FIELD,
  IN_TRANSACTION,
  KIND_CODES,
  RECORD_BYTES,
  viewOf,
} from './write-batch.ts'

export type WriteRecorderOptions = {
  readonly gid: number
  readonly peerToken: () => string
  /** The time on the clock of spans, in ms since 1970. */
  readonly nowMs: () => number
  readonly send: (batch: Buffer) => void
}

const BATCH_WRITES = 8_192
/** The longest time that a write waits for its batch to fill. */
export const BATCH_MS = 500
/** The batches that a follower keeps: at most 2.4 MB, and 4 s of up to 16,000 writes a second. */
const HELD_BATCHES = 8
/** Log time that differs from the clock by more than this is not used. */
const SKEW_MS = 2_000

export class WriteRecorder {
  private readonly options: WriteRecorderOptions
  private readonly records = Buffer.allocUnsafeSlow(BATCH_WRITES * RECORD_BYTES)
  private readonly view = viewOf(this.records)
  private length = 0
  /** Token name → its number in the open batch. */
  private readonly tokens = new Map<string, number>()
  /** The hasher of the open batch; null while no batch is open. */
  private hasher: KeyHasher | null = null
  /** The latest hasher, and what it was derived from. Deriving costs as much as many writes. */
  private derived: { readonly from: string; readonly hasher: KeyHasher } | null = null
  private epoch = 0
  private identity = ''
  private readonly held: Buffer[] = []
  private timedSlot = 0
  private slotMs = 0
  private isLeading = false
  private timer: NodeJS.Timeout | undefined

  constructor(options: WriteRecorderOptions) {
    this.options = options
  }

  onWrite(
    kind: WriteKind,
    key: ByteString,
    shard: number,
    version: number,
    by: WriteOrigin,
    span = 1,
  ): void {
    if (by.epoch !== this.epoch || by.identity !== this.identity) this.flush()
    const hasher = this.hasher ?? this.open(by)
    const { view, length: at } = this
    const afterRow = kind !== 'rows' && span > 1 ? AFTER_ROW : 0
    const code = KIND_CODES[kind] + afterRow + (by.isTransaction ? IN_TRANSACTION : 0)
    if (kind === 'rows') this.records.writeUIntLE(span, at, HASH_BYTES)
    else hasher.write(key, view, at)
    view.setUint16(at + FIELD.token, this.numberOf(by.tokenName), true)
    view.setUint32(at + FIELD.kind, (shard << 8) | code, true)
    view.setFloat64(at + FIELD.version, version, true)
    view.setFloat64(at + FIELD.slot, by.slot, true)
    view.setFloat64(at + FIELD.time, this.timeOf(by), true)
    this.length += RECORD_BYTES
    if (this.length === this.records.length) this.flush()
  }

  setLeading(isLeading: boolean): void {
    if (isLeading === this.isLeading) return
    this.flush()
    this.isLeading = isLeading
    if (isLeading) for (const batch of this.held.splice(0)) this.options.send(batch)
  }

  /** Ends the open batch, if any. */
  flush(): void {
    if (this.hasher === null) return
    const tokens = [...this.tokens.keys()]
    const source = { gid: this.options.gid, secretId: this.hasher.secretId, epoch: this.epoch }
    const batch = encodeBatch({ ...source, tokens, records: this.records.subarray(0, this.length) })
    clearTimeout(this.timer)
    this.hasher = null
    this.length = 0
    this.tokens.clear()
    // A leader may apply its last slots after stepping down, and no other replica has their tokens.
    if (this.isLeading || tokens.length > 0) this.options.send(batch)
    else if (this.held.push(batch) > HELD_BATCHES) this.held.shift()
  }

  private open({ epoch, identity }: WriteOrigin): KeyHasher {
    this.epoch = epoch
    this.identity = identity
    this.timer = setTimeout(() => this.flush(), BATCH_MS).unref()
    const peerToken = this.options.peerToken()
    const from = `${identity} ${peerToken}`
    if (this.derived?.from !== from)
      this.derived = { from, hasher: KeyHasher.of(peerToken, identity) }
    this.hasher = this.derived.hasher
    return this.hasher
  }

  /**
   * Log time follows a leader's wrong clock, and recovers only slowly. A write with a known token
   * is not a replay, so the current time can take its place.
   */
  private timeOf({ slot, wallMs, tokenName }: WriteOrigin): number {
    if (tokenName === null) return wallMs
    if (slot !== this.timedSlot) {
      const nowMs = Math.floor(this.options.nowMs())
      this.slotMs = Math.abs(nowMs - wallMs) > SKEW_MS ? nowMs : wallMs
      this.timedSlot = slot
    }
    return this.slotMs
  }

  private numberOf(tokenName: string | null): number {
    if (tokenName === null) return 0
    const { tokens } = this
    return tokens.get(tokenName) ?? tokens.set(tokenName, tokens.size + 1).size
  }
}
