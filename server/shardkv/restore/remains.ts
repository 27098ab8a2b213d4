// Finds what deleted keyspaces have left in a group: their headers, and the catalog with their names.
// These rows do not keep a restore out, which deletes them. Its epoch stands in for their revisions.

import type { ByteString } from '../../base/bytes.ts'
import { CATALOG_ID, isRow, keyspaceOfRow } from '../../base/keyspace-rows.ts'
import type { Rules } from '../../base/rules.ts'
import { prefixRange, type StoreTransaction } from '../../base/store.ts'
import { Rows } from '../keyspaces/rows.ts'
import { dataKey } from '../layout.ts'
import type { ShardState } from '../shard.ts'

/**
 * The keys of those rows, or else the first other thing that the shards hold. One command deletes
 * them all, since an abandoned restore must not leave half a catalog: too many count as keyspaces.
 */
export function remainsIn(
  shards: readonly (readonly [number, ShardState])[],
  transaction: StoreTransaction,
  rules: Rules,
): readonly ByteString[] | 'keys' | 'keyspaces' {
  const rows: ByteString[] = []
  let checkedId = CATALOG_ID
  for (const [shard, { keys, transactionEntries }] of shards) {
    if (transactionEntries > 0 || (keys > 0 && !rules.hasKeyspaces)) return 'keys'
    if (keys === 0) continue
    const start = dataKey(shard, '')
    for (const [at] of transaction.range({ ...prefixRange(start), isForKeys: true })) {
      const key = at.slice(start.length)
      if (!isRow(key)) return 'keys'
      const id = keyspaceOfRow(key)
      const isNext = id !== checkedId && id !== CATALOG_ID
      if (isNext && new Rows(shard, id, transaction).header()?.exists !== false) return 'keyspaces'
      checkedId = id
      if (rows.push(key) > rules.keyspaceWork / 2) return 'keyspaces'
    }
  }
  return rows
}
