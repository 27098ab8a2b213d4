// Cases of the alerts on shards, configurations and traces.

import { type AlertCase, of, type Where } from './alert-series.ts'

const serving = (where: Where, value: number): Record<string, string> => ({
  [of('shard_serving', where, 'shard="17"')]: `${value}x100`,
})
const master = { role: 'shardmaster', group: 0 }
const archive = { role: 'archive', group: 0 }

const shardmaster = (replica = 0) => ({ role: 'shardmaster', group: 0, replica })
const restoring = (values: string) => ({ [of('restore_in_progress', shardmaster())]: values })
const backupJob = (name: string, ages: string, alertAfter: number) => ({
  [of('backup_job_age_seconds', shardmaster(), `backup_job="${name}"`)]: ages,
  [of('backup_job_alert_after_seconds', shardmaster(), `backup_job="${name}"`)]:
    `${alertAfter}x100`,
})
const inCluster = (cluster: string, series: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(series).map(([name, values]) => [name.replace('"c"', `"${cluster}"`), values]),
  )
/** The follower counts a deleted keyspace's rows as keys. */
const neverBackedUp = (cluster: string, age: number, keys: number) =>
  inCluster(cluster, {
    [of('backup_missing_seconds', shardmaster())]: `${age}x100`,
    [of('keys', { replica: 0 })]: `${keys}x100`,
    [of('paxos_is_leader', { replica: 0 })]: '1x100',
    [of('keys', { replica: 1 })]: '3x100',
    [of('paxos_is_leader', { replica: 1 })]: '0x100',
  })

