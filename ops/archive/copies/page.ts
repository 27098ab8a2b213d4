// A page of the feed from which one archive copies another: rows of its key history, and blocks of
// its rare, failed and slow spans, as they are stored. The receiver drops what it already has.

import { existsSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import * as z from 'zod'
import { historyPath } from '../history/history-store.ts'
import { RESERVED_CLASSES } from '../retention.ts'
import type { Search } from '../search.ts'
import { isDamage } from '../segment-folder.ts'
import { type Db, openForReading, versionOf } from '../segment-schema.ts'

const whole = z.int().min(0)

/** Stream → the last row that was copied: its segment, its id, and the checksum of its data. */
export const feedCursor = z.record(z.string(), z.tuple([whole, whole, whole]))

/** `data` is in base64. */
const row = z.object({ data: z.string() })
const run = row.extend({
  ...{ storedMs: whole, shard: whole, gid: whole, secretId: whole, epoch: whole },
  ...{ base: z.int(), last: whole, firstMs: whole, lastMs: whole },
})

export const feedPage = z.object({
  runs: z.array(run),
  batches: z.array(row),
  blocks: z.array(row),
  cursor: feedCursor,
  hasMore: z.boolean(),
})

export type FeedCursor = z.infer<typeof feedCursor>
export type FeedPage = z.infer<typeof feedPage>
type Row = { readonly id: number; readonly data: Buffer }
type Table = { readonly db: Db; readonly name: keyof typeof BYTES_MAX; readonly segment: number }

/** What one page takes from each stream, so that it occupies neither archive's threads for long. */
const BYTES_MAX = { runs: 2 * 1024 ** 2, batches: 2 * 1024 ** 2, blocks: 256 * 1024 }
/** Counted for each row besides its data. */
const ROW_BYTES = 200

/** Reads the rows that follow the cursor, in the shape of a FeedPage. */
export function readPage(folder: string, search: Search, after: FeedCursor): object {
  const page = new PageReader(after)
  const path = historyPath(folder)
  const db = existsSync(path) ? openForReading(path) : null
  try {
    // One transaction, or a compaction could move writes from the batches to runs that were passed.
    db?.exec('BEGIN')
    if (db !== null && versionOf(db) > 0)
      for (const name of ['runs', 'batches'] as const) page.read(name, { db, name, segment: 0 })
  } finally {
    db?.close()
  }
  for (const stream of [...RESERVED_CLASSES, 'unclassified'] as const) {
    const filter = { fromMicros: 0, toMicros: Number.MAX_SAFE_INTEGER, classes: [stream] }
    const segments = search.within(filter).reverse()
    const reached = segments.findIndex(({ number }) => number === after[stream]?.[0])
    page.readAll(stream, segments.slice(Math.max(0, reached)), search)
  }
  return { ...page.rows, cursor: page.cursor, hasMore: page.hasMore }
}

class PageReader {
  readonly rows: Record<Table['name'], object[]> = { runs: [], batches: [], blocks: [] }
  readonly cursor: FeedCursor
  hasMore = false
  private readonly bytes = new Map<string, number>()

  constructor(after: FeedCursor) {
    this.cursor = { ...after }
  }

  readAll(stream: string, segments: ReturnType<Search['within']>, search: Search): void {
    for (const segment of segments) {
      try {
        const db = search.reader(segment)?.db
        if (db && !this.read(stream, { db, name: 'blocks', segment: segment.number })) return
      } catch (error) {
        // A damaged segment must not hold back the later ones.
        if (!isDamage(error)) throw error
      }
    }
  }

  /** Returns whether it reached the table's end. */
  read(stream: string, { db, name, segment }: Table): boolean {
    const from = db.prepare<[number], Row>(
      `SELECT rowid AS id, * FROM ${name} WHERE rowid >= ? ORDER BY rowid`,
    )
    const [reached, id = 0, checksum] = this.cursor[stream] ?? []
    const last = reached === segment ? from.get(id) : undefined
    // Ids are used again after a compaction, a power cut or the loss of a file.
    if (reached === segment && (last?.id !== id || crc32(last.data) !== checksum)) {
      delete this.cursor[stream]
      this.hasMore = true
      return false
    }
    for (const next of from.iterate(reached === segment ? id + 1 : 0)) {
      const bytes = this.bytes.get(stream) ?? 0
      if (bytes >= BYTES_MAX[name]) {
        this.hasMore = true
        return false
      }
      this.bytes.set(stream, bytes + next.data.length + ROW_BYTES)
      this.rows[name].push({ ...next, data: next.data.toString('base64') })
      this.cursor[stream] = [segment, next.id, crc32(next.data)]
    }
    return true
  }
}
