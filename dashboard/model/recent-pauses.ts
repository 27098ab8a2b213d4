// How long clients waited in the latest handoffs, for the previews of moves. The shardmasters'
// forecast cannot tell: a group forgets its pauses with its leader, and starts from a constant.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import { micros, plural } from '../views/format.ts'
import { queryArchive } from './archive-result.ts'

/** Pauses in µs; null if the archive is unavailable. */
export type RecentPauses = readonly number[] | null

const RECENT = { limit: 20, from: '7d' }

export async function recentPauses(archive: ArchiveClient | null): Promise<RecentPauses> {
  const { value } = await queryArchive(archive, client => client.handoffs(RECENT))
  return value?.handoffs.flatMap(({ pauseMicros }) => pauseMicros ?? []) ?? null
}

/** `forecastMs` stands in if no pause was measured. */
export function pauseText(pauses: RecentPauses, forecastMs: number): string {
  if (pauses === null || pauses.length === 0) {
    const why = pauses === null ? 'is unavailable' : 'has no recent handoff'
    return `requests for a shard wait for an estimated ${micros(1000 * forecastMs)}: the archive ${why}`
  }
  const ends = new Set([Math.min(...pauses), Math.max(...pauses)].map(micros))
  const handoffs = pauses.length === 1 ? 'handoff' : plural(pauses.length, 'handoff')
  return `requests for a shard waited ${[...ends].join(' to ')} in the last ${handoffs}`
}
