// Conditional writes of objects, whole or in parts. Each write names the version that it may
// replace, so no backup is overwritten that its writer has not examined.

import { randomUUID } from 'node:crypto'
import { NO_RETRY, type Retry } from '../sink.ts'
import { BucketError, hasStatus, isUnsupported, isUploadLost } from './bucket-error.ts'
import type { S3Client, S3Request } from './client.ts'
import { statObject, WRITE_ID_HEADER } from './reads.ts'
import { textElement, textIn } from './xml.ts'

export type Target = {
  readonly path: string
  /** The ETag that the object must have, or null if the object must not exist. */
  readonly replaces: string | null
  /** How the server takes that ETag; as it sent it by default. */
  readonly ifMatch?: IfMatchForm
  readonly retry?: Retry
}

export type IfMatchForm = 'quoted' | 'unquoted' | 'unsupported'

type Write = Omit<S3Request, 'path'>

export type Multipart = {
  readonly id: string
  /** Parts are numbered from 1, and may be sent in any order. */
  send(number: number, body: Uint8Array): Promise<void>
  complete(): Promise<void>
  /** Never rejects. */
  abort(): Promise<void>
}

/** Rejects with status 412 if the target's condition does not hold, as does `complete`. */
export function putObject(client: S3Client, target: Target, body: Uint8Array): Promise<void> {
  const writeId = randomUUID()
  return commit(client, target, writeId, { method: 'PUT', body, headers: headersOf(writeId) })
}

export async function beginMultipart(client: S3Client, target: Target): Promise<Multipart> {
  const { path, retry = NO_RETRY } = target
  const send = (request: Write) => retry(() => client.send({ ...request, path }))
  const writeId = randomUUID()
  const headers = headersOf(writeId)
  const { text } = await send({
    method: 'POST',
    query: { uploads: '' },
    headers,
    result: 'UploadId',
  })
  const query = { uploadId: textIn(text, 'UploadId') }
  const parts: string[] = []
  return {
    id: query.uploadId,
    async send(number, body) {
      const partNumber = String(number)
      const { stream } = await send({ method: 'PUT', query: { partNumber, ...query }, body })
      const etag = textElement('ETag', stream.headers.etag ?? '')
      parts[number - 1] = `<Part>${textElement('PartNumber', partNumber)}${etag}</Part>`
    },
    complete() {
      const body = Buffer.from(
        `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`,
      )
      return commit(client, target, writeId, { method: 'POST', query, body, result: 'ETag' })
    },
    abort: () => client.cleanUp({ path, query }),
  }
}

function headersOf(writeId: string): Record<string, string> {
  return { 'content-type': 'application/octet-stream', [WRITE_ID_HEADER]: writeId }
}

export function changedMeanwhile(path: string, cause?: unknown): BucketError {
  const message = `another process has changed ${path} meanwhile, so this backup is not stored: give each job its own name`
  return new BucketError('bucket-refused', message, { status: 412, cause })
}

function commit(client: S3Client, target: Target, writeId: string, write: Write): Promise<void> {
  const { path, replaces, retry = NO_RETRY } = target
  return retry(async () => {
    try {
      await sendConditionally(client, target, write)
    } catch (cause) {
      if (!hasStatus(cause, 403, 404, 409, 412)) throw cause
      // If a response was lost, the repeated request has failed on the effect of the first. A
      // bucket that forbids overwriting says so with 403.
      const found = await statObject(client, path).catch(error => {
        throw cause.status === 403 ? cause : error
      })
      if (found?.writeId === writeId) return
      const isUnchanged = (found?.etag ?? null) === replaces
      if (isUnchanged || cause.status === 403 || isUploadLost(cause)) throw cause
      throw changedMeanwhile(path, cause)
    }
  })
}

/** Leaves out a condition that the server does not support. */
async function sendConditionally(client: S3Client, target: Target, write: Write): Promise<void> {
  const { path, replaces, ifMatch } = target
  const send = async (condition: Record<string, string>): Promise<void> => {
    await client.send({ ...write, path, headers: { ...write.headers, ...condition } })
  }
  if (replaces !== null) {
    const etag = ifMatch === 'unquoted' ? replaces.replaceAll('"', '') : replaces
    return send(ifMatch === 'unsupported' ? {} : { 'if-match': etag })
  }
  const feature = `If-None-Match on ${write.method}` as const
  if (client.lacks.has(feature)) return send({})
  try {
    await send({ 'if-none-match': '*' })
  } catch (error) {
    if (!isUnsupported(error)) throw error
    await send({})
    client.lacks.add(feature)
  }
}
