// The segments (SQLite files of spans) of one retention class; see retention.ts. At most one is
// active and receives new spans. Once large or old enough, it is sealed and never changes again.

import { existsSync } from 'node:fs'
import type { RetentionClass } from '../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { isReserved, type Usage } from './retention.ts'
import { attemptWrite, isDamage, type SegmentFolder } from './segment-folder.ts'
import type { Extent, SegmentWriter } from './segment-writer.ts'
import { SpanIdFilter } from './span-id-filter.ts'

/** What readers need to know of a segment. */
export type SegmentView = Extent & {
  readonly number: number
  readonly path: string
  readonly bytes: number
  readonly class: RetentionClass
  /** The segment still accepts spans, so its extent may grow. */
  readonly isActive: boolean
}

export type Sealed = SegmentView & { readonly createdMs: number; readonly sealedMs: number }

type Active = {
  readonly number: number
  readonly writer: SegmentWriter
  /** The segment's span ids, so that most duplicate checks need no SQLite query. */
  readonly spanIds: SpanIdFilter
}

/**
 * How many segments a retention period is divided into. With 7 days, a segment covers up to 6
 * hours, or a day in a reserved class. The counts are low because a lookup by id opens every
 * segment.
 */
const SEGMENTS_PER_PERIOD = 28
const RESERVED_SEGMENTS_PER_PERIOD = 7
/** The most sealed segments that are kept open (as `probes`) for duplicate checks. */
const PROBES_MAX = 4

export class SegmentSeries {
  sealed: readonly Sealed[] = []
  private readonly name: RetentionClass
  private readonly folder: SegmentFolder
  private readonly activeMsMax: number
  private active: Active | null = null
  private readonly probes = new Map<number, SegmentWriter>()
  /** Damaged sealed segments. Duplicate checks skip them, but they stay readable until evicted. */
  private readonly damaged = new Set<number>()

  constructor(name: RetentionClass, folder: SegmentFolder, ageMsMax: number) {
    this.name = name
    this.folder = folder
    this.activeMsMax =
      ageMsMax / (isReserved(name) ? RESERVED_SEGMENTS_PER_PERIOD : SEGMENTS_PER_PERIOD)
  }

  /**
   * Takes over an existing segment at startup. Pass the segments newest first, because only the
   * newest may stay active.
   */
  adopt(number: number, writer: SegmentWriter, nowMs: number): void {
    const isNewest = this.active === null && this.sealed.length === 0
    if (isNewest && this.name !== 'unclassified' && !this.isFull(writer, nowMs)) {
      const spanIds = new SpanIdFilter(this.folder.options.bytesMax, writer.spanIds())
      this.active = { number, writer, spanIds }
      return
    }
    writer.close()
    // Also consider the newest span's time, because a copied directory may have wrong file times.
    const sealedMs = Math.max(this.folder.modifiedMs(number), writer.extent.startMax / 1000)
    this.sealed = [this.asSealed(number, writer, sealedMs), ...this.sealed]
  }

  /** Appends in one transaction, or throws DiskFull. A damaged active segment is replaced. */
  append(spans: readonly OtlpSpan[], nowMs: number): void {
    attemptWrite(() => {
      try {
        this.write(spans, nowMs)
      } catch (error) {
        if (!isDamage(error)) throw error
        this.abandon(error)
        this.write(spans, nowMs)
      }
    })
  }

  /** Returns those of `spans` that are already stored. Each segment is opened at most once. */
  duplicates(spans: readonly OtlpSpan[]): readonly OtlpSpan[] {
    const found = spans.filter(
      span => this.active?.spanIds.mayHave(span.spanId) && this.activeHas(span),
    )
    for (const segment of this.sealed) {
      for (const span of spans) {
        // A duplicate has the same start time, so only segments that cover that time can hold it.
        if (span.startMicros > segment.startMax || span.startMicros < segment.startMin) continue
        if (!this.damaged.has(segment.number) && this.sealedHas(segment, span)) found.push(span)
      }
    }
    return found
  }

  /**
   * Seals the active segment if it is large or old enough, and returns whether it did. Throws
   * DiskFull.
   */
  sealIfFull(nowMs: number): boolean {
    if (this.active === null || !this.isFull(this.active.writer, nowMs)) return false
    const { number, writer } = this.active
    attemptWrite(() => writer.seal())
    writer.close()
    this.active = null
    this.sealed = [...this.sealed, this.asSealed(number, writer, nowMs)]
    return true
  }

