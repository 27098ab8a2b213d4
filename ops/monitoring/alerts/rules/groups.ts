// Alerts on groups: quorum, leadership, replication, and mixed releases.

import type { Alert } from '../alert.ts'
import { quorumLost, replicaDown, starting } from '../findings/explanations.ts'
import { NODE_FIGURES } from '../node-figures.ts'
import {
  GROUP_LABELS,
  REPLICA_LABELS,
  REPLICAS_DOWN,
  UNLESS_LEFT,
  UNLESS_STARTING,
  withMachine,
} from '../recording-rules.ts'

/**
 * Excludes groups with a ready replica. Such a replica proves that there is a leader and a quorum,
 * even if they are not scraped, as can happen during a replacement.
 */
const UNLESS_READY = `unless on (${GROUP_LABELS}) shardglass_paxos_is_ready == 1`

export const QUORUM_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassReplicaDown',
    expr: `${withMachine(REPLICAS_DOWN)} ${UNLESS_STARTING}`,
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'fault',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is down',
    description:
      'Prometheus cannot scrape the replica. Its group stays available while a majority is up; clients see one short pause if it was the leader.',
    action:
      'Read the end of its log, then start it again with its data directory, unless a recovery has given it up.',
    managedAction:
      'Its agent restarts it, and the controller replaces it if it stays down; see shardctl machine list.',
    isMergedByMachine: true,
    explain: replicaDown,
    panel: ['overview', 'Replicas that are down'],
  },
  {
    name: 'ShardglassStarting',
    expr: 'cluster:shardglass_starting:max',
    forSeconds: 300,
    findingSeconds: 0,
    pendingLevel: 'unknown',
    kind: 'fault',
    severity: 'warning',
    summary: 'Cluster {{ $labels.cluster }} is starting: no group has joined yet',
    description: 'No node knows of any data, so the alerts on availability wait for 10 minutes.',
    action: 'Start all machines, and let a group join.',
    explain: starting,
    page: '/nodes',
    panel: ['runtime-and-tracing', 'Uptime'],
  },
  {
    name: 'ShardglassNoTargets',
    expr: 'absent(up{role="shardmaster"})',
    forSeconds: 120,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: 'No shardmaster was discovered',
    description: 'Service discovery returns no targets, so no other alert can fire.',
    action: 'Check the addresses, token and CA that are used for discovery.',
    panel: ['overview', 'Replicas that are down'],
  },
  {
    name: 'ShardglassOneFailureFromLoss',
    expr: `group:shardglass_failures_survived:min == 0 and group:shardglass_voters:sum < group:shardglass_members:min ${UNLESS_STARTING}`,
    forSeconds: 300,
    findingSeconds: 15,
    kind: 'degraded',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }} is one failure away from losing quorum',
    description: 'The next voter failure will make the group unavailable. No data has been lost.',
    action: 'Restore the missing voter, and restart no other replica until then.',
    managedAction:
      'Restart no other replica; shardctl machine list shows when the controller replaces the missing voter.',
    panel: ['overview', 'Fault tolerance of the weakest group'],
  },
  {
    name: 'ShardglassQuorumLost',
    expr: `group:shardglass_failures_survived:min < 0 ${UNLESS_READY} ${UNLESS_STARTING}`,
    forSeconds: 15,
    findingSeconds: 0,
    impact: 'failing',
    kind: 'outage',
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }} has lost quorum',
    description:
      'Fewer than a majority of voters are up. The group cannot serve linearizable reads or writes. Acknowledged writes remain on disk.',
    action: 'Start a majority of its replicas with their data directories.',
    explain: quorumLost,
    mayNeedRecovery: true,
    panel: ['overview', 'Fault tolerance of the weakest group'],
  },
  {
    name: 'ShardglassNoLeader',
    expr: `max by (${GROUP_LABELS}) (shardglass_paxos_is_leader) == 0 ${UNLESS_READY} ${UNLESS_LEFT} ${UNLESS_STARTING}`,
    forSeconds: 10,
    findingSeconds: 4,
    impact: 'failing',
    kind: 'degraded',
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }} has no leader',
    description:
      'An election normally takes about a second. If none succeeds, the group has no quorum or its replicas cannot reach each other.',
    action: 'Check the network between its replicas, and their disks.',
    panel: ['paxos', 'Leader by replica'],
  },
  {
    name: 'ShardglassTwoLeaders',
    expr: `sum by (${GROUP_LABELS}) (shardglass_paxos_is_leader) > 1`,
    forSeconds: 30,
    findingSeconds: 10,
    kind: 'degraded',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}: {{ $value }} replicas claim to be the leader',
    description:
      'This is safe, because only one holds promises from a majority, but the old leader should have stepped down within an election timeout.',
    action: 'Restart the one with the lower ballot.',
    panel: ['paxos', 'Leader by replica'],
  },
  {
    name: 'ShardglassLeaderFlapping',
    expr: `max by (${GROUP_LABELS}) (increase(shardglass_paxos_leader_changes_total[15m])) >= 4 ${UNLESS_LEFT}`,
    forSeconds: 60,
    kind: 'symptom',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }} changed its leader {{ $value | humanize }} times',
    description:
      'At least four leader changes in 15 minutes, each pausing requests for about a second. Usual causes are a slow disk, a saturated process or an unreliable network.',
    action: 'Look for a slow disk, a busy process or an unreliable network in that group.',
    panel: ['paxos', 'Elections and leader changes'],
  },
  {
    name: 'ShardglassReplicaNotReady',
    expr: `shardglass_paxos_is_ready == 0 ${UNLESS_LEFT} ${UNLESS_STARTING}`,
    forSeconds: 60,
    findingSeconds: 15,
    kind: 'degraded',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is up but not ready',
    description: 'It has no leader or has not caught up; /readyz returns 503.',
    action: 'Wait if shardctl status shows it catching up; otherwise check its network.',
    panel: ['paxos', 'Readiness and voter status'],
  },
  {
    name: 'ShardglassReplicaHasNoVote',
    // The `up` term covers replicas without Paxos metrics: those copying a store or refusing to
    // start.
    expr: `(shardglass_paxos_is_voter or 0 * (up{role=~"shardmaster|shardkv"} == 1)) == 0 ${UNLESS_LEFT} ${UNLESS_STARTING}`,
    forSeconds: 300,
    findingSeconds: 10,
    kind: 'degraded',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is a learner and does not vote yet',
    description:
      'Either its group is still bootstrapping, or the replica is a learner (new, or restarted without data) and will be promoted once it has caught up.',
    action: 'Follow its progress with shardctl members, and stop no other replica meanwhile.',
    panel: ['paxos', 'Readiness and voter status'],
  },
]

