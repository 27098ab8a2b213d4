// Alerts on groups: can each decide, does it have one leader, and do its replicas keep up?

import type { Alert } from './alert.ts'
import { BUT_LEFT, GROUP_LABELS, REPLICAS_DOWN } from './recording-rules.ts'

export const QUORUM_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassReplicaDown',
    expr: REPLICAS_DOWN,
    forSeconds: 60,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is down',
    description:
      'Prometheus cannot scrape the replica. Its group stays available while a majority is up; clients see one short pause if it was the leader.',
    panel: ['overview', 'Replicas that are down'],
  },
  {
    name: 'ShardglassNoTargets',
    expr: 'absent(up{role="shardmaster"})',
    forSeconds: 120,
    severity: 'critical',
    summary: 'Prometheus knows no shardmaster',
    description: 'Service discovery returns no targets, so no other alert can fire.',
    panel: ['overview', 'Replicas that are down'],
  },
  {
    name: 'ShardglassOneFailureFromLoss',
    expr: 'group:shardglass_failures_survived:min == 0 and group:shardglass_voters:sum < group:shardglass_members:min',
    forSeconds: 300,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }} is one failure away from losing quorum',
    description: 'The next voter failure will make the group unavailable. No data has been lost.',
    panel: ['overview', 'Fault tolerance of the weakest group'],
  },
  {
    name: 'ShardglassQuorumLost',
    expr: 'group:shardglass_failures_survived:min < 0',
    forSeconds: 15,
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }} has lost quorum',
    description:
      'Fewer than a majority of voters are up. The group cannot serve linearizable reads or writes. Acknowledged writes remain on disk.',
    panel: ['overview', 'Fault tolerance of the weakest group'],
  },
  {
    name: 'ShardglassNoLeader',
    expr: `max by (${GROUP_LABELS}) (shardglass_paxos_is_leader) == 0 ${BUT_LEFT}`,
    forSeconds: 10,
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }} has no leader',
    description:
      'An election normally takes about a second. If none succeeds, the group has no quorum or its replicas cannot reach each other.',
    panel: ['paxos', 'Leader by replica'],
  },
  {
    name: 'ShardglassTwoLeaders',
    expr: `sum by (${GROUP_LABELS}) (shardglass_paxos_is_leader) > 1`,
    forSeconds: 30,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}: {{ $value }} replicas claim to be the leader',
    description:
      'This is safe, because only one holds promises from a majority, but the old leader should have stepped down within an election timeout.',
    panel: ['paxos', 'Leader by replica'],
  },
  {
    name: 'ShardglassLeaderFlapping',
    expr: `max by (${GROUP_LABELS}) (increase(shardglass_paxos_leader_changes_total[15m])) >= 4 ${BUT_LEFT}`,
    forSeconds: 60,
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }} changed its leader {{ $value | humanize }} times',
    description:
      'At least four leader changes in 15 minutes, each pausing requests for about a second. Usual causes are a slow disk, a saturated process or an unreliable network.',
    panel: ['paxos', 'Elections and leader changes'],
  },
  {
    name: 'ShardglassReplicaNotReady',
    expr: `shardglass_paxos_is_ready == 0 ${BUT_LEFT}`,
    forSeconds: 60,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is up but not ready',
    description: 'It has no leader or has not caught up; /readyz returns 503.',
    panel: ['paxos', 'Readiness and voter status'],
  },
  {
    name: 'ShardglassReplicaHasNoVote',
    expr: `shardglass_paxos_is_voter == 0 ${BUT_LEFT}`,
    forSeconds: 300,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} is not a voter',
    description:
      'Either its group is still bootstrapping, or the replica is a learner (new, or restarted without data) and will be promoted once it has caught up.',
    panel: ['paxos', 'Readiness and voter status'],
  },
]

