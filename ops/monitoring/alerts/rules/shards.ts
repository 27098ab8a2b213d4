// Alerts on shards, configurations and tracing.

import type { Alert } from '../alert.ts'
import { handoffStuck } from '../findings/explanations.ts'
import { UNLESS_STARTING, withMachine } from '../recording-rules.ts'

const STUCK_SECONDS = 20
const ARRIVAL_AGE = 'shardglass_handoff_arrival_age_seconds'

/**
 * Silences an alert while shard data is still arriving anywhere in the cluster. Shards are copied
 * one by one at a paced rate, so the last of a large move, and any later configuration, may
 * rightly wait for hours. Progress is measured at the destination, because the source's counters
 * include retransmissions.
 */
const UNLESS_ARRIVING = `unless on (cluster) ((${ARRIVAL_AGE} >= 0) < ${STUCK_SECONDS})`

export const SHARD_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassShardTwoOwners',
    // Count only leaders, because a follower learns a little later that a shard has moved away.
    // A group counts once, because a deposed leader claims its shards beside its successor.
    expr: 'count by (cluster, shard) (max by (cluster, shard, group) (shardglass_shard_serving == 1 and on (cluster, role, group, replica) shardglass_paxos_is_leader == 1)) > 1',
    forSeconds: 60,
    findingSeconds: 15,
    impact: 'data',
    kind: 'integrity',
    severity: 'critical',
    summary: 'Shard {{ $labels.shard }} is served by {{ $value }} groups',
    description:
      'This must never happen: the source freezes a shard before the destination serves it. A partitioned leader may claim the shard only until it steps down.',
    action: 'Stop the group with the older configuration, keep its data and report a bug.',
    isMerged: true,
    page: '/configs?show=handoffs',
    panel: ['shards-and-handoff', 'Groups serving each shard'],
  },
  {
    name: 'ShardglassShardNoOwner',
    expr: `max by (cluster, shard) (shardglass_shard_serving) == 0 ${UNLESS_STARTING}`,
    forSeconds: 60,
    findingSeconds: 15,
    impact: 'failing',
    kind: 'degraded',
    severity: 'critical',
    summary: 'No group serves shard {{ $labels.shard }}',
    description:
      'Its keys cannot be read or written. Its group is down, its handoff is stuck, or it is unassigned.',
    action: 'Run shardctl trace handoff {{ $labels.shard }} to see where it is.',
    isMerged: true,
    page: '/configs?show=handoffs',
    panel: ['shards-and-handoff', 'Groups serving each shard'],
  },
  {
    name: 'ShardglassHandoffStuck',
    // Ignore followers: one that is behind may still report a handoff that has finished.
    expr: `max by (cluster, group) (shardglass_handoff_oldest_age_seconds unless shardglass_paxos_is_leader == 0) > ${STUCK_SECONDS} ${UNLESS_ARRIVING}`,
    forSeconds: 40,
    findingSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary:
      'Group {{ $labels.group }}: a handoff has been running for {{ $value | humanizeDuration }} and is making no progress',
    description:
      'Usually the other group has no quorum or is unreachable. No data is lost: the source keeps the shard until the destination has it. A move to a group that will not come can be cancelled.',
    action:
      'Check the network and addresses between the groups, or undo the move with shardctl cancel.',
    isMerged: true,
    page: '/configs?show=handoffs',
    explain: handoffStuck,
    panel: ['shards-and-handoff', 'Age of the oldest handoff'],
  },
  {
    name: 'ShardglassBulkWorkHeld',
    expr: 'max by (cluster, group) (shardglass_host_bulk_is_held) == 1',
    forSeconds: 600,
    kind: 'capacity',
    severity: 'info',
    summary: 'Clients hold bulk work at its lowest rate on a host of group {{ $labels.group }}',
    description:
      'Requests queue there, so moves, backups, restores and prefix deletes share 4 MiB/s. They still finish.',
    action: 'Wait, or reduce the load until the work is done.',
    isMerged: true,
    panel: ['runtime-and-tracing', 'Rate left to bulk work'],
  },
  {
    name: 'ShardglassMovedShardDiffers',
    expr: 'max by (cluster, group) (shardglass_shards{phase="kept"}) > 0',
    forSeconds: 0,
    impact: 'data',
    kind: 'integrity',
    severity: 'critical',
    summary: 'Group {{ $labels.group }} handed off shards whose copies differ at the destination',
    description:
      'The destination serves its copy. The source keeps its own copy of {{ $value }} shards, and saves it as a directory before a shard moves back.',
    action: 'Move those shards back, and compare the saved copy with the live data.',
    panel: ['shards-and-handoff', 'Shards by phase'],
  },
  {
    name: 'ShardglassShardsLost',
    expr: 'max by (cluster, group) (shardglass_recovery_shards{state="lost"}) > 0',
    forSeconds: 0,
    impact: 'data',
    kind: 'integrity',
    severity: 'critical',
    summary: 'Group {{ $labels.group }} has {{ $value }} lost shards',
    description:
      'No group has their data. Requests for their keys fail until an operator reopens them.',
    action: 'Restore them from a backup, or start them empty with shardctl reopen.',
    mayNeedRecovery: true,
    panel: ['shards-and-handoff', 'Lost and suspended shards'],
  },
  {
    name: 'ShardglassRecoveryStuck',
    expr: 'max by (cluster, group) (shardglass_recovery_shards{state="suspended"}) > 0',
    forSeconds: 60,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: 'Group {{ $labels.group }} has not reconciled {{ $value }} shards after a recovery',
    description:
      'They are not served. The group waits for the shardmasters or for another group, or its log was replaced.',
    action: 'Start or recover the group that it waits for; shardctl status names it.',
    mayNeedRecovery: true,
    panel: ['shards-and-handoff', 'Lost and suspended shards'],
  },
  {
    name: 'ShardglassConfigBehind',
    expr: `max by (cluster) (shardglass_master_config_number) - on (cluster) group_right () max by (cluster, group) (shardglass_config_number) > 0 unless on (cluster, group) group:shardglass_left:max ${UNLESS_ARRIVING}`,
    forSeconds: 120,
    findingSeconds: 30,
    kind: 'degraded',
    severity: 'critical',
    summary: 'Group {{ $labels.group }} is {{ $value }} configurations behind',
    description:
      'It has not adopted the newest configuration: it is waiting for shards from an earlier one, has no quorum, or cannot reach a shardmaster.',
    action: 'Check that it reaches the shardmasters and the groups that it awaits shards from.',
    panel: ['shards-and-handoff', 'Configuration by group'],
  },
  {
    name: 'ShardglassDataMissing',
    expr: 'max by (cluster, role, group) (shardglass_data_missing) > 0',
    forSeconds: 15,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }} runs without its data',
    description:
      'It started on empty or outdated directories. Check that its volumes are mounted before you recover it.',
    action:
      'Mount its data directories. If they are lost, run shardctl recover {{ $labels.group }}.',
    mayNeedRecovery: true,
    panel: ['shards-and-handoff', 'Groups without their data'],
  },
  {
    name: 'ShardglassMasterUnreachable',
    expr: `max by (cluster, group) (shardglass_config_poll_age_seconds) > 10 unless on (cluster, group) group:shardglass_left:max ${UNLESS_STARTING}`,
    forSeconds: 30,
    findingSeconds: 4,
    kind: 'degraded',
    severity: 'warning',
    summary: 'Group {{ $labels.group }} cannot reach any shardmaster',
    description:
      'No response for {{ $value | humanizeDuration }}. The group keeps serving its shards but sees no configuration changes.',
    action: 'Check the network to the shardmasters, and the --shardmasters flag of its nodes.',
    isMerged: true,
    panel: ['shards-and-handoff', 'Time since last shardmaster response'],
  },
  {
    name: 'ShardglassShardsUnassigned',
    // Only the newest configuration counts: a shardmaster may not have applied the first join yet.
    expr: `max by (cluster) (group:shardglass_configured:max{group="0"}) > 0 and on (cluster) max by (cluster) (shardglass_master_config_number) > 0 ${UNLESS_STARTING}`,
    forSeconds: 60,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: '{{ $value }} shards belong to no group',
    description: 'All groups have left. The last owners keep the data frozen until a group joins.',
    action: 'Add a group with shardctl join.',
    managedAction:
      'Add a group with shardctl group add, unless shardctl machine list shows one that is about to join.',
    page: '/reconfigure',
    panel: ['shards-and-handoff', 'Shards per group'],
  },
  {
    name: 'ShardglassUnbalanced',
    expr: 'max by (cluster) (shardglass_master_shard_spread) > 1 unless on (cluster) shardglass_balancer_state{state!="off"} == 1',
    forSeconds: 900,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'info',
    summary: 'Shard counts per group differ by {{ $value }}',
    description: 'Shards were moved manually. The next join or leave rebalances unpinned shards.',
    action: 'The next join or leave rebalances unpinned shards.',
    page: '/reconfigure',
    panel: ['shards-and-handoff', 'Group count and shard imbalance'],
  },
]

