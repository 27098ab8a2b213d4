// The schema of a segment: one SQLite file with the spans of a few hours. The schema version is
// SQLite's `user_version`. Opening a file migrates it from an older version; a file of a newer
// version is left untouched.

import Database from 'better-sqlite3'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'

export type Db = Database.Database

/** The names of nearly all spans. Every segment gives them the first text ids, in this order. */
export const COMMON_NAMES = [SPAN.instance, SPAN.request, SPAN.accept] as const

/**
 * Migration n turns version n into n + 1. Never change a released migration: append a new one.
 *
 * - facts: segment metadata, such as the base time and the retention class.
 * - texts: ids for span names, outcomes and origins.
 * - blocks: the spans' contents (span-block.ts). `first` is the id of the block's first span.
 * - spans: the searchable columns. `start` is in µs after the base time, `trace` is the first 48
 *   bits of the trace id, and `name > 3` selects the spans whose name is not in COMMON_NAMES.
 */
export const MIGRATIONS: readonly string[] = [
  `CREATE TABLE facts (key TEXT PRIMARY KEY, value INTEGER NOT NULL) STRICT, WITHOUT ROWID;
   CREATE TABLE texts (id INTEGER PRIMARY KEY, text TEXT NOT NULL UNIQUE) STRICT;
   ${COMMON_NAMES.map((name, at) => `INSERT INTO texts VALUES (${at + 1}, '${name}');`).join(' ')}
   CREATE TABLE blocks (
     first INTEGER PRIMARY KEY, count INTEGER NOT NULL,
     start_min INTEGER NOT NULL, start_max INTEGER NOT NULL, data BLOB NOT NULL
   ) STRICT;
   CREATE INDEX blocks_by_time ON blocks (start_max);
   CREATE TABLE spans (
     id INTEGER PRIMARY KEY, trace INTEGER NOT NULL, name INTEGER NOT NULL,
     start INTEGER NOT NULL, duration INTEGER NOT NULL, gid INTEGER, slot INTEGER,
     shard INTEGER, config INTEGER, outcome INTEGER, origin INTEGER
   ) STRICT;
   CREATE INDEX spans_by_trace ON spans (trace);
   CREATE INDEX spans_by_slot ON spans (gid, slot) WHERE slot IS NOT NULL;
   CREATE INDEX spans_by_duration ON spans (name, duration);
   CREATE INDEX rare_spans_by_shard ON spans (shard, config) WHERE shard IS NOT NULL AND name > 3;
   CREATE INDEX rare_spans_by_start ON spans (name, start) WHERE name > 3;`,
  // Nine in ten spans are instances, and every batch would rewrite pages all over an index of their
  // durations. Each block records its slowest instance instead. Older blocks get the maximum, so
  // they are searched first.
  `ALTER TABLE blocks ADD COLUMN slowest INTEGER NOT NULL DEFAULT ${Number.MAX_SAFE_INTEGER};
   CREATE INDEX blocks_by_slowest ON blocks (slowest);
   DROP INDEX spans_by_duration;
   CREATE INDEX spans_by_duration ON spans (name, duration) WHERE name > 1;`,
]

export const SCHEMA_VERSION = MIGRATIONS.length

/** The file was written by a later release, and has not been modified. */
export class NewerSegment extends Error {
  override readonly name = 'NewerSegment'
}

export type OpenOptions = {
  /**
   * `full` syncs each batch to disk. `normal` syncs only occasionally: kill -9 loses nothing, but a
   * power cut loses the last seconds.
   */
  readonly sync: 'normal' | 'full'
  /** The size at which the segment is sealed, which means that it accepts no more spans. */
  readonly bytesMax: number
  /** Whether the pages of deleted rows can be returned to the file system. */
  readonly canShrink?: boolean
  readonly migrations?: readonly string[]
}

const PAGE_BYTES = 4096
/**
 * The most pages that SQLite's write-ahead log holds before a checkpoint, which limits how much a
 * restart must read. Below this cap, the log is checkpointed at half the segment's size: seldom
 * enough that a hot page is written back once, and often enough to bound the total size.
 */
const CHECKPOINT_PAGES_MAX = 4_000
const CACHE_KIB = 32 * 1024

/** Opens a segment for writing, creating or migrating it as needed. */
export function openSegment(path: string, options: OpenOptions): Db {
  const db = new Database(path)
  try {
    db.pragma(`page_size = ${PAGE_BYTES}`)
    if (options.canShrink) {
      db.pragma('auto_vacuum = INCREMENTAL')
      db.pragma(`journal_size_limit = ${Math.floor(options.bytesMax)}`)
    }
    db.pragma('journal_mode = WAL')
    db.pragma(`synchronous = ${options.sync.toUpperCase()}`)
    const half = Math.floor(options.bytesMax / PAGE_BYTES / 2)
    db.pragma(`wal_autocheckpoint = ${Math.min(CHECKPOINT_PAGES_MAX, half)}`)
    db.pragma(`cache_size = -${CACHE_KIB}`)
    migrate(db, options.migrations ?? MIGRATIONS)
  } catch (error) {
    db.close()
    throw error
  }
  return db
}

/** Locks an empty file until the process ends, even by a crash. Throws SQLITE_BUSY if locked. */
export function lockFolder(path: string): Db {
  const db = new Database(path, { timeout: 0 })
  try {
    db.exec('BEGIN EXCLUSIVE')
  } catch (error) {
    db.close()
    throw error
  }
  return db
}

/**
 * Opens a segment read-only. Many are open at once, so each gets a small cache and relies on memory
 * mapping.
 */
export function openForReading(path: string): Db {
  const db = new Database(path, { readonly: true, fileMustExist: true })
  db.pragma('cache_size = -512')
  db.pragma(`mmap_size = ${256 * 1024 * 1024}`)
  return db
}

/**
 * Applies the missing migrations. Each is one transaction, so a crash leaves a complete version.
 */
function migrate(db: Db, migrations: readonly string[]): void {
  const version = versionOf(db)
  if (version > migrations.length) {
    throw new NewerSegment(
      `${db.name} has version ${version}, this release supports ${migrations.length}`,
    )
  }
  for (let next = version; next < migrations.length; next++) {
    db.transaction(() => {
      db.exec(migrations[next] ?? '')
      db.pragma(`user_version = ${next + 1}`)
    })()
  }
}

/** The size that the file will have after a checkpoint. */
export function bytesOf(db: Db): number {
  return Number(db.pragma('page_count', { simple: true })) * PAGE_BYTES
}

export function versionOf(db: Db): number {
  return Number(db.pragma('user_version', { simple: true }))
}
