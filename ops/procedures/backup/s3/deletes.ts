// Deletes objects, in bulk where the server can.

import { addressOf } from './address.ts'
import { hasStatus, isUnsupported } from './bucket-error.ts'
import type { S3Client } from './client.ts'

/** S3's limit for one request. */
const DELETED_KEYS_MAX = 1_000

/**
 * Deletes the earlier paths first, and resolves to whether the bucket keeps them as old versions.
 * The first goes alone: a bulk deletion continues past a key that a retention period protects.
 */
export async function deleteObjects(client: S3Client, paths: readonly string[]): Promise<boolean> {
  const [first] = paths
  if (first === undefined) return false
  const isVersioned = await deleteObject(client, first)
  for (let at = 1; at < paths.length; at += DELETED_KEYS_MAX) {
    const batch = paths.slice(at, at + DELETED_KEYS_MAX)
    if (!(await deleteInBulk(client, batch)))
      for (const path of batch) await deleteObject(client, path)
  }
  return isVersioned
}

/** Resolves to whether the object was only hidden behind a delete marker. */
export async function deleteObject(client: S3Client, path: string): Promise<boolean> {
  try {
    return (await client.send('DeleteObject', path, {})).DeleteMarker === true
  } catch (error) {
    // AWS responds 204 for a missing object, and Google Cloud Storage 404.
    if (hasStatus(error, 404) && error.reason === 'NoSuchKey') return false
    throw error
  }
}

/** Resolves to false if the server has no such request. */
async function deleteInBulk(client: S3Client, paths: readonly string[]): Promise<boolean> {
  if (client.lacks.has('bulk deletion')) return false
  const batch = paths.map(addressOf)
  const Objects = batch.map(({ key }) => ({ Key: key }))
  try {
    await client.send('DeleteObjects', `s3://${batch[0]?.bucket}`, {
      Delete: { Objects, Quiet: true },
    })
    return true
  } catch (error) {
    if (!isUnsupported(error)) throw error
    client.lacks.add('bulk deletion')
    return false
  }
}
