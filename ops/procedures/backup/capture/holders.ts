// Finds the group that has the current data of each shard (its holder), from the groups' reports
// alone. The latest configuration cannot tell, because groups adopt it at different times.

import type { GroupReport } from '../../../../server/shardkv/backup/protocol.ts'
import { type ShardRow, shardRows } from '../../../../server/shardkv/backup/shard-table.ts'

export type Holder = ShardRow & { readonly gid: number }

export type Holders = {
  /** Each shard's holder. Omits shards that a group which has not reported may be serving. */
  readonly byShard: ReadonlyMap<number, Holder>
  /** The groups that hold a shard or are about to. */
  readonly involved: ReadonlySet<number>
}

export function holdersOf(reports: ReadonlyMap<number, GroupReport>): Holders {
  const byShard = new Map<number, Holder>()
  const involved = new Set<number>()
  for (const [gid, { shards }] of reports) {
    for (const row of shardRows(shards)) {
      if (row.status !== 'gone') involved.add(gid).add(row.peer)
      const other = byShard.get(row.shard)
      if (other === undefined || isNewer(row, other)) byShard.set(row.shard, { ...row, gid })
    }
  }
  for (const [shard, row] of byShard) {
    // A frozen shard is still current if its destination has reported too: had the destination
    // installed the shard, its row would have won above.
    const isInTransit = row.status === 'frozen' && (row.peer === 0 || reports.has(row.peer))
    if (!isServing(row) && !isInTransit) byShard.delete(shard)
  }
  return { byShard, involved }
}

function isServing({ status }: ShardRow): boolean {
  return status === 'served' || status === 'lost'
}

function isNewer(row: ShardRow, other: ShardRow): boolean {
  if (isServing(row) !== isServing(other)) return isServing(row)
  return row.installed > other.installed
}
