// An append-only series of JSON lines in segment files, bounded by age and size. A damaged line is
// skipped without affecting the others. While the disk refuses writes, lines wait in memory.
//
// A file is named KIND-v1-TIME.jsonl, and covers at most SEGMENT_MS from TIME. All times are ms
// since 1970. Readers skip unknown members, and files of other versions.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdir, open, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type * as z from 'zod'
import { isCode } from '../../server/credentials/secrets.ts'

export const RETENTION_MS = 7 * 86_400_000

const SEGMENT_MS = 3 * 3_600_000
/** A segment is full at `bytesMax` divided by this number. */
const SEGMENTS = 64
const PENDING_BYTES_MAX = 4 * 2 ** 20

export type JournalOptions<T> = {
  readonly folder: string
  /** The prefix of the segment files' names, including the format version. */
  readonly name: string
  readonly schema: z.ZodType<T>
  readonly bytesMax: number
  /** Whether each write is fsynced, which can slow down nodes that use the same disk. */
  readonly isSynced?: boolean
}

type Segment = { readonly startedAt: number; bytes: number }
type Line = { readonly at: number; readonly text: string; readonly isLate: boolean }

export class Journal<T> {
  /** Why the last write failed; null after a successful write. */
  problem: string | null = null
  private readonly options: JournalOptions<T>
  /** The segment files, oldest first. */
  private readonly segments: Segment[]
  private pending: Line[] = []
  private pendingBytes = 0
  private writing: Promise<void> = Promise.resolve()
  /** Whether the file may end in a partial line, so that the next write must start a new line. */
  private mayBeTorn = true

  constructor(options: JournalOptions<T>) {
    this.options = options
    this.segments = this.listSegments()
  }

