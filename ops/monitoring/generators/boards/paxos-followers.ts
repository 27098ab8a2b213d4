// The Paxos board's row on followers: lag, catch-up, snapshots and resent messages.

import type { Panel } from '../board.ts'
import { maxBy, rateOf, selected, sumBy } from '../query.ts'

const WHO = '{{name}}'
const GROUP = '{{group_name}}'

export const FOLLOWERS: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Replication lag',
    question: 'Which follower is behind?',
    description: 'Decided slots that each replica has not applied, as reported by its leader.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaLagging'],
    badFrom: 1000,
    queries: [
      {
        expr: maxBy('role, group, peer', selected('paxos_peer_lag_slots')),
        legend: '{{peer_name}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Time since last follower response',
    question: 'Which follower does not respond?',
    description:
      'Time since each replica last responded to its leader. After 2 s it is considered unavailable.',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaSilent'],
    badFrom: 10,
    queries: [
      {
        expr: maxBy('role, group, peer', selected('paxos_peer_silence_seconds')),
        legend: '{{peer_name}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Apply backlog',
    question: 'Does each replica apply what is decided?',
    description:
      'Slots that a replica knows to be decided and has not applied yet. Normally near 0.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassApplyBehind'],
    badFrom: 1000,
    queries: [
      {
        expr: `${selected('paxos_decided_slot')} - ${selected('paxos_applied_slot')}`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Catch-up rate',
    question: 'Is a lagging replica catching up?',
    description: 'Slots per second that were learned from another replica’s log or store.',
    unit: 'perSecond',
    width: 8,
    page: '/traces?name=paxos.catch_up',
    alerts: ['ShardglassReplicaLagging'],
    queries: [
      {
        expr: sumBy('role, group, source', rateOf('paxos_catch_up_slots_total')),
        legend: `${GROUP} from the {{source}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Catch-up traffic',
    question: 'Does a replica fetch only what it has missed?',
    description:
      'Bytes per second received to catch up, by source. Copies that repeat mean that the group writes more than its donor can retain.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/traces?name=paxos.catch_up',
    alerts: ['ShardglassReplicaLagging'],
    queries: [{ expr: rateOf('paxos_catch_up_bytes_total'), legend: `${WHO} {{source}}` }],
  },
  {
    kind: 'lines',
    title: 'Consistency checks',
    question: 'Do the replicas of a group hold the same data?',
    description: 'Parts of the state compared across replicas per second, by result.',
    unit: 'perSecond',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassStatesDiffer'],
    queries: [
      {
        expr: sumBy('role, group, result', rateOf('state_comparisons_total')),
        legend: `${GROUP} {{result}}`,
      },
    ],
  },
]
