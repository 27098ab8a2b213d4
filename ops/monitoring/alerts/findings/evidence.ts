// The data for a finding's text: the series that matched its rule, and the rest of that scrape.

import { durationText } from '../../../cluster-state/format.ts'
import type { Labels, Series, Vector } from '../../promql/series.ts'
import { LINK_QUERIES } from '../link-queries.ts'
import { roleOf, type Scraped } from '../scrape.ts'

const SERVED = 'max by (group) (shardglass_shards{phase="serving"})'
const CORES = 'rate(shardglass_system_cpu_capacity_seconds_total[1m])'

/** How far ahead the free space of a disk is predicted. */
export const FORECAST_SECONDS = 4 * 3600
export const FREE_BYTES_LATER = `predict_linear(shardglass_disk_free_bytes[1h], ${FORECAST_SECONDS})`

/** Queries that supply details for the text of findings. No condition depends on them. */
export const DETAIL_QUERIES = {
  ...LINK_QUERIES,
  expiredRefusals: 'shardglass_client_refusals_per_second{reason="expired"} > 0',
  leaders: 'shardglass_paxos_is_leader == 1',
  formerLeaders: 'shardglass_paxos_former_leader_age_seconds >= 0',
  voters: 'group:shardglass_voters:sum',
  members: 'group:shardglass_members:min',
  followers: 'shardglass_paxos_peer_silence_seconds',
  failuresTolerated: 'group:shardglass_failures_survived:min',
  assignedShards: 'group:shardglass_configured:max',
  readyGroups: 'max by (group) (shardglass_paxos_is_ready) == 1',
  /** Groups that serve more or fewer shards than they are assigned. */
  unsettledGroups: `${SERVED} != on (group) group:shardglass_configured:max or (${SERVED} > 0 unless on (group) group:shardglass_configured:max)`,
  expiredCertificates: 'shardglass_tls_expiry_timestamp_seconds <= time()',
  unservedShards: `sum(group:shardglass_configured:max) - sum(${SERVED})`,
  movingShards: 'max by (group, direction) (shardglass_handoffs_in_progress) > 0',
  fullDisks: 'shardglass_disk_is_full == 1 or shardglass_wal_is_full == 1',
  /** Half of the disk is free, or 16 times the default reserve. */
  fullButFreeDisks:
    'shardglass_disk_is_full == 1 and (shardglass_disk_free_bytes > shardglass_disk_size_bytes / 2 or shardglass_disk_free_bytes > 4294967296)',
  diskFreeBytes: 'shardglass_disk_free_bytes',
  diskFreeBytesLater: FREE_BYTES_LATER,
  diskSizeBytes: 'shardglass_disk_size_bytes',
  replicaBytes: 'shardglass_store_bytes + shardglass_wal_bytes + shardglass_retained_log_bytes',
  archiveBytes: 'shardglass_archive_bytes',
  tightDisks: 'shardglass_disk_is_tight == 1',
  starting: 'cluster:shardglass_starting:max',
  /** Nodes that have just started, where none knows a configuration. Needs no shardmaster. */
  firstStart:
    'max by (cluster) (time() - process_start_time_seconds{role="shardkv"}) < 600 unless on (cluster) (shardglass_config_number > 0 or shardglass_master_config_number > 0 or shardglass_data_missing > 0)',
  /** Holds if every replica that responds has started in the last minute. Its clock may be ahead. */
  recentStart:
    'max by (cluster) (time() - process_start_time_seconds{role=~"shardmaster|shardkv"}) < 60 > -60',
  ledSinceStart: 'shardglass_paxos_leader_changes_total > 0',
  recovered: 'shardglass_master_epoch > 0 or shardglass_master_is_rebuilt == 1',
  ioErrors: 'shardglass_machine_process_is_blocked{obstacle="io"}',
  stalledDisks: 'shardglass_machine_process_is_blocked{obstacle="stalled"}',
  coresIfFull: `${CORES} and rate(shardglass_system_cpu_used_seconds_total[1m]) > 0.9 * ${CORES}`,
  /** A frozen process lags too, but does not wait for a CPU. */
  starvedReplicas:
    'histogram_quantile(0.9, rate(shardglass_event_loop_lag_seconds_bucket{role=~"shardmaster|shardkv"}[1m])) > 0.1 unless shardglass_event_loop_frozen_ratio > 0.4',
  machines: 'shardglass_machines > 0',
  runningRepairs: 'shardglass_controller_work{purpose="repair", state="running"} > 0',
  blockedRepairs: 'shardglass_controller_work{purpose="repair", state="blocked"} > 0',
  strandedReplicas: 'shardglass_machine_stranded_replicas > 0',
  drainedMachines: 'shardglass_machine_is_drained == 1',
  leavingMachines: 'shardglass_machine_is_leaving == 1',
  standstill: 'shardglass_controller_is_at_standstill == 1',
  paused: 'shardglass_controller_is_paused == 1',
  clientRequests: 'sum by (token) (shardglass_client_requests_per_second)',
  clientRefusals: 'sum by (token) (shardglass_client_refusals_per_second)',
  clientErrors: 'sum by (token) (shardglass_client_errors_per_second)',
  clientFailures: 'sum by (token) (shardglass_client_failures_per_second)',
  clientBytes: 'sum by (token) (shardglass_client_throughput_bytes)',
  recentRetries: 'sum by (token) (shardglass_client_recent_retries)',
  recentFailures: 'sum by (token, cause) (shardglass_client_recent_failures)',
  clientLatency: 'max by (token) (shardglass_client_latency_p99_seconds)',
  tokenEnds: 'max by (token) (shardglass_token_ended_timestamp_seconds)',
  stuckLockAges: 'shardglass_stuck_lock_age_seconds > 0',
  stuckLockShards: 'shardglass_stuck_lock_shard >= 0',
} as const

