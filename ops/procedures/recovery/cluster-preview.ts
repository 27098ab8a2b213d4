// Previews the recovery of every group that lacks a majority. A pure function, like the preview of
// one group, except that it counts on the survivors of the other groups, which will lead them.

import { leaderOf } from '../../cluster-state/model/leader.ts'
import type { ClusterState } from './cluster-state.ts'
import { previewRecovery, type RecoveryPreview } from './recovery-preview.ts'
import type { ShardmasterRecovery } from './shardmaster-recovery.ts'

export type ClusterPreview = {
  /** Null if the shardmasters need no recovery. */
  readonly masters: ShardmasterRecovery | null
  /** By gid. */
  readonly groups: readonly RecoveryPreview[]
  /** The groups that serve nothing, and cannot be recovered from a survivor. */
  readonly skipped: readonly { readonly gid: number; readonly detail: string }[]
}

export function clusterPreview(
  cluster: ClusterState,
  masters: ShardmasterRecovery | null,
): ClusterPreview {
  const { views, present } = cluster
  const gids = Object.keys(cluster.groups)
    .map(Number)
    .filter(gid => gid !== 0)
  const inputsOf = (gid: number) => ({ ...cluster, gid, places: cluster.groups[gid] ?? [] })
  const alone = gids.map(gid => ({ gid, preview: previewRecovery(inputsOf(gid)) }))
  const survivors = alone.flatMap(({ preview }) => {
    if (preview.type === 'refused') return []
    return views.find(({ url }) => url === preview.chosen.url)?.status ?? []
  })
  const groups = survivors
    .map(({ gid }) => previewRecovery({ ...inputsOf(gid), survivors }))
    .filter(preview => preview.type === 'preview')
    // A group that has left matters only while it has shards to hand over.
    .filter(({ gid, shards }) => present.includes(gid) || shards.kept.length > 0)
  const skipped = alone.flatMap(({ gid, preview }) => {
    if (preview.type !== 'refused' || !present.includes(gid)) return []
    if (leaderOf(String(gid), views)?.status?.machine.isDataMissing === true) {
      return {
        gid,
        detail: `it runs without its data: check its mounts, or see shardctl recover ${gid}`,
      }
    }
    const canBegin = preview.isEmpty && cluster.machines.length > 0
    const hint = canBegin ? `; shardctl recover ${gid} lets it begin empty` : ''
    return preview.isUnneeded ? [] : { gid, detail: preview.detail + hint }
  })
  return { masters, groups, skipped }
}
