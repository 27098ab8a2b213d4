// Alerts on client-visible errors and latency, on processes, and on their disks.

import type { RequestOp } from '../../../../server/http/traffic.ts'
import type { Alert } from '../alert.ts'
import { diskFilling, diskFull, SPACE_ADVICE } from '../findings/disks.ts'
import { FREE_BYTES_LATER } from '../findings/evidence.ts'
import { stalledReplica } from '../findings/explanations.ts'
import { archiveOnMachine, saturatedHost } from '../findings/hosts.ts'
import { NODE_FIGURES } from '../node-figures.ts'
import { REPLICA_LABELS, type RecordedName, UNLESS_LEFT } from '../recording-rules.ts'

const WHO = '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }}'
const CRASHING = 'keeps crashing: {{ $value }} unclean exits, less than 15 minutes apart'
/** The error budget: 99.9 % of requests must succeed, over 30 days. */
const BUDGET = 0.001

/**
 * Returns an expression that holds while the error budget is used `factor` times too fast in both
 * windows. The long window shows that the errors matter, the short one that they continue.
 */
function budgetBurn(factor: number, long: string, short: string): string {
  const over = (window: string): string => {
    const name = `cluster:shardglass_request_errors:ratio_rate${window}` as RecordedName
    return `${name} > ${factor} * ${BUDGET}`
  }
  return `${over(long)} and ${over(short)}`
}

/** The share of failed requests, if it is above the budget. Longer windows average this one. */
export const EXCESS_ERRORS = `cluster:shardglass_request_errors:ratio_rate5m > ${BUDGET}`

const LATENCY_P99 = 'cluster_op:shardglass_request_duration_seconds:p99_rate5m'
/** Operations whose latency grows with their size. All others have the stricter threshold. */
const BULK_OPS: readonly RequestOp[] = ['batch', 'list', 'restore']
/**
 * Selects Shardglass processes. `process_` metrics lack our prefix, and other jobs of the same
 * Prometheus export them too.
 */
const OWN_PROCESSES = 'role=~"shardmaster|shardkv|archive|dashboard"'

export const CLIENT_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassErrorBudgetBurnsFast',
    expr: budgetBurn(14.4, '1h', '5m'),
    forSeconds: 60,
    lingers: true,
    impact: 'failing',
    kind: 'symptom',
    severity: 'critical',
    summary:
      'Cluster {{ $labels.cluster }} failed {{ $value | humanizePercentage }} of its recent requests',
    description:
      'At this rate the monthly error budget (0.1 % of requests) is exhausted in two days. Measured over both 1 hour and 5 minutes.',
    action: 'Look up the error codes of the failed requests in the runbook.',
    page: '/timeline?view=groups',
    panel: ['overview', 'Error rate'],
  },
  {
    name: 'ShardglassErrorBudgetBurns',
    expr: budgetBurn(6, '6h', '30m'),
    forSeconds: 300,
    lingers: true,
    kind: 'symptom',
    severity: 'warning',
    summary:
      'Cluster {{ $labels.cluster }} failed {{ $value | humanizePercentage }} of its recent requests',
    description:
      'At this rate the monthly error budget is exhausted in five days. Measured over both 6 hours and 30 minutes.',
    action: 'Find out when the errors began, and what changed then.',
    page: '/timeline?view=groups',
    panel: ['overview', 'Error rate'],
  },
  {
    name: 'ShardglassErrorBudgetLeaks',
    expr: budgetBurn(1, '3d', '6h'),
    forSeconds: 3600,
    kind: 'symptom',
    severity: 'info',
    summary:
      'Cluster {{ $labels.cluster }} failed {{ $value | humanizePercentage }} of its requests over three days',
    description: 'That is above the error budget of 0.1 % of requests, and it continues.',
    action: 'Look for a recurring cause, such as elections or nightly load.',
    // Unlike Prometheus, a dashboard or shardctl knows only the time since its own start.
    explain: evidence => ({
      text: evidence.render(
        'The cluster has failed {{ $value | humanizePercentage }} of its requests since this check began to watch it, over three days at most.',
      ),
    }),
    page: '/timeline?view=groups',
    panel: ['overview', 'Error rate'],
  },
  {
    name: 'ShardglassSlowRequests',
    expr: `${LATENCY_P99}{op!~"${BULK_OPS.join('|')}"} > 0.25 or ${LATENCY_P99} > 2`,
    forSeconds: 300,
    lingers: true,
    kind: 'symptom',
    severity: 'warning',
    summary: 'The p99 latency of {{ $labels.op }} is {{ $value | humanizeDuration }}',
    description:
      'The threshold is 0.25 s, or 2 s for batches, lists and restores. Instance latency by phase shows whether the time goes to a disk, a peer or the queue.',
    action: 'Run shardctl trace slow to see where the time goes.',
    page: '/timeline?view=groups',
    panel: ['overview', 'Latency by operation'],
  },
  {
    name: 'ShardglassOverloaded',
    // The first part names the group that refuses, even if its clients call another group's nodes.
    expr: 'sum by (cluster, role, group) (rate(shardglass_host_admission_refusals_total[1m])) > 1 or sum by (cluster, role, group) (rate(shardglass_requests_total{code="overloaded"}[1m])) > 1',
    forSeconds: 60,
    impact: 'failing',
    kind: 'capacity',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }} is overloaded and rejecting requests',
    description: '{{ $value | humanize }} requests per second are rejected without taking effect.',
    action: 'Run shardctl balance --by load, or add a group.',
    managedAction:
      'Run shardctl balance --by load. A further group helps only with more machines, or with idle cores and a higher SHARDGLASS_HOSTS.',
    page: '/timeline?view=groups',
    panel: ['overview', 'Errors by code'],
  },
]

