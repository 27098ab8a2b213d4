// The journal holds a group's changes in log order. Every replica keeps it in memory while a backup
// runs. Unlike the watch history (watch/recent.ts), the journal includes expiry times, TTL renewals
// (`touch`) and handoffs, and one position in it covers all of the group's shards.

import { assert, isStrict } from '../../base/assert.ts'
import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'
import type { Versioned } from '../layout.ts'
import { isAwaited, isServed, type ShardState } from '../shard.ts'
import { isBefore, type Position } from './protocol.ts'

/** One change. `version` is the shard's version after it; for a `touch`, the key's version. */
export type JournalRecord = Position & { readonly shard: number; readonly version: number } & (
    | {
        readonly type: 'put' | 'touch'
        readonly key: ByteString
        readonly dueAt: number
        readonly value: Uint8Array
      }
    | { readonly type: 'delete'; readonly key: ByteString }
    /** The shard was frozen: this group makes no further change to it. */
    | { readonly type: 'frozen'; readonly config: number }
    /** The shard is served here from now on. `source` is 0 if it did not come by a handoff. */
    | { readonly type: 'installed'; readonly config: number; readonly source: number }
  )

const TYPES = ['put', 'touch', 'delete', 'frozen', 'installed'] as const

/** The journal's size limit. A backup that falls further behind scans the shards again. */
const JOURNAL_BYTES = 64 * 1024 * 1024
/**
 * The journal ends this long after the last backup command, and keeps records at least as long if
 * they fit.
 */
const KEEP_MICROS = 60_000_000
/** The size at which a chunk is sealed: just below a size at which a writer's buffer doubles. */
const CHUNK_BYTES = 60 * 1024
const CHUNK_OVERHEAD_BYTES = 256

type Chunk = {
  readonly bytes: Uint8Array
  /** The position after its last record. */
  readonly end: Position
  readonly size: number
  readonly dropAt: number
}

export class Journal {
  /** When the journal ends unless it is renewed, µs; Infinity while there is no journal. */
  endsAt = Number.POSITIVE_INFINITY
  private readonly log: { readonly slot: number }
  private readonly bytesMax: number
  /** The position from which the journal is complete; null while there is no journal. */
  private start: Position | null = null
  private chunks: Chunk[] = []
  /** The chunk that is being written. */
  private open: ByteWriter | null = null
  private size = 0
  /** The slot of the last record. */
  private slot = 0
  /** The last record's index within its slot. */
  private index = 0

  /** `log.slot` is the slot that is being applied. */
  constructor(log: { readonly slot: number }, bytesMax = JOURNAL_BYTES) {
    this.log = log
    this.bytesMax = bytesMax
  }

  /** Starts the journal, or extends its life. A new journal is complete from the next slot on. */
  renew(micros: number): void {
    this.start ??= { slot: this.log.slot + 1, index: 0 }
    this.endsAt = micros + KEEP_MICROS
    this.dropWhile(({ dropAt }) => dropAt <= micros)
  }

  stop(): void {
    this.endsAt = Number.POSITIVE_INFINITY
    this.start = null
    this.chunks = []
    this.open = null
    this.size = 0
  }

  onWrite(shard: number, key: ByteString, version: number, next: Versioned | null): void {
    if (next === null) this.begin('delete', shard, version)?.byteString(key)
    else this.begin('put', shard, version)?.byteString(key).uint(next.dueAt).bytes(next.value)
  }

  onTouch(shard: number, key: ByteString, next: Versioned): void {
    this.begin('touch', shard, next.version)?.byteString(key).uint(next.dueAt).bytes(next.value)
  }

  onShard(shard: number, before: ShardState, after: ShardState): void {
    if (after.phase === 'leaving') this.begin('frozen', shard, after.version)?.uint(after.config)
    if (!isServed(after) || after.installed === before.installed) return
    const source = isAwaited(before) ? before.gid : 0
    this.begin('installed', shard, after.version)?.uint(after.installed).uint(source)
  }

  /**
   * Returns whole chunks, beginning with the one that contains `from`, and whether they reach the
   * journal's end. Returns null if the journal does not reach back to `from`.
   */
  read(from: Position, bytesMax: number): { changes: Uint8Array[]; isAll: boolean } | null {
    this.seal()
    if (this.start === null || isBefore(from, this.start)) return null
    const first = this.chunks.findLastIndex(({ end }) => !isBefore(from, end)) + 1
    const changes: Uint8Array[] = []
    let size = 0
    for (const { bytes } of this.chunks.slice(first)) {
      if (size >= bytesMax) return { changes, isAll: false }
      changes.push(bytes)
      size += bytes.length
    }
    return { changes, isAll: true }
  }

  private begin(type: JournalRecord['type'], shard: number, version: number): ByteWriter | null {
    if (this.start === null) return null
    const { slot } = this.log
    if (slot < this.start.slot) return null
    if ((this.open?.size ?? 0) >= Math.min(CHUNK_BYTES, this.bytesMax / 64)) this.seal()
    if (isStrict) assert(slot >= this.slot, 'the journal is in log order', slot)
    this.index = slot === this.slot ? this.index + 1 : 0
    this.slot = slot
    this.open ??= new ByteWriter()
    return this.open.u8(TYPES.indexOf(type)).uint(slot).uint(this.index).uint(shard).uint(version)
  }

  private seal(): void {
    if (this.open === null) return
    const bytes = this.open.doneUnpooled()
    this.open = null
    const size = bytes.buffer.byteLength + CHUNK_OVERHEAD_BYTES
    const end = { slot: this.slot, index: this.index + 1 }
    this.chunks.push({ bytes, end, size, dropAt: this.endsAt + KEEP_MICROS })
    this.size += size
    this.dropWhile(() => this.size > this.bytesMax)
  }

  private dropWhile(isDropped: (oldest: Chunk) => boolean): void {
    for (let [oldest] = this.chunks; oldest && isDropped(oldest); [oldest] = this.chunks) {
      this.chunks.shift()
      this.size -= oldest.size
      assert(this.chunks.length > 0 || this.size === 0, 'an empty journal has no bytes')
      this.start = oldest.end
    }
  }
}

export function* journalRecords(chunks: readonly Uint8Array[]): Generator<JournalRecord> {
  for (const chunk of chunks) {
    const reader = new ByteReader(chunk)
    while (reader.remaining > 0) yield readRecord(reader)
  }
}

function readRecord(reader: ByteReader): JournalRecord {
  const type = TYPES[reader.u8()]
  const slot = reader.uint()
  const index = reader.uint()
  const shard = reader.uint()
  const version = reader.uint()
  switch (type) {
    case 'put':
    case 'touch': {
      const key = reader.byteString()
      return { type, slot, index, shard, version, key, dueAt: reader.uint(), value: reader.bytes() }
    }
    case 'delete':
      return { type, slot, index, shard, version, key: reader.byteString() }
    case 'frozen':
      return { type, slot, index, shard, version, config: reader.uint() }
    case 'installed':
      return { type, slot, index, shard, version, config: reader.uint(), source: reader.uint() }
    default:
      throw new DecodeError('journal record of an unknown type')
  }
}
