// What `shardctl status` and the dashboard say about a replica's disk.

import { ownName } from './names.ts'
import type { NodeStatus } from './node-status.ts'

export type DiskFinding = { readonly level: 'note' | 'warn' | 'bad'; readonly text: string }

const MIB = 1024 * 1024
/** Reclaiming less than this is not worth copying the store. */
const RECLAIMABLE_BYTES_MIN = 1024 * MIB

export function diskFindings(status: NodeStatus | null): readonly DiskFinding[] {
  if (!status?.disk) return []
  const { gid, disk, isGroupFull } = status
  const replica = ownName(status)
  const found: DiskFinding[] = disk.lostWrites.map(path => {
    const cause = `Group ${gid} continued from other data than this replica had: acknowledged writes may be lost.`
    const save = `On its machine, save it with shardctl backup FILE --dir ${path}`
    const remedy = gid === 0 ? 'Check shardctl history' : save
    return {
      level: 'bad',
      text: `${cause} Replica ${replica} kept its data in ${path}. ${remedy}, then remove the directory.`,
    }
  })
  if (isGroupFull && gid !== 0) {
    const text = `Group ${gid} is full and refuses writes that add data. Delete keys, move shards away or add space.`
    found.push({ level: 'bad', text })
  }
  if (disk.isFull) found.push({ level: 'warn', text: `The disk of replica ${replica} is full.` })
  if (disk.defrag?.state === 'running') {
    const copied = mebibytes(disk.defrag.copiedBytes)
    found.push({ level: 'note', text: `Replica ${replica} is defragmenting: ${copied} copied.` })
  } else if (disk.reclaimableBytes >= RECLAIMABLE_BYTES_MIN) {
    const text = `shardctl defrag ${replica} would return ${mebibytes(disk.reclaimableBytes)} to the file system.`
    found.push({ level: 'note', text })
  }
  return found
}

export function mebibytes(bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB`
}
