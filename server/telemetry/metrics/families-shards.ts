// Metrics of shards and handoffs, of configurations, and of the shardmasters.

import { GROUPS_MAX, SHARD_EXACT_KEYS } from '../../base/limits.ts'
import { RULES } from '../../base/rules.ts'
import { RESET_REASONS } from '../../http/watch/reset.ts'
import { SHARD_OUTCOMES, TRANSACTION_OUTCOMES } from '../../shardkv/recovery/event.ts'
import {
  counter,
  GROUPS,
  gauge,
  histogram,
  LONG,
  MASTERS,
  MEMBER_SERIES_MAX,
  OWNER_SERIES_MAX,
  SHARDS,
} from './metric-family.ts'

const SHARD = { shard: SHARDS }
const DIRECTION = { direction: ['in', 'out'] }

/** The label for a backup job. It is not named `job`, which is Prometheus's own label. */
const BACKUP_JOB = {
  backup_job: {
    bound: 'names given to backup --job',
    // One more for a schedule that has not reported.
    max: Math.max(...RULES.map(({ backupJobsMax }) => backupJobsMax)) + 1,
  },
}

export const SHARD_FAMILIES = {
  shards: gauge(GROUPS, 'Shards held here, by phase', {
    phase: ['awaited', 'serving', 'leaving', 'releasing', 'kept'],
  }),
  recovery_shards: gauge(GROUPS, 'Shards held here that a recovery has left unavailable', {
    state: ['lost', 'suspended'],
  }),
  recovery_steps_total: counter(GROUPS, 'Shards that recoveries have acted on, by outcome', {
    outcome: [...SHARD_OUTCOMES],
  }),
  recovery_transactions_total: counter(
    GROUPS,
    'Parts of transactions that a recovery left in doubt, by outcome',
    { outcome: [...TRANSACTION_OUTCOMES] },
  ),
  shard_serving: gauge(
    GROUPS,
    '1 when this replica would serve the shard, 0 otherwise; omitted above 256 shards',
    SHARD,
  ),
  keys: gauge(
    GROUPS,
    'Native keys and keys of keyspaces; only the leader tells the latter from their rows',
  ),
  shard_keys: gauge(
    GROUPS,
    `Keys and keyspace rows in a shard that is held here; an estimate from ${SHARD_EXACT_KEYS} on`,
    SHARD,
  ),
  shard_bytes: gauge(
    GROUPS,
    `Bytes of keys and values in a shard that is held here; an estimate from ${SHARD_EXACT_KEYS} keys on`,
    SHARD,
  ),
  config_number: gauge(
    GROUPS,
    'Configuration adopted by this group, as this replica knows; -1: none',
  ),
  config_members_number: gauge(
    GROUPS,
    'Configuration whose seats and addresses are in effect, adopted or not; -1: none',
  ),
  config_heard_number: gauge(
    GROUPS,
    'Newest configuration that this replica heard of as leader; -1: none',
  ),
  config_settled_number: gauge(GROUPS, 'Latest configuration whose handoffs are complete'),
  config_poll_age_seconds: gauge(
    GROUPS,
    'On the leader: time since a shardmaster last responded; 0 on other replicas',
  ),
  handoffs_in_progress: gauge(GROUPS, 'Shards moving to or from this group', DIRECTION),
  handoff_oldest_age_seconds: gauge(
    GROUPS,
    'Age of the oldest unfinished handoff, since this process first saw it; 0 when there is none',
  ),
  handoffs_total: counter(GROUPS, 'Completed handoffs, incoming and outgoing', DIRECTION),
  handoffs_cancelled_total: counter(GROUPS, 'Outgoing handoffs that were cancelled'),
  handoffs_compared_total: counter(
    GROUPS,
    'Outgoing shards checked against their copy at the destination',
    { result: ['equal', 'different'] },
  ),
  handoff_phase_duration_seconds: histogram(
    GROUPS,
    LONG,
    'Handoff duration. Destination: awaited to serving. Source: frozen to released (send), ' +
      'released to deleted (sweep)',
    { phase: ['receive', 'send', 'sweep'] },
  ),
  handoff_bytes_total: counter(
    GROUPS,
    'Bytes transferred in handoffs, including retries',
    DIRECTION,
  ),
  handoff_keys_total: counter(GROUPS, 'Keys transferred in handoffs, including retries', DIRECTION),
  reconfiguration_duration_seconds: histogram(
    GROUPS,
    LONG,
    'Time from adopting a configuration until its handoffs are complete',
  ),
  sessions_retired_total: counter(GROUPS, 'Idle sessions whose cached responses were discarded'),
  atomic_changes_total: counter(
    GROUPS,
    'Transactions decided here; late: timed out waiting for locks',
    { outcome: ['done', 'failed', 'late'] },
  ),
  watch_resets_total: counter(GROUPS, 'Watches that started or had to start over, by reason', {
    reason: RESET_REASONS,
  }),
  keys_expired_total: counter(GROUPS, 'Keys deleted because their TTL expired'),
  master_config_number: gauge(MASTERS, 'Newest configuration applied here; -1 when there is none'),
  master_config_timestamp_seconds: gauge(
    MASTERS,
    'Unix time at which the latest configuration was decided',
  ),
  backup_age_seconds: gauge(MASTERS, 'Time since the last backup; -1 when none was ever made'),
  backup_missing_seconds: gauge(
    MASTERS,
    'Age of a cluster that never had a backup; otherwise 0, as under npm start and dev',
  ),
  backup_alert_after_seconds: gauge(MASTERS, 'Age at which the next backup is overdue; 0: never'),
  backup_job_age_seconds: gauge(MASTERS, "Time since a job's last backup", BACKUP_JOB),
  backup_job_alert_after_seconds: gauge(
    MASTERS,
    "Age at which a job's next backup is overdue; 0: never",
    BACKUP_JOB,
  ),
  backup_job_housekeeping_failing: gauge(
    MASTERS,
    '1 while a job cannot delete old chains or begin a new one',
    BACKUP_JOB,
  ),
  restore_in_progress: gauge(MASTERS, '1 while the cluster is restored and refuses clients'),
  master_groups: gauge(MASTERS, 'Groups in the latest configuration'),
  master_group_shards: gauge(
    MASTERS,
    'Shards per group in the latest configuration; group 0 is unassigned; omitted above 64 groups',
    { owner: { bound: `group ids, of ${GROUPS_MAX} at most`, max: OWNER_SERIES_MAX + 1 } },
  ),
  master_group_members: gauge(
    MASTERS,
    '1 for each replica of a group whose members have changed; omitted above 320 such replicas',
    { member: { bound: 'GROUP/REPLICA', max: MEMBER_SERIES_MAX } },
  ),
  master_epoch: gauge(
    MASTERS,
    'The floor of key versions; 0 until a recovery, rollback or restore',
  ),
  master_is_rebuilt: gauge(MASTERS, '1 once the shardmasters have been recovered'),
  master_shard_spread: gauge(MASTERS, 'Most shards of a group minus fewest; 0 or 1 when balanced'),
  master_changes_total: counter(MASTERS, 'Configuration changes, by outcome', {
    op: [
      'join',
      'leave',
      'move',
      'moves',
      'address',
      'cancel',
      'cancelled',
      'rebuild',
      'recover',
      'reopen',
      'abandon',
      'restore',
      'rollback',
    ],
    result: ['decided', 'unknown-group', 'conflict', 'bad-request', 'condition-failed'],
  }),
  master_shards_moved_total: counter(MASTERS, 'Shards reassigned by configuration changes'),
} as const
