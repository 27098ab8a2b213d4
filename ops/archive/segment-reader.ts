// Read-only queries on one segment: a SQLite file of spans, described in segment-schema.ts. The
// writer thread may be appending to the file meanwhile.

import type Database from 'better-sqlite3'
import {
  LOOKUP_SPANS_MAX,
  type RetentionClass,
} from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { COMMON_NAMES, type Db, openForReading } from './segment-schema.ts'
import { traceKey } from './segment-writer.ts'
import { Block } from './span-block.ts'

/** Selects spans; an undefined field matches any span. Times are in µs since 1970, inclusive. */
export type Filter = {
  readonly fromMicros: number
  readonly toMicros: number
  readonly classes?: readonly RetentionClass[] | undefined
  readonly names?: readonly string[] | undefined
  readonly gid?: number | undefined
  readonly shard?: number | undefined
  /** Like `shard`, but spans that name no single shard match too. */
  readonly possibleShard?: number | undefined
  readonly config?: number | undefined
  readonly outcome?: string | undefined
  readonly origin?: string | undefined
  readonly minMicros?: number | undefined
}

/** A span's location, and the values that lists are sorted by. */
export type SpanPosition = {
  readonly segment: number
  readonly id: number
  readonly startMicros: number
  readonly durationMicros: number
}

/** Orders by start, then segment and id: a total order, so pages never repeat or skip a span. */
export function newerFirst(one: SpanPosition, other: SpanPosition): number {
  return other.startMicros - one.startMicros || laterFirst(one, other)
}

export function slowerFirst(one: SpanPosition, other: SpanPosition): number {
  return other.durationMicros - one.durationMicros || laterFirst(one, other)
}

function laterFirst(one: SpanPosition, other: SpanPosition): number {
  return other.segment - one.segment || other.id - one.id
}

/** The columns of all statements in this file. A row has only those that its statement selects. */
type Row = {
  readonly id?: number
  readonly start?: number
  readonly duration?: number
  readonly first?: number
  readonly count?: number
  readonly high?: number
  readonly slowest?: number
  readonly data?: Buffer
  readonly value?: number | null
}
type Condition = { readonly text: string; readonly values: readonly number[] }

/** The text id of the instance span's name, the same in every segment (COMMON_NAMES). */
const INSTANCE = 1
const ALL_IDS = [0, Number.MAX_SAFE_INTEGER]
const BLOCKS_CACHED = 24
/** After this many blocks, one scan over all rows is faster than continuing block by block. */
const BLOCKS_WALKED_MAX = 128

export class SegmentReader {
  readonly number: number
  readonly db: Db
  /** Cached by SQL text. Query values must be bound parameters, or the cache would grow forever. */
  private readonly statements = new Map<string, Database.Statement<(number | string)[], Row>>()
  private readonly blocks = new Map<number, Block>()
  private readonly texts = new Map<string, number>()
  private baseMicros: number | null = null

  constructor(number: number, path: string) {
    this.number = number
    this.db = openForReading(path)
  }

  close(): void {
    this.db.close()
  }

  ofTrace(traceId: string): readonly OtlpSpan[] {
    const ids = this.ids('SELECT id FROM spans WHERE trace = ?', [traceKey(traceId)])
    return ids.map(id => this.span(id)).filter(span => span.traceId === traceId)
  }

  ofSlot(gid: number, slot: number): readonly OtlpSpan[] {
    const ids = this.ids('SELECT id FROM spans WHERE gid = ? AND slot = ?', [gid, slot])
    return ids.map(id => this.span(id))
  }

  /**
   * Finds a shard's spans in one configuration, such as both sides of a handoff. `name` must not be
   * one of COMMON_NAMES, which the index omits.
   */
  ofShard(name: string, config: number, shard: number): readonly OtlpSpan[] {
    const rare = COMMON_NAMES.length
    const text = `SELECT id FROM spans WHERE shard = ? AND config = ? AND name > ${rare} AND name = ?`
    const ids = this.ids(text, [shard, config, this.textId(name) ?? 0])
    return ids.map(id => this.span(id))
  }

  span(id: number): OtlpSpan {
    const first = this.one('SELECT max(first) AS value FROM blocks WHERE first <= ?', [id]) ?? 0
    return this.block(first).span(id - first)
  }

  /** Returns the ids of matching spans in storage order, starting after `afterId`. */
  scan(
    filter: Filter,
    query: { afterId: number | null; isReverse: boolean; limit: number },
  ): readonly number[] {
    const condition = this.condition(filter, null)
    if (condition === null) return []
    const { afterId, isReverse, limit } = query
    const text = `SELECT id FROM spans NOT INDEXED WHERE id ${isReverse ? '<' : '>'} ?
      AND ${condition.text} ORDER BY id ${isReverse ? 'DESC' : 'ASC'} LIMIT ?`
    const bound = afterId ?? (isReverse ? Number.MAX_SAFE_INTEGER : 0)
    return this.all(text, [bound, ...condition.values, limit]).map(({ id = 0 }) => id)
  }

