// Cases of the alerts on groups and their replicas.

import { type AlertCase, histogram, of } from './alert-series.ts'

/** A group of three: up and voting as given, replica by replica. */
function group(up: readonly number[], votes: readonly (number | null)[] = up) {
  const series: Record<string, string> = {}
  for (const [replica, value] of up.entries()) {
    series[of('up', { replica })] = `${value}x200`
    const vote = votes[replica]
    if (value === 1 && vote !== null) series[of('paxos_is_voter', { replica })] = `${vote}x200`
  }
  return series
}

/** So many vote, and one more that was added still learns. */
function growing(members: number): Record<string, string> {
  const votes = [...new Array<number>(members).fill(1), 0]
  const series = group(new Array<number>(members + 1).fill(1), votes)
  return { ...series, [of('paxos_members')]: `${members}x200` }
}

const leads = (values: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    values.map((value, replica) => [of('paxos_is_leader', { replica }), `${value}x200`]),
  )

/**
 * Group 3 left, and its processes ended. One shardmaster knows nothing of it: it is cut off from the two
 * others, or its last list of targets is still in use.
 */
function afterItLeft(more: Readonly<Record<string, string>>): Record<string, string> {
  const series: Record<string, string> = { ...more }
  for (const [replica, [number, owner]] of (
    [
      [5, 1],
      [5, 1],
      [4, 3],
    ] as const
  ).entries()) {
    const master = { role: 'shardmaster', group: 0, replica }
    series[of('master_config_number', master)] = `${number}x200`
    series[of('master_group_shards', master, `owner="${owner}"`)] = '64x200'
  }
  return series
}
/** Replica 3 has replaced replica 2, whose machine is dead. One shardmaster has not heard of that. */
export function afterRepair(more: Readonly<Record<string, string>>): Record<string, string> {
  const series: Record<string, string> = { ...more }
  for (const [replica, number, members] of [
    [0, 5, [0, 1, 3]],
    [1, 5, [0, 1, 3]],
    [2, 4, [0, 1, 2]],
  ] as const) {
    const master = { role: 'shardmaster', group: 0, replica }
    series[of('master_config_number', master)] = `${number}x200`
    for (const id of members)
      series[of('master_group_members', master, `member="1/${id}"`)] = '1x200'
  }
  return series
}
const REPLACED = 'it was replaced, and an old list of targets names it'
const gone = { group: 3 }
const LEFT = 'the group has left, and an old list of targets names it'

