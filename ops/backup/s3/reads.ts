// Reads objects, their metadata and their listings.

import type { Entry, FileInfo } from '../storage/storage.ts'
import { addressOf } from './address.ts'
import { BucketError, hasStatus } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { elementsIn, textIn } from './xml.ts'

/** The metadata by which a writer recognizes its own object. */
export const WRITE_ID_HEADER = 'x-amz-meta-shardglass-write'

export type ObjectInfo = FileInfo & { readonly etag: string; readonly writeId: string }

/** Null if the object is missing. Gets its first byte, because a failed HEAD gives no reason. */
export async function statObject(client: S3Client, path: string): Promise<ObjectInfo | null> {
  if (addressOf(path).key === '') return null
  try {
    const { stream } = await client
      .send({ method: 'GET', path, headers: { range: 'bytes=0-0' } })
      .catch(error => {
        if (!hasStatus(error, 416)) throw error
        return client.send({ method: 'GET', path }) // the object is empty
      })
    const { headers } = stream
    return {
      bytes: Number(headers['content-range']?.split('/')[1] ?? headers['content-length']),
      modifiedAt: Date.parse(headers['last-modified'] ?? ''),
      etag: headers.etag ?? '',
      writeId: String(headers[WRITE_ID_HEADER] ?? ''),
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
    const headers: Record<string, string> = offset === 0 ? {} : { range: `bytes=${offset}-` }
    const { stream } = await client
      .send({ method: 'GET', path, headers, isStreamed: true })
      .catch(cause => {
        if (!isMissing(cause)) throw cause
        throw Object.assign(new Error(`${path} does not exist`, { cause }), { code: 'ENOENT' })
      })
    first ??= { etag: stream.headers.etag, bytes: Number(stream.headers['content-length']) }
    if (stream.headers.etag !== first.etag || (offset > 0 && stream.statusCode !== 206)) {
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
  for (let token = ''; ; ) {
    const query = {
      'list-type': '2',
      delimiter: '/',
      prefix,
      ...(token && { 'continuation-token': token }),
    }
    const { text } = await client.send({
      method: 'GET',
      path: `s3://${bucket}`,
      query,
      result: 'ListBucketResult',
    })
    for (const xml of elementsIn(text, 'Contents'))
      yield { name: textIn(xml, 'Key').slice(prefix.length), bytes: Number(textIn(xml, 'Size')) }
    for (const xml of elementsIn(text, 'CommonPrefixes'))
      yield { name: textIn(xml, 'Prefix').slice(prefix.length, -1) }
    if (textIn(text, 'IsTruncated') !== 'true') return
    const next = textIn(text, 'NextContinuationToken')
    // With a part of the listing, a restore would silently take an old cut for the newest.
    if (next === '' || next === token)
      throw new BucketError('bucket-refused', `the server lists only a part of ${folder}`)
    token = next
  }
}

function isMissing(error: unknown): boolean {
  return hasStatus(error, 404) && error.reason === 'NoSuchKey'
}
