// Finds the storage that a backup's path belongs to.

import { resolve } from 'node:path'
import { givenPath, type Invocation, invocation } from '../../../../server/process/invocation.ts'
import { checkedUrl, isBucketUrl } from '../s3/address.ts'
import { BucketStorage } from '../s3/bucket-storage.ts'
import { S3Client } from '../s3/client.ts'
import { existsLocally, FILE_SYSTEM } from './file-system.ts'
import type { Storage } from './storage.ts'

/** Each command has its own variables, and so its own endpoint and credentials. */
const buckets = new WeakMap<Invocation, Storage>()

/** A path or `s3://` URL from the arguments, in the form that a storage needs. */
export function givenLocation(text: string): string {
  if (isShadowed(text)) {
    throw new RangeError(
      "the local folder ./s3: has this path too, and a restore would read it in the bucket's place: move that folder",
    )
  }
  return isBucketUrl(text) ? checkedUrl(text) : givenPath(text)
}

/**
 * The same for a backup that is to be read. Releases up to 0.3.0 wrote `s3://…` into a local folder
 * named `s3:`, and 0.4.0 reads it there, so a local backup at that very path comes first.
 */
export function givenSource(text: string): string {
  return isShadowed(text) ? resolve(givenPath(text)) : givenLocation(text)
}

export function isShadowed(text: string): boolean {
  return isBucketUrl(text) && existsLocally(givenPath(text))
}

export function storageOf(path: string): Storage {
  if (!isBucketUrl(path)) return FILE_SYSTEM
  const command = invocation()
  return buckets.getOrInsertComputed(command, () => new BucketStorage(new S3Client(command.env)))
}
