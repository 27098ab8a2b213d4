// Finds out on a temporary object how a server takes If-Match. Some servers and proxies ignore it,
// some only on multipart uploads, and some match an ETag only without its quotes.

import { randomBytes } from 'node:crypto'
import { hasStatus, isUnsupported } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { statObject } from './reads.ts'
import { beginMultipart, type IfMatchForm, putObject, type Target } from './writes.ts'

export type UploadKind = 'whole' | 'multipart'

const BODY = Buffer.from('shardctl tests conditional writes with this object. It can be deleted.\n')
const WRONG_ETAG = `"${'0'.repeat(32)}"`

/** The form in which the server refuses a false condition and accepts a true one. */
export async function probeIfMatch(
  client: S3Client,
  prefix: string,
  kind: UploadKind,
): Promise<IfMatchForm> {
  const path = `${prefix}.probe-${randomBytes(8).toString('hex')}`
  await putObject(client, { path, replaces: null }, BODY)
  try {
    const etag = (await statObject(client, path))?.etag ?? WRONG_ETAG
    for (const ifMatch of ['quoted', 'unquoted'] as const) {
      if (await isAccepted(client, { path, replaces: WRONG_ETAG, ifMatch }, kind)) break
      if (await isAccepted(client, { path, replaces: etag, ifMatch }, kind)) return ifMatch
    }
    return 'unsupported'
  } finally {
    await client.cleanUp(path)
  }
}

async function isAccepted(client: S3Client, target: Target, kind: UploadKind): Promise<boolean> {
  const multipart = kind === 'multipart' ? await beginMultipart(client, target) : null
  try {
    await multipart?.send(1, BODY)
    await (multipart?.complete() ?? putObject(client, target, BODY))
    return true
  } catch (error) {
    await multipart?.abort()
    if (hasStatus(error, 412) || isUnsupported(error)) return false
    throw error
  }
}