  drop({ number }: SegmentView): void {
    this.closeProbe(number)
    this.damaged.delete(number)
    this.sealed = this.sealed.filter(other => other.number !== number)
    this.folder.remove(number)
  }

  /**
   * Forgets the segments whose files were deleted by hand, and returns whether there were any.
   * SQLite would keep writing to a deleted file, and its space would not be freed.
   */
  dropDeleted(): boolean {
    const deleted = this.views().filter(({ path }) => !existsSync(path))
    for (const segment of deleted) {
      if (segment.isActive) {
        this.active?.writer.close()
        this.active = null
      }
      this.drop(segment)
      this.folder.note(`${segment.path} was deleted: its spans are lost`)
    }
    return deleted.length > 0
  }

  /** The spans of a sealed segment, block by block. */
  blocksOf(segment: Sealed): Iterable<readonly OtlpSpan[]> {
    return this.probe(segment).blocks()
  }

  views(): readonly SegmentView[] {
    const { active, sealed } = this
    return active === null ? sealed : [...sealed, this.view(active.number, active.writer)]
  }

  /** The space used by each segment, oldest first, without the temporary write-ahead log. */
  usage(): readonly Usage[] {
    if (this.active === null) return this.sealed
    const { label, bytes } = this.active.writer
    return [...this.sealed, { createdMs: label.createdMs, bytes }]
  }

  releaseCache(): void {
    this.active?.writer.releaseCache()
  }

  close(): void {
    for (const writer of [this.active?.writer, ...this.probes.values()]) writer?.close()
    this.active = null
  }

  private write(spans: readonly OtlpSpan[], createdMs: number): void {
    this.active ??= {
      ...this.folder.create({ class: this.name, createdMs }),
      spanIds: new SpanIdFilter(this.folder.options.bytesMax),
    }
    this.active.writer.append(spans)
    for (const { spanId } of spans) this.active.spanIds.add(spanId)
  }

  private abandon(error: Error): void {
    const { active } = this
    if (active === null) return
    active.writer.close()
    this.active = null
    this.folder.quarantine(active.number, error)
  }

  private activeHas({ traceId, spanId }: OtlpSpan): boolean {
    try {
      return this.active?.writer.has(traceId, spanId) === true
    } catch (error) {
      if (!isDamage(error)) throw error
      this.abandon(error)
      return false
    }
  }

  /**
   * Whether a sealed segment has the span. A damaged segment counts as not having it: storing a
   * duplicate is better than crashing on every resend.
   */
  private sealedHas(segment: Sealed, { traceId, spanId }: OtlpSpan): boolean {
    try {
      return this.probe(segment).has(traceId, spanId)
    } catch (error) {
      if (!isDamage(error)) throw error
      this.closeProbe(segment.number)
      this.damaged.add(segment.number)
      const effect = 'spans sent again may be stored twice'
      this.folder.note(`${segment.path} is damaged, ${effect}: ${error.message}`)
      return false
    }
  }

  private probe({ number }: Sealed): SegmentWriter {
    const known = this.probes.get(number)
    if (known !== undefined) return known
    const [oldest] = this.probes.keys()
    if (this.probes.size >= PROBES_MAX && oldest !== undefined) this.closeProbe(oldest)
    const writer = attemptWrite(() => this.folder.open(number))
    this.probes.set(number, writer)
    return writer
  }

  private closeProbe(number: number): void {
    this.probes.get(number)?.close()
    this.probes.delete(number)
  }

  private isFull(writer: SegmentWriter, nowMs: number): boolean {
    if (writer.extent.spans === 0) return false
    const isOld = nowMs - writer.label.createdMs >= this.activeMsMax
    return isOld || writer.bytes >= this.folder.options.bytesMax
  }

  private view(number: number, { extent, path }: SegmentWriter): SegmentView {
    const bytes = this.folder.bytes(number)
    return { ...extent, number, path, bytes, class: this.name, isActive: true }
  }

  private asSealed(number: number, writer: SegmentWriter, sealedMs: number): Sealed {
    const { createdMs } = writer.label
    return { ...this.view(number, writer), isActive: false, createdMs, sealedMs }
  }
}
