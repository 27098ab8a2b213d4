// Encrypts a backup on its way to a sink. The clear-text summary (envelope.ts) is in the file's
// header but is known only at the end, so the header is rewritten then. A pipe cannot be rewritten,
// so its ciphertext waits in a temporary file until the header is complete.

import { createHash } from 'node:crypto'
import { KEYSPACE_ID_MAX } from '../../../../server/base/keyspace-rows.ts'
import { KEYSPACES_MAX } from '../../../../server/base/limits.ts'
import { ScratchFile } from '../../../../server/process/scratch-file.ts'
import type { Header } from '../frames.ts'
import { Input } from '../input.ts'
import type { Sink } from '../sink.ts'
import { type Contents, disclosed, readAgeHeader, STANZA_TYPE, withSummary } from './envelope.ts'

/** The space reserved for the summary in addition to the backup's header. About half is used. */
const SUMMARY_BYTES = 1024
/** The further space for the ids of keyspaces, which only a full backup lists. */
const KEYSPACE_IDS_BYTES = KEYSPACES_MAX * `${KEYSPACE_ID_MAX},`.length

type Ciphertext = {
  readonly ageHeader: string
  readonly fileKey: Uint8Array
  readonly payloadBytes: number
  readonly payloadSha256: string
}

export class Encryption {
  private readonly sink: Sink
  private readonly spool = new ScratchFile()
  private readonly plaintext: WritableStreamDefaultWriter<Uint8Array>
  /** Resolves after the plaintext is closed, and rejects as soon as the sink fails. */
  private readonly ciphertext: Promise<Ciphertext>

  constructor(sink: Sink, header: Header, recipients: readonly string[]) {
    let control: TransformStreamDefaultController | undefined
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>({
      start: controller => {
        control = controller
      },
    })
    this.sink = sink
    this.plaintext = writable.getWriter()
    const forIds = header.previous === null ? KEYSPACE_IDS_BYTES : 0
    const reserved = Buffer.byteLength(JSON.stringify(header)) + SUMMARY_BYTES + forIds
    this.ciphertext = this.encrypt(readable, recipients, reserved)
    this.ciphertext.catch(error => control?.error(error))
  }

  write(bytes: Uint8Array): Promise<void> {
    return this.plaintext.write(bytes)
  }

  /** Resolves to the size of the encrypted file, once the sink has all of it. */
  async finish(contents: Contents): Promise<number> {
    const [{ ageHeader, fileKey, ...payload }] = await Promise.all([
      this.ciphertext,
      this.plaintext.close(),
    ])
    const header = withSummary(ageHeader, { ...disclosed(contents), ...payload }, fileKey)
    await (this.sink.rewriteStart ?? this.sink.write)(header)
    for await (const chunk of this.spool.chunks()) await this.sink.write(chunk)
    await this.spool.close()
    return header.length + payload.payloadBytes
  }

  /** Stops encrypting, so that nothing more reaches the sink. Harmless after `finish`. */
  async abort(): Promise<void> {
    await Promise.allSettled([this.plaintext.abort(new Error('aborted')), this.ciphertext])
    await this.spool.close()
  }

  private async encrypt(
    plaintext: ReadableStream<Uint8Array>,
    recipients: readonly string[],
    reserved: number,
  ): Promise<Ciphertext> {
    const { Encrypter, Stanza } = await import('age-encryption')
    const encrypter = new Encrypter()
    let fileKey: Uint8Array = new Uint8Array(0)
    for (const recipient of recipients) encrypter.addRecipient(recipient)
    encrypter.addRecipient({
      wrapFileKey(key) {
        fileKey = key
        return [new Stanza([STANZA_TYPE], new Uint8Array(reserved))]
      },
    })
    const output = new Input(await encrypter.encrypt(plaintext), 'the encrypted backup')
    const ageHeader = await readAgeHeader(output)
    const isSpooled = this.sink.rewriteStart === undefined
    if (!isSpooled) await this.sink.write(Buffer.from(ageHeader))
    const hash = createHash('sha256')
    for await (const chunk of output.pieces()) {
      hash.update(chunk)
      await (isSpooled ? this.spool.append(chunk) : this.sink.write(chunk))
    }
    const payloadBytes = output.offset - ageHeader.length
    return { ageHeader, fileKey, payloadBytes, payloadSha256: hash.digest('hex') }
  }
}
