// Metrics of Paxos: leadership, instances and their phases, elections, and the log.

import {
  COUNT,
  counter,
  gauge,
  histogram,
  LATENCY,
  LONG,
  NODES,
  PEERS,
  ROUND_TRIP,
  SIZE,
  withExemplars,
} from './metric-family.ts'

const PHASES = ['prepare', 'accept', 'heartbeat']
const STEP_DOWN_REASONS = ['ballot', 'noQuorum', 'unreachable', 'slowDisk', 'handedOver', 'members']
const SNAPSHOT_OPS = ['sent', 'installed']
const PEER = { peer: PEERS }

export const PAXOS_FAMILIES = {
  paxos_is_leader: gauge(NODES, '1 when this replica leads its group'),
  paxos_has_leader: gauge(NODES, '1 when this replica leads or knows who does'),
  paxos_is_ready: gauge(NODES, '1 when this replica has a leader and is caught up (as /readyz)'),
  data_missing: gauge(
    NODES,
    '1 while its group runs without the data that the cluster knows it by',
  ),
  paxos_is_voter: gauge(
    NODES,
    '1 unless the group is bootstrapping or this replica is not a voter',
  ),
  paxos_members: gauge(NODES, 'Voters in the group, as known to this replica'),
  rules_current: gauge(NODES, 'Cluster version at which this replica applies its next slot'),
  rules_newest: gauge(NODES, 'Latest cluster version that this replica supports'),
  paxos_leader_contact_age_seconds: gauge(
    NODES,
    'Time since this replica last heard from its leader; 0 on the leader',
  ),
  paxos_ballot_round: gauge(NODES, 'Round of the highest ballot promised here'),
  paxos_leader_changes_total: counter(NODES, 'Leader changes seen'),
  paxos_suspicions_total: counter(NODES, 'Times this replica suspected that its leader had failed'),
  paxos_elections_total: counter(NODES, 'Elections in which this replica was a candidate', {
    result: ['won', 'lost', 'timeout'],
  }),
  paxos_election_duration_seconds: histogram(
    NODES,
    LONG,
    'Time from requesting votes to a quorum of promises, on the winner',
  ),
  paxos_step_downs_total: counter(NODES, 'Times this replica stepped down as leader', {
    reason: STEP_DOWN_REASONS,
  }),
  state_comparisons_total: counter(
    NODES,
    'On the leader: consistency checks of part of the state across replicas',
    { result: ['equal', 'different', 'undecided'] },
  ),
  paxos_instances_total: counter(
    NODES,
    'Instances proposed here, by outcome; learned: another replica reported the decision',
    { origin: ['own', 'inherited', 'noop'], outcome: ['decided', 'learned', 'abandoned'] },
  ),
  paxos_skipped_batches_total: counter(
    NODES,
    "On the leader: decided instances without effect, as a deposed leader's commands came after a later leader's",
  ),
  paxos_instance_duration_seconds: withExemplars(
    histogram(
      NODES,
      LATENCY,
      'Time from proposal to quorum, on the leader; full: slots recovered by an election',
      { path: ['accept_only', 'full'] },
    ),
  ),
  paxos_phase_duration_seconds: histogram(
    NODES,
    LATENCY,
    "On the leader: time an instance's oldest command was queued, and time to apply it and respond",
    { phase: ['queue', 'apply'] },
  ),
  paxos_peer_answer_seconds: histogram(
    NODES,
    ROUND_TRIP,
    'On the leader: accept round trip per acceptor; for the leader itself, its log sync',
    PEER,
  ),
  paxos_peer_durable_seconds: histogram(
    NODES,
    ROUND_TRIP,
    'On the leader: how long each acceptor took to make its record durable, by its own clock',
    PEER,
  ),
  paxos_acceptor_answer_seconds: histogram(
    NODES,
    ROUND_TRIP,
    'On an acceptor: time from receiving an accept to sending the response',
  ),
  paxos_batch_commands: histogram(NODES, COUNT, 'Commands per decided instance, excluding no-ops'),
  paxos_batch_bytes: histogram(NODES, SIZE, 'Bytes per decided value, excluding no-ops'),
  paxos_in_flight_instances: gauge(NODES, 'Instances proposed here and not decided yet'),
  paxos_queue_commands: gauge(NODES, 'Commands queued for an instance'),
  paxos_waiting_reads: gauge(NODES, 'Reads waiting for leadership confirmation'),
  paxos_rejections_total: counter(NODES, 'Messages from this replica that peers rejected', {
    phase: PHASES,
  }),
  paxos_refusals_total: counter(NODES, 'Messages from peers that this replica rejected', {
    phase: PHASES,
    reason: ['ballot', 'lease', 'behind'],
  }),
  paxos_resends_total: counter(NODES, 'Accepts resent to an acceptor that did not respond'),
  paxos_first_slot: gauge(NODES, 'Lowest slot held in memory'),
  paxos_decided_slot: gauge(NODES, 'Slot up to which all are known to be decided'),
  paxos_applied_slot: gauge(NODES, 'Last slot applied to the state machine'),
  paxos_durable_slot: gauge(NODES, 'Last slot whose effect is durable in the store'),
  paxos_trimmed_slot: gauge(NODES, 'The log on disk need not hold slots below this one'),
  paxos_log_entries: gauge(NODES, 'Slots held in memory'),
  paxos_log_bytes: gauge(NODES, 'Bytes of the values held in memory'),
  paxos_peer_lag_slots: gauge(
    NODES,
    'On the leader: decided slots that each replica has not applied',
    PEER,
  ),
  paxos_peer_silence_seconds: gauge(
    NODES,
    'On the leader: time since each replica last responded',
    PEER,
  ),
  paxos_catch_ups_total: counter(NODES, 'Catch-ups from another replica, by log or snapshot', {
    source: ['log', 'snapshot'],
  }),
  paxos_catch_up_slots_total: counter(NODES, 'Slots learned through catch-up', {
    source: ['log', 'snapshot'],
  }),
  paxos_catch_up_bytes_total: counter(NODES, 'Bytes received to catch up, including repeats', {
    source: ['log', 'snapshot', 'copy'],
  }),
  paxos_catch_up_duration_seconds: histogram(
    NODES,
    LONG,
    'Time from falling behind to having caught up',
  ),
  paxos_ready_after_seconds: gauge(NODES, 'Time from process start to readiness; 0 until ready'),
  snapshots_total: counter(NODES, 'Snapshots sent or installed', {
    op: SNAPSHOT_OPS,
  }),
  snapshot_bytes_total: counter(NODES, 'Bytes of snapshots sent or installed', {
    op: SNAPSHOT_OPS,
  }),
  snapshot_duration_seconds: histogram(NODES, LONG, 'Duration of snapshot transfers', {
    op: SNAPSHOT_OPS,
  }),
} as const
