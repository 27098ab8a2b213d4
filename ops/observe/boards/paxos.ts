// The Paxos board: leaders, the latency of instances by phase, and lagging followers.

import type { Board, Panel } from '../board.ts'
import {
  bucketsOf,
  DOWN,
  maxBy,
  meanOf,
  quantileOf,
  quantileWithin,
  rateOf,
  selected,
  stateOrDown,
  sumBy,
} from '../query.ts'
import { AUDIT } from './audit.ts'
import { FOLLOWERS } from './paxos-followers.ts'

const WHO = '{{role}} {{group}}-{{replica}}'
const GROUP = '{{role}} {{group}}'

const leaders: readonly Panel[] = [
  {
    kind: 'states',
    title: 'Leader by replica',
    description: 'One row per replica. A healthy group has exactly one leader.',
    unit: 'state',
    width: 12,
    page: '/groups',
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
    description:
      'Ready: has a leader and is caught up. A replica that lost its data is a learner until it is promoted.',
    unit: 'state',
    width: 12,
    page: '/groups',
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
    title: 'Election duration',
    description: 'p99 time from requesting votes to reaching a quorum, measured on the winner.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=paxos.election&order=slowest',
    queries: [
      {
        expr: quantileWithin('1h', 0.99, 'paxos_election_duration_seconds', 'role, group'),
        legend: GROUP,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Time since last leader contact',
    description: 'Rises up to the election timeout when messages from the leader do not arrive.',
    unit: 'seconds',
    width: 8,
    page: '/groups',
    queries: [
      { expr: maxBy('role, group', selected('paxos_leader_contact_age_seconds')), legend: GROUP },
    ],
  },
  {
    kind: 'lines',
    title: 'Ballot round and member count',
    description: 'Each election raises the round. Members are the voters of the group.',
    unit: 'count',
    width: 8,
    page: '/groups',
    queries: [
      { expr: maxBy('role, group', selected('paxos_ballot_round')), legend: `${GROUP} round` },
      { expr: maxBy('role, group', selected('paxos_members')), legend: `${GROUP} members` },
    ],
  },
  {
    kind: 'lines',
    title: 'Rejected Paxos messages',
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
    kind: 'stacked',
    title: 'Instance rate',
    description: 'Per second, by origin: own values, values of earlier leaders, and noops.',
    unit: 'perSecond',
    width: 8,
    page: '/instances',
    queries: [
      {
        expr: sumBy('role, group, origin, outcome', rateOf('paxos_instances_total')),
        legend: `${GROUP} {{origin}} {{outcome}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Instance latency',
    description:
      'p99 time from proposal to quorum on the leader. Dots are exemplars: click one to open its trace.',
    unit: 'seconds',
    width: 8,
    page: '/instances?order=slowest',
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
    kind: 'heat',
    title: 'Instances by duration',
    description: 'Distribution of instance latency. Two bands mean two kinds of instances.',
    unit: 'seconds',
    width: 8,
    page: '/instances?order=slowest',
    queries: [
      { expr: bucketsOf('paxos_instance_duration_seconds'), legend: '{{le}}', hasExemplars: true },
    ],
  },
  {
    kind: 'stacked',
    title: 'Instance latency by phase',
    description:
      'Mean time per phase: queueing of the oldest command, acceptance by a quorum, and apply.',
    unit: 'seconds',
    width: 8,
    page: '/instances?order=slowest',
    alerts: ['ShardglassSlowRequests'],
    queries: [
      { expr: meanOf('paxos_phase_duration_seconds', 'phase'), legend: '{{phase}}' },
      { expr: meanOf('paxos_instance_duration_seconds', ''), legend: 'accept' },
    ],
  },
  {
    kind: 'lines',
    title: 'Accept latency by acceptor',
    description:
      'p99 time from proposal to each acceptor’s response, including responses after the quorum.',
    unit: 'seconds',
    width: 8,
    page: '/groups',
    alerts: ['ShardglassPeerSlow'],
    badFrom: 0.15,
    queries: [
      {
        expr: quantileOf(0.99, 'paxos_peer_answer_seconds', { by: 'role, group, peer' }),
        legend: `${GROUP}, acceptor {{peer}}`,
      },
      {
        expr: quantileOf(0.99, 'paxos_acceptor_answer_seconds', { by: 'role, group, replica' }),
        legend: `${GROUP}, measured on acceptor {{replica}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Disk latency by acceptor',
    description: 'How long each acceptor took to make its record durable, by its own clock (p99).',
    unit: 'seconds',
    width: 8,
    page: '/groups',
    alerts: ['ShardglassFsyncSlow'],
    queries: [
      {
        expr: quantileOf(0.99, 'paxos_peer_durable_seconds', { by: 'role, group, peer' }),
        legend: `${GROUP}, acceptor {{peer}}`,
      },
    ],
  },
  {
    kind: 'heat',
    title: 'Commands per instance',
    description: 'Batches grow under load, because queued commands share the next instance.',
    unit: 'count',
    width: 8,
    page: '/instances',
    queries: [{ expr: bucketsOf('paxos_batch_commands'), legend: '{{le}}' }],
  },
  {
    kind: 'lines',
    title: 'Bytes per instance',
    description: 'p50 and p99 size of a proposed value.',
    unit: 'bytes',
    width: 8,
    page: '/instances',
    queries: [0.5, 0.99].map(quantile => ({
      expr: quantileOf(quantile, 'paxos_batch_bytes', { by: 'role, group' }),
      legend: `${GROUP} p${quantile * 100}`,
    })),
  },
  {
    kind: 'lines',
    title: 'In-flight and queued work',
    description:
      'On the leader: instances proposed and not decided, commands waiting for one, reads waiting for a confirmation.',
    unit: 'count',
    width: 8,
    page: '/groups',
    alerts: ['ShardglassOverloaded'],
    queries: [
      {
        expr: sumBy('role, group', selected('paxos_in_flight_instances')),
        legend: `${GROUP} instances`,
      },
      { expr: sumBy('role, group', selected('paxos_queue_commands')), legend: `${GROUP} commands` },
      { expr: sumBy('role, group', selected('paxos_waiting_reads')), legend: `${GROUP} reads` },
    ],
  },
]

export const PAXOS: Board = {
  name: 'paxos',
  title: 'Shardglass: Paxos',
  description: 'Leadership, consensus latency and replication lag.',
  rows: [
    { title: 'Leaders', panels: leaders },
    { title: 'Instances', panels: instances },
    { title: 'Followers', panels: FOLLOWERS },
    AUDIT,
  ],
}
