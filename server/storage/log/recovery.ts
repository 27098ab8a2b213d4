// Reads the log back after a shutdown, crash or power cut. Records form a chain: each carries a
// *link*, which is its sequence number and its predecessor's checksum. The records of the last disk
// write may have reached the disk partly and in any order. All earlier writes are complete, because
// a write starts only after the previous sync has returned. So what follows an invalid record
// decides its meaning:
//   - The next segment continues the chain exactly: an earlier recovery truncated the log here.
//   - Nothing, or only records of the same write: a torn, unacknowledged tail. It is truncated.
//   - A record of a later write: the invalid record was durable. Truncating would forget
//     promises and votes, so the log is rejected.

import { atOnce, type Sliced } from '../../base/sliced.ts'
import { inTurns } from '../in-turns.ts'
import { isOutOfRoom, type WalFiles } from './files.ts'
import {
  type Checking,
  type Link,
  RECORD_HEADER_BYTES,
  readRecordAt,
  readSegmentHeader,
  SEGMENT_HEADER_BYTES,
  SEQUENCE_AT,
  segmentName,
  segmentNumber,
  WalDamageError,
  type WalRecord,
} from './segment.ts'

/** A segment that takes no more records. `slotMax` is the highest slot among them. */
export type SealedSegment = {
  readonly number: number
  readonly slotMax: number
  readonly bytes: number
}

export type Recovered = {
  /** The payloads of all valid records in order, as views on the segments' buffers. */
  readonly payloads: Buffer[]
  readonly sealed: readonly SealedSegment[]
  /** The numbers of segments that were prepared but hold no record. */
  readonly empty: readonly number[]
  /** The link that the next record must carry. */
  readonly link: Link
}

const FIRST_LINK: Link = { sequence: 1, previous: 0 }
/** The size of one read. */
const READ_BYTES = 128 * 1024
/** The bytes that are verified or searched in one turn of the event loop. */
const SLICE_BYTES = 512 * 1024
const ZEROS = Buffer.alloc(4096)

/** Reads all segments and truncates torn tails. Throws WalDamageError before changing anything. */
export async function recover(files: WalFiles): Promise<Recovered> {
  const segments = await loadSegments(files)
  const { walked, link } = await inTurns(examineInSlices(segments))
  const sealed = walked.map((found, index) => seal(files, segments[index], found))
  return {
    payloads: walked.flatMap(found => found.records.map(record => record.payload)),
    sealed: await Promise.all(sealed),
    empty: segments.slice(walked.length).map(segment => segment.number),
    link,
  }
}

/** The payloads that `recover` would find, without changing any file. */
export async function readPayloads(files: WalFiles): Promise<readonly Buffer[]> {
  const { walked } = examine(await loadSegments(files))
  return walked.flatMap(({ records }) => records.map(({ payload }) => payload))
}

/** A segment's content, with its header parsed. */
export type LoadedSegment = {
  readonly number: number
  /** The seed and function that verify the segment's checksums. */
  readonly checking: Checking
  readonly bytes: Buffer
}

/** The records of one segment that continue the chain, and the offset after the last. */
export type Walked = { readonly records: readonly WalRecord[]; readonly end: number }

/**
 * Verifies the chain of records without I/O. Returns the records of each non-empty segment, and the
 * link of the next record. Throws WalDamageError.
 */
export function examine(segments: readonly LoadedSegment[]): Examined {
  return atOnce(examineInSlices(segments))
}

type Examined = { readonly walked: readonly Walked[]; readonly link: Link }

function* examineInSlices(segments: readonly LoadedSegment[]): Sliced<Examined> {
  const walked: Walked[] = []
  let link: Link | null = segments[0] === undefined || segments[0].number === 1 ? FIRST_LINK : null
  for (const segment of segments) {
    const found: Walked = yield* walk(segment, link)
    if (found.records.length === 0) break
    walked.push(found)
    link = linkAfter(found.records)
  }
  if (link === null) throw new WalDamageError(`${at(segments, 0)}: its first record is damaged`)
  yield* refuseMisplacedFirst(segments[0], walked[0])
  yield* refuseLaterRecords(segments, walked, link)
  return { walked, link }
}