export const REPLICA_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassReplicaCorrupt',
    // Two sources are needed: the leader reports a corrupt replica while that is down, and after a
    // restart the replica reports its own quarantined store.
    expr: `count by (${REPLICA_LABELS}) (label_replace(max by (${GROUP_LABELS}, peer) (shardglass_state_is_diverged) == 1, "replica", "$1", "peer", "(.+)") or (shardglass_store_quarantine_age_seconds >= 0) < 86400)`,
    forSeconds: 0,
    kind: 'fault',
    severity: 'critical',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} had a corrupt store, which differed from the majority and was quarantined',
    description:
      'It copies the state of its group when it restarts. The other replicas agree, but its disk or memory may be faulty.',
    action:
      'Restart it if it is down, test its disk and memory, then delete store-differed-* in its data directory.',
    managedAction:
      'Test the disk and memory of its machine, then delete store-differed-* in its data directory, or decommission the machine.',
    panel: ['runtime-and-tracing', 'Corrupt replicas'],
  },
  {
    name: 'ShardglassStatesDiffer',
    // The counter shows a mismatch only to a monitor that saw it rise. The age gauge also shows it
    // to one that starts later, even if no majority agreed and so nothing was quarantined.
    expr: `sum by (${GROUP_LABELS}) (increase(shardglass_state_comparisons_total{result!="equal"}[15m])) > 0 or min by (${GROUP_LABELS}) (shardglass_state_mismatch_age_seconds >= 0) < 900`,
    forSeconds: 0,
    lingers: true,
    kind: 'degraded',
    severity: 'critical',
    summary:
      '{{ $labels.role }} {{ $labels.group }}: replica states diverged in the last 15 minutes',
    description:
      'Replicas applied the same log but reached different states, which points to a faulty disk, memory or build. If a majority agrees, the divergent replica stops and rejoins as a learner.',
    action:
      'The log of its leader names the replicas. If no majority agrees, copy all data directories before any restart.',
    panel: ['paxos', 'Consistency checks'],
  },
  {
    name: 'ShardglassReplicaLagging',
    expr: `max by (${GROUP_LABELS}, peer) (shardglass_paxos_peer_lag_slots) > 1000 ${UNLESS_LEFT}`,
    forSeconds: 60,
    findingSeconds: 20,
    kind: 'degraded',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} is {{ $value }} slots behind',
    description:
      'Reported by the leader. The replica must catch up from the log, or from a snapshot if the log has been truncated.',
    action: 'Wait if the lag shrinks; otherwise check its disk, CPU and network.',
    panel: ['paxos', 'Replication lag'],
  },
  {
    name: 'ShardglassReplicaSilent',
    // Just after a restart, the silence is still that of the time when the replica was down.
    expr: `max by (${GROUP_LABELS}, peer) (shardglass_paxos_peer_silence_seconds) > 10 ${UNLESS_LEFT} unless on (${GROUP_LABELS}, peer) label_replace(time() - process_start_time_seconds{replica!=""} < 20, "peer", "$1", "replica", "(.+)")`,
    // The delay matches that of ReplicaDown, so that this symptom never fires before its cause.
    forSeconds: 60,
    findingSeconds: 0,
    kind: 'degraded',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} is not responding to its leader',
    description:
      'No response for {{ $value | humanizeDuration }}. If ReplicaDown is not firing, the network between them is broken or the process is suspended.',
    action: 'Check the firewall, certificates and peer token between the two.',
    isMergedByMachine: true,
    panel: ['paxos', 'Time since last follower response'],
  },
  {
    name: 'ShardglassApplyBehind',
    expr: 'shardglass_paxos_decided_slot - shardglass_paxos_applied_slot > 1000',
    forSeconds: 30,
    kind: 'symptom',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} applies too slowly',
    description:
      '{{ $value }} slots are decided but not yet applied. Reads on this replica wait for them.',
    action: 'Give it more CPU, or move shards away.',
    panel: ['paxos', 'Apply backlog'],
  },
  {
    name: 'ShardglassPeerSlow',
    expr: `${NODE_FIGURES.acceptP99} > 0.15 ${UNLESS_LEFT}`,
    forSeconds: 300,
    kind: 'symptom',
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} has a p99 accept latency of {{ $value | humanizeDuration }}',
    description:
      'Writes are slow whenever the quorum depends on it. The histogram ends at 409.6 ms, so that value is a lower bound.',
    isAlertOnly: true,
    action: 'Check its disk and its network.',
    panel: ['paxos', 'Accept latency by acceptor'],
  },
  {
    name: 'ShardglassDuellingProposers',
    expr: `sum by (${GROUP_LABELS}) (rate(shardglass_paxos_rejections_total{phase!="heartbeat"}[1m])) > 5`,
    forSeconds: 60,
    kind: 'symptom',
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}: proposals are being rejected',
    description:
      '{{ $value | humanize }} prepares and accepts per second were rejected because of a higher ballot: two replicas are competing for leadership.',
    action: 'Restart one of the replicas that compete for leadership.',
    panel: ['paxos', 'Rejected Paxos messages'],
  },
]

