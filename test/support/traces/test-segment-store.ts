// An archive's storage and search in this thread, in a temporary folder, on a clock that the test sets.

import { createHash } from 'node:crypto'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseCursor } from '../../../ops/archive/cursor.ts'
import { retentionOf } from '../../../ops/archive/retention.ts'
import { scan } from '../../../ops/archive/scan.ts'
import { Search } from '../../../ops/archive/search.ts'
import { SegmentStore } from '../../../ops/archive/segment-store.ts'
import type { OtlpSpan } from '../../../server/telemetry/otlp/otlp-span.ts'
import { type SpanKind, storedSpans } from './stored-spans.ts'

export const DAY_MS = 86_400_000
export const ANY_TIME = { fromMicros: 0, toMicros: Number.MAX_SAFE_INTEGER }

/** With 1.5 KB that do not compress: fewer spans fill the archive. */
function padded(span: OtlpSpan): OtlpSpan {
  const noise = createHash('shake256', { outputLength: 1_500 }).update(span.spanId).digest('base64')
  return { ...span, attributes: [...span.attributes, 'padding', noise] }
}

export class TestSegmentStore {
  readonly folder = mkdtempSync(join(tmpdir(), 'shelf-'))
  readonly notes: string[] = []
  /** Starts at the real time, because a restart reads the files' modification times. */
  nowMs = Date.now()
  bytesMax = 2 * 1024 ** 2
  shelf: SegmentStore
  private readonly searcher = new Search()

  /** Also restarts it. */
  open(): this {
    this.close()
    const { folder, bytesMax } = this
    this.shelf = new SegmentStore({
      ...{ folder, bytesMax, sync: 'normal', ageMsMax: 7 * DAY_MS },
      nowMs: () => this.nowMs,
      onNote: text => this.notes.push(text),
    })
    return this
  }

  store(spans: readonly OtlpSpan[]) {
    const [counts] = this.shelf.store([spans])
    this.shelf.maintain()
    return counts
  }

  /** Stores spans of these kinds until new segments add up to `times` the archive's size. */
  flood(kinds: readonly SpanKind[], times: number): void {
    const before = this.shelf.segments().at(-1)?.number ?? 0
    const written = new Map<number, number>()
    while ([...written.values()].reduce((sum, bytes) => sum + bytes, 0) < times * this.bytesMax) {
      this.nowMs += 1_000
      this.store(
        kinds.flatMap(kind =>
          kind === 'ordinary'
            ? storedSpans(kind, this.nowMs, 150).map(padded)
            : storedSpans(kind, this.nowMs, 1_500),
        ),
      )
      for (const { number, bytes, isActive } of this.shelf.segments()) {
        if (!isActive && number > before) written.set(number, bytes)
      }
    }
  }

  get search(): Search {
    this.searcher.update(this.shelf.segments())
    return this.searcher
  }

  has({ traceId, spanId }: Pick<OtlpSpan, 'traceId' | 'spanId'>): boolean {
    return this.search.ofTrace(traceId).some(span => span.spanId === spanId)
  }

  /** All pages of a scan. */
  scan(filter = {}, { limit = 1_000, isReverse = false, isTimeUp = () => false } = {}) {
    const pages = []
    do {
      const after = parseCursor(pages.at(-1)?.next ?? '')
      pages.push(
        scan(
          this.search,
          { filter: { ...ANY_TIME, ...filter }, limit, isReverse, after },
          isTimeUp,
        ),
      )
    } while (pages.at(-1).next !== null)
    return { spans: pages.flatMap(page => page.spans), gaps: pages.flatMap(page => page.gaps) }
  }

  get retention() {
    return Object.fromEntries(retentionOf(this.shelf.segments()).map(row => [row.class, row]))
  }

  get diskBytes(): number {
    const { folder } = this
    return readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0)
  }

  close(): void {
    this.searcher.close()
    this.shelf?.close()
  }

  remove(): void {
    this.close()
    rmSync(this.folder, { recursive: true, force: true })
  }
}