export type Detail = keyof typeof DETAIL_QUERIES

/** One evaluated scrape. */
export type Observation = {
  readonly at: number
  readonly targets: readonly Scraped[]
  readonly details: (detail: Detail) => Vector
  /** The cause that is being explained is critical, by itself or by a symptom. */
  readonly isCritical?: true
}

export class Evidence {
  readonly series: Series
  readonly observation: Observation
  /** Null unless the series concerns a group or one of its replicas. */
  readonly gid: number | null
  /** The scraped processes with the series' role and group. */
  readonly replicas: readonly Scraped[]
  /**
   * The process at fault. A series with the label `peer` is a leader's report about that replica.
   */
  readonly target: Scraped | undefined

  constructor(series: Series, observation: Observation) {
    const { group, replica, peer = replica, role = roleOf(Number(group)) } = series.labels
    this.series = series
    this.observation = observation
    this.gid = role === roleOf(Number(group)) && group !== undefined ? Number(group) : null
    this.replicas = observation.targets.filter(
      one => one.role === role && one.gid === Number(group),
    )
    this.target = this.replicas.find(one => String(one.replica) === peer)
  }

  /** The group's name at the start of a sentence: `Group 1`, or `The shardmasters`. */
  get group(): string {
    return this.gid === 0 ? 'The shardmasters' : `Group ${this.gid}`
  }

  /** The process's name at the start of a sentence: `Group 1: kv1a`, or `The archive`. */
  get process(): string {
    const { role, replica, peer = replica } = this.series.labels
    return this.gid === null ? `The ${role}` : `${this.group}: ${this.nameOf(peer)}`
  }

  /** Whether agents run the cluster. False while the shardmasters have no leader to say so. */
  get isManaged(): boolean {
    return this.observation.details('machines').length > 0
  }

  get down(): readonly Scraped[] {
    return this.replicas.filter(({ type }) => type !== 'up')
  }

  /** The name of a replica of this group, or of group `gid`. */
  nameOf(replica: string | undefined, gid?: number): string {
    const replicas =
      gid === undefined
        ? this.replicas
        : this.observation.targets.filter(one => one.gid === gid && one.role === roleOf(gid))
    return replicas.find(one => String(one.replica) === replica)?.name ?? `replica ${replica}`
  }

  /** Returns the series of a detail query that belong to this group and have the given labels. */
  ofGroup(detail: Detail, labels: Labels = {}): Vector {
    const wanted = Object.entries({ ...labels, group: String(this.gid) })
    return this.observation
      .details(detail)
      .filter(one => wanted.every(([name, is]) => one.labels[name] === is))
  }

  /** Fills in an alert's template, with names in place of the labels that identify a process. */
  render(template: string): string {
    const group = this.gid === 0 ? 'The shardmaster group' : this.group
    return template
      .replace(/\{\{ \$labels\.(\w+) \}\}/g, '<$1>')
      .replace(/<role> <group>-<(?:replica|peer)>/, () => this.process)
      .replace('<role> <group>', group)
      .replace('Cluster <cluster>', 'The cluster')
      .replace('<cluster>', 'the cluster')
      .replace(/<(\w+)>/g, (_, name: string) => this.series.labels[name] ?? '')
      .replace(/\{\{ \$value(?: \| (\w+))? \}\}/g, (_, format) => valueText(this.series, format))
  }
}

function valueText({ value, isLowerBound }: Series, format: string | undefined): string {
  if (format === 'humanizePercentage') return `${Number((100 * value).toPrecision(2))} %`
  if (format !== 'humanizeDuration') return String(Math.round(value))
  return `${isLowerBound ? 'more than ' : ''}${durationText(Math.max(0, value) * 1e6)}`
}
