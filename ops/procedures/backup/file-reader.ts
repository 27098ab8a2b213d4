// Reads one backup file as a stream, decrypting it if necessary. A record is returned only after
// its frame's checksum is verified, and the cut only after the whole file is verified.

import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { isDeepStrictEqual } from 'node:util'
import { anyList, anyText } from '../../../server/base/lenient-schema.ts'
import { KEYSPACES_MAX, MESSAGE_TEXT_MAX, SHARDS_MAX } from '../../../server/base/limits.ts'
import {
  flag,
  integer,
  list,
  nullable,
  object,
  oneOf,
  optional,
  type Schema,
  text,
  uint,
} from '../../../server/base/schema.ts'
import { beginsAsBolt } from '../../../server/etcd/snapshot/format.ts'
import { collectAfter } from '../../../server/process/young-garbage.ts'
import { identitySchema } from '../../../server/shardmaster/config/identity.ts'
import { backupSchedule } from '../../../server/shardmaster/fleet/backup-schedule.ts'
import { plural } from '../../cluster-state/format.ts'
import { decompressed } from './compression.ts'
import { decrypted, payloadOf } from './encryption/decrypt.ts'
import {
  AGE_SIGNATURE,
  disclosed,
  readAgeHeader,
  type Summary,
  summaryIn,
} from './encryption/envelope.ts'
import {
  BackupError,
  CHECKSUM_BYTES,
  checksumOf,
  FIRST_LINES,
  FORMAT,
  FRAME,
  HEAD_BYTES,
  type Header,
  headOf,
  PAYLOAD_BYTES_MAX,
  SIGNATURE,
} from './frames.ts'
import { Input } from './input.ts'
import { type BackupRecord, type Cut, type Holdings, readRecords } from './records.ts'

export type Reading = {
  /** Private age keys, for encrypted files. */
  readonly identities?: readonly string[]
  /**
   * Without identities, an encrypted file gives only its header and its cut, without `times`,
   * instead of an error. The cut still comes only after every byte is verified.
   */
  readonly acceptsSummary?: boolean
  /** Called if only the clear-text summary of an encrypted file was read, not its records. */
  readonly onSummaryOnly?: () => void
  /** Called for each file that is encrypted. */
  readonly onEncrypted?: () => void
  readonly onWarning?: (text: string) => void
}

type FrameContent =
  | { readonly type: 'header'; readonly header: Header }
  | { readonly type: 'records'; readonly records: readonly BackupRecord[] }
  /** `unreadRecords` is the number of records in the file, set if only its summary was read. */
  | { readonly type: 'cut'; readonly cut: Cut; readonly unreadRecords?: number }

/** One decoded frame, with its checksum and its size in the file. */
export type FilePart = FrameContent & { readonly checksum: string; readonly bytes: number }

type Frame = { readonly kind: number; readonly payload: Buffer; readonly checksum: Buffer }

const HEADER = object<Header>({
  id: text(64),
  previous: nullable(text(2 * CHECKSUM_BYTES)),
  cluster: text(MESSAGE_TEXT_MAX),
  shards: integer(1, SHARDS_MAX),
  partitioner: oneOf('hash', 'first-byte'),
  identity: optional(identitySchema),
  restoredFrom: optional(text(MESSAGE_TEXT_MAX)),
  keepMs: optional(nullable(uint)),
  recipients: optional(anyList(anyText)),
  jobs: optional(
    anyList(object({ name: anyText, alertAfterMs: uint, schedule: optional(backupSchedule) })),
  ),
  epoch: optional(uint),
})
const shardTime = integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
const HOLDINGS = object<Holdings>({
  hasKeys: flag,
  keyspaces: optional(list(uint, KEYSPACES_MAX)),
  restoringFrom: optional(uint),
})
const CUT = object<Cut>({
  at: uint,
  config: uint,
  version: uint,
  times: list(shardTime, SHARDS_MAX),
  localAt: optional(uint),
  puts: optional(uint),
  tokensAt: optional(uint),
  holdings: optional(HOLDINGS),
  heldShards: optional(list(uint, SHARDS_MAX)),
})

