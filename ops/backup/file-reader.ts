// Reads one backup file as a stream. No record is returned before its frame's checksum is verified, and no cut unless
// the file ends right after it.

import { brotliDecompressSync } from 'node:zlib'
import { MESSAGE_TEXT_MAX, SHARDS_MAX } from '../../server/base/limits.ts'
import {
  integer,
  list,
  nullable,
  object,
  oneOf,
  type Schema,
  text,
  uint,
} from '../../server/base/schema.ts'
import {
  BackupError,
  CHECKSUM_BYTES,
  checksumOf,
  FIRST_LINE,
  FORMAT,
  FRAME,
  HEAD_BYTES,
  type Header,
  headOf,
  PAYLOAD_BYTES_MAX,
  SIGNATURE,
} from './frames.ts'
import { type BackupRecord, type Cut, readRecords } from './records.ts'

type Content =
  | { readonly type: 'header'; readonly header: Header }
  | { readonly type: 'records'; readonly records: readonly BackupRecord[] }
  | { readonly type: 'cut'; readonly cut: Cut }

/** `bytes`: of the file that this part took. */
export type FilePart = Content & { readonly checksum: string; readonly bytes: number }

type Frame = { readonly kind: number; readonly payload: Buffer; readonly checksum: Buffer }

const HEADER = object<Header>({
  id: text(64),
  previous: nullable(text(2 * CHECKSUM_BYTES)),
  cluster: text(MESSAGE_TEXT_MAX),
  shards: integer(1, SHARDS_MAX),
  partitioner: oneOf('hash', 'first-byte'),
})
const shardTime = integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
const CUT = object<Cut>({
  at: uint,
  config: uint,
  version: uint,
  times: list(shardTime, SHARDS_MAX),
})

/** Throws a BackupError that begins with `name`. */
export async function* readBackup(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<FilePart> {
  const input = new Input(chunks, name)
  try {
    await readSignature(input)
    let before: Buffer = FIRST_LINE
    let header: Header | null = null
    for (let start = 0; ; start = input.offset) {
      const frame = await readFrame(input, before)
      const content = decode(frame, header, reason => input.damaged(start, reason))
      const end = input.offset
      if (content.type === 'cut' && (await input.upTo(1)).length > 0) {
        throw input.damaged(end, 'there is data after the end mark')
      }
      yield { ...content, checksum: frame.checksum.toString('hex'), bytes: end - start }
      if (content.type === 'cut') return
      if (content.type === 'header') header = content.header
      before = frame.checksum
    }
  } finally {
    await input.close()
  }
}

async function readSignature(input: Input): Promise<void> {
  const start = await input.upTo(FIRST_LINE.length)
  if (start.equals(FIRST_LINE)) return
  if (start.equals(FIRST_LINE.subarray(0, start.length))) throw input.truncated()
  const line = start.toString('latin1')
  if (!line.startsWith(SIGNATURE)) {
    throw new BackupError('not-a-backup', `${input.name} is not a backup${hintFor(line)}`)
  }
  if (line.endsWith('\r')) throw input.damaged(0, 'its line endings were converted')
  const format = Number.parseInt(line.slice(SIGNATURE.length), 10)
  if (!(format > FORMAT)) throw input.damaged(0, 'the format version is unreadable')
  throw new BackupError(
    'backup-too-new',
    `${input.name} has backup format ${format}, and this release reads only ${FORMAT}: use a newer shardctl`,
  )
}

function hintFor(start: string): string {
  if (start.startsWith('{"key"')) return ': it looks like an export, which shardctl import reads'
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

function decode(frame: Frame, header: Header | null, damaged: (reason: string) => Error): Content {
  try {
    const options = { chunkSize: 64 * 1024, maxOutputLength: PAYLOAD_BYTES_MAX }
    return contentOf(frame.kind, brotliDecompressSync(frame.payload, options), header)
  } catch (error) {
    throw damaged(error instanceof Error ? error.message : String(error))
  }
}

function contentOf(kind: number, bytes: Buffer, header: Header | null): Content {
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

/** Skips the fields that a later release has added. */
function parse<T>(schema: Schema<T>, json: Buffer): T {
  const reading = { bytes: () => new Uint8Array(0), isStrict: false, further: 0 }
  return schema.decode(JSON.parse(json.toString()), reading)
}

/** Chunks of any size, read in the sizes that the format needs. */
class Input {
  readonly name: string
  offset = 0
  private readonly chunks: AsyncIterator<Uint8Array>
  private rest: Uint8Array = new Uint8Array(0)

  constructor(chunks: AsyncIterable<Uint8Array>, name: string) {
    this.chunks = chunks[Symbol.asyncIterator]()
    this.name = name
  }

  /** Shorter only at the end of the input. */
  async upTo(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = []
    const end = this.offset + length
    while (this.offset < end) {
      if (this.rest.length === 0) {
        const next = await this.chunks.next()
        if (next.done === true) break
        this.rest = next.value
      }
      const piece = this.rest.subarray(0, end - this.offset)
      pieces.push(piece)
      this.rest = this.rest.subarray(piece.length)
      this.offset += piece.length
    }
    return Buffer.concat(pieces)
  }

  async exactly(length: number): Promise<Buffer> {
    const bytes = await this.upTo(length)
    if (bytes.length < length) throw this.truncated()
    return bytes
  }

  truncated(): BackupError {
    const cause = `is truncated: it ends after ${this.offset} bytes, without its end mark`
    return new BackupError(
      'backup-truncated',
      `${this.name} ${this.offset > 0 ? cause : 'is empty'}`,
    )
  }

  damaged(offset: number, reason: string): BackupError {
    return new BackupError(
      'backup-damaged',
      `${this.name} is damaged from byte ${offset}: ${reason}`,
    )
  }

  async close(): Promise<void> {
    await this.chunks.return?.()
  }
}
