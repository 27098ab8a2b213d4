// Writes spans into one segment (a SQLite file; see segment-schema.ts): their contents in
// compressed blocks, plus one small searchable row per span.

import type Database from 'better-sqlite3'
import {
  RETENTION_CLASSES,
  type RetentionClass,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { bytesOf, type Db, type OpenOptions, openSegment } from './segment-schema.ts'
import { BLOCK_SPANS_MAX, Block, BlockEncoder } from './span-block.ts'

/** The most distinct texts (names, outcomes) that get an id in a segment. More are likely noise. */
const TEXTS_MAX = 1_000
const TEXT_LENGTH_MAX = 64

/** A segment's span count and time range, kept in memory so that the file need not be opened. */
export type Extent = {
  readonly spans: number
  /** The range of start times, in µs; +∞ and −∞ for an empty segment. */
  readonly startMin: number
  readonly startMax: number
}

export const NO_EXTENT: Extent = {
  spans: 0,
  startMin: Number.POSITIVE_INFINITY,
  startMax: Number.NEGATIVE_INFINITY,
}

/** The combined extent of several segments. */
export function extentOf(segments: readonly Extent[]): Extent {
  return segments.reduce(
    (sum: Extent, { spans, startMin, startMax }) => ({
      spans: sum.spans + spans,
      startMin: Math.min(sum.startMin, startMin),
      startMax: Math.max(sum.startMax, startMax),
    }),
    NO_EXTENT,
  )
}

/**
 * A segment's retention class and creation time, stored in its `facts` table. Earlier releases
 * write no label, so their segments count as `unclassified`.
 */
export type SegmentLabel = { readonly class: RetentionClass; readonly createdMs: number }

const INSERT_SPAN = `INSERT INTO spans
  (id, trace, name, start, duration, gid, slot, shard, config, outcome, origin)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`
const INSERT_BLOCK =
  'INSERT INTO blocks (first, count, start_min, start_max, slowest, data) VALUES (?, ?, ?, ?, ?, ?)'

type Statement = Database.Statement<unknown[], unknown>

export class SegmentWriter {
  readonly path: string
  readonly label: SegmentLabel
  extent: Extent = NO_EXTENT
  private readonly db: Db
  private readonly encoder = new BlockEncoder()
  private readonly texts = new Map<string, number>()
  private readonly insertSpan: Statement
  private readonly insertBlock: Statement
  private readonly insertText: Statement
  private readonly idsOfTrace: Database.Statement<[number], number>
  private readonly blockOf: Database.Statement<[number], { first: number; data: Buffer }>
  private nextId = 1
  /** The time from which the `start` columns count; null until the first span is stored. */
  private baseMicros: number | null = null

  /** Pass `label` only when creating the file. */
  constructor(path: string, options: OpenOptions, label?: SegmentLabel) {
    this.path = path
    const db = openSegment(path, options)
    this.db = db
    this.insertSpan = db.prepare(INSERT_SPAN)
    this.insertBlock = db.prepare(INSERT_BLOCK)
    this.insertText = db.prepare('INSERT INTO texts VALUES (?, ?)')
    this.idsOfTrace = db.prepare<[number], number>('SELECT id FROM spans WHERE trace = ?').pluck()
    this.blockOf = db.prepare(
      'SELECT first, data FROM blocks WHERE first <= ? ORDER BY first DESC LIMIT 1',
    )
    try {
      if (label !== undefined) writeLabel(db, label)
      this.label = readLabel(db)
      this.loadState()
      if (this.baseMicros === null) this.db.transaction(() => this.numberOwnNames())()
    } catch (error) {
      db.close()
      throw error
    }
  }

  /** The file's size, without its write-ahead log. */
  get bytes(): number {
    return bytesOf(this.db)
  }

  /**
   * Appends the spans in one transaction. Once this returns, they survive a crash of the process.
   */
  append(spans: readonly OtlpSpan[]): void {
    const before = { nextId: this.nextId, base: this.baseMicros, extent: this.extent }
    const known = new Map(this.texts)
    try {
      this.db.transaction(() => this.insert(spans))()
    } catch (error) {
      this.nextId = before.nextId
      this.baseMicros = before.base
      this.extent = before.extent
      this.texts.clear()
      for (const [text, id] of known) this.texts.set(text, id)
      throw error
    }
  }

  has(traceId: string, spanId: string): boolean {
    // The spans of a large trace share blocks, and each is decoded once.
    let first = 0
    let block: Block | null = null
    for (const id of this.idsOfTrace.all(traceKey(traceId))) {
      if (block === null || id < first || id >= first + block.count) {
        const found = this.blockOf.get(id)
        if (found === undefined) continue
        first = found.first
        block = new Block(found.data)
      }
      if (block.traceId(id - first) === traceId && block.spanId(id - first) === spanId) return true
    }
    return false
  }

  /** The ids of all spans, in any order. */
  *spanIds(): Generator<string> {
    const all = this.db.prepare<[], { data: Buffer }>('SELECT data FROM blocks')
    for (const { data } of all.iterate()) {
      const block = new Block(data)
      for (let index = 0; index < block.count; index++) yield block.spanId(index)
    }
  }

  /** All spans, block by block. */
  *blocks(): Generator<readonly OtlpSpan[]> {
    const all = this.db.prepare<[], { data: Buffer }>('SELECT data FROM blocks')
    for (const { data } of all.iterate()) yield new Block(data).spans()
  }

  /** Frees the page cache, which SQLite would keep at the size of the highest load. */
  releaseCache(): void {
    this.db.pragma('shrink_memory')
  }

  /** Checkpoints and truncates the write-ahead log. Nothing is appended after this. */
  seal(): void {
    this.db.pragma('wal_checkpoint(TRUNCATE)')
  }

  close(): void {
    this.db.close()
  }

  private loadState(): void {
    const { db } = this
    const base = db.prepare<[], number>("SELECT value FROM facts WHERE key = 'base'").pluck().get()
    for (const row of db.prepare<[], { id: number; text: string }>('SELECT * FROM texts').all()) {
      this.texts.set(row.text, row.id)
    }
    if (base === undefined) return
    this.baseMicros = base
    this.nextId = (db.prepare<[], number>('SELECT max(id) FROM spans').pluck().get() ?? 0) + 1
    const found = db
      .prepare<[], { spans: number; low: number; high: number }>(
        'SELECT sum(count) AS spans, min(start_min) AS low, max(start_max) AS high FROM blocks',
      )
      .get()
    if (found === undefined) return
    const { spans, low, high } = found
    this.extent = { spans, startMin: base + low, startMax: base + high }
  }

  /**
   * Gives the nodes' span names their ids first, so that foreign names cannot exhaust TEXTS_MAX.
   */
  private numberOwnNames(): void {
    for (const name of Object.values(SPAN)) this.textId(name)
  }

  private insert(spans: readonly OtlpSpan[]): void {
    const base = this.base(spans)
    for (let from = 0; from < spans.length; from += BLOCK_SPANS_MAX) {
      const part = spans.slice(from, from + BLOCK_SPANS_MAX)
      const starts = part.map(({ startMicros }) => startMicros)
      const [low, high] = [Math.min(...starts), Math.max(...starts)]
      const data = this.encoder.encode(part)
      const times = [low - base, high - base, slowestInstance(part)]
      this.insertBlock.run(this.nextId, part.length, ...times, data)
      for (const span of part) this.insertRow(span, base)
      const { extent } = this
      this.extent = {
        spans: extent.spans + part.length,
        startMin: Math.min(extent.startMin, low),
        startMax: Math.max(extent.startMax, high),
      }
    }
  }

  private insertRow(span: OtlpSpan, base: number): void {
    let [slot, shard, config, outcome, origin] = NO_FIELDS
    let gid = span.author.gid
    const { attributes } = span
    for (let at = 0; at < attributes.length; at += 2) {
      const value = attributes[at + 1]
      switch (attributes[at]) {
        case ATTR.slot:
          slot = integerOrNull(value)
          break
        case ATTR.shard:
          shard = integerOrNull(value)
          break
        case ATTR.config:
          config = integerOrNull(value)
          break
        case ATTR.group:
          gid = integerOrNull(value) ?? gid
          break
        // A request is found under the group that owns its shard, which is 0 if there is none.
        case ATTR.decidedGroup:
        case ATTR.targetGroup:
          gid = integerOrNull(value) || gid
          break
        case ATTR.outcome:
          outcome = this.textId(value)
          break
        case ATTR.origin:
          origin = this.textId(value)
          break
      }
    }
    const name = this.textId(span.name) ?? 0
    const start = span.startMicros - base
    this.insertSpan.run(
      this.nextId,
      traceKey(span.traceId),
      name,
      start,
      span.durationMicros,
      gid,
      slot,
      shard,
      config,
      outcome,
      origin,
    )
    this.nextId += 1
  }

  private base(spans: readonly OtlpSpan[]): number {
    if (this.baseMicros !== null) return this.baseMicros
    const base = Math.floor((spans[0]?.startMicros ?? 0) / 1e6) * 1e6
    this.db.prepare("INSERT INTO facts VALUES ('base', ?)").run(base)
    this.baseMicros = base
    return base
  }

  /** Returns null for a text that gets no id, and therefore cannot be searched for. */
  private textId(text: unknown): number | null {
    if (typeof text !== 'string' || text.length > TEXT_LENGTH_MAX) return null
    const known = this.texts.get(text)
    if (known !== undefined) return known
    if (this.texts.size >= TEXTS_MAX) return null
    const id = this.texts.size + 1
    this.insertText.run(id, text)
    this.texts.set(text, id)
    return id
  }
}

function writeLabel(db: Db, label: SegmentLabel): void {
  const insert = db.prepare("INSERT INTO facts VALUES ('class', ?), ('created', ?)")
  insert.run(RETENTION_CLASSES.indexOf(label.class), Math.floor(label.createdMs))
}

function readLabel(db: Db): SegmentLabel {
  const fact = db.prepare<[string], number>('SELECT value FROM facts WHERE key = ?').pluck()
  const name = RETENTION_CLASSES[fact.get('class') ?? -1] ?? 'unclassified'
  return { class: name, createdMs: fact.get('created') ?? 0 }
}

/** The longest instance's duration in µs; 0 if there is no instance. */
function slowestInstance(spans: readonly OtlpSpan[]): number {
  let slowest = 0
  for (const { name, durationMicros } of spans) {
    if (name === SPAN.instance && durationMicros > slowest) slowest = durationMicros
  }
  return slowest
}

const NO_FIELDS: readonly (number | null)[] = [null, null, null, null, null]

/** The trace id's first 48 bits: exact as a JavaScript number, and compact in an index. */
export function traceKey(traceId: string): number {
  return Number.parseInt(traceId.slice(0, 12), 16)
}

function integerOrNull(value: unknown): number | null {
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : null
}
