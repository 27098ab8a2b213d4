// Makes a cut in two rounds: a fence pauses the writes of every group, and a release resumes them
// (server/shardkv/backup/backups.ts). Also completes the transactions that are half applied at the
// cut.

import type { BackupResult } from '../../../../server/shardkv/backup/protocol.ts'
import type { BackupRecord } from '../records.ts'
import type { Group } from './group.ts'
import type { Holders } from './holders.ts'
import type { Port } from './port.ts'

type Released = Extract<BackupResult, { type: 'released' }>

export type Instant = {
  readonly id: string
  /** The cluster's wall time at which all groups were fenced. */
  readonly at: number
  /** The same instant by this machine's clock. */
  readonly localAt: number
  /**
   * The time from sending the first fence to the last release's response. No group paused longer.
   */
  readonly tookMs: number
  readonly byGid: ReadonlyMap<number, Released>
}

/**
 * Fences all groups, then releases them. On failure, returns the reason as text. Nothing is retried
 * here, because clients' writes are waiting.
 */
export async function fenceAndRelease(
  groups: readonly Group[],
  port: Port,
  { pauseMs, silenceMs }: { readonly pauseMs: number; readonly silenceMs: number },
): Promise<Instant | string> {
  const cut = port.newCutId()
  const startedAt = port.now()
  const fence = async (group: Group) => {
    return { group, response: await group.callLeader({ op: 'fence', cut, pauseMs }, pauseMs) }
  }
  const release = async ({ group, response }: Awaited<ReturnType<typeof fence>>) => {
    const slot = response.type === 'fenced' ? response.slot : 0
    const released = await group.callLeader({ op: 'release', cut, slot }, silenceMs)
    return { group, response: slot === 0 ? response : released, slot }
  }
  const fences = await Promise.all(groups.map(fence))
  const at = port.wallMs()
  const localAt = port.localWallMs?.() ?? at
  const releases = await Promise.all(fences.map(release))
  // Blame a group that did not confirm its fence: the others' fences may have expired meanwhile.
  const slow = releases.find(({ slot }) => slot === 0)
  if (slow !== undefined) return slow.group.explain(slow.response)
  const byGid = new Map<number, Released>()
  for (const { group, response, slot } of releases) {
    if (response.type !== 'released') return group.explain(response)
    if (response.report.epoch !== group.epoch) return `group ${group.gid} is part of a recovery`
    // Use the fence's slot, because the writes that waited may share the slot of the release.
    byGid.set(group.gid, { ...response, report: { ...response.report, slot } })
  }
  return { id: cut, at, localAt, tookMs: port.now() - startedAt, byGid }
}

/**
 * The writes of committed transactions whose keys are still locked at the cut. These records stay
 * valid for later cuts: nothing else can change the keys before the participants apply the same
 * writes.
 */
export function committedWrites({ byGid }: Instant, holders: Holders): readonly BackupRecord[] {
  const committed = new Set([...byGid.values()].flatMap(released => released.committed))
  const records: BackupRecord[] = []
  for (const [gid, { locked }] of byGid) {
    for (const { transaction, shard, key, value, dueAt } of locked) {
      // The source of a move keeps outdated locks until it deletes the shard.
      if (holders.byShard.get(shard)?.gid !== gid || !committed.has(transaction)) continue
      if (value === null) records.push({ type: 'delete', shard, key })
      else records.push({ type: 'put', shard, key, value, dueAt })
    }
  }
  return records
}
