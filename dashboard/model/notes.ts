// Builds the notes shown below the health findings: about an unreadable configuration, spare and
// departed groups, and defragmentation.

import { diskFindings } from '../../ops/cluster-state/disk-text.ts'
import { plural } from '../views/format.ts'
import type { ClusterView } from './cluster-view.ts'
import type { GroupView } from './groups.ts'
import { isResponding } from './node-status.ts'

export type Note = { readonly text: string; readonly href: string | null }

export function configNotes({ config, configError }: ClusterView): readonly Note[] {
  if (configError === null) return []
  const shown = config === null ? '' : `; configuration ${config.num} is shown, the last one seen`
  const text = `Cannot read the configuration from any shardmaster (${configError})${shown}.`
  return [{ text, href: '/groups/0' }]
}

/** With agents, the controller joins a new group and stops one that has left. */
export function groupNotes(group: GroupView, isManaged: boolean): readonly Note[] {
  const href = `/groups/${group.gid}`
  const disks = group.replicas.filter(isResponding).flatMap(({ status }) => diskFindings(status))
  const notes = disks.flatMap(({ level, text }) =>
    level === 'note' ? { text, href: `/nodes?gid=${group.gid}#space` } : [],
  )
  const isOutside = group.isPlaced && !group.isMember && group.answering > 0
  return isOutside && !isManaged ? [outsideNote(group, href), ...notes] : notes
}

function outsideNote(
  { gid, held, replicas, isSafeToStop, hasLeft }: GroupView,
  href: string,
): Note {
  if (isSafeToStop && hasLeft) {
    const names = replicas.map(({ name }) => name).join(', ')
    return {
      text: `Group ${gid} has left and no longer holds any shards: it is safe to stop ${names}.`,
      href,
    }
  }
  if (held.length === 0)
    return { text: `Group ${gid} is a spare and can join.`, href: '/reconfigure' }
  const shards = plural(held.length, 'shard')
  return { text: `Group ${gid} has left and still holds ${shards}: do not stop it yet.`, href }
}
