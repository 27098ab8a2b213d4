// Lists the shards that a group serves now, so that the audit can detect a shard served twice.

import { AUDITED_SHARDS_MAX, type Ownership } from '../base/ownership.ts'
import { ownershipAt } from '../shardmaster/config/digest.ts'
import { isServed } from './shard.ts'
import type { GroupState } from './state.ts'

export function ownershipOf(state: GroupState): Ownership | null {
  const served = new Map<number, string>()
  for (const [shard, record] of state.shards) {
    if (shard >= AUDITED_SHARDS_MAX || !isServed(record) || record.isLost) continue
    served.set(shard, `${record.config}/${record.gid}/${state.recovery.config}`)
  }
  return ownershipAt(state.config, served)
}