async function loadSegments(files: WalFiles): Promise<readonly LoadedSegment[]> {
  const numbers = segmentNumbers(files.list())
  const segments: LoadedSegment[] = []
  for (const number of numbers) {
    const bytes = await load(files, segmentName(number))
    segments.push({ number, bytes, checking: readSegmentHeader(bytes, number) })
  }
  return segments
}

/** The sorted segment numbers among these file names. Throws if there is a gap. */
export function segmentNumbers(names: readonly string[]): readonly number[] {
  const numbers = names
    .map(segmentNumber)
    .filter(number => number !== null)
    .sort((left, right) => left - right)
  numbers.forEach((number, index) => {
    const before = numbers[index - 1] ?? number - 1
    if (number !== before + 1) {
      throw new WalDamageError(`log segment ${segmentName(before + 1)} is missing`)
    }
  })
  return numbers
}

/**
 * Reads a whole segment. Only non-zero pieces are copied into the buffer, because its untouched
 * pages take no memory.
 */
async function load(files: WalFiles, name: string): Promise<Buffer> {
  const fd = files.open(name, 'existing')
  try {
    const bytes = Buffer.alloc(files.size(fd))
    const piece = Buffer.allocUnsafe(Math.min(READ_BYTES, bytes.length))
    const zeros = Buffer.alloc(piece.length)
    for (let done = 0; done < bytes.length;) {
      const wanted = piece.subarray(0, Math.min(piece.length, bytes.length - done))
      const count = await files.read(fd, wanted, done)
      if (count === 0) throw new WalDamageError(`log segment ${name}: ends before its size`)
      const isZero = piece.compare(zeros, 0, count, 0, count) === 0
      if (!isZero) piece.copy(bytes, done, 0, count)
      done += count
    }
    return bytes
  } finally {
    files.close(fd)
  }
}

/**
 * The records that continue `link` from the segment's start. A null link accepts any first record.
 */
function* walk(segment: LoadedSegment, link: Link | null): Sliced<Walked> {
  const records: WalRecord[] = []
  let expected = link
  let end = SEGMENT_HEADER_BYTES
  for (;;) {
    const record = readRecordAt(segment.bytes, end, segment.checking)
    if (record === null || (expected !== null && !follows(record, expected))) break
    records.push(record)
    expected = { sequence: record.sequence + 1, previous: record.crc }
    if (record.end >= sliceEnd(end)) yield
    end = record.end
  }
  return { records, end }
}

function sliceEnd(offset: number): number {
  return offset - (offset % SLICE_BYTES) + SLICE_BYTES
}

function follows(record: WalRecord, link: Link): boolean {
  return record.sequence === link.sequence && record.previous === link.previous
}

function linkAfter(records: readonly WalRecord[]): Link | null {
  const last = records.at(-1)
  return last === undefined ? null : { sequence: last.sequence + 1, previous: last.crc }
}

/**
 * Throws if a misdirected disk write has overwritten the start of the oldest segment. Once older
 * segments are deleted, no link says which record comes first, so a stray copy of a later record
 * would pass, and the next segment could even continue it. Such a copy is exposed by the original
 * records that follow it in the file with equal or lower sequence numbers.
 */
function* refuseMisplacedFirst(
  segment: LoadedSegment | undefined,
  found: Walked | undefined,
): Sliced<void> {
  const first = found?.records[0]
  if (segment === undefined || found === undefined || first === undefined) return
  const upToFirst = {
    min: Math.max(1, first.sequence - recordsMax([segment])),
    max: first.sequence,
  }
  const [hidden] = yield* scan(segment, found.end, upToFirst)
  if (hidden === undefined) return
  throw new WalDamageError(
    `${at([segment], 0)}: it begins with record ${first.sequence}, but record ` +
      `${hidden.sequence} follows: its first record is damaged. Restore the data directory, ` +
      'or start this replica with an empty one.',
  )
}

/**
 * Throws if the invalid record `link.sequence` was once durable, as a record of a later write
 * proves.
 */
