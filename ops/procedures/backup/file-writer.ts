// Writes one backup file as a stream: header, blocks of records, cut. Blocks are compressed in the
// thread pool while the caller fetches the next records.

import { randomUUID } from 'node:crypto'
import type { Writable } from 'node:stream'
import { ByteWriter } from '../../../server/base/bytes.ts'
import { collectAfter } from '../../../server/process/young-garbage.ts'
import { Compressor } from './compression.ts'
import { Encryption } from './encryption/encrypt.ts'
import { checksumOf, FIRST_LINES, FRAME, type Header, headOf } from './frames.ts'
import {
  type BackupRecord,
  type Cut,
  isKeyRecord,
  isOfKeyspaces,
  type Origin,
  writeRecord,
} from './records.ts'
import { type Sink, streamSink } from './sink.ts'
import { storageOf } from './storage/location.ts'

/** A block is closed once it has this many bytes. */
const BLOCK_BYTES = 256 * 1024
/** The room that a block has for its last record, before its buffer must grow. */
const SPARE_BYTES = 32 * 1024
/** Longer keys, over 25 post-quantum ones, are not recorded: readers limit an age header's size. */
const RECIPIENTS_BYTES_MAX = 48 * 1024

export type Written = {
  readonly bytes: number
  readonly records: number
  /** The puts and deletes among the records, which are what a restore counts. */
  readonly keyRecords: number
  readonly checksum: string
}

/** What the header records of the job that writes the file. */
export type JobDetails = Pick<Header, 'keepMs' | 'jobs' | 'epoch'> & {
  /** Public age keys. With none, the file is not encrypted. */
  readonly recipients?: readonly string[] | undefined
}

export type Writing = JobDetails & {
  /** The checksum of the file that this one continues. */
  readonly previous?: string | null
  /** Aborts the wait for a pipe that nobody reads. */
  readonly signal?: AbortSignal
}

export class BackupWriter {
  /**
   * Selects the format, which the first line states. That line waits for the first block, so set
   * this before then if later blocks may need it.
   */
  hasKeyspaces = false
  /** Whether the file continues no other. */
  readonly isFull: boolean
  private readonly sink: Sink
  private readonly header: Header
  private readonly encryption: Encryption | null
  private readonly compressor = new Compressor()
  /** Settles when all frames so far are compressed, which runs ahead of their writing. */
  private compressed: Promise<unknown> = Promise.resolve()
  private block = new ByteWriter()
  private checksum: Buffer = Buffer.alloc(0)
  private bytes = 0
  private records = 0
  private keyRecords = 0
  /** Settles when all frames so far are written. After a failure no further frame is written. */
  private written: Promise<void> = Promise.resolve()

  constructor(sink: Sink, origin: Origin, writing: Writing = {}) {
    const { previous = null, recipients, keepMs, jobs = [], epoch = 0 } = writing
    const header: Header = {
      id: randomUUID(),
      previous,
      ...origin,
      ...(keepMs !== undefined && { keepMs }),
      ...(recipients && recipients.join().length <= RECIPIENTS_BYTES_MAX && { recipients }),
      ...(jobs.length > 0 && { jobs }),
      ...(epoch > 0 && { epoch }),
    }
    this.isFull = previous === null
    this.sink = sink
    this.header = header
    this.encryption = recipients?.length ? new Encryption(sink, header, recipients) : null
  }

  static async toFile(path: string, origin: Origin, writing: Writing = {}): Promise<BackupWriter> {
    return new BackupWriter(await storageOf(path).create(path, writing.signal), origin, writing)
  }

  static toStream(stream: Writable, origin: Origin, writing: Writing = {}): BackupWriter {
    return new BackupWriter(streamSink(stream, writing.signal), origin, writing)
  }

  /**
   * Appends records. They are copied at once, so calls may overlap. Resolves when the blocks of
   * earlier calls are written.
   */
  write(records: Iterable<BackupRecord>): Promise<void> {
    const earlier = this.written
    for (const record of records) {
      writeRecord(this.block, record)
      this.hasKeyspaces ||= isOfKeyspaces(record)
      this.records += 1
      if (isKeyRecord(record)) this.keyRecords += 1
      if (this.block.size >= BLOCK_BYTES) this.closeBlock()
    }
    return earlier
  }

  /** Writes the cut and commits the file. The cut is the end mark, which readers require. */
  async finish(cut: Cut): Promise<Written> {
    const { at, config, version, times, localAt, puts, tokensAt, holdings, heldShards } = cut
    if (this.block.size > 0) this.closeBlock()
    const optional = {
      ...(localAt !== undefined && { localAt }),
      ...(puts !== undefined && { puts }),
      ...(tokensAt !== undefined && { tokensAt }),
      ...(holdings && { holdings }),
      ...(heldShards && { heldShards }),
    }
    const stored = { at, config, version, times, ...optional }
    this.enqueue(FRAME.cut, Buffer.from(JSON.stringify(stored)))
    await this.written
    const checksum = this.checksum.toString('hex')
    const { header, records, keyRecords } = this
    const encryptedBytes = await this.encryption?.finish({ header, cut: stored, records, checksum })
    await this.sink.commit(cut, checksum)
    return { bytes: encryptedBytes ?? this.bytes, records, keyRecords, checksum }
  }

  /** Removes an unfinished file. Harmless after `finish`. */
  async abort(): Promise<void> {
    await Promise.allSettled([this.written])
    await this.encryption?.abort()
    await this.sink.discard()
  }

  private closeBlock(): void {
    this.enqueue(FRAME.records, this.block.done())
    this.block = new ByteWriter(BLOCK_BYTES + SPARE_BYTES)
  }

  private begin(): void {
    const line = this.hasKeyspaces ? FIRST_LINES.withKeyspaces : FIRST_LINES.native
    this.checksum = line
    this.bytes = line.length
    this.written = (this.encryption ?? this.sink).write(line)
    this.enqueue(FRAME.header, Buffer.from(JSON.stringify(this.header)))
  }

  private enqueue(kind: number, content: Uint8Array): void {
    if (this.bytes === 0) this.begin()
    const compressing = this.compressed.then(() => this.compressor.payloadOf(content))
    this.compressed = compressing.catch(() => undefined) // `written` reports it
    this.written = this.written.then(async () => {
      const payload = await compressing
      const length = payload.reduce((sum, piece) => sum + piece.length, 0)
      const head = headOf(kind, length)
      this.checksum = checksumOf(this.checksum, head, ...payload)
      const frame = Buffer.concat([head, ...payload, this.checksum])
      this.bytes += frame.length
      collectAfter(content.length)
      await (this.encryption ?? this.sink).write(frame)
    })
    this.written.catch(() => undefined) // the next call reports it
  }
}
