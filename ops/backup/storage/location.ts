// Finds the storage that a backup's path belongs to.

import { givenPath, type Invocation, invocation } from '../../../server/process/invocation.ts'
import { checkedUrl, isBucketUrl } from '../s3/address.ts'
import { BucketStorage } from '../s3/bucket-storage.ts'
import { S3Client } from '../s3/client.ts'
import { FILE_SYSTEM } from './file-system.ts'
import type { Storage } from './storage.ts'

/** Each command has its own variables, and so its own endpoint and credentials. */
const buckets = new WeakMap<Invocation, Storage>()

/** A path or `s3://` URL from the arguments, in the form that a storage needs. */
export function givenLocation(text: string): string {
  return isBucketUrl(text) ? checkedUrl(text) : givenPath(text)
}

export function storageOf(path: string): Storage {
  if (!isBucketUrl(path)) return FILE_SYSTEM
  const command = invocation()
  const storage = buckets.get(command) ?? new BucketStorage(new S3Client(command.env))
  buckets.set(command, storage)
  return storage
}
