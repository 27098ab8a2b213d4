// Alerts on single keys. Their value is the key's shard: metrics never name a key.

import { CONTENDED_KEY, HOT_KEY } from '../../../../server/telemetry/keys/key-report.ts'
import type { Alert } from '../alert.ts'
import { GROUP_LABELS } from '../recording-rules.ts'

/**
 * Settings of both alerts. The gauges are means over 10 s, so even a short burst shows for that
 * long; `findingSeconds` is longer, to ignore such bursts.
 */
const SHARED = {
  forSeconds: 300,
  findingSeconds: 14,
  kind: 'workload',
  severity: 'warning',
  page: '/shards/{{ $value }}',
} as const

export const KEY_ALERTS: readonly Alert[] = [
  {
    ...SHARED,
    name: 'ShardglassContendedKey',
    impact: 'slow',
    expr: `max by (${GROUP_LABELS}) (shardglass_contended_key_shard and (shardglass_contended_key_conflicts_per_second >= ${CONTENDED_KEY.conflictsPerSecond} or shardglass_contended_key_waiters >= ${CONTENDED_KEY.waiters}))`,
    summary:
      'Group {{ $labels.group }} has a contended key in shard {{ $value }}: its writers conflict or queue for its lock',
    description:
      'Conditional writes and transactions on that key are retried or wait for each other.',
    action:
      'Find it with shardctl top --shard {{ $value }}; then use add, split the key, or take a lock.',
    panel: ['shards-and-handoff', 'Conflicts'],
  },
  {
    ...SHARED,
    name: 'ShardglassHotKey',
    expr: `max by (${GROUP_LABELS}) (shardglass_hot_key_shard and shardglass_hot_key_operations_per_second >= ${HOT_KEY.operationsPerSecond} and shardglass_hot_key_load_ratio >= ${HOT_KEY.share})`,
    summary:
      'Group {{ $labels.group }} has a hot key in shard {{ $value }}, which gets most of its load',
    description: 'One key is served by one leader, so adding groups does not spread this load.',
    action:
      'Find it with shardctl top --shard {{ $value }}; then cache or split it, or run shardctl balance --by load --pin.',
    panel: ['shards-and-handoff', 'Load on the hottest key'],
  },
]
