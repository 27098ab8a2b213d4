// Reads objects, their metadata and their listings.

import type { Readable } from 'node:stream'
import type { Entry, FileInfo } from '../storage/storage.ts'
import { addressOf } from './address.ts'
import { BucketError, hasStatus } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import type { Input, Output } from './connection.ts'

/** The metadata by which a writer recognizes its own object. */
export const WRITE_ID = 'shardglass-write'

export type ObjectInfo = FileInfo & { readonly etag: string; readonly writeId: string }

/** Null if the object is missing. Gets its first byte, because a failed HEAD gives no reason. */
export async function statObject(client: S3Client, path: string): Promise<ObjectInfo | null> {
  if (addressOf(path).key === '') return null
  try {
    const found = await client.send('GetObject', path, { Range: 'bytes=0-0' }).catch(error => {
      if (!hasStatus(error, 416)) throw error
      return client.send('GetObject', path, {}) // the object is empty
    })
    // Reading the byte keeps the connection. A server that ignores the range sends all of them.
    if (Number(found.ContentLength) <= 1) streamOf(found).resume()
    else streamOf(found).destroy()
    return {
      bytes: Number(found.ContentRange?.split('/')[1] ?? found.ContentLength),
      modifiedAt: Number(found.LastModified),
      etag: found.ETag ?? '',
      writeId: found.Metadata?.[WRITE_ID] ?? '',
    }
  } catch (error) {
    if (isMissing(error)) return null
    throw error
  }
}

/** Yields one version of an object. A broken download continues where it stopped. */
export async function* readObject(client: S3Client, path: string): AsyncGenerator<Uint8Array> {
  let offset = 0
  let first: { readonly etag: string | undefined; readonly bytes: number } | null = null
  for (let failures = 1; offset !== first?.bytes; failures++) {
    const input: Input<'GetObject'> = offset === 0 ? {} : { Range: `bytes=${offset}-` }
    const found = await client.send('GetObject', path, input).catch(cause => {
      if (!isMissing(cause)) throw cause
      throw Object.assign(new Error(`${path} does not exist`, { cause }), { code: 'ENOENT' })
    })
    const stream = streamOf(found)
    first ??= { etag: found.ETag, bytes: Number(found.ContentLength) }
    if (found.ETag !== first.etag || (offset > 0 && found.$metadata.httpStatusCode !== 206)) {
      stream.destroy()
      throw new BucketError('bucket-refused', `${path} was replaced while it was read`)
    }
    try {
      for await (const chunk of stream) {
        offset += chunk.length
        failures = 0
        yield chunk
      }
      return
    } catch (cause) {
      if (failures < client.attemptsMax) continue
      throw new BucketError(
        'bucket-unavailable',
        `the download of ${path} keeps breaking off at byte ${offset}`,
        { cause },
      )
    }
  }
}

/** Yields the objects and prefixes directly below a prefix, from as many pages as it takes. */
export async function* listObjects(client: S3Client, folder: string): AsyncGenerator<Entry> {
  const { bucket, key } = addressOf(folder)
  const prefix = key === '' ? '' : `${key}/`
  for (let token: string | undefined; ;) {
    const input = { Prefix: prefix, Delimiter: '/', ContinuationToken: token }
    const page = await client.send('ListObjectsV2', `s3://${bucket}`, input)
    for (const { Key = '', Size = 0 } of page.Contents ?? [])
      yield { name: Key.slice(prefix.length), bytes: Size }
    for (const { Prefix = '' } of page.CommonPrefixes ?? [])
      yield { name: Prefix.slice(prefix.length, -1) }
    if (!page.IsTruncated) return
    const next = page.NextContinuationToken
    // With a part of the listing, a restore would silently take an old cut for the newest.
    if (!next || next === token)
      throw new BucketError('bucket-refused', `the server lists only a part of ${folder}`)
    token = next
  }
}

/** The SDK's type also covers browsers. */
function streamOf({ Body }: Output<'GetObject'>): Readable {
  return Body as Readable
}

function isMissing(error: unknown): boolean {
  return hasStatus(error, 404) && error.reason === 'NoSuchKey'
}
