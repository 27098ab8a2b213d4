// Corrupts a stored value as a bad disk would.

import { join } from 'node:path'
import { SHARDS } from '../../../server/shardkv/layout.ts'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import type { ClusterNode } from '../cluster/cluster.ts'

/** In the store of a replica that does not run. */
export async function damage(node: ClusterNode, key: string): Promise<void> {
  const store = await openLmdbStore(join(node.folder, 'store'), {
    onFailure: error => {
      throw error
    },
  })
  const [place, value] = [...store.range(SHARDS)].find(([name]) => name.endsWith(`d${key}`)) ?? []
  if (place === undefined || value === undefined) throw new Error(`${key} is not there`)
  const damaged = Buffer.from(value)
  damaged.writeUInt8((damaged.at(-1) ?? 0) ^ 1, damaged.length - 1)
  store.transact(transaction => transaction.put(place, damaged))
  await store.flush()
  await store.close()
}