export const REPLICA_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassStatesDiffer',
    expr: `sum by (${GROUP_LABELS}) (increase(shardglass_state_comparisons_total{result!="equal"}[15m])) > 0`,
    forSeconds: 0,
    severity: 'critical',
    summary: '{{ $labels.role }} {{ $labels.group }}: replica states have diverged',
    description:
      'Replicas applied the same log but reached different states, which points to a faulty disk, memory or build. If a majority agrees, the divergent replica stops and rejoins as a learner.',
    panel: ['paxos', 'Consistency checks'],
  },
  {
    name: 'ShardglassReplicaLagging',
    expr: `max by (${GROUP_LABELS}, peer) (shardglass_paxos_peer_lag_slots) > 1000 ${BUT_LEFT}`,
    forSeconds: 60,
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} is {{ $value }} slots behind',
    description:
      'Reported by the leader. The replica must catch up from the log, or from a snapshot if the log has been truncated.',
    panel: ['paxos', 'Replication lag'],
  },
  {
    name: 'ShardglassReplicaSilent',
    expr: `max by (${GROUP_LABELS}, peer) (shardglass_paxos_peer_silence_seconds) > 10 ${BUT_LEFT}`,
    // Not before ReplicaDown, which is the cause where both fire.
    forSeconds: 60,
    severity: 'warning',
    summary:
      '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} is not responding to its leader',
    description:
      'No response for {{ $value | humanizeDuration }}. If ReplicaDown is not firing, the network between them is broken or the process is suspended.',
    panel: ['paxos', 'Time since last follower response'],
  },
  {
    name: 'ShardglassApplyBehind',
    expr: 'shardglass_paxos_decided_slot - shardglass_paxos_applied_slot > 1000',
    forSeconds: 30,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.replica }} applies too slowly',
    description:
      '{{ $value }} slots are decided but not yet applied. Reads on this replica wait for them.',
    panel: ['paxos', 'Apply backlog'],
  },
  {
    name: 'ShardglassPeerSlow',
    expr: `histogram_quantile(0.99, sum by (${GROUP_LABELS}, peer, le) (rate(shardglass_paxos_peer_answer_seconds_bucket[5m]))) > 0.15 ${BUT_LEFT}`,
    forSeconds: 300,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}-{{ $labels.peer }} accepts slowly',
    description:
      'Its p99 accept latency is {{ $value | humanizeDuration }}. Writes are slow whenever the quorum depends on it.',
    panel: ['paxos', 'Accept latency by acceptor'],
  },
  {
    name: 'ShardglassDuellingProposers',
    expr: `sum by (${GROUP_LABELS}) (rate(shardglass_paxos_rejections_total{phase!="heartbeat"}[1m])) > 5`,
    forSeconds: 60,
    severity: 'warning',
    summary: '{{ $labels.role }} {{ $labels.group }}: proposals are being rejected',
    description:
      '{{ $value | humanize }} prepares and accepts per second were rejected because of a higher ballot: two replicas are competing for leadership.',
    panel: ['paxos', 'Rejected Paxos messages'],
  },
]

const BUILDS = 'shardglass_build_info{role=~"shardmaster|shardkv"}'
const KNOWN = 'shardglass_rules_newest'

export const RELEASE_ALERTS: readonly Alert[] = [
  {
    name: 'ShardglassReleasesDiffer',
    // The first release tells nothing of rules, and has the version of some builds after it.
    expr: `count by (cluster) (count by (cluster, version) (${BUILDS})) > 1 or max by (cluster) (${KNOWN}) > min by (cluster) (${KNOWN}) or count by (cluster) (${BUILDS}) > count by (cluster) (${KNOWN})`,
    forSeconds: 86_400,
    severity: 'warning',
    summary: 'Replicas of {{ $labels.cluster }} have run different releases for a day',
    description:
      'A rolling upgrade is incomplete. All keys are served, but new features stay disabled until every replica is upgraded.',
    panel: ['overview', 'Cluster version by replica'],
  },
  {
    name: 'ShardglassReleaseTooOld',
    expr: 'sum by (cluster) (increase(shardglass_transport_failures_total{reason="tooOld"}[10m])) > 0',
    forSeconds: 0,
    severity: 'warning',
    summary: 'A replica of {{ $labels.cluster }} is being rejected: its release is too old',
    description:
      'It does not support the active cluster version. Its group continues without it and tolerates one failure fewer.',
    panel: ['overview', 'Cluster version by replica'],
  },
]
