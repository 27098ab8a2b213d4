// Writes the files of one chain into a bucket. An unfinished upload is invisible there, so a marker
// object takes the place of a folder's `*.partial` file: it shows pruning that the chain is being
// written, and tells a successor which upload to abort. The marker is no lock, because each process
// writes chains of its own. For the same reason a chain needs no conditional writes.

import { dirname } from 'node:path'
import { text } from 'node:stream/consumers'
import { isCode } from '../../../../server/credentials/secrets.ts'
import type { Cut } from '../records.ts'
import { PARTIAL_SUFFIX, type Retry } from '../sink.ts'
import { datedName, partialStem, undatedName } from '../storage/chain-names.ts'
import type { ChainSink, OpenChain } from '../storage/storage.ts'
import { BucketError } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { deleteObject } from './deletes.ts'
import { readObject, statObject } from './reads.ts'
import { Upload } from './upload.ts'
import { beginMultipart, putObject, type Target } from './writes.ts'

/** A quarter of the age at which pruning takes a marker for abandoned. */
const RENEW_MS = 900_000
/** A larger `*.partial` object is no marker, but was copied from a folder. */
const MARKER_BYTES_MAX = 4096

export class BucketChain implements OpenChain {
  private readonly client: S3Client
  private readonly path: string
  private readonly retry: Retry
  private readonly marker: string
  /** The marker's content: "SEQUENCE UPLOAD_ID" during a multipart upload. */
  private note = ''
  private renewal: NodeJS.Timeout | undefined
  private isMarkFailing = false

  constructor(client: S3Client, path: string, retry: Retry) {
    this.client = client
    this.retry = retry
    this.path = path
    this.marker = `${path}/${partialStem(0)}${PARTIAL_SUFFIX}`
  }

  async create(sequence: number): Promise<ChainSink> {
    const { client, retry } = this
    const targetAt = (path: string): Target => ({ path, replaces: null, retry })
    if (this.renewal === undefined) {
      await this.mark()
      const renew = (): void => void this.mark().catch(error => client.warn(error.message))
      this.renewal = setInterval(renew, RENEW_MS).unref()
    }
    const undated = `${this.path}/${undatedName(sequence)}`
    const upload = new Upload(async () => {
      const multipart = await beginMultipart(client, targetAt(undated))
      this.note = `${sequence} ${multipart.id}`
      await this.mark()
      return multipart
    })
    const pathOf = ({ at }: Cut): string =>
      upload.isMultipart ? undated : `${this.path}/${datedName(sequence, at, 'backup')}`
    const commit = async (cut: Cut): Promise<void> => {
      await upload.finish(body => putObject(client, targetAt(pathOf(cut)), body))
      if (!upload.isMultipart) return
      const path = `${this.path}/${datedName(sequence, cut.at, 'cut')}`
      await putObject(client, targetAt(path), new Uint8Array(0))
      this.note = ''
      await this.mark()
    }
    const { write, rewriteStart, discard } = upload
    return { write, rewriteStart, discard, commit, pathOf }
  }

  async close(): Promise<void> {
    clearInterval(this.renewal)
    await this.client.cleanUp(this.marker)
  }

  /** The chain is whole without its marker, which a bucket that forbids overwriting cannot renew. */
  private async mark(): Promise<void> {
    try {
      await this.client.send('PutObject', this.marker, { Body: Buffer.from(this.note) })
      this.isMarkFailing = false
    } catch (error) {
      if (!(error instanceof BucketError)) throw error
      if (!this.isMarkFailing)
        this.client.warn(`the chain's marker is not renewed: ${error.message}`)
      this.isMarkFailing = true
    }
  }
}

/** Deletes a dead writer's marker, and the parts of the upload that it names. */
export async function removeMarker(client: S3Client, marker: string): Promise<void> {
  const [, sequence, uploadId] = /^(\d+) (\S+)$/.exec(await noteIn(client, marker)) ?? []
  if (uploadId !== undefined) {
    const path = `${dirname(marker)}/${undatedName(Number(sequence))}`
    if ((await statObject(client, path)) === null) await client.cleanUp(path, uploadId)
  }
  await deleteObject(client, marker)
}

async function noteIn(client: S3Client, marker: string): Promise<string> {
  try {
    const bytes = (await statObject(client, marker))?.bytes ?? 0
    return bytes === 0 || bytes > MARKER_BYTES_MAX ? '' : await text(readObject(client, marker))
  } catch (error) {
    if (isCode(error, 'ENOENT')) return ''
    throw error
  }
}
