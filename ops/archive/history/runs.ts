// The stored form of writes. A run holds one shard's writes with consecutive versions, so versions
// need no space, and the runs' bounds alone show which writes are missing.
//
//   run   = count, count × key hash (6), token names, count × write
//   write = 2 × slot delta + whether a label follows, time delta in ms, [label]
//   label = 32 × token number + kind; omitted if it equals the previous write's

import { ByteReader, ByteWriter } from '../../../server/base/bytes.ts'
import type { HistoryWrite } from '../../../server/telemetry/history/history-model.ts'
import { HASH_BYTES } from '../../../server/telemetry/history/key-hasher.ts'
import {
  AFTER_ROW,
  FIELD,
  IN_TRANSACTION,
  KIND_CODES,
  KINDS_END,
  RECORD_BYTES,
  viewOf,
  type WriteBatch,
  type WriteSource,
} from '../../../server/telemetry/history/write-batch.ts'

export type RunBounds = WriteSource & {
  readonly shard: number
  /** The run has all versions above `base`, up to `last`. They are equal if it has only touches. */
  readonly base: number
  readonly last: number
  readonly firstMs: number
  readonly lastMs: number
}

export type Run = RunBounds & { data(): Buffer }

/** `position` is the write's version; a touch lies halfway between two versions. */
export type PlacedWrite = { readonly position: number; readonly entry: HistoryWrite }

/** Bounds what a lookup decodes for one match. */
const RUN_WRITES_MAX = 8_192
const KIND_NAMES = new Map(Object.entries(KIND_CODES).map(([name, code]) => [code, name]))

/** Sorts the batches' writes into runs: those of one shard, or of all. */
export function runsOf(batches: readonly WriteBatch[], only: number | null = null): readonly Run[] {
  const runs: RunBuilder[] = []
  const open = new Map<number, RunBuilder>()
  for (const batch of batches) {
    const view = viewOf(batch.records)
    for (let at = 0; at < batch.records.length; at += RECORD_BYTES) {
      const shard = view.getUint32(at + FIELD.kind, true) >>> 8
      if (only !== null && shard !== only) continue
      if (open.get(shard)?.add(batch, view, at)) continue
      const run = new RunBuilder(shard, batch, view, at)
      open.set(shard, run)
      runs.push(run)
    }
  }
  return runs
}

/** Whether these runs of its shard have all its versions, and the touches at both of its ends. */
export function isCovered(run: RunBounds, others: readonly RunBounds[]): boolean {
  const alike = others
    .filter(
      ({ gid, secretId, epoch }) =>
        gid === run.gid && secretId === run.secretId && epoch === run.epoch,
    )
    .sort((one, other) => one.base - other.base)
  let reached = run.base
  for (const { base, last } of alike) if (base <= reached) reached = Math.max(reached, last)
  const hasTime = (ms: number): boolean => alike.some(one => one.firstMs <= ms && ms <= one.lastMs)
  return reached >= run.last && hasTime(run.firstMs) && hasTime(run.lastMs)
}

class RunBuilder implements Run {
  readonly shard: number
  readonly gid: number
  readonly secretId: number
  readonly epoch: number
  readonly base: number
  readonly firstMs: number
  last: number
  lastMs: number
  private slot = 0
  private label = -1
  private count = 0
  private readonly tokens = new Map<string, number>()
  /** Three 16-bit words per write. Thousands of runs may be open, too many for a buffer each. */
  private readonly hashes: number[] = []
  private readonly numbers: number[] = []

  /** Begins with the record at `at`. */
  constructor(shard: number, batch: WriteBatch, view: DataView, at: number) {
    this.shard = shard
    this.gid = batch.gid
    this.secretId = batch.secretId
    this.epoch = batch.epoch
    this.base =
      view.getFloat64(at + FIELD.version, true) - stepOf(view.getUint8(at + FIELD.kind), view, at)
    this.last = this.base
    this.firstMs = view.getFloat64(at + FIELD.time, true)
    this.lastMs = this.firstMs
    this.add(batch, view, at)
  }