const SUMMARY = object<Summary>({
  header: HEADER,
  cut: CUT,
  records: uint,
  checksum: text(2 * CHECKSUM_BYTES),
  payloadBytes: uint,
  payloadSha256: text(2 * CHECKSUM_BYTES),
})

/** The most bytes tolerated after the end of a backup, such as stray messages or tape padding. */
const TRAILING_BYTES_MAX = 1024 * 1024

/** Yields the file's header, records and cut. Throws a BackupError that begins with `name`. */
export async function* readBackup(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
  reading: Reading = {},
): AsyncGenerator<FilePart> {
  const input = new Input(chunks, name)
  try {
    const isEncrypted = (await input.peek(AGE_SIGNATURE.length)).toString() === AGE_SIGNATURE
    yield* isEncrypted ? encryptedParts(input, reading) : plainParts(input, reading)
  } finally {
    await input.close()
  }
}

async function* plainParts(input: Input, reading: Reading): AsyncGenerator<FilePart> {
  let before = await readSignature(input)
  let header: Header | null = null
  for (let start = 0; ; start = input.offset) {
    const frame = await readFrame(input, before)
    const content = decode(frame, header, reason => input.damaged(start, reason))
    const bytes = input.offset - start
    if (content.type === 'cut') await skipTrailingBytes(input, reading)
    yield { ...content, checksum: frame.checksum.toString('hex'), bytes }
    if (content.type === 'cut') return
    if (content.type === 'header') header = content.header
    before = frame.checksum
  }
}

async function* encryptedParts(input: Input, reading: Reading): AsyncGenerator<FilePart> {
  reading.onEncrypted?.()
  const ageHeader = await readAgeHeader(input)
  const summary = summaryOf(ageHeader, input)
  const { identities = [] } = reading
  if (identities.length === 0) return yield* summarizedParts(input, summary, reading)
  const plaintext = new Input(decrypted(input, ageHeader, summary, identities), input.name)
  let header: Header | null = null
  let records = 0
  let bytes = 0
  for await (const part of plainParts(plaintext, reading)) {
    if (part.type === 'header') header = part.header
    if (part.type === 'records') records += part.records.length
    if (part.type !== 'cut') {
      bytes += part.bytes
      yield part
      continue
    }
    const found = header && disclosed({ header, cut: part.cut, records, checksum: part.checksum })
    if (summary !== null && !isDeepStrictEqual({ ...summary, ...found }, summary)) {
      throw input.damaged(0, 'its summary describes another backup')
    }
    const end = input.offset
    await skipTrailingBytes(input, reading)
    yield { ...part, bytes: end - bytes }
  }
}

async function* summarizedParts(
  input: Input,
  summary: Summary | null,
  reading: Reading,
): AsyncGenerator<FilePart> {
  if (summary === null || reading.acceptsSummary !== true) {
    const how = summary === null ? ', and not by shardctl, so nothing of it is readable' : ''
    const detail = `${input.name} is encrypted${how}: give the private key with --identity FILE`
    throw new BackupError('backup-encrypted', detail)
  }
  const { header, cut, records: unreadRecords, checksum } = summary
  yield { type: 'header', header, checksum: '', bytes: input.offset }
  await finished(Readable.from(payloadOf(input, summary)).resume())
  await skipTrailingBytes(input, reading)
  reading.onSummaryOnly?.()
  yield { type: 'cut', cut, unreadRecords, checksum, bytes: summary.payloadBytes }
}

function summaryOf(ageHeader: string, input: Input): Summary | null {
  const json = summaryIn(ageHeader, input)
  try {
    return json && parse(SUMMARY, json)
  } catch {
    throw input.damaged(0, 'its summary is invalid')
  }
}

/**
 * Skips data after the end of the backup, with a warning. A second backup there is an error: after
 * `backup - >>file`, the oldest backup would otherwise be restored.
 */
