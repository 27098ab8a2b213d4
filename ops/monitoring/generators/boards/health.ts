// The tiles and alert panels of the Grafana overview. They cover the whole cluster,
// whatever group is selected. A dead process reports nothing, so the queries start from the groups
// and shards that should exist, and subtract the healthy ones.

import type { Panel } from '../board.ts'
import { inCluster, maxBy } from '../query.ts'

const GROUPS = inCluster('group:shardglass_replicas:count')
const LEADERLESS = `${GROUPS} unless on (role, group) ${inCluster('paxos_is_leader')} == 1`
const ASSIGNED = inCluster('group:shardglass_configured:max')
const SERVING = `${inCluster('paxos_is_leader', 'role="shardkv"')} == 1 unless ${inCluster('data_missing')} == 1`
const UNRECOVERED = `sum by (group) (${inCluster('recovery_shards')} and on (instance) (${SERVING}))`

/**
 * Counts the series of `expr`. If there are none, the result is 0 as long as Prometheus has targets
 * and evaluates the rules, and "no data" otherwise.
 */
function countOf(expr: string): string {
  return `count(${expr}) or 0 * count(${GROUPS})`
}

/**
 * Selects the firing alerts of one severity, including the alert about missing targets, which has
 * no cluster label.
 */
function firing(severity: string): string {
  const matchers = `alertname=~"Shardglass.+", alertstate="firing", severity="${severity}"`
  return `ALERTS{${matchers}, cluster="$cluster"} or ALERTS{${matchers}, cluster=""}`
}

export const HEALTH: readonly Panel[] = [
  {
    kind: 'number',
    title: 'Groups without a leader',
    question: 'Can every group serve?',
    description:
      'Groups that cannot serve requests, including the shardmasters and groups whose replicas are all down. Should be 0.',
    unit: 'count',
    width: 6,
    page: '/',
    alerts: ['ShardglassNoLeader', 'ShardglassTwoLeaders'],
    badFrom: 1,
    queries: [
      {
        expr: countOf(LEADERLESS),
        legend: 'without a leader',
      },
    ],
  },
  {
    kind: 'number',
    title: 'Unavailable shards',
    question: 'Are any keys unavailable?',
    description:
      'Shards assigned to no group, or to one without a leader or without its data, and shards that a recovery has left closed. No data while the shardmasters are down, or above 64 groups.',
    unit: 'count',
    width: 6,
    page: '/',
    alerts: ['ShardglassShardNoOwner', 'ShardglassShardsLost'],
    badFrom: 1,
    queries: [
      {
        expr: `sum((${ASSIGNED} unless on (group) (${SERVING})) or ${UNRECOVERED} or on (group) 0 * ${ASSIGNED}) and on () ${ASSIGNED}`,
        legend: 'shards',
      },
    ],
  },
  {
    kind: 'number',
    title: 'Groups failing probes',
    question: 'Does a read through each group succeed?',
    description:
      'Groups through which the admin dashboard cannot read, whatever their nodes report. No data unless it runs and is scraped.',
    unit: 'count',
    width: 6,
    page: '/timeline',
    badFrom: 1,
    queries: [
      { expr: `sum(1 - ${maxBy('probed_group', inCluster('probe_success'))})`, legend: 'groups' },
    ],
  },
  {
    kind: 'number',
    title: 'Critical alerts',
    question: 'Does anything need attention now?',
    description: 'Critical alerts that fire now. The table below lists them, and the warnings.',
    unit: 'count',
    width: 6,
    page: '/',
    badFrom: 1,
    queries: [{ expr: countOf(firing('critical')), legend: 'alerts' }],
  },
  {
    kind: 'number',
    title: 'Replicas that are down',
    question: 'Is every replica running?',
    description:
      'Replicas that Prometheus cannot scrape, among groups in the configuration. Should be 0.',
    unit: 'count',
    width: 6,
    page: '/nodes',
    alerts: ['ShardglassReplicaDown', 'ShardglassNoTargets'],
    warnFrom: 1,
    badFrom: 2,
    queries: [
      {
        expr: `sum(${inCluster('group:shardglass_replicas:count')}) - sum(${inCluster('group:shardglass_replicas_up:count')})`,
        legend: 'down',
      },
    ],
  },
  {
    kind: 'number',
    title: 'Fault tolerance of the weakest group',
    question: 'Can every group survive another failure?',
    description:
      'Voters the weakest group can lose and keep quorum. At 0 the next failure stops it; below 0 it has lost quorum.',
    unit: 'count',
    width: 6,
    page: '/',
    alerts: ['ShardglassOneFailureFromLoss', 'ShardglassGroupTooSmall', 'ShardglassQuorumLost'],
    goodFrom: [0, 1],
    queries: [
      {
        expr: `min(${inCluster('group:shardglass_failures_survived:min')})`,
        legend: 'failures',
      },
    ],
  },
  {
    kind: 'number',
    title: 'Audit violations',
    question: 'Has a safety rule been violated?',
    description:
      'Safety violations that nobody has acknowledged. No data while the archive is down.',
    unit: 'count',
    width: 6,
    page: '/audit',
    badFrom: 1,
    queries: [
      { expr: `sum(max by (check) (${inCluster('audit_open_violations')}))`, legend: 'violations' },
    ],
  },
  {
    kind: 'number',
    title: 'Failed requests in the last hour',
    question: 'Do clients see more errors than the objective allows?',
    description:
      'Share of the requests that the cluster failed. The objective allows 0.1 %. Unknown without requests, and while a group has no leader: dead nodes count no errors.',
    unit: 'ratio',
    width: 6,
    page: '/runbook',
    alerts: ['ShardglassErrorBudgetBurnsFast', 'ShardglassErrorBudgetBurns'],
    warnFrom: 0.001,
    badFrom: 0.0144,
    emptyText: 'unknown',
    queries: [
      {
        expr: `max(${inCluster('cluster:shardglass_request_errors:ratio_rate1h')}) unless on () (${LEADERLESS})`,
        legend: 'failed',
      },
    ],
  },
]

const ALERT_COLUMNS = ['severity', 'alertname', 'machine', 'name', 'token', 'group', 'shard']
const SEVERITIES = ['info', 'warning', 'critical']

export const ALERT_PANELS: readonly Panel[] = [
  {
    kind: 'table',
    title: 'Firing alerts',
    question: 'What is wrong now?',
    description:
      'Empty while no alert fires. Includes symptoms that Alertmanager inhibits; the admin dashboard folds them under their cause.',
    unit: 'state',
    width: 24,
    height: 6,
    page: '/',
    columns: ALERT_COLUMNS,
    queries: [
      {
        expr: `max without (alertstate, cluster, job, instance) (${bySeverity()})`,
        legend: '',
        emptyWhile: 'no alert fires',
      },
    ],
  },
  {
    kind: 'states',
    title: 'Alert history',
    question: 'What went wrong first?',
    description: 'When each alert fired. Empty if none fired in the selected time.',
    unit: 'state',
    width: 12,
    page: '/',
    words: [
      [1, 'info', 'blue'],
      [2, 'warning', 'yellow'],
      [3, 'critical', 'red'],
    ],
    queries: [
      {
        expr: maxBy('alertname, machine, token', bySeverity()),
        legend: '{{alertname}} {{machine}}{{token}}',
        emptyWhile: 'no alert fires',
      },
    ],
  },
]

/** Firing alerts, valued from 1 (info) to 3 (critical). */
function bySeverity(): string {
  const ranked = SEVERITIES.map((severity, index) => `${index + 1} * (${firing(severity)})`)
  return ranked.join(' or ')
}
