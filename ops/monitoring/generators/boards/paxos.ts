// The Paxos board: leaders, the latency of instances by phase, and lagging followers.

import type { Board, Panel } from '../board.ts'
import {
  DOWN,
  inCluster,
  maxBy,
  meanOf,
  quantileOf,
  rateOf,
  selected,
  stateOrDown,
  sumBy,
} from '../query.ts'
import { FOLLOWERS } from './paxos-followers.ts'

const WHO = '{{name}}'
const GROUP = '{{group_name}}'

const leaders: readonly Panel[] = [
  {
    kind: 'states',
    title: 'Leader by replica',
    question: 'Which replica leads each group?',
    description: 'One row per replica. A healthy group has exactly one leader.',
    unit: 'state',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassNoLeader', 'ShardglassTwoLeaders', 'ShardglassLeaderFlapping'],
    words: [DOWN, [0, 'follower', 'blue'], [1, 'leader', 'green'], [-1, 'no known leader', 'red']],
    queries: [
      {
        expr: stateOrDown(
          `${selected('paxos_is_leader')} - (${selected('paxos_has_leader')} == bool 0)`,
        ),
        legend: WHO,
      },
    ],
  },
  {
    kind: 'states',
    title: 'Readiness and voter status',
    question: 'Which replicas count towards a quorum?',
    description:
      'Ready: has a leader and is caught up. A replica that lost its data is a learner until it is promoted.',
    unit: 'state',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassReplicaNotReady', 'ShardglassReplicaHasNoVote'],
    words: [
      DOWN,
      [0, 'non-voter, not ready', 'red'],
      [1, 'non-voter, ready', 'orange'],
      [2, 'voter, not ready', 'yellow'],
      [3, 'ready', 'green'],
    ],
    queries: [
      {
        expr: stateOrDown(`2 * ${selected('paxos_is_voter')} + ${selected('paxos_is_ready')}`),
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Elections and leader changes',
    question: 'Is leadership stable?',
    description:
      'Per 10 minutes: elections by result, and leader changes seen by a replica. Normally 0.',
    unit: 'count',
    width: 8,
    page: '/traces?name=paxos.election',
    alerts: ['ShardglassLeaderFlapping'],
    queries: [
      {
        expr: `sum by (role, group, result) (increase(${selected('paxos_elections_total')}[10m]))`,
        legend: `${GROUP} {{result}}`,
      },
      {
        expr: `max by (role, group) (increase(${selected('paxos_leader_changes_total')}[10m]))`,
        legend: `${GROUP} leader changes`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Leader timeouts and step-downs',
    question: 'Why did the leader change?',
    description: 'Per 10 minutes: leader timeouts on followers, and step-downs by reason.',
    unit: 'count',
    width: 8,
    page: '/traces?name=paxos.election',
    alerts: ['ShardglassLeaderFlapping'],
    queries: [
      {
        expr: `sum by (role, group) (increase(${selected('paxos_suspicions_total')}[10m]))`,
        legend: `${GROUP} leader timeouts`,
      },
      {
        expr: `sum by (role, group, reason) (increase(${selected('paxos_step_downs_total')}[10m]))`,
        legend: `${GROUP} stepped down: {{reason}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Ballot round and member count',
    question: 'Do elections keep repeating?',
    description: 'Each election raises the round. Members are the voters of the group.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [
      { expr: maxBy('role, group', selected('paxos_ballot_round')), legend: `${GROUP} round` },
      { expr: maxBy('role, group', selected('paxos_members')), legend: `${GROUP} members` },
    ],
  },
  {
    kind: 'lines',
    title: 'Rejected Paxos messages',
    question: 'Do two proposers compete?',
    description:
      'Messages per second that peers rejected (rejected, by phase) and that this replica rejected (refused, by reason).',
    unit: 'perSecond',
    width: 8,
    page: '/traces?name=paxos.accept',
    alerts: ['ShardglassDuellingProposers'],
    queries: [
      {
        expr: sumBy('role, group, phase', rateOf('paxos_rejections_total')),
        legend: `${GROUP} {{phase}} rejected`,
        emptyWhile: 'nobody proposed under an older ballot than another one',
      },
      {
        expr: sumBy('role, group, reason', rateOf('paxos_refusals_total')),
        legend: `${GROUP} refused: {{reason}}`,
        emptyWhile: 'nobody proposed under an older ballot than another one',
      },
    ],
  },
]

const instances: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Instance latency',
    question: 'Which group is slow to decide?',
    description:
      'p99 time from proposal to quorum on the leader. Dots are exemplars: click one to open its trace.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=paxos.instance&order=slowest',
    alerts: ['ShardglassSlowRequests', 'ShardglassFsyncSlow'],
    queries: [
      {
        expr: quantileOf(0.99, 'paxos_instance_duration_seconds', { by: 'role, group, path' }),
        legend: `${GROUP} {{path}}`,
        hasExemplars: true,
      },
    ],
  },
  {
    kind: 'stacked',
    title: 'Instance latency by phase',
    question: 'Do writes wait in the queue, for a quorum, or to be applied?',
    description:
      'Mean time per phase: queueing of the oldest command, acceptance by a quorum, and apply.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=paxos.instance&order=slowest',
    alerts: ['ShardglassSlowRequests'],
    queries: [
      { expr: meanOf('paxos_phase_duration_seconds', 'phase'), legend: '{{phase}}' },
      { expr: meanOf('paxos_instance_duration_seconds', ''), legend: 'accept' },
    ],
  },
  {
    kind: 'lines',
    title: 'Accept latency by acceptor',
    question: 'Which acceptor is slow?',
    description:
      'p99 time from proposal to each acceptor’s response, including responses after the quorum.',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassPeerSlow'],
    badFrom: 0.15,
    queries: [
      {
        expr: quantileOf(0.99, 'paxos_peer_answer_seconds', { by: 'role, group, peer' }),
        legend: '{{peer_name}}',
      },
      {
        expr: quantileOf(0.99, 'paxos_acceptor_answer_seconds', { by: 'role, group, replica' }),
        legend: `${WHO}, by its own clock`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Disk latency by acceptor',
    question: 'Is an acceptor slow because of its disk?',
    description: 'How long each acceptor took to make its record durable, by its own clock (p99).',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassFsyncSlow'],
    queries: [
      {
        expr: quantileOf(0.99, 'paxos_peer_durable_seconds', { by: 'role, group, peer' }),
        legend: '{{peer_name}}',
      },
    ],
  },
]

const audit: Panel = {
  kind: 'lines',
  title: 'Open audit violations',
  question: 'Which safety rule was violated?',
  description: 'Violations that nobody has acknowledged.',
  unit: 'count',
  width: 8,
  page: '/audit',
  alerts: ['ShardglassAuditViolation'],
  badFrom: 1,
  queries: [{ expr: maxBy('check', inCluster('audit_open_violations')), legend: '{{check}}' }],
}

export const PAXOS: Board = {
  name: 'paxos',
  title: 'Shardglass: Paxos',
  description: 'Leadership, consensus latency and replication lag.',
  rows: [
    { title: 'Leaders', panels: leaders },
    { title: 'Instances', panels: instances },
    { title: 'Followers', panels: FOLLOWERS },
    { title: 'Audit', panels: [audit] },
  ],
}
