// Summarizes the handoffs in progress by destination, and finds what a cancellation has achieved.

import { isRecord } from '../../server/base/json.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import type { ClusterView } from './cluster-view.ts'
import { type GroupView, groupsOf } from './groups.ts'
import type { TrackedHandoff } from './handoff-tracker.ts'

/** The unfinished handoffs to one group. */
export type Move = {
  readonly to: number
  readonly open: readonly TrackedHandoff[]
  /** The time since the oldest of them was decided. */
  readonly ageMs: number
  readonly isStuck: boolean
  /** The groups on either side that have no leader. */
  readonly leaderless: readonly number[]
}

/** The time without progress after which ShardglassHandoffStuck also counts a move as stuck. */
const STUCK_MS = 20_000

/** Stuck moves come first, then the oldest. */
export function movesOf(handoffs: readonly TrackedHandoff[], view: ClusterView): readonly Move[] {
  const unfinished = handoffs.filter(({ phase }) => phase !== 'arrived')
  const decidedAt = new Map(view.recent.map(({ num, at }) => [num, at]))
  const led = new Set(groupsOf(view).flatMap(({ gid, leader }) => (leader === null ? [] : gid)))
  // A group copies one shard at a time, so a waiting shard is not stuck while another progresses.
  const progress = new Map<number, number>()
  for (const { from, to, doneAt, progressAt } of handoffs) {
    for (const gid of [from, to])
      progress.set(gid, Math.max(progress.get(gid) ?? 0, doneAt ?? progressAt))
  }
  const moves = [...new Set(unfinished.map(({ to }) => to))].map(to => {
    const open = unfinished.filter(handoff => handoff.to === to)
    const gids = [to, ...new Set(open.map(({ from }) => from))]
    const starts = open.map(({ config, since }) => Math.min(since, decidedAt.get(config) ?? since))
    const isIdle = (gid: number): boolean => view.at - (progress.get(gid) ?? 0) >= STUCK_MS
    const leaderless = gids.filter(gid => !led.has(gid))
    const isStuck = gids.every(isIdle) || leaderless.some(isIdle)
    return { to, open, ageMs: view.at - Math.min(...starts), isStuck, leaderless }
  })
  return moves.sort(
    (one, other) => Number(other.isStuck) - Number(one.isStuck) || other.ageMs - one.ageMs,
  )
}

export type CancelResult = {
  /** The shards that each source has kept, and the configuration that records it. */
  readonly kept: readonly { gid: number; shards: readonly number[]; config: number }[]
  /** Shards whose source has not reported yet. */
  readonly pending: readonly number[]
  /** Shards that only a forced cancellation can take back. */
  readonly frozen: readonly number[]
}

/** The result so far of the `cancel` in `request`. `later` holds the configurations after it. */
export function cancelResultOf(
  request: ConfigView,
  later: readonly ConfigView[],
  now: { readonly handoffs: readonly TrackedHandoff[]; readonly groups: readonly GroupView[] },
): CancelResult {
  const { gid, shards, force } = request.cause
  const wanted = new Set<unknown>(Array.isArray(shards) ? shards : [])
  const isSelected = ({ config, shard, to }: Readonly<Record<string, unknown>>): boolean =>
    Number(config) < request.num &&
    (gid === 0 || gid === to) &&
    (wanted.size === 0 || wanted.has(shard))
  const kept = later.flatMap(({ num, cause }) => {
    if (cause.op !== 'cancelled' || !Array.isArray(cause.handoffs)) return []
    const found = cause.handoffs
      .filter(isRecord)
      .filter(isSelected)
      .map(({ shard }) => Number(shard))
    return found.length === 0 ? [] : { gid: Number(cause.gid), shards: found, config: num }
  })
  const leaving = new Set(
    now.groups.flatMap(({ held }) =>
      held.flatMap(({ phase, shard }) => (phase === 'leaving' ? shard : [])),
    ),
  )
  const open = now.handoffs
    .filter(one => one.phase !== 'arrived' && isSelected(one))
    .map(({ shard }) => shard)
  const isFrozen = (shard: number): boolean => force !== true && leaving.has(shard)
  return { kept, pending: open.filter(shard => !isFrozen(shard)), frozen: open.filter(isFrozen) }
}