export const QUORUM_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassReplicaDown',
    fires: { what: 'one of three is down', series: group([1, 0, 1]), at: '2m' },
    spares: { what: 'it is back within a minute', series: { [of('up')]: '0x8 1x100' }, at: '2m' },
    sparesToo: [
      { what: LEFT, series: afterItLeft({ [of('up', gone)]: '0x200' }), at: '5m' },
      { what: REPLACED, series: afterRepair(group([1, 1, 0, 1])), at: '5m' },
    ],
  },
  {
    alert: 'ShardglassNoTargets',
    fires: {
      what: 'only static targets are left',
      series: { 'up{role="archive"}': '1x100' },
      at: '3m',
    },
    spares: {
      what: 'a shardmaster is known, though down',
      series: { 'up{role="shardmaster"}': '0x100' },
      at: '3m',
    },
  },
  {
    alert: 'ShardglassOneFailureFromLoss',
    fires: { what: 'two of three are up', series: group([1, 0, 1]), at: '7m' },
    spares: { what: 'three of three, or the only one of one', series: group([1, 1, 1]), at: '7m' },
    sparesToo: [
      { what: 'three vote, and a fourth learns', series: growing(3), at: '7m' },
      { what: REPLACED, series: afterRepair(group([1, 1, 0, 1])), at: '7m' },
    ],
  },
  {
    alert: 'ShardglassQuorumLost',
    fires: {
      what: 'two of three are up, and one of them has no vote',
      series: group([1, 1, 0], [1, 0, null]),
      at: '2m',
    },
    spares: { what: 'two of three are up', series: group([1, 0, 1]), at: '2m' },
    sparesToo: [
      { what: LEFT, series: afterItLeft({ [of('up', gone)]: '0x200' }), at: '5m' },
      {
        what: 'two are not scraped, but the third is ready',
        series: { ...group([1, 0, 0]), [of('paxos_is_ready')]: '1x200' },
        at: '2m',
      },
      { what: 'one votes, and a second learns', series: growing(1), at: '2m' },
    ],
  },
  {
    alert: 'ShardglassNoLeader',
    fires: { what: 'nobody leads', series: leads(['0', '0', '0']), at: '1m' },
    spares: { what: 'one leads', series: leads(['0', '1', '0']), at: '1m' },
    sparesToo: {
      what: LEFT,
      series: afterItLeft({ [of('up', gone)]: '1x200', [of('paxos_is_leader', gone)]: '0x200' }),
      at: '5m',
    },
  },
  {
    alert: 'ShardglassTwoLeaders',
    fires: { what: 'two claim to lead', series: leads(['1', '1', '0']), at: '1m' },
    spares: {
      what: 'two groups have one each',
      series: { ...leads(['1', '0']), [of('paxos_is_leader', { group: 2 })]: '1x100' },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassLeaderFlapping',
    fires: {
      what: 'a change every two minutes',
      series: { [of('paxos_leader_changes_total')]: '0x23 1x23 2x23 3x23 4x23 5x23 6x23 7x23' },
      at: '15m',
    },
    spares: {
      what: 'two changes',
      series: { [of('paxos_leader_changes_total')]: '0x60 1x60 2x60' },
      at: '15m',
    },
    sparesToo: {
      what: LEFT,
      series: afterItLeft({
        [of('up', gone)]: '1x200',
        [of('paxos_leader_changes_total', gone)]: '0x23 2x23 4x23 6x128',
      }),
      at: '15m',
    },
  },
  {
    alert: 'ShardglassReplicaNotReady',
    fires: { what: 'not ready', series: { [of('paxos_is_ready')]: '0x100' }, at: '2m' },
    spares: {
      what: 'ready within half a minute',
      series: { [of('paxos_is_ready')]: '0x6 1x100' },
      at: '2m',
    },
    sparesToo: {
      what: LEFT,
      series: afterItLeft({ [of('up', gone)]: '1x200', [of('paxos_is_ready', gone)]: '0x200' }),
      at: '5m',
    },
  },
  {
    alert: 'ShardglassReplicaHasNoVote',
    fires: { what: 'an emptied disk', series: { [of('paxos_is_voter')]: '0x100' }, at: '6m' },
    spares: {
      what: 'a group that forms at its start',
      series: { [of('paxos_is_voter')]: '0x12 1x100' },
      at: '6m',
    },
  },
]

const build = (replica: number, version: string): Record<string, string> => {
  return { [of('build_info', { replica }, `version="${version}"`)]: '1x1500' }
}
const knows = (replica: number, rules: string): Record<string, string> => {
  return { [of('rules_newest', { replica })]: rules }
}

export const RELEASE_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassReleasesDiffer',
    stepSeconds: 60,
    fires: {
      what: 'one of two supports a newer cluster version',
      series: {
        ...build(0, '0.1.0'),
        ...build(1, '0.1.0'),
        ...knows(0, '1x1500'),
        ...knows(1, '2x1500'),
      },
      at: '1442m',
    },
    spares: {
      what: 'the last one was upgraded within the day',
      series: {
        ...build(0, '2'),
        ...build(1, '2'),
        ...knows(0, '2x1500'),
        ...knows(1, '1x900 2x600'),
      },
      at: '1442m',
    },
    sparesToo: {
      what: 'an upgrade is under way since an hour',
      series: { ...build(0, '2'), ...build(1, '3'), ...knows(0, '2x1500'), ...knows(1, '2x1500') },
      at: '60m',
    },
  },
  {
    alert: 'ShardglassReleaseTooOld',
    fires: {
      what: 'a peer is turned away every half minute',
      series: { [of('transport_failures_total', {}, 'reason="tooOld"')]: '0x8 1x5 2x5 3x100' },
      at: '2m',
    },
    spares: {
      what: 'somebody without the token tries the door',
      series: {
        [of('transport_failures_total', {}, 'reason="stranger"')]: '0+1x100',
        [of('transport_failures_total', {}, 'reason="tooOld"')]: '0x100',
      },
      at: '2m',
    },
  },
]

