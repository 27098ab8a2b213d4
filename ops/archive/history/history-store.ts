// Stores the history of keys in one SQLite file beside the spans. Bodies are appended to `batches`
// as they arrive, and compacted into `runs` (runs.ts) once there are enough for long runs. A lookup
// reads the runs of one shard, and the bodies that are not compacted yet.

import { hash } from 'node:crypto'
import { existsSync, mkdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { DecodeError } from '../../../server/base/bytes.ts'
import type { ArchivedHistory } from '../../../server/telemetry/history/history-model.ts'
import {
  checkRecords,
  decodeBatches,
  type WriteBatch,
} from '../../../server/telemetry/history/write-batch.ts'
import { RecentMap } from '../audit/recent-map.ts'
import { attemptWrite, isDamage } from '../segment-folder.ts'
import {
  bytesOf,
  type Db,
  NewerSegment,
  openForReading,
  openSegment,
  versionOf,
} from '../segment-schema.ts'
import type { SegmentStoreOptions } from '../segment-store.ts'
import { type HistoryQuery, lookUp } from './lookup.ts'
import { isCovered, type Run, type RunBounds, runsOf } from './runs.ts'

export type HistoryUsage = { readonly bytes: number; readonly oldestMs: number | null }

type StoredRun = Run & { readonly storedMs: number }

export const NO_HISTORY: HistoryUsage = { bytes: 0, oldestMs: null }
/** The most of the archive's space that the history takes. Ordinary spans use what it leaves. */
export const HISTORY_SHARE = 0.4

const FILE = 'key-history.db'
const SUFFIXES = ['', '-wal', '-shm']
/** A lookup parses all uncompacted bodies, which these bounds keep to a few milliseconds. */
const UNCOMPACTED = { bytes: 2 * 1024 * 1024, bodies: 4_096, ms: 600_000 }
/** A compaction spares bodies this new. An archive that lacks one would copy whole runs for it. */
const SPARED_MS = 1_000

/** `storedMs` is the archive's time. All runs of one compaction share it, and are evicted together. */
const MIGRATIONS = [
  `CREATE TABLE batches (id INTEGER PRIMARY KEY, storedMs INTEGER NOT NULL, data BLOB NOT NULL) STRICT;
   CREATE TABLE runs (
     id INTEGER PRIMARY KEY, storedMs INTEGER NOT NULL, shard INTEGER NOT NULL,
     gid INTEGER NOT NULL, secretId INTEGER NOT NULL, epoch INTEGER NOT NULL,
     base INTEGER NOT NULL, last INTEGER NOT NULL,
     firstMs INTEGER NOT NULL, lastMs INTEGER NOT NULL, data BLOB NOT NULL
   ) STRICT;
   CREATE INDEX runs_by_shard ON runs (shard);
   CREATE INDEX runs_by_age ON runs (storedMs);`,
]
const BOUNDS = ['shard', 'gid', 'secretId', 'epoch', 'base', 'last', 'firstMs', 'lastMs'] as const
const INSERT_RUN = `INSERT INTO runs VALUES (NULL, ?, ${BOUNDS.map(() => '?')}, ?)`
const OLDEST_RUN = 'SELECT min(storedMs) FROM runs'
const OLDEST_BATCH = 'SELECT storedMs FROM batches ORDER BY id LIMIT 1'

export class HistoryStore {
  /** As of the last `maintain`. */
  usage = NO_HISTORY
  private readonly options: SegmentStoreOptions
  private readonly path: string
  private readonly bytesMax: number
  private readonly uncompactedBytesMax: number
  /** Null until there is something to store. */
  private db: Db | null = null
  private uncompacted = { bytes: 0, bodies: 0 }
  /** The digests of the latest bodies, which come back from the archives that have copied them. */
  private readonly digests = new RecentMap<string, true>(2 * UNCOMPACTED.bodies)

  /** The caller must hold the folder's lock, as a SegmentStore does. */
  constructor(options: SegmentStoreOptions) {
    this.options = options
    this.path = historyPath(options.folder)
    this.bytesMax = options.bytesMax * HISTORY_SHARE
    this.uncompactedBytesMax = Math.min(UNCOMPACTED.bytes, this.bytesMax / 8)
  }

  /** Stores a node's body. Throws DecodeError or DiskFull. */
  append(body: Uint8Array): void {
    for (const batch of decodeBatches(body)) checkRecords(batch)
    if (this.isCompactionDue) this.maintain()
    this.write(db => {
      db.prepare('INSERT INTO batches VALUES (NULL, ?, ?)').run(this.options.nowMs(), body)
      this.uncompacted.bytes += body.length
      this.uncompacted.bodies += 1
      this.digests.set(digestOf(body), true)
    })
  }

  /** Stores those of another archive's runs and bodies that add something. Throws DiskFull. */
  appendCopies(runs: readonly StoredRun[], bodies: readonly Buffer[]): void {
    if (runs.length > 0) this.write(db => db.transaction(() => this.insertCopies(db, runs))())
    for (const body of bodies) {
      try {
        if (!this.digests.has(digestOf(body))) this.append(body)
      } catch (error) {
        // The other archive quarantines its damaged file at its next compaction.
        if (!(error instanceof DecodeError)) throw error
      }
    }
  }

  /** Evicts and compacts as needed. Throws DiskFull. */
  maintain(): void {
    if (this.db === null && !existsSync(this.path)) return
    this.write(db => {
      this.evict(db)
      const { nowMs, ageMsMax } = this.options
      const since = numberOf(db, OLDEST_BATCH)
      const dueMs = nowMs() - Math.min(UNCOMPACTED.ms, ageMsMax)
      if (since !== null && (this.isCompactionDue || since < dueMs)) this.compact(db, since)
      const sizes = SUFFIXES.map(
        end => statSync(this.path + end, { throwIfNoEntry: false })?.size ?? 0,
      )
      this.usage = { bytes: sizes.reduce((sum, size) => sum + size), oldestMs: oldestMs(db) }
    })
  }

  close(): void {
    this.db?.close()
    this.db = null
  }

  private get isCompactionDue(): boolean {
    const { bytes, bodies } = this.uncompacted
    return bytes >= this.uncompactedBytesMax || bodies >= UNCOMPACTED.bodies
  }

  private compact(db: Db, storedMs: number): void {
    const insert = db.prepare(INSERT_RUN)
    const isRecent = `storedMs > ${this.options.nowMs() - SPARED_MS}`
    const canSpare = uncompactedIn(db, isRecent).bytes < this.uncompacted.bytes / 2
    const isDue = canSpare ? `NOT ${isRecent}` : 'TRUE'
    const runs = runsOf(bodiesIn(db, isDue).flatMap(decodeBatches))
    db.transaction(() => {
      db.exec(`DELETE FROM batches WHERE ${isDue}`)
      for (const run of runs) insert.run(storedMs, ...BOUNDS.map(name => run[name]), run.data())
    })()
    this.uncompacted = uncompactedIn(db)
  }

  private insertCopies(db: Db, runs: readonly StoredRun[]): void {
    // Not a migration, so that earlier releases still open the file.
    db.exec('CREATE INDEX IF NOT EXISTS runs_by_version ON runs (shard, last, base)')
    const insert = db.prepare(INSERT_RUN)
    const overlapping = db.prepare<[number, number, number], RunBounds>(
      `SELECT ${BOUNDS} FROM runs WHERE shard = ? AND last >= ? AND base <= ?`,
    )
    // Runs that would be evicted at once are left out, or two archives would trade them for ever.
    const oldestMs = bytesOf(db) > 0.9 * this.bytesMax ? (numberOf(db, OLDEST_RUN) ?? 0) : 0
    const sinceMs = Math.max(oldestMs, this.options.nowMs() - this.options.ageMsMax)
    const recent = Map.groupBy(runsOf(batchesIn(db)), ({ shard }) => shard)
    for (const run of runs.filter(({ storedMs }) => storedMs >= sinceMs)) {
      const own = overlapping.all(run.shard, run.base, run.last).concat(recent.get(run.shard) ?? [])
      if (!isCovered(run, own))
        insert.run(run.storedMs, ...BOUNDS.map(name => run[name]), run.data())
    }
  }

  private evict(db: Db): void {
    const expiredMs = this.options.nowMs() - this.options.ageMsMax
    for (let ms = numberOf(db, OLDEST_RUN); ms !== null; ms = numberOf(db, OLDEST_RUN)) {
      if (ms >= expiredMs && bytesOf(db) <= this.bytesMax) return
      db.prepare('DELETE FROM runs WHERE storedMs = ?').run(ms)
      db.exec('PRAGMA incremental_vacuum')
    }
  }

  /** Sets aside a file that is damaged or from a later release, and continues with an empty one. */
  private write(work: (db: Db) => void): void {
    attemptWrite(() => {
      this.closeIfDeleted()
      try {
        work(this.db ?? this.open())
      } catch (error) {
        const isNewer = error instanceof NewerSegment
        if (!(isNewer || error instanceof DecodeError || isDamage(error))) throw error
        this.close()
        const suffix = isNewer ? 'newer' : 'damaged'
        for (const file of SUFFIXES.map(end => this.path + end)) {
          if (existsSync(file)) renameSync(file, `${file}.${suffix}`)
        }
        this.options.onNote?.(
          `quarantined the key history as ${this.path}.${suffix}: ${error.message}`,
        )
        work(this.open())
      }
    })
  }

  /** SQLite would keep writing to a deleted file, which no lookup can open. */
  private closeIfDeleted(): void {
    if (this.db === null || existsSync(this.path)) return
    this.close()
    for (const end of SUFFIXES) rmSync(this.path + end, { force: true })
    mkdirSync(this.options.folder, { recursive: true, mode: 0o700 })
    this.options.onNote?.(`${this.path} was deleted: the history of keys begins again`)
  }

  private open(): Db {
    const options = { sync: this.options.sync, bytesMax: this.uncompactedBytesMax }
    const db = openSegment(this.path, { ...options, migrations: MIGRATIONS, canShrink: true })
    this.db = db
    this.uncompacted = uncompactedIn(db)
    this.digests.clear()
    for (const body of bodiesIn(db)) this.digests.set(digestOf(body), true)
    return db
  }
}

/** Looks a key up. It may run in another thread than the store, and sees one commit of the file. */
export function readHistory(
  { folder, ageMsMax }: Pick<SegmentStoreOptions, 'folder' | 'ageMsMax'>,
  query: HistoryQuery,
  isTimeUp: () => boolean,
): ArchivedHistory {
  const path = historyPath(folder)
  const retention = { oldestMs: null, ageMsMax: Math.round(ageMsMax) }
  const db = existsSync(path) ? openForReading(path) : null
  try {
    db?.exec('BEGIN')
    if (db === null || versionOf(db) === 0) return { ...lookUp([], query, isTimeUp), retention }
    const dataOf = db.prepare<[number], Buffer>('SELECT data FROM runs WHERE id = ?').pluck()
    const stored = db
      .prepare<[number], RunBounds & { id: number }>(
        `SELECT id, ${BOUNDS} FROM runs WHERE shard = ?`,
      )
      .all(query.shard)
      .map(row => ({ ...row, data: () => dataOf.get(row.id) ?? Buffer.alloc(0) }))
    const page = lookUp([...stored, ...runsOf(batchesIn(db), query.shard)], query, isTimeUp)
    return { ...page, retention: { ...retention, oldestMs: oldestMs(db) } }
  } finally {
    db?.close()
  }
}

export function historyPath(folder: string): string {
  return join(folder, FILE)
}

function batchesIn(db: Db): readonly WriteBatch[] {
  return bodiesIn(db).flatMap(decodeBatches)
}

function bodiesIn(db: Db, condition = 'TRUE'): readonly Buffer[] {
  const sql = `SELECT data FROM batches WHERE ${condition} ORDER BY id`
  return db.prepare<[], Buffer>(sql).pluck().all()
}

function uncompactedIn(db: Db, condition = 'TRUE'): { bytes: number; bodies: number } {
  return {
    bytes: numberOf(db, `SELECT sum(length(data)) FROM batches WHERE ${condition}`) ?? 0,
    bodies: numberOf(db, `SELECT count(*) FROM batches WHERE ${condition}`) ?? 0,
  }
}

function digestOf(body: Uint8Array): string {
  return hash('sha256', body, 'base64')
}

function oldestMs(db: Db): number | null {
  return numberOf(db, OLDEST_RUN) ?? numberOf(db, OLDEST_BATCH)
}

function numberOf(db: Db, sql: string): number | null {
  return db.prepare<[], number | null>(sql).pluck().get() ?? null
}
