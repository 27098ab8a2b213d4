// The default compaction. etcd by default never compacts, so its clients expect to resume the watch
// of a quiet key at any time. A keyspace that was given no retention therefore keeps history beyond
// the default one, for as long as its quota and the disks have room.

import { assert } from '../../base/assert.ts'
import { type Header, historyBytesMax, isSweeping } from './header.ts'

/**
 * What a deleted key counts beside its rows. Each range over it has to pass it, so a lock that takes
 * a new key each time would get slower for weeks. The default quota allows about 50,000.
 */
export const DELETED_KEY_BYTES = 4_096
/** Above this share of the quota, expired history gives way to keys. The alert begins at 0.9. */
const FULL_SHARE = 0.8
/** The least share of the expired revisions that one compaction takes, so that they are few. */
const STEP_SHARE = 0.1

export function isNearlyFull({ bytes, quota }: Header): boolean {
  return bytes > FULL_SHARE * quota
}

/** The revision to compact up to for lack of room; null if there is no need, or nothing expired. */
export function compactionForRoom(header: Header, isDiskTight: boolean): number | null {
  const { history, compacted, resumed } = header
  // The size of the history is known only after the sweep.
  if (history === undefined || isSweeping(header)) return null
  const { bytes, expiredTo } = history
  if (expiredTo <= Math.max(compacted, 0)) return null
  if (isDiskTight) return expiredTo
  const excess = Math.max(bytes - historyBytesMax(header), header.bytes - FULL_SHARE * header.quota)
  if (excess <= 0) return null
  // No watch crosses a gap in the revisions, so all before it goes first.
  const from = Math.max(compacted, resumed)
  if (from >= expiredTo || excess >= bytes) return expiredTo
  return from + Math.ceil((expiredTo - from) * Math.max(STEP_SHARE, excess / bytes))
}

export function compactForRoom(header: Header, isDiskTight: boolean): void {
  const revision = compactionForRoom(header, isDiskTight)
  if (revision === null) return
  assert(revision > header.compacted, 'each compaction for room advances')
  assert(revision <= (header.history?.expiredTo ?? 0), 'only expired history is compacted')
  header.compacted = revision
}
