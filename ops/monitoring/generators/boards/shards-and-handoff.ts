// The board on shard placement, handoffs and configurations.

import type { Board, Panel } from '../board.ts'
import { inCluster, maxBy, rateOf, selected, sumBy, topOf } from '../query.ts'
import { BALANCER } from './balancer.ts'
import { HOT_KEYS, TRANSACTIONS, WATCHES } from './keys.ts'
import { KEYSPACES } from './keyspaces.ts'

const GROUP = 'group {{group}}'
/** Restricts an expression to leaders, since followers apply changes a little later. */
const onLeaders = (expr: string): string =>
  `${expr} and on (cluster, group, replica) ${inCluster('paxos_is_leader')} == 1`

const configurations: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Configuration by group',
    question: 'Which group has not adopted the newest configuration?',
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
    question: 'Is every shard assigned to a group?',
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
    question: 'Are shards spread evenly?',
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
    title: 'Time since last shardmaster response',
    question: 'Can every group reach the shardmasters?',
    description: 'Reported by each group’s leader. A long poll lasts up to a second.',
    unit: 'seconds',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassMasterUnreachable'],
    badFrom: 10,
    queries: [{ expr: maxBy('group', selected('config_poll_age_seconds')), legend: GROUP }],
  },
]

const handoffs: readonly Panel[] = [
  {
    kind: 'stacked',
    title: 'Shards by phase',
    question: 'In which phase is a move waiting?',
    description:
      'awaited: incoming. serving: active. leaving: frozen for handoff. releasing: being deleted. kept: retained because the destination’s copy differs.',
    unit: 'count',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassHandoffStuck', 'ShardglassShardNoOwner', 'ShardglassMovedShardDiffers'],
    queries: [{ expr: maxBy('group, phase', selected('shards')), legend: `${GROUP} {{phase}}` }],
  },
  {
    kind: 'lines',
    title: 'Age of the oldest handoff',
    question: 'How long has a move been running?',
    description:
      'Age of the oldest unfinished handoff. Shards are copied one at a time, so it grows during a large move.',
    unit: 'seconds',
    width: 8,
    page: '/configs',
    alerts: ['ShardglassHandoffStuck'],
    queries: [{ expr: maxBy('group', selected('handoff_oldest_age_seconds')), legend: GROUP }],
  },
  {
    kind: 'lines',
    title: 'Groups without their data',
    question: 'Did a group start on empty directories?',
    description: '1: the group, or the shardmasters, started on empty or outdated directories.',
    unit: 'count',
    width: 24,
    page: '/nodes',
    alerts: ['ShardglassDataMissing'],
    queries: [{ expr: maxBy('role, group', inCluster('data_missing')), legend: '{{group_name}}' }],
  },
  {
    kind: 'lines',
    title: 'Lost and suspended shards',
    question: 'Which shards has a recovery left closed?',
    alerts: ['ShardglassShardsLost', 'ShardglassRecoveryStuck'],
    description:
      'After a forced recovery: shards without data, and shards that are not reconciled yet. Neither are served.',
    unit: 'count',
    width: 12,
    page: '/configs',
    queries: [
      {
        expr: `max by (group, state) (${selected('recovery_shards')})`,
        legend: `${GROUP} {{state}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Handoff traffic',
    question: 'Is a move making progress?',
    description: 'Shard data transferred per second, including retries.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/configs',
    queries: [
      {
        expr: sumBy('group, direction', rateOf('handoff_bytes_total')),
        legend: `${GROUP} {{direction}}`,
      },
    ],
  },
]

/** The `or` term yields 0 for a shard that no leader reports, so its row is red, not empty. */
const OWNERS = `${sumBy('shard', maxBy('group, shard', onLeaders(inCluster('shard_serving'))))} or 0 * ${maxBy('shard', inCluster('shard_serving'))}`

/** Adds the label `row`. Rows are ordered as text, so the numbers are padded to three digits. */
function shardRows(expr: string): string {
  const padded = `label_replace(${expr}, "row", "00$1", "shard", "(.+)")`
  return `label_replace(${padded}, "row", "shard $1", "row", ".*(...)")`
}

const shards: readonly Panel[] = [
  {
    kind: 'states',
    title: 'Groups serving each shard',
    question: 'Does every shard have exactly one owner?',
    description:
      'How many groups’ leaders would serve a shard. Shards with one share a row. Zero is a pause or an outage, and two must never happen. Empty above 256 shards.',
    unit: 'state',
    width: 12,
    height: 12,
    page: '/shards',
    alerts: ['ShardglassShardNoOwner', 'ShardglassShardTwoOwners'],
    words: [
      [0, 'no group', 'red'],
      [1, 'one group', 'green'],
      [2, 'two groups', 'dark-purple'],
    ],
    queries: [
      {
        expr: `${shardRows(`(${OWNERS}) != 1`)} or label_replace(max((${OWNERS}) == 1), "row", "all served shards", "", "")`,
        legend: '{{row}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Hottest shards',
    emptyText: 'Empty without requests, and above 256 shards',
    question: 'Which shards get the load?',
    description: 'The ten shards with the most client operations in the selected time.',
    unit: 'operationsPerSecond',
    height: 12,
    width: 12,
    page: '/shards',
    queries: [
      {
        expr: topOf('shard', sumBy('shard', rateOf('shard_operations_total'))),
        legend: 'shard {{shard}}',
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
    KEYSPACES,
    BALANCER,
  ],
}
