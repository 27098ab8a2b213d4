// Conditional writes of objects, whole or in parts. Each write names the version that it may
// replace, so no backup is overwritten that its writer has not examined.

import { randomUUID } from 'node:crypto'
import { BucketError, hasStatus } from './bucket-error.ts'
import type { S3Client, S3Request } from './client.ts'
import { statObject, WRITE_ID_HEADER } from './reads.ts'
import { textElement, textIn } from './xml.ts'

/** `replaces` is the ETag that the object must have, or null if the object must not exist. */
export type Target = { readonly path: string; readonly replaces: string | null }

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
  const { path } = target
  const writeId = randomUUID()
  const headers = headersOf(writeId)
  const { text } = await client.send({
    method: 'POST',
    path,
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
      const { stream } = await client.send({
        method: 'PUT',
        path,
        query: { partNumber, ...query },
        body,
      })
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

async function commit(
  client: S3Client,
  { path, replaces }: Target,
  writeId: string,
  request: Omit<S3Request, 'path'>,
): Promise<void> {
  const condition = replaces === null ? { 'if-none-match': '*' } : { 'if-match': replaces }
  try {
    await client.send({ ...request, path, headers: { ...request.headers, ...condition } })
  } catch (cause) {
    if (!hasStatus(cause, 404, 412)) throw cause
    // If a response was lost, the repeated request has failed on the effect of the first.
    const found = await statObject(client, path)
    if (found?.writeId === writeId) return
    if ((found?.etag ?? null) === replaces) throw cause
    const message = `another process has changed ${path} meanwhile, so this backup is not stored: give each job its own name`
    throw new BucketError('bucket-refused', message, { status: 412, cause })
  }
}
