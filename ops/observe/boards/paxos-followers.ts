// The Paxos board's row on followers: lag, catch-up, snapshots and resent messages.

import type { Panel } from '../board.ts'
import { maxBy, quantileWithin, rateOf, selected, sumBy } from '../query.ts'

const WHO = '{{role}} {{group}}-{{replica}}'
const GROUP = '{{role}} {{group}}'

export const FOLLOWERS: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Replication lag',
    description: 'Decided slots that each replica has not applied, as reported by its leader.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaLagging'],
    badFrom: 1000,
    queries: [
      {
        expr: maxBy('role, group, peer', selected('paxos_peer_lag_slots')),
        legend: `${GROUP}-{{peer}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Time since last follower response',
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
        legend: `${GROUP}-{{peer}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Apply backlog',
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
    title: 'Catch-ups and snapshots',
    description: 'Per 10 minutes: catch-ups, and snapshots sent to other replicas.',
    unit: 'count',
    width: 8,
    page: '/traces?name=paxos.snapshot',
    queries: [
      {
        expr: `sum by (role, group, source) (increase(${selected('paxos_catch_ups_total')}[10m]))`,
        legend: `${GROUP} from the {{source}}`,
      },
      {
        expr: `sum by (role, group, op) (increase(${selected('snapshots_total')}[10m]))`,
        legend: `${GROUP} snapshots {{op}}`,
        emptyWhile: 'no replica was so far behind that it needed a snapshot',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Snapshot traffic',
    description: 'Snapshot bytes per second for replicas too far behind to catch up from the log.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/traces?name=paxos.snapshot',
    queries: [
      {
        expr: sumBy('role, group, op', rateOf('snapshot_bytes_total')),
        legend: `${GROUP} {{op}}`,
        emptyWhile: 'no replica was so far behind that it needed a snapshot',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Catch-up and snapshot duration',
    description:
      'From falling behind until caught up, and from the first to the last part of a snapshot (p99 of the last hour).',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=paxos.catch_up',
    queries: [
      {
        expr: quantileWithin('1h', 0.99, 'paxos_catch_up_duration_seconds', 'role, group'),
        legend: `${GROUP} catch-up`,
      },
      {
        expr: quantileWithin('1h', 0.99, 'snapshot_duration_seconds', 'role, group, op'),
        legend: `${GROUP} snapshot {{op}}`,
        emptyWhile: 'no replica was so far behind that it needed a snapshot',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Startup time',
    description:
      'From the start of the process until the replica had a leader and was caught up; 0 until then.',
    unit: 'seconds',
    width: 8,
    page: '/traces?name=node.recovery',
    queries: [
      {
        expr: `max by (role, group, replica) (${selected('paxos_ready_after_seconds')})`,
        legend: `${GROUP} replica {{replica}}`,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Accept retransmissions',
    description: 'Accept requests resent after a timeout, usually because a message was lost.',
    unit: 'perSecond',
    width: 8,
    page: '/instances',
    queries: [{ expr: sumBy('role, group', rateOf('paxos_resends_total')), legend: GROUP }],
  },
  {
    kind: 'lines',
    title: 'Consistency checks',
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
