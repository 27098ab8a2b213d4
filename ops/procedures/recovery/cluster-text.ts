// The preview of a whole cluster's recovery in words. What holds for every group is said once.

import type { ClusterPreview } from './cluster-preview.ts'
import { type Paragraph, plainText } from './procedure.ts'
import type { RecoveryPreview } from './recovery-preview.ts'
import { effectLines, START_INSTEAD, shardLines, switchOffLines } from './recovery-text.ts'
import { rebuildLines } from './shardmaster-recovery.ts'

/** One row per survivor, in the order of their recovery. */
export function clusterTable(preview: ClusterPreview): readonly (readonly string[])[] {
  const rows = survivorsIn(preview).map(({ chosen, left }) => [
    chosen.name,
    chosen.url,
    `${left.length} of ${chosen.voters}`,
    String(chosen.decided),
    String(chosen.accepted),
  ])
  return [['Survivor', 'Address', 'Reachable', 'Decided', 'Accepted'], ...rows]
}

/** Returns the paragraphs of the preview. */
export function clusterLines(preview: ClusterPreview): readonly Paragraph[] {
  const { masters, groups, skipped } = preview
  const all = survivorsIn(preview)
  const gids = groups.map(({ gid }) => gid)
  const order = [
    ...(masters === null ? [] : ['the shardmasters']),
    ...gids.map(gid => `group ${gid}`),
  ]
  const restart = all.every(({ isManaged }) => isManaged)
    ? 'Each survivor exits, and its agent starts it again.'
    : 'Each survivor exits in its turn, and must be started again.'
  const forced = [
    `If the disks of the unreachable replicas exist, ${START_INSTEAD}`,
    'Each group continues from its survivor, with everything that it has accepted. Later ' +
      `acknowledged writes are lost. ${restart}`,
  ]
  const unfinished = [...new Set(groups.flatMap(one => one.unfinished))].sort((a, b) => a - b)
  return [
    `To be recovered, in this order: ${order.join(', ')}.`,
    ...(all.length === 0 ? [] : forced),
    ...(masters === null
      ? []
      : rebuildLines(masters, gids).map(line => `Shardmasters: ${plainText(line)}`)),
    ...groups.flatMap(group =>
      shardLines(group).map(line => `Group ${group.gid}: ${plainText(line)}`),
    ),
    ...(groups[0] === undefined ? [] : effectLines({ ...groups[0], unfinished })),
    ...skipped.map(({ gid, detail }) => `Not recovered: group ${gid}, as ${detail}.`),
    ...switchOffLines(all),
  ]
}

function survivorsIn({ masters, groups }: ClusterPreview): readonly RecoveryPreview[] {
  return masters?.survivor ? [masters.survivor, ...groups] : groups
}
