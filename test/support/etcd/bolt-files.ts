// etcd's files in memory: the product's writer makes them, and its reader opens them.

import { createHash } from 'node:crypto'
import { SavedEtcd } from '../../../ops/procedures/keyspaces/saved-etcd.ts'
import { BoltWriter, metaPages } from '../../../server/etcd/snapshot/bolt-writer.ts'
import { revisionKey } from '../../../server/etcd/snapshot/format.ts'
import { KEY_VALUE } from '../../../server/etcd/wire/messages.ts'
import { encodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'

/** Gives a deep tree with few keys. */
export const SMALL_NODES = { leafBytes: 200, children: 2 }

/** `buckets` has each one's entries in their order. */
export function databaseOf(buckets, sizes = SMALL_NODES): Buffer {
  const nodes = []
  const writer = new BoltWriter(pages => nodes.push(pages), sizes)
  for (const [name, entries] of Object.entries(buckets)) {
    for (const [key, value] of entries) writer.add(Buffer.from(key), Buffer.from(value))
    writer.endBucket(name)
  }
  return Buffer.concat([metaPages(writer.end()), ...nodes])
}

export function withChecksum(database: Buffer): Buffer {
  return Buffer.concat([database, createHash('sha256').update(database).digest()])
}

/** An entry of the bucket `key`. A null value deletes. */
export function changeOf(revision: number, key: string, value: string | null) {
  const numbers = { create_revision: revision, mod_revision: revision, version: 1 }
  const stored = value === null ? { key } : { key, value: Buffer.from(value), ...numbers }
  return [revisionKey(revision, 0, value === null), encodeProtobuf(KEY_VALUE, stored)]
}

/** `onRead` gets the size of each read. */
export async function contentsOf(bytes: Buffer, onRead = (_length: number) => {}) {
  const read = (offset, length) => {
    onRead(length)
    if (offset + length > bytes.length) throw new Error('a read beyond the end')
    return bytes.subarray(offset, offset + length)
  }
  const saved = new SavedEtcd({ size: bytes.length, read }, null)
  try {
    await saved.open(() => {})
    const keys = (await Array.fromAsync(saved.pages())).flat()
    return { revision: saved.revision, leases: saved.leases, keys, accounts: saved.accounts() }
  } finally {
    await saved.close()
  }
}