export const SHARD_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassShardTwoOwners',
    fires: {
      what: 'the leaders of two groups would serve it',
      series: {
        ...serving({ group: 1 }, 1),
        ...serving({ group: 2 }, 1),
        [of('paxos_is_leader', { group: 1 })]: '1x100',
        [of('paxos_is_leader', { group: 2 })]: '1x100',
      },
      at: '2m',
    },
    spares: {
      what: 'a follower of the giver lags',
      series: {
        ...serving({ group: 1 }, 1),
        ...serving({ group: 2 }, 1),
        [of('paxos_is_leader', { group: 1 })]: '0x100',
        [of('paxos_is_leader', { group: 2 })]: '1x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassShardNoOwner',
    fires: {
      what: 'no group serves it',
      series: { ...serving({ group: 1 }, 0), ...serving({ group: 2 }, 0) },
      at: '2m',
    },
    spares: {
      what: 'one group serves it',
      series: { ...serving({ group: 1 }, 0), ...serving({ group: 2 }, 1) },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassHandoffStuck',
    fires: {
      what: 'under way, and nothing arrives',
      series: {
        [of('handoff_oldest_age_seconds')]: '0+5x100',
        [of('handoff_arrival_age_seconds', { group: 2 })]: '0+5x100',
      },
      at: '2m',
    },
    spares: {
      what: 'done within a minute',
      series: { [of('handoff_oldest_age_seconds')]: '0+5x10 0x100' },
      at: '2m',
    },
    sparesToo: {
      what: 'a large move, of which parts arrive',
      series: {
        [of('handoff_oldest_age_seconds')]: '0+5x100',
        [of('handoff_arrival_age_seconds', { group: 2 })]: '1x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassBulkWorkHeld',
    fires: { what: 'held all the time', series: { [of('host_bulk_is_held')]: '1x200' }, at: '11m' },
    spares: {
      what: 'held for a while',
      series: { [of('host_bulk_is_held')]: '1x20 0x180' },
      at: '11m',
    },
  },
  {
    alert: 'ShardglassMovedShardDiffers',
    fires: {
      what: 'a shard is kept',
      series: { [of('shards', {}, 'phase="kept"')]: '0x4 1x100' },
      at: '2m',
    },
    spares: {
      what: 'a shard is being deleted',
      series: {
        [of('shards', {}, 'phase="kept"')]: '0x100',
        [of('shards', {}, 'phase="releasing"')]: '1x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassShardsLost',
    fires: {
      what: 'two shards are lost',
      series: { [of('recovery_shards', {}, 'state="lost"')]: '2x100' },
      at: '2m',
    },
    spares: {
      what: 'they were reopened',
      series: { [of('recovery_shards', {}, 'state="lost"')]: '2x3 0x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassRecoveryStuck',
    fires: {
      what: 'two shards stay suspended',
      series: { [of('recovery_shards', {}, 'state="suspended"')]: '2x100' },
      at: '2m',
    },
    spares: {
      what: 'they were reconciled',
      series: { [of('recovery_shards', {}, 'state="suspended"')]: '2x3 0x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassConfigBehind',
    fires: {
      what: 'one of two groups stays at 3',
      series: {
        [of('master_config_number', master)]: '4x100',
        [of('config_number', { group: 1 })]: '4x100',
        [of('config_number', { group: 2 })]: '3x100',
      },
      at: '3m',
    },
    spares: {
      what: 'a follower stays behind, its group does not',
      series: {
        [of('master_config_number', master)]: '4x100',
        [of('config_number', { replica: 0 })]: '4x100',
        [of('config_number', { replica: 1 })]: '3x100',
      },
      at: '3m',
    },
    sparesToo: {
      what: 'it waits for shards of an earlier one, which arrive',
      series: {
        [of('master_config_number', master)]: '4x100',
        [of('config_number')]: '3x100',
        [of('handoff_arrival_age_seconds')]: '1x100',
      },
      at: '3m',
    },
  },
  {
    alert: 'ShardglassDataMissing',
    fires: { what: 'no volume is mounted', series: { [of('data_missing')]: '1x100' }, at: '1m' },
    spares: {
      what: 'it began empty as requested',
      series: { [of('data_missing')]: '1 0x100' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassMasterUnreachable',
    fires: {
      what: 'no answer any more',
      series: { [of('config_poll_age_seconds')]: '0+5x100' },
      at: '1m',
    },
    spares: {
      what: 'an answer each second',
      series: { [of('config_poll_age_seconds')]: '1x100' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassShardsUnassigned',
    fires: {
      what: 'all groups left',
      series: {
        [of('master_group_shards', master, 'owner="0"')]: '64x100',
        [of('master_config_number', master)]: '4x100',
      },
      at: '2m',
    },
    spares: {
      what: 'none has joined yet',
      series: {
        [of('master_group_shards', master, 'owner="0"')]: '64x100',
        [of('master_config_number', master)]: '0x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassUnbalanced',
    fires: {
      what: 'three apart',
      series: { [of('master_shard_spread', master)]: '3x300' },
      at: '16m',
    },
    spares: {
      what: 'one apart',
      series: { [of('master_shard_spread', master)]: '1x300' },
      at: '16m',
    },
    sparesToo: {
      what: 'three apart, as the balancer has placed them',
      series: {
        [of('master_shard_spread', master)]: '3x300',
        [of('balancer_state', master, 'state="resting"')]: '1x300',
      },
      at: '16m',
    },
  },
]

const stored = (values: string): Record<string, string> => ({
  [of('archive_spans_total', archive, 'result="stored"')]: values,
})

const housekeeping = (values: string, replica = 0) => ({
  [of('backup_job_housekeeping_failing', shardmaster(replica), 'backup_job="follow"')]: values,
})

export const TRACE_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassBackupHousekeepingFailing',
    fires: { what: 'the bucket denies deletes', series: housekeeping('1x400'), at: '31m' },
    spares: {
      what: 'only a shardmaster that is behind says so',
      series: { ...housekeeping('1x400'), ...housekeeping('0x400', 1) },
      at: '31m',
    },
  },
  {
    alert: 'ShardglassBackupOverdue',
    fires: {
      what: 'one job has stopped while another makes backups; another cluster has keys and never had one',
      series: {
        ...backupJob('follow', '900+5x100', 900),
        ...backupJob('nightly', '3x100', 93_600),
        ...neverBackedUp('other', 90_000, 1),
      },
      at: '5m',
      firing: 2,
    },
    spares: {
      what: 'none was made on the first day',
      series: neverBackedUp('c', 80_000, 1),
      at: '5m',
    },
    sparesToo: [
      {
        what: 'none was made of an empty cluster',
        series: neverBackedUp('c', 90_000, 0),
        at: '5m',
      },
      {
        what: 'only a job without a deadline is old',
        series: { ...backupJob('follow', '3x100', 900), ...backupJob('manual', '99000+5x100', 0) },
        at: '5m',
      },
    ],
  },
  {
    alert: 'ShardglassRestoreUnfinished',
    stepSeconds: 60,
    fires: { what: 'interrupted', series: restoring('1x60'), at: '40m' },
    spares: { what: 'finished', series: restoring('1x20 0x40'), at: '40m' },
  },
  {
    alert: 'ShardglassSpansLost',
    fires: {
      what: 'a full queue',
      series: {
        [of('trace_spans_total', {}, 'span="paxos.instance", result="dropped"')]: '0x5 7x20',
      },
      at: '1m',
    },
    spares: {
      what: 'all exported, some lost long ago',
      series: {
        [of('trace_spans_total', {}, 'span="paxos.instance", result="dropped"')]: '7x20',
        [of('trace_spans_total', {}, 'span="paxos.instance", result="exported"')]: '0+50x20',
      },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassArchiveDown',
    fires: { what: 'down', series: { [of('up', archive)]: '0x100' }, at: '2m' },
    spares: { what: 'restarted', series: { [of('up', archive)]: '1x5 0x3 1x100' }, at: '2m' },
    sparesToo: {
      what: 'it has moved, and an old list of targets names it',
      series: {
        [of('up', archive, 'instance="old"')]: '0x100',
        [of('up', archive, 'instance="new"')]: '1x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassArchiveSilent',
    fires: {
      what: 'instances and no spans',
      series: {
        ...stored('700x200'),
        [of('paxos_instances_total', {}, 'origin="own"')]: '0+50x200',
      },
      at: '5m',
    },
    spares: {
      what: 'nothing is decided at all',
      series: { ...stored('700x200'), [of('paxos_instances_total', {}, 'origin="own"')]: '9x200' },
      at: '5m',
    },
  },
  {
    alert: 'ShardglassArchiveRejects',
    fires: {
      what: 'refuses some',
      series: { [of('archive_spans_total', archive, 'result="rejected"')]: '0+1x100' },
      at: '3m',
    },
    spares: {
      what: 'knows some already',
      series: { [of('archive_spans_total', archive, 'result="duplicate"')]: '0+1x100' },
      at: '3m',
    },
  },
]
