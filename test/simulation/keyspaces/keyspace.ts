// What is known of one keyspace for the whole seed, and what is seen of it in the replicas' stores.

import { RULES } from '../../../server/base/rules.ts'
import { initialHeader } from '../../../server/shardkv/keyspaces/header.ts'
import { Rows } from '../../../server/shardkv/keyspaces/rows.ts'
import { isServed, isWhole } from '../../../server/shardkv/shard.ts'
import type { GroupState } from '../../../server/shardkv/state.ts'
import type { Cluster } from '../cluster.ts'
import type { AnyNode } from '../node.ts'
import type { Checker } from './checker.ts'
import { checkRows } from './stored-rows.ts'
import type { Subscription } from './subscription.ts'

export type Keyspace = {
  readonly id: number
  readonly checker: Checker
  /** The watches of each stream. */
  readonly streams: readonly (readonly Subscription[])[]
}

/** Of a replica's steps that apply something, one in so many has its rows checked. */
const STEPS_PER_CHECK = 23

/** Feeds the histories after each step, before any of its replies leaves. */
export function observe(cluster: Cluster, keyspaces: readonly Keyspace[]): void {
  for (const node of cluster.kv.values()) {
    const seen = new Map<number, number>()
    let steps = 0
    let starts = 0
    const after = (_, { events }): number => {
      if (!events.some(({ type }) => type === 'applied')) return 0
      if (starts !== node.starts) seen.clear()
      starts = node.starts
      steps += 1
      for (const { id, checker } of keyspaces) {
        const stored = storedIn(cluster, node, id)
        if (stored === null) continue
        const { rows, header, epoch } = stored
        checker.history.observe(rows, header, epoch, seen.get(id) ?? 0)
        seen.set(id, header.revision)
        if (steps % STEPS_PER_CHECK === 0) checkRows(rows, header, checker.history)
        const { deletion, sweepAt } = header
        if (rows.tombstones.length > 0) cluster.world.count('keyspace: tombstone')
        if (deletion)
          cluster.world.count(`keyspace: ${deletion.lease ? 'lease ends' : 'delete'} in slices`)
        if (header.history?.expiredTo > Math.max(header.compacted, 0))
          cluster.world.count('keyspace: expired history kept')
        if (header.suspended) cluster.world.count('keyspace: transaction in slices')
        if (sweepAt) cluster.world.count('keyspace: sweep in slices')
      }
      return 0
    }
    node.stepHooks = { before: () => {}, after }
  }
}

/** Null unless the replica has all of the keyspace's shard. */
export function storedIn(cluster: Cluster, node: AnyNode, id: number) {
  const state: GroupState = Reflect.get(cluster.machineOf(node), 'state')
  const shard = id % cluster.options.shardCount
  const record = state.shards.get(shard)
  if (record === undefined || !isWhole(record) || record.isLost || state.isRestoring) return null
  // A recovery revives commands on copies that it may then drop, without ever serving them.
  if (record.isSuspended || node.beforeStart !== null) return null
  // A new replica replays those commands: they lie between the recovery's prelude and its `begin`.
  if (state.recovery.epoch > (state.config?.epoch ?? 0) && !state.isReplaying) return null
  const rows = new Rows(shard, id, node.store)
  const header = rows.header() ?? initialHeader(id, RULES.at(-1)!)
  // A copy that is not served may be stale, and no read raises its revision.
  return { rows, header, epoch: isServed(record) ? state.epochOf(shard) : 0 }
}
