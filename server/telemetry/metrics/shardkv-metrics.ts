// The sources of the metrics that only shardkv nodes have: shards, configurations and handoffs.

import type { Traffic } from '../../http/traffic.ts'
import { RESET_REASONS } from '../../http/watch/reset.ts'
import { keysOf } from '../../shardkv/inventory.ts'
import type { ShardkvStatus } from '../../shardkv/status.ts'
import type { LockActivity } from '../clients/lock-activity.ts'
import { lockSources } from './client-metrics.ts'
import { type KeyNumbers, keySources } from './key-metrics.ts'
import { type KeyspaceNumbers, keyspaceSources } from './keyspace-metrics.ts'
import { SHARD_SERIES_MAX } from './metric-family.ts'
import { by, histogramsBy, type Sample, type SourcesOf } from './metric-sources.ts'
import type { OwnSources, ShardkvSources } from './node-metrics.ts'
import { outcomes } from './node-sources.ts'
import { isMoving, type ShardMetrics } from './shard-metrics.ts'

export type ShardkvNumbers = KeyNumbers &
  KeyspaceNumbers & {
    readonly status: () => ShardkvStatus
    /** Returns the cluster's number of shards, or 0 before the first configuration. */
    readonly shardCount: () => number
    readonly shards: ShardMetrics
    readonly locks: LockActivity
  }

export function shardkvSources(numbers: ShardkvNumbers): OwnSources {
  const { status, shards, traffic } = numbers
  const sources: ShardkvSources = {
    ...byShard(numbers),
    ...handoffSources(numbers),
    ...keySources(shards.byKey, numbers),
    ...lockSources(numbers.locks),
    ...keyspaceSources(numbers),
    batch_operations_total: () => outcomes(traffic.batchOps()),
    forwarded_operations_total: () => forwardedOperations(traffic),
    forwarded_duration_seconds: () => histogramsBy('owner', traffic.forwarded.durations),
    operations_total: () =>
      by('kind', [
        ['read', traffic.reads],
        ['write', traffic.writes],
      ]),
    duplicate_requests_total: () => shards.repeated,
    client_sessions: () => status().sessions,
    sessions_retired_total: () => shards.retired,
    watch_resets_total: () =>
      by(
        'reason',
        RESET_REASONS.map(reason => [reason, traffic.watchResets.get(reason) ?? 0]),
      ),
    keys: () => status().shards.reduce((sum, shard) => sum + keysOf(shard), 0),
    keys_expired_total: () => shards.expired,
    atomic_changes_total: () => by('outcome', Object.entries(shards.atomic)),
    shards: () => {
      const { absent, ...held } = status().phases
      return by('phase', Object.entries(held))
    },
    recovery_shards: () => unavailable(status()),
    recovery_steps_total: () => by('outcome', Object.entries(shards.reconciled)),
    recovery_transactions_total: () => by('outcome', Object.entries(shards.resolved)),
    config_number: () => status().config ?? -1,
    config_heard_number: () => Math.max(shards.heard, status().config ?? -1),
    config_members_number: () => status().membersConfig ?? status().config ?? -1,
    config_settled_number: () => shards.settled,
    config_poll_age_seconds: () => status().shardmasterSilentMicros / 1e6,
    reconfiguration_duration_seconds: () => shards.reconfigurations,
  }
  return { kind: 'shardkv', sources }
}

function unavailable({ shards }: ShardkvStatus): Iterable<Sample> {
  const held = shards.filter(({ phase }) => phase === 'serving' || phase === 'leaving')
  return by('state', [
    ['lost', held.filter(one => one.isLost && !one.isSuspended).length],
    ['suspended', held.filter(one => one.isSuspended).length],
  ])
}

type ByShard = 'shard_serving' | 'shard_keys' | 'shard_bytes' | 'shard_operations_total'

/** The families with one series per shard. They are empty if there are too many shards. */
function byShard({ status, shardCount, traffic }: ShardkvNumbers): SourcesOf<ByShard> {
  const isBounded = () => shardCount() <= SHARD_SERIES_MAX
  const held = (value: 'keys' | 'bytes') =>
    by('shard', isBounded() ? status().shards.map(one => [one.shard, one[value]]) : [])
  return {
    shard_serving: () => (isBounded() ? servingShards(status(), shardCount()) : []),
    shard_keys: () => held('keys'),
    shard_bytes: () => held('bytes'),
    shard_operations_total: () => (isBounded() ? operations(traffic) : []),
  }
}

/** One sample for every shard of the cluster, so that a shard without a server is visible. */
function servingShards({ shards }: ShardkvStatus, count: number): Iterable<Sample> {
  const serving = new Set(
    shards.filter(one => one.phase === 'serving' && !one.isSuspended).map(one => one.shard),
  )
  return by(
    'shard',
    Array.from({ length: count }, (_, shard) => [shard, Number(serving.has(shard))]),
  )
}

function operations({ shardOps }: Traffic): Iterable<Sample> {
  return by('shard', shardOps.entries())
}

function* forwardedOperations({ forwarded }: Traffic): Iterable<Sample> {
  for (const [owner, counts] of forwarded.counts) {
    for (const [kind, value] of counts)
      yield { labels: { owner: String(owner), class: kind }, value }
  }
}

type HandoffName = Extract<keyof ShardkvSources, `handoff${string}`>

function handoffSources({ status, shards, nowMicros }: ShardkvNumbers): SourcesOf<HandoffName> {
  return {
    handoffs_total: () => by('direction', Object.entries(shards.handoffs)),
    handoffs_cancelled_total: () => shards.cancelled,
    handoffs_compared_total: () => by('result', Object.entries(shards.compared)),
    handoffs_in_progress: () => {
      const moving = status().shards.filter(isMoving)
      const incoming = moving.filter(({ phase }) => phase === 'awaited').length
      return by('direction', [
        ['in', incoming],
        ['out', moving.length - incoming],
      ])
    },
    handoff_oldest_age_seconds: () => shards.oldestAge(status().shards, nowMicros()),
    handoff_phase_duration_seconds: () => histogramsBy('phase', Object.entries(shards.phases)),
    handoff_bytes_total: () => by('direction', Object.entries(shards.bytes)),
    handoff_keys_total: () => by('direction', Object.entries(shards.keys)),
  }
}