export const REPLICA_CASES: readonly AlertCase[] = [
  {
    alert: 'ShardglassReplicaCorrupt',
    fires: {
      what: 'the leader reports one, another reports itself, and both report a third',
      series: {
        [of('state_is_diverged', {}, 'peer="1"')]: '1x20',
        [of('store_quarantine_age_seconds', { replica: 2 })]: '0+5x20',
        [of('state_is_diverged', {}, 'peer="3"')]: '1x20',
        [of('store_quarantine_age_seconds', { replica: 3 })]: '0+5x20',
      },
      at: '1m',
      firing: 3,
    },
    spares: {
      what: 'one quarantined store was deleted, and another is two days old',
      series: {
        [of('state_is_diverged', {}, 'peer="1"')]: '1 0x20',
        [of('store_quarantine_age_seconds', { replica: 1 })]: '0 5 -1x20',
        [of('store_quarantine_age_seconds', { replica: 2 })]: '172800+5x20',
      },
      at: '1m',
    },
  },
  {
    alert: 'ShardglassReplicaLagging',
    fires: {
      what: '2,000 slots behind',
      series: { [of('paxos_peer_lag_slots', {}, 'peer="2"')]: '2000x100' },
      at: '2m',
    },
    spares: {
      what: '900 slots behind',
      series: { [of('paxos_peer_lag_slots', {}, 'peer="2"')]: '900x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassReplicaSilent',
    fires: {
      what: 'silent, longer and longer',
      series: { [of('paxos_peer_silence_seconds', {}, 'peer="2"')]: '0+5x100' },
      at: '2m',
    },
    spares: {
      what: 'an answer every 9 s',
      series: { [of('paxos_peer_silence_seconds', {}, 'peer="2"')]: '9x100' },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassApplyBehind',
    fires: {
      what: 'decides 500 a second, applies 400',
      series: {
        [of('paxos_decided_slot')]: '0+2500x100',
        [of('paxos_applied_slot')]: '0+2000x100',
      },
      at: '2m',
    },
    spares: {
      what: 'applies as fast',
      series: {
        [of('paxos_decided_slot')]: '500+2500x100',
        [of('paxos_applied_slot')]: '0+2500x100',
      },
      at: '2m',
    },
  },
  {
    alert: 'ShardglassPeerSlow',
    fires: {
      what: 'five of 100 are late',
      series: histogram('paxos_peer_answer_seconds', '0.1', 5, 'peer="2"'),
      at: '10m',
    },
    spares: {
      what: 'one of 200 is late',
      series: histogram('paxos_peer_answer_seconds', '0.1', 0.4, 'peer="2"'),
      at: '10m',
    },
    sparesToo: {
      what: 'the slow acceptor is the leader itself',
      series: { ...histogram('paxos_peer_answer_seconds', '0.1', 5, 'peer="0"'), ...leads(['1']) },
      at: '10m',
    },
  },
  {
    alert: 'ShardglassDuellingProposers',
    fires: {
      what: 'ten refused prepares each second',
      series: { [of('paxos_rejections_total', {}, 'phase="prepare"')]: '0+50x100' },
      at: '3m',
    },
    spares: {
      what: 'refused heartbeats of a deposed leader',
      series: { [of('paxos_rejections_total', {}, 'phase="heartbeat"')]: '0+50x100' },
      at: '3m',
    },
  },
  {
    alert: 'ShardglassStatesDiffer',
    fires: {
      what: 'one comparison found another state',
      series: { [of('state_comparisons_total', {}, 'result="different"')]: '0x8 1x100' },
      at: '3m',
    },
    spares: {
      what: 'all hold the same',
      series: {
        [of('state_comparisons_total', {}, 'result="equal"')]: '0+30x100',
        [of('state_comparisons_total', {}, 'result="different"')]: '0x100',
      },
      at: '3m',
    },
  },
]