const STARVED = `${NODE_FIGURES.loopLagP90} > 0.1`
/**
 * Holds if waiting for a CPU can explain the fsync time. A background fsync waits for a CPU twice:
 * in the thread pool, then in the event loop.
 */
const FSYNC_WAITS_FOR_CPU = `max by (${REPLICA_LABELS}) (${NODE_FIGURES.fsyncMedian}) < 2 * histogram_quantile(0.9, sum by (${REPLICA_LABELS}, le) (rate(shardglass_event_loop_lag_seconds_bucket[1m])))`

export const PROCESS_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassProcessFrozen',
    expr: `${NODE_FIGURES.frozen} > 0.4 ${UNLESS_LEFT}`,
    forSeconds: 30,
    findingSeconds: 0,
    kind: 'fault',
    severity: 'warning',
    summary: `${WHO} was frozen for at least {{ $value | humanizePercentage }} of the last 15 s`,
    description:
      'It neither ran nor waited for a CPU. It responds in between, but requests are slow whenever they depend on it.',
    action: 'Find what pauses it (SIGSTOP, a debugger, swapping, the hypervisor), or replace it.',
    managedAction:
      'Find what pauses it (SIGSTOP, a debugger, swapping, the hypervisor), or decommission its machine.',
    isMerged: true,
    explain: stalledReplica,
    panel: ['runtime-and-tracing', 'Time frozen'],
  },
  {
    name: 'ShardglassEventLoopSaturated',
    expr: `${NODE_FIGURES.loopBusy} > 0.95`,
    forSeconds: 120,
    kind: 'capacity',
    severity: 'warning',
    summary: `${WHO} has a saturated event loop`,
    description:
      'Its event loop is busy {{ $value | humanizePercentage }} of the time. All work is delayed, and its peers may soon consider it down.',
    action: 'Give it more CPU, or move shards away.',
    explain: saturatedHost,
    panel: ['runtime-and-tracing', 'Event loop utilization'],
  },
  {
    name: 'ShardglassProcessorStarved',
    expr: `${STARVED} ${UNLESS_LEFT}`,
    forSeconds: 120,
    lingers: true,
    kind: 'capacity',
    severity: 'warning',
    summary: `${WHO} is starved of CPU, with a p90 event loop lag of {{ $value | humanizeDuration }}`,
    description:
      'Other processes are using the CPU, which makes its disk, peers and clients appear slow.',
    action: 'Move other work off that machine, or add cores.',
    panel: ['runtime-and-tracing', 'Event loop lag'],
  },
  {
    name: 'ShardglassRestarting',
    // The dashboard records no crashes, so each of its restarts counts as one.
    expr: `shardglass_recent_crashes >= 3 or (changes(process_start_time_seconds{${OWN_PROCESSES}}[15m]) >= 3 unless changes(shardglass_recent_crashes[15m]))`,
    forSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary: `${WHO} ${CRASHING}`,
    description:
      'The process is in a crash loop. It exits deliberately on a failed invariant, a corrupt WAL or an invalid configuration, and logs the reason.',
    action: 'Read the end of its log for the reason.',
    managedAction: "Read the log of its machine's agent for the reason.",
    isMergedByMachine: true,
    explain: evidence => archiveOnMachine(evidence, CRASHING),
    panel: ['runtime-and-tracing', 'Uptime'],
  },
  {
    name: 'ShardglassWatchesExhausted',
    expr: 'shardglass_watch_usage_ratio > 0.9',
    forSeconds: 30,
    findingSeconds: 0,
    kind: 'workload',
    severity: 'warning',
    summary: `${WHO} is at {{ $value | humanizePercentage }} of its limit of watches and waiting requests`,
    description: 'At the limit it refuses further ones. Other requests are not affected.',
    action:
      'See who holds them with shardctl clients; restart a client that leaks them, or spread them over more nodes.',
    isMerged: true,
    page: '/clients',
    panel: ['runtime-and-tracing', 'Open files and connections'],
  },
  {
    name: 'ShardglassFileDescriptors',
    expr: `process_open_fds{${OWN_PROCESSES}} / process_max_fds > 0.8`,
    forSeconds: 300,
    findingSeconds: 10,
    kind: 'capacity',
    severity: 'warning',
    summary: `${WHO} has {{ $value | humanizePercentage }} of its file descriptors in use`,
    description: 'At the limit it cannot accept connections or open WAL segments.',
    action: 'Make clients reuse connections, then raise ulimit -n.',
    panel: ['runtime-and-tracing', 'Open files and connections'],
  },
]

