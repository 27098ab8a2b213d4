// Writes spans into one plain SQLite file that needs no Shardglass code to read
// (docs/on-call/trace-archive.md). An attribute that has a column is moved there; all others stay
// in a JSON object.

import Database from 'better-sqlite3'
import type { ArchivedSpan, Attributes } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT } from '../../server/telemetry/otlp/span-model.ts'

/**
 * The version of the file's format, stored as SQLite's `user_version`. Adding tables or columns
 * does not raise it.
 */
const EXPORT_VERSION = 1

type Column = readonly [name: string, attribute: string, type: 'number' | 'string' | 'boolean']
type Cell = string | number | null

const SPAN_COLUMNS: readonly Column[] = [
  ['slot', ATTR.slot, 'number'],
  ['ballot', ATTR.ballot, 'string'],
  ['origin', ATTR.origin, 'string'],
  ['quorum', ATTR.quorum, 'number'],
  ['commands', ATTR.commands, 'number'],
  ['shard', ATTR.shard, 'number'],
  ['config', ATTR.config, 'number'],
  ['from_gid', ATTR.from, 'number'],
  ['to_gid', ATTR.to, 'number'],
  ['op', ATTR.op, 'string'],
  ['outcome', ATTR.outcome, 'string'],
]
const EVENT_COLUMNS: readonly Column[] = [
  ['acceptor', ATTR.acceptor, 'number'],
  ['durable_us', ATTR.durable, 'number'],
  ['answered_us', ATTR.answered, 'number'],
  ['made_quorum', ATTR.isQuorum, 'boolean'],
]

const TABLES = `
CREATE TABLE spans (
  id INTEGER PRIMARY KEY,
  trace_id TEXT NOT NULL, span_id TEXT NOT NULL, parent_span_id TEXT,
  name TEXT NOT NULL, kind TEXT NOT NULL,
  started_at TEXT NOT NULL, start_us INTEGER NOT NULL, duration_us INTEGER NOT NULL,
  service TEXT NOT NULL, node TEXT NOT NULL, gid INTEGER, replica INTEGER,
  status TEXT NOT NULL, status_message TEXT, acceptors TEXT,
  ${definitions(SPAN_COLUMNS)},
  UNIQUE (trace_id, span_id)
);
CREATE TABLE events (
  span INTEGER NOT NULL REFERENCES spans, name TEXT NOT NULL, after_us INTEGER NOT NULL,
  ${definitions(EVENT_COLUMNS)}
);
CREATE TABLE links (span INTEGER NOT NULL REFERENCES spans, trace_id TEXT NOT NULL, span_id TEXT NOT NULL);
CREATE TABLE info (name TEXT NOT NULL, value TEXT NOT NULL);`

const INDEXES = `
CREATE INDEX spans_by_name ON spans (name, start_us);
CREATE INDEX spans_by_slot ON spans (gid, slot);
CREATE INDEX events_by_span ON events (span);
CREATE INDEX links_by_span ON links (span);`

export class ExportFile {
  /** The number of spans written so far, not counting duplicates. */
  count = 0
  private readonly db: Database.Database
  private readonly inserts = new Map<string, Database.Statement<[readonly Cell[]]>>()

  /** `path` must be a new temporary file, because it is incomplete until `finish` returns. */
  constructor(path: string) {
    this.db = new Database(path)
    this.db.pragma('synchronous = OFF')
    this.db.pragma(`user_version = ${EXPORT_VERSION}`)
    // Write the whole file in one transaction. It may be of any size: new pages need no journal,
    // and SQLite writes them out whenever its cache is full.
    this.db.exec(`BEGIN; ${TABLES}`)
  }

  add(span: ArchivedSpan): void {
    const id = this.count + 1
    const isNew = this.insert('spans', [
      ...[id, span.traceId, span.spanId, span.parentSpanId, span.name, span.kind],
      ...[sqliteTime(span.startMicros), span.startMicros, span.durationMicros],
      ...[span.service, span.node, span.gid, span.replica],
      ...[span.status, span.statusMessage, acceptorsOf(span)],
      ...cells(SPAN_COLUMNS, span.attributes),
    ])
    if (!isNew) return
    this.count = id
    for (const { name, atMicros, attributes } of span.events) {
      this.insert('events', [
        id,
        name,
        atMicros - span.startMicros,
        ...cells(EVENT_COLUMNS, attributes),
      ])
    }
    for (const { traceId, spanId } of span.links) this.insert('links', [id, traceId, spanId])
  }

  note(name: string, value: string): void {
    this.insert('info', [name, value])
  }

  finish(): void {
    this.db.exec(`${INDEXES} COMMIT`)
  }

  close(): void {
    this.db.close()
  }

  private insert(table: string, row: readonly Cell[]): boolean {
    let statement = this.inserts.get(table)
    if (statement === undefined) {
      const values = row.map(() => '?').join(', ')
      statement = this.db.prepare<[readonly Cell[]]>(
        `INSERT INTO ${table} VALUES (${values}) ON CONFLICT DO NOTHING`,
      )
      this.inserts.set(table, statement)
    }
    return statement.run(row).changes > 0
  }
}

function definitions(columns: readonly Column[]): string {
  const own = columns.map(([name, , type]) => `${name} ${type === 'string' ? 'TEXT' : 'INTEGER'}`)
  return [...own, 'attributes TEXT NOT NULL'].join(',\n  ')
}

/**
 * Returns one cell per column, followed by a JSON object with the attributes that have no column.
 */
function cells(columns: readonly Column[], attributes: Attributes): readonly Cell[] {
  const rest = new Map(Object.entries(attributes))
  const own = columns.map(([, attribute, type]) => {
    const value = rest.get(attribute)
    if (typeof value !== type) return null
    rest.delete(attribute)
    return typeof value === 'string' ? value : Number(value)
  })
  return [...own, JSON.stringify(Object.fromEntries(rest))]
}

/** Replica ids in the order in which their acceptances arrived: `1,0,2`. */
function acceptorsOf({ events, attributes }: ArchivedSpan): string | null {
  const accepted = events.filter(({ name }) => name === EVENT.accepted)
  return (
    accepted
      .flatMap(event => event.attributes[ATTR.acceptor] ?? attributes[ATTR.acceptor] ?? [])
      .join(',') || null
  )
}

/** Formats a time in UTC, as SQLite's date functions expect it. */
function sqliteTime(micros: number): string {
  return new Date(micros / 1000).toISOString().replace('T', ' ').slice(0, -1)
}
