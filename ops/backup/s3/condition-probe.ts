// Tests a server's conditional writes on a temporary object. Some servers and proxies accept the
// headers and ignore them, and two backups could then overwrite each other unnoticed.

import { randomBytes } from 'node:crypto'
import { BucketError, hasStatus } from './bucket-error.ts'
import type { S3Client } from './client.ts'
import { beginMultipart, putObject } from './writes.ts'

const BODY = Buffer.from('shardctl tests conditional writes with this object. It can be deleted.\n')
const FALSE_CONDITIONS = { 'If-None-Match': null, 'If-Match': `"${'0'.repeat(32)}"` }

/** Rejects unless the server enforces both conditions on both kinds of upload. */
export async function probeConditions(client: S3Client, prefix: string): Promise<void> {
  const path = `${prefix}.probe-${randomBytes(8).toString('hex')}`
  await putObject(client, { path, replaces: null }, BODY)
  try {
    for (const [header, replaces] of Object.entries(FALSE_CONDITIONS)) {
      await expectRefusal(putObject(client, { path, replaces }, BODY), header)
      const multipart = await beginMultipart(client, { path, replaces })
      try {
        await multipart.send(1, BODY)
        await expectRefusal(multipart.complete(), `${header} on multipart uploads`)
      } finally {
        await multipart.abort()
      }
    }
  } finally {
    await client.cleanUp({ path })
  }
}

async function expectRefusal(write: Promise<void>, condition: string): Promise<void> {
  try {
    await write
  } catch (error) {
    if (hasStatus(error, 412)) return
    throw error
  }
  throw new BucketError(
    'bucket-refused',
    `the bucket's server ignores ${condition}, so backups could overwrite each other: upgrade it, or back up to a folder and copy that`,
  )
}
