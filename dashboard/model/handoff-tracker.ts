// Tracks the progress and rate of handoffs from the groups' statuses. A finished handoff stays
// finished and its counts never decrease, so a progress bar never moves backwards.

import { isRecord } from '../../server/base/json.ts'
import type { ClusterView } from './cluster-view.ts'
import type { ConfigDiff } from './config-diff.ts'
import { groupsOf } from './groups.ts'

export type TrackedHandoff = {
  readonly config: number
  readonly shard: number
  readonly from: number
  readonly to: number
  /** `waiting`: the source has not started. `arrived`: the destination has installed the shard. */
  readonly phase: 'waiting' | 'copying' | 'arrived'
  /** Whether the source has reported. Otherwise `keys` and `bytes` are only what has arrived. */
  readonly isSizeKnown: boolean
  readonly keys: number
  readonly bytes: number
  readonly sentKeys: number
  readonly sentBytes: number
  /** Bytes per second since the previous poll; null at the first. */
  readonly rate: number | null
  /** When a poll first reported the handoff, ms since 1970. */
  readonly since: number
  /** When a poll last found that more data had been sent, or else `since`. */
  readonly progressAt: number
  readonly doneAt: number | null
}

/** How long a finished handoff stays listed. After that, only the archive has it. */
const KEPT_MS = 600_000
const KEPT_MAX = 20_000

export class HandoffTracker {
  /** The handoffs by `config/shard`. `lookedAt` is the time of the last poll that reported one. */
  private readonly known = new Map<
    string,
    TrackedHandoff & Reported & { readonly lookedAt: number }
  >()

  /** The handoffs of one configuration or of all: unfinished first, then newest first. */
  list(config: number | null = null): readonly TrackedHandoff[] {
    return [...this.known.values()]
      .filter(entry => config === null || entry.config === config)
      .sort(
        (one, other) =>
          rank(one) - rank(other) || other.config - one.config || one.shard - other.shard,
      )
  }

  /** Updates the handoffs from the view of a new poll. */
  note(_before: ClusterView, after: ClusterView): void {
    const open = openHandoffs(after)
    for (const found of open) this.update(found, after.at)
    const stillOpen = new Set(open.map(keyOf))
    const configs = configsOf(after)
    const cancelled = cancelledMoves(after)
    for (const [key, entry] of this.known) {
      if (isAmong(cancelled, entry)) {
        this.known.delete(key)
        continue
      }
      // The shard may have moved on between two polls, so don't require it at the destination. A
      // destination that has adopted the configuration would report the shard if still awaited.
      const hasPassed = (configs.get(entry.to) ?? 0) >= entry.config
      if (entry.phase !== 'arrived' && !stillOpen.has(key) && hasPassed) {
        const { keys, bytes } = entry
        this.known.set(key, {
          ...entry,
          phase: 'arrived',
          sentKeys: keys,
          sentBytes: bytes,
          rate: null,
          doneAt: after.at,
        })
      }
      // Also expire handoffs that are no longer reported, for example by a group that is gone.
      if (after.at - (entry.doneAt ?? entry.lookedAt) > KEPT_MS) this.known.delete(key)
    }
    for (const [oldest] of this.known) {
      if (this.known.size <= KEPT_MAX) break
      this.known.delete(oldest)
    }
  }

  private update(found: Reported, at: number): void {
    const key = keyOf(found)
    const known = this.known.get(key)
    if (known?.phase === 'arrived') return
    const sentKeys = Math.max(found.sentKeys, known?.sentKeys ?? 0)
    const sentBytes = Math.max(found.sentBytes, known?.sentBytes ?? 0)
    const elapsed = known === undefined ? 0 : at - known.lookedAt
    const rate =
      known === undefined || elapsed <= 0 ? null : ((sentBytes - known.sentBytes) * 1000) / elapsed
    this.known.set(key, {
      ...found,
      isSizeKnown: found.isSizeKnown || known?.isSizeKnown === true,
      keys: Math.max(found.keys, known?.keys ?? 0),
      bytes: Math.max(found.bytes, known?.bytes ?? 0),
      sentKeys,
      sentBytes,
      rate,
      since: known?.since ?? at,
      progressAt: known?.sentBytes === sentBytes ? known.progressAt : at,
      doneAt: null,
      lookedAt: at,
    })
  }
}