export const TRACE_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassSpansLost',
    expr: 'sum by (cluster, role, group, replica, result) (increase(shardglass_trace_spans_total{result=~"dropped|failed"}[5m])) > 0',
    forSeconds: 0,
    lingers: true,
    kind: 'symptom',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} lost {{ $value | humanize }} spans ({{ $labels.result }})',
    description:
      'Some instances or handoffs of the last five minutes have no trace. The export queue overflowed while the archive was down, the archive rejected spans, or tracing was paused.',
    action: 'Check the archive, and the log of the node for rejected exports.',
    panel: ['runtime-and-tracing', 'Span export results'],
  },
  {
    name: 'ShardglassArchiveDown',
    // An archive that has moved may still be a target at its old address.
    expr: `${withMachine('up{role="archive"} == 0')} unless on (cluster) up{role="archive"} == 1 ${UNLESS_STARTING}`,
    forSeconds: 60,
    findingSeconds: 4,
    kind: 'telemetry',
    severity: 'warning',
    summary: 'The trace archive is down on {{ $labels.machine }}',
    description:
      'Client requests are not affected. Nodes queue spans up to a limit and then drop them.',
    action: 'Start it again before the nodes have to drop spans; clients are not affected.',
    managedAction:
      'Its agent restarts it, and the controller moves it if its machine stays silent; see shardctl machine list.',
    page: '/traces',
    panel: ['runtime-and-tracing', 'Span export queue'],
  },
  {
    name: 'ShardglassArchiveFull',
    expr: 'shardglass_archive_is_full == 1',
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'telemetry',
    severity: 'warning',
    summary: 'The disk of the trace archive is full, so it refuses all spans',
    description:
      'Client requests are not affected. Nodes queue spans up to a limit and then drop them.',
    action: 'Free or add space there.',
    explain: ({ target }) =>
      target?.machine ? { action: `Free or add space on ${target.machine}.` } : {},
    page: '/traces',
    panel: ['runtime-and-tracing', 'Archive full'],
  },
  {
    name: 'ShardglassArchiveSilent',
    expr: 'sum by (cluster) (rate(shardglass_archive_spans_total{result="stored"}[5m])) == 0 and sum by (cluster) (rate(shardglass_paxos_instances_total[5m])) > 0',
    forSeconds: 120,
    kind: 'symptom',
    severity: 'warning',
    summary: 'Instances are being decided, but the archive is storing no spans',
    description: 'Nodes export elsewhere (OTEL_ variables), or cannot reach the archive.',
    action: 'Check the --archive flag and OTEL_ variables of the nodes, and the network.',
    page: '/traces',
    panel: ['runtime-and-tracing', 'Archive ingestion'],
  },
  {
    name: 'ShardglassArchiveRejects',
    expr: 'sum by (cluster) (increase(shardglass_archive_spans_total{result="rejected"}[5m])) > 0',
    forSeconds: 60,
    lingers: true,
    kind: 'symptom',
    severity: 'warning',
    summary: 'The archive rejected {{ $value | humanize }} spans',
    description:
      'The spans were malformed or exceeded a limit. They may come from another release or an unknown sender.',
    action: 'Read the reason in the log of the node that sent them.',
    page: '/traces',
    panel: ['runtime-and-tracing', 'Archive responses by status'],
  },
]