  /** Up to `limit` matching spans, newest first, continuing from the cursor `before`. */
  newest(
    filter: Filter,
    query: { before: SpanPosition | null; limit: number },
  ): readonly SpanPosition[] {
    const condition = this.condition(filter, query.before)
    if (condition === null) return []
    // Drop the names that this segment lacks. If none of the rest is common, an index can be used.
    const numbers = (filter.names ?? []).flatMap(name => this.textId(name) ?? [])
    const isRare = numbers.length > 0 && numbers.every(number => number > COMMON_NAMES.length)
    // Read in one transaction, so that concurrent appends do not change the list of blocks.
    const view = this.db.transaction(() => this.newestByBlock(filter, condition, query))
    if (!isRare) return view()
    const text = `SELECT id, start, duration FROM spans WHERE ${condition.text}
      AND name > ${COMMON_NAMES.length} ORDER BY start DESC, id DESC LIMIT ?`
    return this.positions(text, [...condition.values, query.limit])
  }

  /** The slowest spans of each name, queried per name because the index is on (name, duration). */
  slowest(
    filter: Filter,
    query: { before: SpanPosition | null; limit: number },
  ): readonly SpanPosition[] {
    const condition = this.condition({ ...filter, names: undefined }, null)
    if (condition === null) return []
    const bound = beforeCondition(query.before, this.number, 'duration')
    const names =
      filter.names?.flatMap(name => this.textId(name) ?? []) ?? this.namesInUse().slice(0, 64)
    const values = [...condition.values, ...bound.values]
    return names.flatMap(name => {
      if (name === INSTANCE) {
        const text = `${condition.text} AND ${bound.text}`
        return this.db.transaction(() => this.slowestByBlock({ text, values }, query.limit))()
      }
      const text = `SELECT id, start, duration FROM spans INDEXED BY spans_by_duration
        WHERE name = ? AND name > ${INSTANCE} AND ${condition.text} AND ${bound.text}
        ORDER BY duration DESC, id DESC LIMIT ?`
      return this.positions(text, [name, ...values, query.limit])
    })
  }

  /**
   * Finds the slowest Paxos instances. They have no duration index, so this walks the blocks, the
   * one with the slowest instance first, until no block can improve the result.
   */
  private slowestByBlock(condition: Condition, limit: number): readonly SpanPosition[] {
    const found: SpanPosition[] = []
    const text = `SELECT id, start, duration FROM spans
      WHERE id >= ? AND id < ? AND name = ${INSTANCE} AND duration >= ? AND ${condition.text}`
    const blocks = this.all(
      'SELECT first, count, slowest FROM blocks ORDER BY slowest DESC, first DESC LIMIT ?',
      [BLOCKS_WALKED_MAX],
    )
    for (const { first = 0, count = 0, slowest = 0 } of blocks) {
      const least = found[limit - 1]?.durationMicros ?? 0
      if (slowest < least) return found
      found.push(...this.positions(text, [first, first + count, least, ...condition.values]))
      found.sort(slowerFirst)
      found.length = Math.min(found.length, limit)
    }
    if (blocks.length < BLOCKS_WALKED_MAX) return found
    const least = found[limit - 1]?.durationMicros ?? 0
    const values = [...ALL_IDS, least, ...condition.values, limit]
    return this.positions(`${text} ORDER BY duration DESC, id DESC LIMIT ?`, values)
  }

  /**
   * Finds the newest matches without an index. Blocks are stored nearly in time order, so this
   * walks them from the newest until no block can hold a newer match.
   */
  private newestByBlock(
    filter: Filter,
    condition: Condition,
    query: { before: SpanPosition | null; limit: number },
  ): readonly SpanPosition[] {
    const base = this.base() ?? 0
    const top = Math.min(filter.toMicros, query.before?.startMicros ?? filter.toMicros) - base
    const found: SpanPosition[] = []
    const text = `SELECT id, start, duration FROM spans
      WHERE id >= ? AND id < ? AND ${condition.text}`
    const blocks = this.all(
      `SELECT first, count, start_max AS high FROM blocks
       WHERE start_max >= ? AND start_min <= ? ORDER BY start_max DESC, first DESC LIMIT ?`,
      [filter.fromMicros - base, top, BLOCKS_WALKED_MAX],
    )
    for (const block of blocks) {
      const { first = 0, count = 0, high = 0 } = block
      if (found.length >= query.limit && isBelow(found, query.limit, base + high)) return found
      found.push(...this.positions(text, [first, first + count, ...condition.values]))
      found.sort(newerFirst)
      found.length = Math.min(found.length, query.limit)
    }
    if (blocks.length < BLOCKS_WALKED_MAX) return found
    const values = [...ALL_IDS, ...condition.values, query.limit]
    return this.positions(`${text} ORDER BY start DESC, id DESC LIMIT ?`, values)
  }

