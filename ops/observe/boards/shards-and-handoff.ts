// The board on shard placement, handoffs and configurations.

import type { Board, Panel } from '../board.ts'
import { bucketsOf, inCluster, maxBy, quantileWithin, rateOf, selected, sumBy } from '../query.ts'
import { EXPIRY, HOT_KEYS, TRANSACTIONS, WATCHES } from './keys.ts'

const GROUP = 'group {{group}}'
/** Restricts an expression to leaders, since followers apply changes a little later. */
const onLeaders = (expr: string): string =>
  `${expr} and on (cluster, group, replica) ${inCluster('paxos_is_leader')} == 1`

const configurations: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Configuration by group',
    description:
      'The newest configuration, and those that each group has heard of, adopted and settled. The lines coincide when no shards are moving.',
    unit: 'state',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassConfigBehind', 'ShardglassMasterUnreachable'],
    queries: [
      { expr: `max(${inCluster('master_config_number')})`, legend: 'newest' },
      { expr: maxBy('group', selected('config_heard_number')), legend: `${GROUP} heard` },
      { expr: maxBy('group', selected('config_number')), legend: `${GROUP} adopted` },
      { expr: maxBy('group', selected('config_settled_number')), legend: `${GROUP} settled` },
    ],
  },
  {
    kind: 'lines',
    title: 'Shards per group',
    description: 'Shards assigned to each group by the newest configuration; 0 is no group.',
    unit: 'count',
    width: 8,
    page: '/',
    alerts: ['ShardglassShardsUnassigned', 'ShardglassUnbalanced'],
    queries: [
      {
        expr: maxBy('owner', inCluster('master_group_shards')),
        legend: 'group {{owner}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Group count and shard imbalance',
    description:
      'Groups in the newest configuration, and the difference between the largest and smallest shard count.',
    unit: 'count',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassUnbalanced'],
    queries: [
      { expr: `max(${inCluster('master_groups')})`, legend: 'groups' },
      { expr: `max(${inCluster('master_shard_spread')})`, legend: 'imbalance' },
    ],
  },
  {
    kind: 'lines',
    title: 'Configuration changes',
    description: 'Per 10 minutes: joins, leaves and moves by outcome, and shards reassigned.',
    unit: 'count',
    width: 8,
    page: '/configs',
    queries: [
      {
        expr: `max by (op, result) (increase(${inCluster('master_changes_total')}[10m]))`,
        legend: '{{op}} {{result}}',
      },
      {
        expr: `max(increase(${inCluster('master_shards_moved_total')}[10m]))`,
        legend: 'shards moved',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Time since last shardmaster response',
    description: 'Reported by each group’s leader. A long poll lasts up to a second.',
    unit: 'seconds',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassMasterUnreachable'],
    badFrom: 10,
    queries: [{ expr: maxBy('group', selected('config_poll_age_seconds')), legend: GROUP }],
  },
  {
    kind: 'number',
    title: 'Last configuration change',
    description: 'When the newest configuration was decided.',
    unit: 'instant',
    width: 8,
    height: 8,
    page: '/configs',
    queries: [
      {
        expr: `max(${inCluster('master_config_timestamp_seconds')}) * 1000`,
        legend: 'decided',
      },
    ],
  },
]

const handoffs: readonly Panel[] = [
  {
    kind: 'stacked',
    title: 'Shards by phase',
    description:
      'awaited: incoming. serving: active. leaving: frozen for handoff. releasing: being deleted. kept: retained because the destination’s copy differs.',
    unit: 'count',
    width: 8,
    page: '/handoffs',
    alerts: ['ShardglassHandoffStuck', 'ShardglassShardNoOwner', 'ShardglassMovedShardDiffers'],
    queries: [{ expr: maxBy('group, phase', selected('shards')), legend: `${GROUP} {{phase}}` }],
  },
  {
    kind: 'lines',
    title: 'Age of the oldest handoff',
    description:
      'Age of the oldest unfinished handoff. Shards are copied one at a time, so it grows during a large move.',
    unit: 'seconds',
    width: 8,
    page: '/handoffs',
    alerts: ['ShardglassHandoffStuck'],
    queries: [{ expr: maxBy('group', selected('handoff_oldest_age_seconds')), legend: GROUP }],
  },
  {
    kind: 'lines',
    title: 'Handoffs in progress',
    description: 'Shards moving to a group (in) or from it (out).',
    unit: 'count',
    width: 8,
    page: '/handoffs',
    queries: [
      {
        expr: maxBy('group, direction', selected('handoffs_in_progress')),
        legend: `${GROUP} {{direction}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Completed handoffs',
    description:
      'Per 10 minutes: shards received (in), sent (out) and cancelled by group, and whether the copies matched.',
    unit: 'count',
    width: 8,
    page: '/handoffs',
    queries: [
      {
        expr: `max by (group, direction) (increase(${selected('handoffs_total')}[10m]))`,
        legend: `${GROUP} {{direction}}`,
      },
      {
        expr: `max by (group, result) (increase(${selected('handoffs_compared_total')}[10m]))`,
        legend: `${GROUP} verification: {{result}}`,
      },
      {
        expr: `max by (group) (increase(${selected('handoffs_cancelled_total')}[10m]))`,
        legend: `${GROUP} cancelled`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Groups without their data',
    description: '1: the group, or the shardmasters, started on empty or outdated directories.',
    unit: 'count',
    width: 24,
    page: '/groups',
    alerts: ['ShardglassDataMissing'],
    queries: [
      { expr: maxBy('role, group', inCluster('data_missing')), legend: '{{role}} {{group}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Lost and suspended shards',
    alerts: ['ShardglassShardsLost', 'ShardglassRecoveryStuck'],
    description:
      'After a forced recovery: shards without data, and shards that are not reconciled yet. Neither are served.',
    unit: 'count',
    width: 12,
    page: '/handoffs',
    queries: [
      {
        expr: `max by (group, state) (${selected('recovery_shards')})`,
        legend: `${GROUP} {{state}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Recovery steps',
    description: 'Per 10 minutes: what recoveries did to shards, and to transactions in doubt.',
    unit: 'count',
    width: 12,
    page: '/handoffs',
    queries: [
      {
        expr: `max by (group, outcome) (increase(${selected('recovery_steps_total')}[10m]))`,
        legend: `${GROUP} shards {{outcome}}`,
      },
      {
        expr: `max by (group, outcome) (increase(${selected('recovery_transactions_total')}[10m]))`,
        legend: `${GROUP} transactions {{outcome}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Handoff duration by phase',
    description:
      'p95 over the last hour. receive: until the destination serves, including queueing and copying. send: from freeze to release, roughly the client pause. sweep: deletion.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=shardkv.handoff&order=slowest',
    alerts: ['ShardglassHandoffStuck'],
    queries: [
      {
        expr: quantileWithin('1h', 0.95, 'handoff_phase_duration_seconds', 'phase'),
        legend: '{{phase}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Reconfiguration duration',
    description:
      'In each group, from adopting it until its shards are in place (p95 of the last hour).',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=shardkv.reconfiguration&order=slowest',
    queries: [
      {
        expr: quantileWithin('1h', 0.95, 'reconfiguration_duration_seconds', 'group'),
        legend: GROUP,
      },
    ],
  },
  {
    kind: 'heat',
    title: 'Handoffs by receive duration',
    description:
      'Distribution of the time until the destination serves a shard, including queueing and copying.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=shardkv.handoff&order=slowest',
    queries: [
      { expr: bucketsOf('handoff_phase_duration_seconds', 'phase="receive"'), legend: '{{le}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Handoff traffic',
    description: 'Shard data transferred per second, including retries.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/handoffs',
    queries: [
      {
        expr: sumBy('group, direction', rateOf('handoff_bytes_total')),
        legend: `${GROUP} {{direction}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Handoff key rate',
    description: 'Keys transferred by handoffs per second.',
    unit: 'perSecond',
    width: 8,
    page: '/handoffs',
    queries: [
      {
        expr: sumBy('group, direction', rateOf('handoff_keys_total')),
        legend: `${GROUP} {{direction}}`,
      },
    ],
  },
]

const shards: readonly Panel[] = [
  {
    kind: 'states',
    title: 'Groups serving each shard',
    description:
      'One row per shard: how many groups’ leaders would serve it now. One is normal, zero is a pause or an outage, and two must never happen.',
    unit: 'state',
    width: 24,
    height: 16,
    page: '/shards',
    alerts: ['ShardglassShardNoOwner', 'ShardglassShardTwoOwners'],
    words: [
      [0, 'no group', 'red'],
      [1, 'one group', 'green'],
      [2, 'two groups', 'dark-purple'],
    ],
    queries: [
      {
        // The `or` term yields 0 for a shard that no leader reports, so its row is red, not empty.
        expr: `${sumBy('shard', maxBy('group, shard', onLeaders(inCluster('shard_serving'))))} or 0 * ${maxBy('shard', inCluster('shard_serving'))}`,
        legend: 'shard {{shard}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Hottest shards',
    description: 'The ten shards with the most client operations per second.',
    unit: 'operationsPerSecond',
    width: 12,
    page: '/shards',
    queries: [
      {
        expr: `topk(10, ${sumBy('shard', rateOf('shard_operations_total'))})`,
        legend: 'shard {{shard}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Reads and writes of keys',
    description: 'Operations on keys per second, by kind.',
    unit: 'operationsPerSecond',
    width: 12,
    page: '/shards',
    queries: [
      { expr: sumBy('group, kind', rateOf('operations_total')), legend: `${GROUP} {{kind}}` },
    ],
  },
  {
    kind: 'lines',
    title: 'Largest shards by size',
    description: 'The ten shards with the most bytes of keys and values.',
    unit: 'bytes',
    width: 8,
    page: '/shards',
    queries: [
      { expr: `topk(10, ${maxBy('shard', selected('shard_bytes'))})`, legend: 'shard {{shard}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Largest shards by key count',
    description: 'The ten shards with the most keys.',
    unit: 'count',
    width: 8,
    page: '/shards',
    queries: [
      { expr: `topk(10, ${maxBy('shard', selected('shard_keys'))})`, legend: 'shard {{shard}}' },
    ],
  },
  {
    kind: 'lines',
    title: 'Sessions retired',
    description: 'Idle sessions whose cached responses were discarded, per hour.',
    unit: 'count',
    width: 8,
    page: '/shards',
    queries: [
      {
        expr: `max by (group) (increase(${selected('sessions_retired_total')}[1h]))`,
        legend: GROUP,
      },
    ],
  },
]

export const SHARDS_AND_HANDOFF: Board = {
  name: 'shards-and-handoff',
  title: 'Shardglass: shards and handoff',
  description: 'Shard placement, handoffs, hot keys, transactions, watches and expiry.',
  rows: [
    { title: 'Configurations', panels: configurations },
    { title: 'Handoffs', panels: handoffs },
    { title: 'Shards', panels: shards },
    HOT_KEYS,
    TRANSACTIONS,
    WATCHES,
    EXPIRY,
  ],
}
