// The preview of a whole cluster's recovery in words. What holds for every group is said once.

import type { ClusterPreview } from './cluster-preview.ts'
import { lossOf, type Paragraph } from './procedure.ts'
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
    lossOf('Later acknowledged writes are lost.', {
      before: 'Each group continues from its survivor, with everything that it has accepted.',
      after: restart,
    }),
  ]
  const unfinished = [...new Set(groups.flatMap(one => one.unfinished))].sort((a, b) => a - b)
  return [
    `To be recovered, in this order: ${order.join(', ')}.`,
    ...(all.length === 0 ? [] : forced),
    ...(masters === null
      ? []
      : rebuildLines(masters, gids).map(line => headed('Shardmasters', line))),
    ...groups.flatMap(group => shardLines(group).map(line => headed(`Group ${group.gid}`, line))),
    ...(groups[0] === undefined ? [] : effectLines({ ...groups[0], unfinished })),
    ...skipped.map(({ gid, detail }) => `Not recovered: group ${gid}, as ${detail}.`),
    ...switchOffLines(all),
  ]
}

function headed(head: string, line: Paragraph): Paragraph {
  if (typeof line === 'string') return `${head}: ${line}`
  if (line.type === 'loss') return { ...line, before: `${head}: ${line.before}` }
  return { ...line, text: `${head}: ${line.text}` }
}

function survivorsIn({ masters, groups }: ClusterPreview): readonly RecoveryPreview[] {
  return masters?.survivor ? [masters.survivor, ...groups] : groups
}