function* refuseLaterRecords(
  segments: readonly LoadedSegment[],
  walked: readonly Walked[],
  link: Link,
): Sliced<void> {
  const lastIndex = Math.max(0, walked.length - 1)
  const later = { min: link.sequence, max: link.sequence + recordsMax(segments) }
  for (const [index, segment] of segments.slice(lastIndex).entries()) {
    const from = index === 0 ? walked[lastIndex]?.end : undefined
    for (const record of yield* scan(segment, from ?? SEGMENT_HEADER_BYTES, later)) {
      const isSameWrite = record.sequence > link.sequence && record.batchStart <= link.sequence
      if (isSameWrite) continue
      throw new WalDamageError(
        `${at(segments, lastIndex)}: record ${link.sequence} is damaged or missing, but record ` +
          `${record.sequence}, written after it was durable, is there. Not a torn tail: the log ` +
          'is left as it is. Restore the data directory, or start this replica with an empty one.',
      )
    }
  }
}

type Sequences = { readonly min: number; readonly max: number }

/** Finds every valid record after offset `from` with a wanted sequence number, at any alignment. */
function* scan(
  { bytes, checking }: LoadedSegment,
  from: number,
  wanted: Sequences,
): Sliced<readonly WalRecord[]> {
  const records: WalRecord[] = []
  for (let at = from; at < bytes.length;) {
    const end = sliceEnd(at)
    const candidate = nextCandidate(bytes, at, wanted)
    const record = candidate === null ? null : readRecordAt(bytes, candidate, checking)
    if (record !== null) records.push(record)
    at = record?.end ?? (candidate === null ? end : candidate + 1)
    if (at >= end && at < bytes.length) yield
  }
  return records
}

/**
 * The next offset at which a record could begin, judging only by its sequence number field; null
 * if there is none in this slice.
 *
 * The filter avoids a checksum at every byte of a recycled segment, which would take ten seconds.
 * Blocks of zeros are skipped, since no record has the sequence number 0.
 */
function nextCandidate(bytes: Buffer, from: number, { min, max }: Sequences): number | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const last = Math.min(view.byteLength - RECORD_HEADER_BYTES, sliceEnd(from) - 1)
  for (let at = from; at <= last; at++) {
    if (at % ZEROS.length === 0 && isZero(bytes, at)) {
      at += ZEROS.length - RECORD_HEADER_BYTES // the next record's header may begin in this block
      continue
    }
    const offset = at + SEQUENCE_AT
    const sequence = view.getUint32(offset, true) + view.getUint32(offset + 4, true) * 2 ** 32
    if (sequence >= min && sequence <= max) return at
  }
  return null
}

/** Whether a block of zeros begins at `from`. */
function isZero(bytes: Buffer, from: number): boolean {
  const to = from + ZEROS.length
  return to <= bytes.length && bytes.compare(ZEROS, 0, ZEROS.length, from, to) === 0
}

/** An upper bound on the number of records in these segments. */
function recordsMax(segments: readonly LoadedSegment[]): number {
  const bytes = segments.reduce((sum, segment) => sum + segment.bytes.length, 0)
  return Math.ceil(bytes / RECORD_HEADER_BYTES)
}

/** Truncates the segment after its last record, removing torn, zero and stale bytes. */
async function seal(
  files: WalFiles,
  segment: LoadedSegment | undefined,
  found: Walked,
): Promise<SealedSegment> {
  if (segment === undefined) throw new Error('a walked segment was loaded')
  if (found.end < segment.bytes.length) {
    const fd = files.open(segmentName(segment.number), 'existing')
    try {
      files.truncate(fd, found.end)
      await files.sync(fd)
    } catch (error) {
      // The links make truncation unnecessary for safety, and a full disk must not prevent a start.
      if (!isOutOfRoom(error)) throw error
    } finally {
      files.close(fd)
    }
  }
  const slotMax = found.records.reduce((max, record) => Math.max(max, record.slot), 0)
  return { number: segment.number, slotMax, bytes: found.end }
}

function at(segments: readonly LoadedSegment[], index: number): string {
  const segment = segments[index]
  return `log segment ${segment === undefined ? '(none)' : segmentName(segment.number)}`
}
