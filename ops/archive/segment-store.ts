// Stores spans in segments (SQLite files), with one series of segments per retention class
// (retention.ts). Spans are deduplicated by trace id and span id, so a resent batch adds nothing.
// Eviction by age or size deletes whole segment files, which is quick and frees the space at once;
// deleting rows would write as many index pages as inserting them did.

import type { RetentionClass } from '../../server/telemetry/otlp/archive-responses.ts'
import { AHEAD_MS_MAX, type OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import {
  admit,
  type Bounds,
  classOf,
  isReserved,
  RESERVED_CLASSES,
  type ReservedClass,
  SHARES,
} from './retention.ts'
import { DiskFull, isDamage, SegmentFolder } from './segment-folder.ts'
import { NewerSegment } from './segment-schema.ts'
import { type Sealed, SegmentSeries, type SegmentView } from './segment-series.ts'
import type { SegmentWriter } from './segment-writer.ts'

export { type Bounds, DiskFull, type SegmentView }

export type SegmentStoreOptions = Bounds & {
  readonly folder: string
  readonly sync: 'normal' | 'full'
  readonly nowMs: () => number
  /** The size of the archive's other files, which counts towards `bytesMax`. */
  readonly otherBytes?: () => number
  /** Receives a message for the operator's log. */
  readonly onNote?: (text: string) => void
}

/** The spans of one batch, counted by outcome. */
export type Stored = {
  readonly stored: number
  readonly duplicate: number
  /** Spans older than the retention period. */
  readonly expired: number
  /** Spans that start too far in the future. */
  readonly rejected: number
}

type FilterState = {
  readonly nowMs: number
  /** Ids of spans that are stored already, or are in `fresh`. */
  readonly known: Set<string>
  /** The new spans found so far. */
  readonly fresh: OtlpSpan[]
}

/** A segment holds 1/64 of the archive, within these limits. */
const SEGMENTS_PER_ARCHIVE = 64
const SEGMENT_BYTES_MIN = 64 * 1024
const SEGMENT_BYTES_MAX = 64 * 1024 * 1024

export class SegmentStore {
  private readonly options: SegmentStoreOptions
  private readonly folder: SegmentFolder
  private readonly series: Readonly<Record<RetentionClass, SegmentSeries>>
  private readonly allSeries: readonly SegmentSeries[]

  constructor(options: SegmentStoreOptions) {
    this.options = options
    const { folder, sync, ageMsMax, onNote = () => undefined } = options
    const share = Math.floor(options.bytesMax / SEGMENTS_PER_ARCHIVE)
    const bytesMax = Math.min(SEGMENT_BYTES_MAX, Math.max(SEGMENT_BYTES_MIN, share))
    this.folder = new SegmentFolder(folder, { sync, bytesMax }, onNote)
    const seriesOf = (name: RetentionClass): SegmentSeries =>
      new SegmentSeries(name, this.folder, ageMsMax)
    this.series = {
      rare: seriesOf('rare'),
      failed: seriesOf('failed'),
      slow: seriesOf('slow'),
      ordinary: seriesOf('ordinary'),
      overflow: seriesOf('overflow'),
      unclassified: seriesOf('unclassified'),
    }
    this.allSeries = Object.values(this.series)
    for (const number of [...this.folder.existing].reverse()) this.openExisting(number)
  }

  /**
   * Stores the new spans of several batches, in one transaction per class, and returns each batch's
   * counts. Throws DiskFull.
   */
  store(batches: readonly (readonly OtlpSpan[])[]): readonly Stored[] {
    const nowMs = this.options.nowMs()
    const all = batches.flat()
    const known = new Set(this.allSeries.flatMap(series => series.duplicates(all)).map(idOf))
    const fresh: OtlpSpan[] = []
    const counts = batches.map(spans => this.filterNew(spans, { nowMs, known, fresh }))
    for (const [name, spans] of this.classify(fresh, nowMs)) {
      this.series[name].append(spans, nowMs)
    }
    return counts
  }

  /**
   * Seals full segments and evicts those beyond the bounds. Returns whether any segment changed.
   */
  maintain(): boolean {
    const nowMs = this.options.nowMs()
    // Evict first: on a full disk a segment cannot be sealed, but it can be removed.
    const expired = this.sealed().filter(({ sealedMs }) => nowMs - sealedMs > this.options.ageMsMax)
    for (const segment of expired) this.series[segment.class].drop(segment)
    let hasChanged = expired.length > 0
    for (let segment = this.nextToEvict(); segment !== null; segment = this.nextToEvict()) {
      if (segment.class === 'unclassified') this.salvage(segment, nowMs)
      this.series[segment.class].drop(segment)
      hasChanged = true
    }
    for (const series of this.allSeries) if (series.sealIfFull(nowMs)) hasChanged = true
    return hasChanged
  }

  /** Forgets the segments whose files are gone, and returns whether there were any. */
  dropDeleted(): boolean {
    return this.allSeries.filter(series => series.dropDeleted()).length > 0
  }

  /** Frees the page caches. The system's cache refills those of a busy archive. */
  releaseCaches(): void {
    for (const series of this.allSeries) series.releaseCache()
  }

  /** All segments, in order of creation. */
  segments(): readonly SegmentView[] {
    return this.allSeries
      .flatMap(series => series.views())
      .sort((one, other) => one.number - other.number)
  }

  close(): void {
    for (const series of this.allSeries) series.close()
    this.folder.close()
  }

  /** Quarantines a file that is damaged or from a later release, so that the others still open. */
  private openExisting(number: number): void {
    let writer: SegmentWriter | null = null
    try {
      writer = this.folder.open(number)
      this.series[writer.label.class].adopt(number, writer, this.options.nowMs())
    } catch (error) {
      if (!(error instanceof NewerSegment) && !isDamage(error)) throw error
      writer?.close()
      this.folder.quarantine(number, error)
    }
  }

  /** Adds the new spans to `fresh`, and counts the others by reason. */
  private filterNew(spans: readonly OtlpSpan[], { nowMs, known, fresh }: FilterState): Stored {
    const oldest = (nowMs - this.options.ageMsMax) * 1000
    const newest = (nowMs + AHEAD_MS_MAX) * 1000
    let [stored, duplicate, expired, rejected] = [0, 0, 0, 0]
    for (const span of spans) {
      const id = idOf(span)
      if (span.startMicros + span.durationMicros < oldest) expired += 1
      else if (span.startMicros > newest) rejected += 1
      else if (known.has(id)) duplicate += 1
      else {
        known.add(id)
        fresh.push(span)
        stored += 1
      }
    }
    return { stored, duplicate, expired, rejected }
  }

  /** Groups spans by the class that will store them, rare ones first. */
  private classify(
    spans: readonly OtlpSpan[],
    nowMs: number,
  ): ReadonlyMap<RetentionClass, readonly OtlpSpan[]> {
    const byClass: Record<ReservedClass | 'ordinary', OtlpSpan[]> = {
      rare: [],
      failed: [],
      slow: [],
      ordinary: [],
    }
    for (const span of spans) byClass[classOf(span)].push(span)
    const { bytesMax, ageMsMax } = this.options
    const parts = new Map<RetentionClass, readonly OtlpSpan[]>()
    let overflow: readonly OtlpSpan[] = []
    for (const name of RESERVED_CLASSES) {
      if (byClass[name].length === 0) continue
      const usage = this.series[name].usage()
      const split = admit(name, byClass[name], { bytesMax, ageMsMax, nowMs, usage })
      if (split.admitted.length > 0) parts.set(name, split.admitted)
      overflow = overflow.concat(split.overflow)
    }
    if (overflow.length > 0) parts.set('overflow', overflow)
    if (byClass.ordinary.length > 0) parts.set('ordinary', byClass.ordinary)
    return parts
  }

  private sealed(): readonly Sealed[] {
    return this.allSeries.flatMap(series => series.sealed)
  }

  /**
   * Returns the segment to evict next for lack of space, or null if there is none. A reserved class
   * loses a segment only if it exceeds its share, which happens after `bytesMax` was lowered.
   */
  private nextToEvict(): Sealed | null {
    const { bytesMax, otherBytes } = this.options
    if (bytesIn(this.segments()) + (otherBytes?.() ?? 0) <= bytesMax) return null
    for (const name of RESERVED_CLASSES) {
      const { sealed } = this.series[name]
      if (bytesIn(sealed) > bytesMax * SHARES[name]) return sealed[0] ?? null
    }
    const candidates = this.sealed().filter(segment => !isReserved(segment.class))
    return candidates.sort((one, other) => one.startMax - other.startMax)[0] ?? null
  }

  /**
   * Before an `unclassified` segment is evicted, copies its rare, failed and slow spans into their
   * own classes. Earlier releases wrote such segments, which mix all classes.
   */
  private salvage(segment: Sealed, nowMs: number): void {
    try {
      for (const block of this.series.unclassified.blocksOf(segment)) {
        const notable = block.filter(span => classOf(span) !== 'ordinary')
        // Skip spans that are already copied: a crash may have interrupted an earlier attempt.
        const copied = new Set(
          RESERVED_CLASSES.flatMap(name => this.series[name].duplicates(notable)),
        )
        const wanted = notable.filter(span => !copied.has(span))
        for (const [name, spans] of this.classify(wanted, nowMs)) {
          if (isReserved(name)) this.series[name].append(spans, nowMs)
        }
      }
    } catch (error) {
      if (!(error instanceof DiskFull) && !isDamage(error)) throw error
      this.folder.note(`evicting ${segment.path} with its rare spans: ${error.message}`)
    }
  }
}

function idOf({ traceId, spanId }: OtlpSpan): string {
  return traceId + spanId
}

function bytesIn(segments: readonly SegmentView[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}
