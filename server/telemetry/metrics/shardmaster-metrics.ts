// The sources of the metrics that only shardmasters have: configurations, changes, backups and
// machines.

import type { BalancerView } from '../../shardmaster/balancer/settings.ts'
import { countShards } from '../../shardmaster/changes/rebalance.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { type BackupPlan, SCHEDULED_JOB } from '../../shardmaster/fleet/backup-schedule.ts'
import type { FleetView } from '../../shardmaster/fleet/view.ts'
import type { BackupJob, LastBackup } from '../../shardmaster/last-backup.ts'
import { isRestoring } from '../../shardmaster/recovery/restore.ts'
import { balancerSources } from './balancer-metrics.ts'
import { fleetSources } from './fleet-metrics.ts'
import { MEMBER_SERIES_MAX, OWNER_SERIES_MAX } from './metric-family.ts'
import { by } from './metric-sources.ts'
import { named } from './named-counts.ts'
import type { OwnSources, ShardmasterSources } from './node-metrics.ts'
import type { ShardMetrics } from './shard-metrics.ts'

export type ShardmasterNumbers = {
  /** Returns the latest configuration, or null before the first. */
  readonly config: () => Config | null
  readonly isRebuilt?: () => boolean
  readonly sessions: () => number
  /** No backup is expected of a trial cluster. */
  readonly isTrial?: boolean
  readonly lastBackup?: () => LastBackup | undefined
  readonly backupPlan?: () => BackupPlan | undefined
  /** Returns null unless this replica leads. */
  readonly fleet?: () => FleetView | null
  readonly balancer?: () => BalancerView | null
  readonly events: ShardMetrics
}

export function shardmasterSources(numbers: ShardmasterNumbers): OwnSources {
  const { config, sessions, events } = numbers
  const byJob = (read: (job: BackupJob) => number) => () =>
    by(
      'backup_job',
      expectedJobs(numbers).map(job => [job.name, read(job)] as const),
    )
  const sources: ShardmasterSources = {
    client_sessions: sessions,
    master_config_number: () => config()?.num ?? -1,
    master_config_timestamp_seconds: () => (config()?.at ?? 0) / 1000,
    backup_age_seconds: () => {
      const last = numbers.lastBackup?.()
      return last === undefined ? -1 : Math.max(0, Date.now() - last.at) / 1000
    },
    backup_missing_seconds: () => backupMissingSeconds(numbers),
    backup_alert_after_seconds: () => (numbers.lastBackup?.()?.alertAfterMs ?? 0) / 1000,
    backup_job_age_seconds: byJob(({ at }) => Math.max(0, Date.now() - at) / 1000),
    backup_job_alert_after_seconds: byJob(({ alertAfterMs }) => alertAfterMs / 1000),
    backup_job_housekeeping_failing: byJob(job => Number(job.isHousekeepingFailing === true)),
    restore_in_progress: () => Number(isRestoring(config())),
    master_groups: () => Object.keys(config()?.groups ?? {}).length,
    master_group_shards: () => {
      const owned = ownedShards(config())
      return owned.size <= OWNER_SERIES_MAX + 1 ? by('owner', owned) : []
    },
    master_group_members: () =>
      by(
        'member',
        changedMembers(config()).map(member => [member, 1] as const),
      ),
    master_epoch: () => config()?.epoch ?? 0,
    master_is_rebuilt: () => Number(numbers.isRebuilt?.() === true),
    master_shard_spread: () => spreadOf(config()),
    master_changes_total: () => named(events.changes, ['op', 'result']),
    master_shards_moved_total: () => events.movedShards,
    ...balancerSources(() => numbers.balancer?.() ?? null),
    ...fleetSources(() => numbers.fleet?.() ?? null, events.steps, config),
  }
  return { kind: 'shardmaster', sources }
}

/** An upgraded cluster may not know when it began. It is at least as old as its configuration. */
function backupMissingSeconds({ config, lastBackup, isTrial }: ShardmasterNumbers): number {
  const since = config()?.identity?.bornAt || config()?.at
  if (isTrial || !since || lastBackup?.() !== undefined) return 0
  return Math.max(0, Date.now() - since) / 1000
}

/** gid → number of shards, including groups without any. Gid 0 counts unassigned shards. */
function ownedShards(config: Config | null): ReadonlyMap<number, number> {
  const owned = new Map<number, number>([[0, 0]])
  for (const gid of Object.keys(config?.groups ?? {})) owned.set(Number(gid), 0)
  for (const [gid, count] of countShards(config?.shards ?? [])) owned.set(gid, count)
  return owned
}

/** `GID/REPLICA` of the groups for which an old list of targets may name other replicas. */
function changedMembers(config: Config | null): readonly string[] {
  const members = Object.entries(config?.addresses ?? {})
    .filter(([gid]) => gid === '0' || config?.groups[gid] !== undefined)
    .flatMap(([gid, urls]) => urls.flatMap((url, id) => (url === '' ? [] : `${gid}/${id}`)))
  return members.length <= MEMBER_SERIES_MAX ? members : []
}

function spreadOf(config: Config | null): number {
  const counts = [...ownedShards(config)].filter(([gid]) => gid !== 0).map(([, count]) => count)
  return counts.length === 0 ? 0 : Math.max(...counts) - Math.min(...counts)
}

/** A schedule that never makes a cut must become overdue too, so it counts from its last change. */
function expectedJobs({ lastBackup, backupPlan }: ShardmasterNumbers): readonly BackupJob[] {
  const jobs = lastBackup?.()?.jobs ?? []
  const plan = backupPlan?.()
  if (plan?.pausedBy !== null || jobs.some(({ name }) => name === SCHEDULED_JOB)) return jobs
  const { alertAfterMs } = plan.schedule
  return [...jobs, { name: SCHEDULED_JOB, at: plan.changedAt, alertAfterMs }]
}