/**
 * How many of a configuration's moves have arrived, and how many there are. A small shard can move
 * between two polls, so `tracked` has only some of them.
 */
export function arrivalsOf(
  { to: config, moved }: Pick<ConfigDiff, 'to' | 'moved'>,
  tracked: readonly TrackedHandoff[],
  view: ClusterView,
): Arrivals {
  const phases = new Map(tracked.map(({ shard, phase }) => [shard, phase]))
  const adopted = configsOf(view)
  const cancelled = cancelledMoves(view)
  const due = moved.filter(({ shard, to }) => to !== 0 && !isAmong(cancelled, { config, shard }))
  const arrived = due.filter(({ shard, to }) =>
    phases.has(shard) ? phases.get(shard) === 'arrived' : (adopted.get(to) ?? 0) >= config,
  )
  return { arrived: arrived.length, total: due.length }
}

export type Arrivals = { readonly arrived: number; readonly total: number }

type Reported = Omit<TrackedHandoff, 'rate' | 'since' | 'progressAt' | 'doneAt'>

/** The handoffs in progress, merged from both groups' reports: only the source knows the size. */
function openHandoffs(view: ClusterView): readonly Reported[] {
  const found = new Map<string, Reported>()
  for (const group of groupsOf(view)) {
    for (const { shard, phase, config, peer, keys, bytes } of group.held) {
      const isDestination = phase === 'awaited'
      const isSource = (phase === 'serving' || phase === 'leaving') && peer !== 0
      if (!isDestination && !isSource) continue
      const from = isDestination ? peer : group.gid
      const to = isDestination ? group.gid : peer
      const key = keyOf({ config, shard })
      const sent = group.transfers.find(transfer => transfer.shard === shard)
      const known = found.get(key)
      found.set(key, {
        ...{ config, shard, from, to },
        phase:
          sent !== undefined || (isDestination && keys > 0) || known?.phase === 'copying'
            ? 'copying'
            : 'waiting',
        isSizeKnown: isSource || known?.isSizeKnown === true,
        keys: Math.max(keys, known?.keys ?? 0),
        bytes: Math.max(bytes, known?.bytes ?? 0),
        sentKeys: Math.max(isDestination ? keys : (sent?.sentKeys ?? 0), known?.sentKeys ?? 0),
        sentBytes: Math.max(isDestination ? bytes : (sent?.sentBytes ?? 0), known?.sentBytes ?? 0),
      })
    }
  }
  return [...found.values()]
}

/** shard → the half-open ranges of configurations whose moves of that shard were cancelled. */
function cancelledMoves({ recent }: ClusterView): ReadonlyMap<number, readonly [number, number][]> {
  const ranges = new Map<number, [number, number][]>()
  for (const { num, cause } of recent) {
    if (cause.op !== 'cancelled' || !Array.isArray(cause.handoffs)) continue
    for (const { shard, config } of cause.handoffs.filter(isRecord)) {
      ranges.set(Number(shard), [...(ranges.get(Number(shard)) ?? []), [Number(config), num]])
    }
  }
  return ranges
}

function isAmong(
  cancelled: ReturnType<typeof cancelledMoves>,
  { config, shard }: Pick<TrackedHandoff, 'config' | 'shard'>,
): boolean {
  return cancelled.get(shard)?.some(([from, to]) => from <= config && config < to) === true
}

/** gid → the configuration that the group has adopted. */
function configsOf(view: ClusterView): ReadonlyMap<number, number> {
  return new Map(groupsOf(view).map(({ gid, configNum }) => [gid, configNum ?? 0]))
}

function keyOf({ config, shard }: { readonly config: number; readonly shard: number }): string {
  return `${config}/${shard}`
}

function rank({ phase }: TrackedHandoff): number {
  return phase === 'copying' ? 0 : phase === 'waiting' ? 1 : 2
}