  /** Appends the record at `at`, or returns false if it does not continue this run. */
  add(batch: WriteBatch, view: DataView, at: number): boolean {
    const kind = view.getUint8(at + FIELD.kind)
    const version = view.getFloat64(at + FIELD.version, true)
    const slot = view.getFloat64(at + FIELD.slot, true)
    const ms = view.getFloat64(at + FIELD.time, true)
    const isNext =
      version === this.last + stepOf(kind, view, at) && slot >= this.slot && ms >= this.lastMs
    const isSameSource =
      batch.gid === this.gid && batch.secretId === this.secretId && batch.epoch === this.epoch
    if (!isNext || !isSameSource || this.count === RUN_WRITES_MAX) return false
    const label = KINDS_END * this.numberOf(batch, view.getUint16(at + FIELD.token, true)) + kind
    for (let index = 0; index < HASH_BYTES; index += 2) this.hashes.push(view.getUint16(at + index))
    this.numbers.push(2 * (slot - this.slot) + Number(label !== this.label), ms - this.lastMs)
    if (label !== this.label) this.numbers.push(label)
    this.count += 1
    this.label = label
    this.last = version
    this.slot = slot
    this.lastMs = ms
    return true
  }

  data(): Buffer {
    const writer = new ByteWriter(10 * this.count).uint(this.count)
    for (const word of this.hashes) writer.u8(word >> 8).u8(word & 0xff)
    writer.json([...this.tokens.keys()])
    for (const number of this.numbers) writer.uint(number)
    return writer.done()
  }

  /** Translates a token's number in the batch to its number in this run. */
  private numberOf(batch: WriteBatch, number: number): number {
    if (number === 0) return 0
    const name = batch.tokens[number - 1] ?? ''
    return this.tokens.get(name) ?? this.tokens.set(name, this.tokens.size + 1).size
  }
}

/** The run's writes to the key with this hash, oldest first. */
export function writesIn(run: Run, hash: Buffer): readonly PlacedWrite[] {
  const reader = new ByteReader(run.data())
  const hashes = reader.raw(reader.uint() * HASH_BYTES)
  let match = hashes.indexOf(hash)
  if (match < 0) return []
  const tokens = [null, reader.json()].flat()
  const view = viewOf(hashes)
  const found: PlacedWrite[] = []
  let [version, slot, atMs, label] = [run.base, 0, run.firstMs, 0]
  for (let at = 0; match >= 0; at += HASH_BYTES) {
    const head = reader.uint()
    slot += Math.floor(head / 2)
    atMs += reader.uint()
    if (head % 2 === 1) label = reader.uint()
    version += stepOf(label, view, at)
    if (match === at && !isRows(label)) {
      const op = KIND_NAMES.get((label % IN_TRANSACTION) % AFTER_ROW) ?? 'write'
      const entry: HistoryWrite = {
        type: 'write',
        atMs,
        op,
        isTransaction: label % KINDS_END >= IN_TRANSACTION,
        token: tokens[Math.floor(label / KINDS_END)]?.toString() ?? null,
        version: op === 'touch' ? null : version,
        count: 1,
        gid: run.gid,
        slot,
      }
      found.push({ position: entry.version ?? version + 0.5, entry })
    }
    // This also skips a match that straddles two hashes.
    if (match < at + HASH_BYTES) match = hashes.indexOf(hash, at + HASH_BYTES)
  }
  return found
}

/** By how much a write of this kind or label raises the shard's version. Its hash is at `at`. */
function stepOf(kind: number, view: DataView, at: number): number {
  if (isRows(kind)) return view.getUint32(at, true)
  const code = kind % IN_TRANSACTION
  if (code >= AFTER_ROW) return 2
  return code === KIND_CODES.touch ? 0 : 1
}

function isRows(kind: number): boolean {
  return kind % IN_TRANSACTION === KIND_CODES.rows
}
