// Which alerts are only what one sees of another: a page for the cause is enough. Alertmanager keeps the
// others back while the cause fires.

import type { ALERTS } from './alert-rules.ts'

type Name = (typeof ALERTS)[number]['name']

export type Inhibition = {
  readonly why: string
  readonly causes: readonly Name[]
  readonly effects: readonly Name[]
  /** Labels that both have alike. */
  readonly equal: readonly string[]
}

const GROUP = ['cluster', 'role', 'group']
const REPLICA = [...GROUP, 'replica']
const CLUSTER = ['cluster']
const ERRORS: readonly Name[] = [
  'ShardglassErrorBudgetBurnsFast',
  'ShardglassErrorBudgetBurns',
  'ShardglassErrorBudgetLeaks',
]

export const INHIBITIONS: readonly Inhibition[] = [
  {
    why: 'A group without quorum also has no leader, and replicas that are down or not voting.',
    causes: ['ShardglassQuorumLost'],
    effects: [
      'ShardglassNoLeader',
      'ShardglassReplicaDown',
      'ShardglassReplicaHasNoVote',
      'ShardglassOneFailureFromLoss',
    ],
    equal: GROUP,
  },
  {
    why: 'Without a leader, replicas are not ready and replication stalls.',
    causes: ['ShardglassQuorumLost', 'ShardglassNoLeader'],
    effects: [
      'ShardglassReplicaNotReady',
      'ShardglassReplicaSilent',
      'ShardglassReplicaLagging',
      'ShardglassLeaderFlapping',
      'ShardglassDuellingProposers',
      'ShardglassPeerSlow',
    ],
    equal: GROUP,
  },
  {
    why: 'The shards of an unavailable group are not served, so requests fail and handoffs stall.',
    causes: ['ShardglassQuorumLost', 'ShardglassNoLeader'],
    effects: [
      ...ERRORS,
      'ShardglassShardNoOwner',
      'ShardglassHandoffStuck',
      'ShardglassConfigBehind',
      'ShardglassMasterUnreachable',
      'ShardglassSlowRequests',
    ],
    equal: CLUSTER,
  },
  {
    why: 'A replica that is down also stops responding, lags and reduces fault tolerance.',
    causes: ['ShardglassReplicaDown'],
    effects: [
      'ShardglassReplicaSilent',
      'ShardglassReplicaLagging',
      'ShardglassOneFailureFromLoss',
    ],
    equal: GROUP,
  },
  {
    why: 'A process in a crash loop is down between restarts.',
    causes: ['ShardglassRestarting'],
    effects: ['ShardglassReplicaDown', 'ShardglassReplicaNotReady'],
    equal: REPLICA,
  },
  {
    why: 'Unassigned shards are not served.',
    causes: ['ShardglassShardsUnassigned'],
    effects: [...ERRORS, 'ShardglassShardNoOwner'],
    equal: CLUSTER,
  },
  {
    why: 'A stuck handoff leaves its shard unserved and holds back its group.',
    causes: ['ShardglassHandoffStuck'],
    effects: [...ERRORS, 'ShardglassShardNoOwner', 'ShardglassConfigBehind'],
    equal: CLUSTER,
  },
  {
    why: 'A full disk is also low on space and blocks writes and flushes.',
    causes: ['ShardglassDiskFull'],
    effects: [
      'ShardglassDiskFilling',
      'ShardglassStoreBehind',
      'ShardglassFsyncSlow',
      'ShardglassReplicaNotReady',
    ],
    equal: REPLICA,
  },
  {
    why: 'CPU starvation makes everything else appear slow.',
    causes: ['ShardglassProcessorStarved', 'ShardglassEventLoopSaturated'],
    effects: [
      'ShardglassSlowRequests',
      'ShardglassPeerSlow',
      'ShardglassFsyncSlow',
      'ShardglassApplyBehind',
      'ShardglassLeaderFlapping',
      'ShardglassDuellingProposers',
    ],
    equal: CLUSTER,
  },
  {
    why: 'A slow disk makes its replica slow to accept, and requests wait for a quorum of disks.',
    causes: ['ShardglassFsyncSlow'],
    effects: ['ShardglassPeerSlow', 'ShardglassSlowRequests'],
    equal: CLUSTER,
  },
  {
    why: 'Spans cannot be stored while the archive is down.',
    causes: ['ShardglassArchiveDown'],
    effects: ['ShardglassSpansLost', 'ShardglassArchiveSilent'],
    equal: CLUSTER,
  },
  {
    why: 'The same errors, over a longer window.',
    causes: ['ShardglassErrorBudgetBurnsFast'],
    effects: ['ShardglassErrorBudgetBurns', 'ShardglassErrorBudgetLeaks', 'ShardglassOverloaded'],
    equal: CLUSTER,
  },
  {
    why: 'The same errors, over a longer window.',
    causes: ['ShardglassErrorBudgetBurns'],
    effects: ['ShardglassErrorBudgetLeaks'],
    equal: CLUSTER,
  },
]