export const DISK_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassDiskSlow',
    expr: `${NODE_FIGURES.fsyncMedian} > 0.1\nunless on (${REPLICA_LABELS}) (${FSYNC_WAITS_FOR_CPU})\n${UNLESS_LEFT}`,
    forSeconds: 30,
    findingSeconds: 4,
    kind: 'fault',
    severity: 'warning',
    summary: `${WHO} has a slow disk: the median fsync takes {{ $value | humanizeDuration }}`,
    description:
      'The threshold is 0.1 s. Writes are slow whenever the quorum depends on this replica.',
    action: 'Stop what else uses that disk, or replace it.',
    managedAction: 'Stop what else uses that disk, or decommission its machine.',
    isMerged: true,
    explain: stalledReplica,
    panel: ['runtime-and-tracing', 'Median of recent fsyncs'],
  },
  {
    name: 'ShardglassFsyncSlow',
    // CPU-starved processes are excluded, because they notice late that an fsync has finished.
    expr: `${NODE_FIGURES.fsyncP99} > 0.1\nunless on (${REPLICA_LABELS}) ${STARVED}\n${UNLESS_LEFT}`,
    forSeconds: 60,
    kind: 'capacity',
    severity: 'warning',
    isAlertOnly: true,
    summary: `${WHO} has a p99 fsync latency of {{ $value | humanizeDuration }}`,
    description:
      'The threshold is 0.1 s. Every write waits for a quorum of disks; a leader whose disk stalls steps down.',
    action: 'Find what else uses that disk, or the CPU of that machine.',
    panel: ['storage', 'WAL fsync latency'],
  },
  {
    name: 'ShardglassDiskFull',
    expr: 'shardglass_disk_is_full == 1 or shardglass_wal_is_full == 1',
    forSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary: `${WHO}: its disk is full`,
    description:
      'At most the reserve is left. Unless a majority of its group has space, writes that add data get 507; reads and deletes continue.',
    action: SPACE_ADVICE,
    isMerged: true,
    explain: diskFull,
    panel: ['storage', 'Disk full'],
  },
  {
    name: 'ShardglassWritesMayBeLost',
    expr: 'shardglass_disk_lost_writes_directories > 0',
    forSeconds: 0,
    impact: 'data',
    kind: 'integrity',
    severity: 'critical',
    summary: `${WHO} has quarantined acknowledged writes that its group may have lost`,
    description:
      'While this replica was away, its group was recovered without it, or continued with a replica that was restored from a snapshot; or its copy of a shard differed from the one that came back. This replica has quarantined its data, which may hold the only copy of those writes.',
    action:
      'Save the directory that shardctl status names with shardctl backup FILE --dir PATH, then remove it.',
    panel: ['storage', 'Possibly lost writes'],
  },
  {
    name: 'ShardglassDiskFilling',
    expr: [
      'shardglass_disk_free_bytes / shardglass_disk_size_bytes < 0.1',
      'or',
      '(',
      '  shardglass_disk_free_bytes / shardglass_disk_size_bytes < 0.4',
      `  and ${FREE_BYTES_LATER} < 0`,
      ')',
    ].join('\n'),
    forSeconds: 300,
    kind: 'capacity',
    severity: 'warning',
    summary: `${WHO} has {{ $value | humanizePercentage }} of its disk free`,
    description:
      'Less than 10 % is free, or less than 40 % is free and the disk will fill within four hours at the rate of the last hour.',
    action: SPACE_ADVICE,
    explain: diskFilling,
    isLowerWorse: true,
    panel: ['storage', 'Free disk space'],
  },
  {
    name: 'ShardglassStoreBehind',
    expr: 'shardglass_paxos_applied_slot - shardglass_paxos_durable_slot > 100000',
    forSeconds: 300,
    kind: 'capacity',
    severity: 'warning',
    summary: `${WHO} has not flushed {{ $value }} slots to its store`,
    description:
      'Changes are in memory and in the WAL but are not being flushed to the store. The WAL cannot be truncated, and a restart would be slow.',
    action: 'Reduce the write load, or use a faster disk.',
    panel: ['storage', 'Store flush backlog'],
  },
]