const BUILDS = 'shardglass_build_info{role=~"shardmaster|shardkv"}'
/** The newest cluster version that each replica supports. */
const NEWEST_SUPPORTED = 'shardglass_rules_newest'

export const RELEASE_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassReleasesDiffer',
    expr: `count by (cluster) (count by (cluster, version) (${BUILDS})) > 1 or max by (cluster) (${NEWEST_SUPPORTED}) > min by (cluster) (${NEWEST_SUPPORTED})`,
    forSeconds: 86_400,
    findingSeconds: 0,
    kind: 'maintenance',
    severity: 'warning',
    summary: 'Replicas of {{ $labels.cluster }} run different releases',
    description:
      'A rolling upgrade has been incomplete for a day. All keys are served, but new features stay disabled until every replica is upgraded.',
    action: 'Run shardctl upgrade for the next step.',
    pendingLevel: 'note',
    page: '/upgrade',
    panel: ['overview', 'Cluster version by replica'],
  },
  {
    name: 'ShardglassReleaseTooOld',
    expr: `sum by (cluster) (increase(shardglass_transport_failures_total{reason="tooOld"}[10m])) > 0 or min by (cluster) (${NEWEST_SUPPORTED} or 0 * shardglass_paxos_is_voter) < max by (cluster) (shardglass_rules_current)`,
    forSeconds: 0,
    kind: 'fault',
    severity: 'warning',
    summary: 'A replica of {{ $labels.cluster }} is being rejected: its release is too old',
    description:
      'It does not support the active cluster version. Its group continues without it and tolerates one failure fewer.',
    action: 'Restart it on the release of the others; shardctl upgrade names it.',
    page: '/upgrade',
    panel: ['overview', 'Cluster version by replica'],
  },
]