  /** The filter as SQL; null if no span in this segment can match. */
  private condition(filter: Filter, before: SpanPosition | null): Condition | null {
    const base = this.base()
    if (base === null) return null
    const parts: Condition[] = [
      { text: 'start BETWEEN ? AND ?', values: [filter.fromMicros - base, filter.toMicros - base] },
      beforeCondition(before, this.number, 'start', base),
    ]
    for (const column of ['gid', 'shard', 'config'] as const) {
      const value = filter[column]
      if (value !== undefined) parts.push({ text: `${column} = ?`, values: [value] })
    }
    if (filter.possibleShard !== undefined) {
      parts.push({ text: '(shard = ? OR shard IS NULL)', values: [filter.possibleShard] })
    }
    if (filter.minMicros !== undefined) {
      parts.push({ text: 'duration >= ?', values: [filter.minMicros] })
    }
    for (const column of ['outcome', 'origin'] as const) {
      const text = filter[column]
      if (text === undefined) continue
      const number = this.textId(text)
      if (number === null) return null
      parts.push({ text: `${column} = ?`, values: [number] })
    }
    if (filter.names !== undefined) {
      const names = filter.names.flatMap(name => this.textId(name) ?? [])
      if (names.length === 0) return null
      parts.push({ text: `name IN (${names.map(() => '?').join(', ')})`, values: names })
    }
    return {
      text: parts.map(part => part.text).join(' AND '),
      values: parts.flatMap(part => part.values),
    }
  }

  private namesInUse(): readonly number[] {
    const found: number[] = []
    for (;;) {
      const next = this.one('SELECT min(name) AS value FROM spans WHERE name > ?', [
        found.at(-1) ?? -1,
      ])
      if (next === null) return found
      found.push(next)
    }
  }

  private positions(text: string, values: readonly number[]): readonly SpanPosition[] {
    const base = this.base() ?? 0
    return this.all(text, values).map(({ id = 0, start = 0, duration = 0 }) => ({
      segment: this.number,
      id,
      startMicros: base + start,
      durationMicros: duration,
    }))
  }

  private block(first: number): Block {
    const known = this.blocks.get(first)
    if (known !== undefined) return known
    const [row] = this.all('SELECT data FROM blocks WHERE first = ?', [first])
    const block = new Block(row?.data ?? Buffer.alloc(1))
    const [oldest] = this.blocks.keys()
    if (this.blocks.size >= BLOCKS_CACHED && oldest !== undefined) this.blocks.delete(oldest)
    this.blocks.set(first, block)
    return block
  }

  /** The segment's base time, from which its `start` columns count; null while it is empty. */
  private base(): number | null {
    this.baseMicros ??= this.one("SELECT value FROM facts WHERE key = 'base'", [])
    return this.baseMicros
  }

  /**
   * Looks up the id of a span name, outcome or origin. Misses are not cached, because the writer
   * may add the text later.
   */
  private textId(text: string): number | null {
    const known = this.texts.get(text)
    if (known !== undefined) return known
    const found = this.one('SELECT id AS value FROM texts WHERE text = ?', [text])
    if (found !== null) this.texts.set(text, found)
    return found
  }

  private ids(text: string, values: readonly number[]): readonly number[] {
    const rows = this.all(`${text} LIMIT ?`, [...values, LOOKUP_SPANS_MAX])
    return rows.map(({ id = 0 }) => id)
  }

  private one(text: string, values: readonly (number | string)[]): number | null {
    return this.all(text, values)[0]?.value ?? null
  }

  private all(text: string, values: readonly (number | string)[]): readonly Row[] {
    let statement = this.statements.get(text)
    if (statement === undefined) {
      statement = this.db.prepare<(number | string)[], Row>(text)
      this.statements.set(text, statement)
    }
    return statement.all(...values)
  }
}

function isBelow(found: readonly SpanPosition[], limit: number, micros: number): boolean {
  return (found[limit - 1]?.startMicros ?? Number.NEGATIVE_INFINITY) > micros
}

/** Selects the rows that follow the cursor in descending order of `column`, segment and id. */
function beforeCondition(
  before: SpanPosition | null,
  segment: number,
  column: 'start' | 'duration',
  base = 0,
): Condition {
  if (before === null) return { text: '1', values: [] }
  const bound = column === 'start' ? before.startMicros - base : before.durationMicros
  if (segment < before.segment) return { text: `${column} <= ?`, values: [bound] }
  if (segment > before.segment) return { text: `${column} < ?`, values: [bound] }
  return {
    text: `(${column} < ? OR (${column} = ? AND id < ?))`,
    values: [bound, bound, before.id],
  }
}