  get bytes(): number {
    return this.segments.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get oldestAt(): number | null {
    return this.segments[0]?.startedAt ?? null
  }

  /** The start time of the newest segment; null if there is none. */
  get newestAt(): number | null {
    return this.segments.at(-1)?.startedAt ?? null
  }

  /**
   * Buffers a record for the next `flush`. A full buffer drops new records, which preserves the
   * start of an incident. `isLate` says that the record's segment may hold later ones.
   */
  append(at: number, record: T, isLate = false): void {
    if (this.pendingBytes >= PENDING_BYTES_MAX) return
    const text = `${JSON.stringify(record)}\n`
    this.pending.push({ at: Math.floor(at), text, isLate })
    this.pendingBytes += text.length
  }

  /** Deletes old segments and writes the buffered records. Never rejects; errors set `problem`. */
  flush(now: number): Promise<void> {
    this.writing = this.writing.then(async () => {
      try {
        await this.prune(now)
        await this.write()
        this.problem = null
      } catch (error) {
        this.mayBeTorn = true
        this.problem = causeOf(error)
      }
    })
    return this.writing
  }

  /** Synchronously reads all segments that reach beyond `from`; used at startup. */
  load(from: number): readonly T[] {
    return this.overlapping(from, Number.POSITIVE_INFINITY).flatMap(segment => {
      try {
        return this.parse(readFileSync(this.pathOf(segment), 'utf8'))
      } catch (error) {
        this.problem = causeOf(error)
        return []
      }
    })
  }

  /**
   * Yields the records of each segment that overlaps the range, including records outside the
   * range. A segment that was deleted meanwhile counts as empty.
   */
  async *read(from: number, to: number): AsyncIterable<readonly T[]> {
    for (const segment of this.overlapping(from, to)) yield await this.readSegment(segment)
  }

  /** The newest segment that starts before `time`. `next` is its start, or 0 if it is the oldest. */
  async segmentBefore(time: number): Promise<{ records: readonly T[]; next: number }> {
    const index = this.segments.findLastIndex(({ startedAt }) => startedAt < time)
    const segment = this.segments[index]
    if (segment === undefined) return { records: [], next: 0 }
    return { records: await this.readSegment(segment), next: index === 0 ? 0 : segment.startedAt }
  }

  private async readSegment(segment: Segment): Promise<readonly T[]> {
    const text = await readFile(this.pathOf(segment), 'utf8').catch(error => {
      if (!isCode(error, 'ENOENT')) this.problem = causeOf(error)
      return ''
    })
    return this.parse(text)
  }

  private overlapping(from: number, to: number): readonly Segment[] {
    return this.segments
      .filter(({ startedAt }) => startedAt <= to && startedAt + SEGMENT_MS >= from)
      .filter((_, index, all) => (all[index + 1]?.startedAt ?? from) >= from)
  }

  private parse(text: string): readonly T[] {
    return text.split('\n').flatMap(line => {
      try {
        return line === '' ? [] : [this.options.schema.parse(JSON.parse(line))]
      } catch {
        return [] // torn by a crash, or damaged
      }
    })
  }

  private async write(): Promise<void> {
    for (let [first] = this.pending; first !== undefined; [first] = this.pending) {
      const segment = this.segmentFor(first)
      const nextAt = this.segments[this.segments.indexOf(segment) + 1]?.startedAt ?? Infinity
      const end = this.pending.findIndex(({ at }) => !covers(segment, at) || at >= nextAt)
      const lines = this.pending.slice(0, end < 0 ? undefined : end)
      const text = lines.map(line => line.text).join('')
      await this.appendTo(segment, text)
      this.pending = this.pending.slice(lines.length)
      this.pendingBytes -= text.length
    }
  }

  private async appendTo(segment: Segment, text: string): Promise<void> {
    if (this.mayBeTorn) await mkdir(this.options.folder, { recursive: true, mode: 0o700 })
    const file = await open(this.pathOf(segment), 'a', 0o600)
    try {
      segment.bytes = (await file.stat()).size
      const bytes = Buffer.from(this.mayBeTorn && segment.bytes > 0 ? `\n${text}` : text)
      await file.appendFile(bytes)
      if (this.options.isSynced === true) await file.datasync()
      segment.bytes += bytes.length
      this.mayBeTorn = false
    } catch (error) {
      // Undo a partial append, or the retry would duplicate the lines that were written.
      await file.truncate(segment.bytes).catch(() => undefined)
      throw error
    } finally {
      await file.close()
    }
  }

  /** Finds or starts the segment for `at`. If the clock was set back, it may not be the last. */
  private segmentFor({ at, isLate }: Line): Segment {
    const index = this.segments.findLastIndex(({ startedAt }) => startedAt <= at)
    const known = this.segments[index]
    if (known !== undefined && covers(known, at)) {
      // A new segment would hide the later records of this one from `overlapping`.
      if (isLate) return known
      if (known.bytes < this.options.bytesMax / SEGMENTS || known.startedAt === at) return known
    }
    const segment = { startedAt: at, bytes: 0 }
    this.segments.splice(index + 1, 0, segment)
    return segment
  }

  private async prune(now: number): Promise<void> {
    for (let [oldest] = this.segments; oldest !== undefined; [oldest] = this.segments) {
      const isExpired = oldest.startedAt + SEGMENT_MS < now - RETENTION_MS
      if (!isExpired && this.bytes + this.pendingBytes < this.options.bytesMax) return
      // Forget it first, so that a file that cannot be deleted fails one flush and not all.
      this.segments.shift()
      await rm(this.pathOf(oldest), { force: true })
    }
  }

  private listSegments(): Segment[] {
    const { folder, name } = this.options
    const pattern = new RegExp(`^${name}-(\\d{1,15})\\.jsonl$`)
    try {
      return readdirSync(folder)
        .flatMap(file => {
          const time = pattern.exec(file)?.[1]
          if (time === undefined) return []
          return { startedAt: Number(time), bytes: statSync(join(folder, file)).size }
        })
        .sort((one, other) => one.startedAt - other.startedAt)
    } catch (error) {
      if (!isCode(error, 'ENOENT')) this.problem = causeOf(error)
      return []
    }
  }

  private pathOf({ startedAt }: Segment): string {
    return join(this.options.folder, `${this.options.name}-${startedAt}.jsonl`)
  }
}

function covers({ startedAt }: Segment, at: number): boolean {
  return at >= startedAt && at < startedAt + SEGMENT_MS
}

export function isDiskFull(error: unknown): boolean {
  return isCode(error, 'ENOSPC') || isCode(error, 'EDQUOT')
}

function causeOf(error: unknown): string {
  if (isDiskFull(error)) return 'the disk is full'
  return error instanceof Error ? error.message : String(error)
}