async function skipTrailingBytes(input: Input, { onWarning }: Reading): Promise<void> {
  const end = input.offset
  const trailing = await input.upTo(TRAILING_BYTES_MAX + 1)
  if (trailing.length === 0) return
  const isAnother = trailing.includes(SIGNATURE) || trailing.includes(AGE_SIGNATURE)
  if (isAnother || trailing.length > TRAILING_BYTES_MAX) {
    const what = isAnother ? 'another backup was appended' : 'more than 1 MiB'
    throw input.damaged(end, `there is data after the end mark: ${what}`)
  }
  const bytes = plural(trailing.length, 'byte')
  onWarning?.(`${input.name} is a complete backup followed by ${bytes} of other data, now ignored`)
}

/** Resolves to the first line. */
async function readSignature(input: Input): Promise<Buffer> {
  const lines = Object.values(FIRST_LINES)
  const start = await input.upTo(FIRST_LINES.native.length)
  const known = lines.find(one => one.equals(start))
  if (known !== undefined) return known
  const line = start.toString('latin1')
  if ([...lines, AGE_SIGNATURE].some(one => `${one}`.startsWith(line))) throw input.truncated()
  if (!line.startsWith(SIGNATURE)) {
    throw new BackupError('not-a-backup', `${input.name} is not a backup${hintFor(line)}`)
  }
  if (line.endsWith('\r')) throw input.damaged(0, 'its line endings were converted')
  const format = Number.parseInt(line.slice(SIGNATURE.length), 10)
  if (!(format > FORMAT)) throw input.damaged(0, 'the format version is unreadable')
  throw new BackupError(
    'backup-too-new',
    `${input.name} has backup format ${format}, and this release reads only up to ${FORMAT}: use a newer shardctl`,
  )
}

function hintFor(start: string): string {
  if (beginsAsBolt(Buffer.from(start, 'latin1')))
    return ": it is etcd's snapshot, which shardctl keyspace import NAME --from reads"
  if (start.startsWith('{"key"')) return ': it looks like an export, which shardctl import reads'
  if (start.startsWith('-----BEGIN AGE')) return ': it is in ASCII armor, so pipe it through age -d'
  if (start.startsWith('\x1f\x8b')) return ': it is compressed with gzip, so unpack it first'
  if (start.startsWith('\xff\xfes\0h\0')) return ': a shell has converted it to UTF-16'
  return ''
}

async function readFrame(input: Input, before: Buffer): Promise<Frame> {
  const start = input.offset
  const head = await input.exactly(HEAD_BYTES)
  const kind = head.readUInt8(0)
  const length = head.readUInt32LE(1)
  if (length > PAYLOAD_BYTES_MAX || !head.equals(headOf(kind, length))) {
    throw input.damaged(start, 'a frame has an invalid length')
  }
  const payload = await input.exactly(length)
  const checksum = checksumOf(before, head, payload)
  if (checksum.equals(await input.exactly(CHECKSUM_BYTES))) return { kind, payload, checksum }
  throw input.damaged(start, 'a checksum does not match')
}

function decode(
  frame: Frame,
  header: Header | null,
  damaged: (reason: string) => Error,
): FrameContent {
  try {
    return contentOf(frame.kind, decompressed(frame.payload), header)
  } catch (error) {
    throw damaged(error instanceof Error ? error.message : String(error))
  }
}

function contentOf(kind: number, bytes: Buffer, header: Header | null): FrameContent {
  collectAfter(bytes.length)
  if (header === null) {
    if (kind === FRAME.header) return { type: 'header', header: parse(HEADER, bytes) }
    throw new Error('the header is missing')
  }
  if (kind === FRAME.records) return { type: 'records', records: readRecords(bytes, header.shards) }
  if (kind !== FRAME.cut) throw new Error(`an unexpected frame of kind ${kind}`)
  const cut = parse(CUT, bytes)
  if (cut.times.length === header.shards) return { type: 'cut', cut }
  throw new Error(`the cut has ${cut.times.length} of ${header.shards} shards`)
}

/** Decodes JSON with a schema, ignoring fields that a later release has added. */
function parse<T>(schema: Schema<T>, json: Buffer): T {
  const reading = { bytes: () => new Uint8Array(0), isStrict: false, further: 0 }
  return schema.decode(JSON.parse(json.toString()), reading)
}
