// Conditional writes of objects, whole or in parts. Each write names the version that it may
// replace, so no backup is overwritten that its writer has not examined.

import { randomUUID } from 'node:crypto'
import { NO_RETRY, type Retry } from '../sink.ts'
import { BucketError, hasStatus, isUnsupported, isUploadLost } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import type { Input } from './connection.ts'
import { statObject, WRITE_ID } from './reads.ts'

export type Target = {
  readonly path: string
  /** The ETag that the object must have, or null if the object must not exist. */
  readonly replaces: string | null
  /** How the server takes that ETag; as it sent it by default. */
  readonly ifMatch?: IfMatchForm
  readonly retry?: Retry
}

export type IfMatchForm = 'quoted' | 'unquoted' | 'unsupported'

type Condition = { readonly IfMatch?: string; readonly IfNoneMatch?: '*' }

type Write = {
  readonly operation: 'PutObject' | 'CompleteMultipartUpload'
  readonly input: Input<'PutObject'> | Input<'CompleteMultipartUpload'>
}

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
  const input = { ...attributesOf(writeId), Body: body }
  return commit(client, target, writeId, { operation: 'PutObject', input })
}

export async function beginMultipart(client: S3Client, target: Target): Promise<Multipart> {
  const { path, retry = NO_RETRY } = target
  const writeId = randomUUID()
  const { UploadId = '' } = await retry(() =>
    client.send('CreateMultipartUpload', path, attributesOf(writeId)),
  )
  const Parts: { PartNumber: number; ETag: string | undefined }[] = []
  return {
    id: UploadId,
    async send(PartNumber, Body) {
      const input = { UploadId, PartNumber, Body }
      const { ETag } = await retry(() => client.send('UploadPart', path, input))
      Parts[PartNumber - 1] = { PartNumber, ETag }
    },
    complete() {
      const input = { UploadId, MultipartUpload: { Parts } }
      return commit(client, target, writeId, { operation: 'CompleteMultipartUpload', input })
    },
    abort: () => client.cleanUp(path, UploadId),
  }
}

function attributesOf(writeId: string): Input<'CreateMultipartUpload'> {
  return { ContentType: 'application/octet-stream', Metadata: { [WRITE_ID]: writeId } }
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
  const send = async (condition: Condition): Promise<void> => {
    await client.send(write.operation, path, { ...write.input, ...condition })
  }
  if (replaces !== null) {
    const etag = ifMatch === 'unquoted' ? replaces.replaceAll('"', '') : replaces
    return send(ifMatch === 'unsupported' ? {} : { IfMatch: etag })
  }
  const feature = `If-None-Match on ${write.operation}` as const
  if (client.lacks.has(feature)) return send({})
  try {
    await send({ IfNoneMatch: '*' })
  } catch (error) {
    if (!isUnsupported(error)) throw error
    await send({})
    client.lacks.add(feature)
  }
}
