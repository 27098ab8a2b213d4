// Declares which alerts are symptoms of others. The health check (ops/monitoring/health/) lists symptoms under
// their cause, and Alertmanager suppresses them while the cause fires. The relation has no cycles.

import { ALERTS } from './alert-rules.ts'
import type { Evidence } from './findings/evidence.ts'
import { isBehindCut, isMoveAcrossCut, isRefusedByClock } from './findings/link-explanations.ts'
import { isDownWithMachine, isShortOfMachine } from './findings/machines.ts'

type Name = (typeof ALERTS)[number]['name']

export type Inhibition = {
  readonly why: string
  readonly causes: readonly Name[]
  readonly effects: readonly Name[]
  /** Labels on which cause and effect must agree. */
  readonly equal: readonly string[]
  /** The cause counts only in a replica: no request waits for the archive or the dashboard. */
  readonly needsReplica?: true
  /** Replaces `equal` in the health check, which knows more than the labels say. */
  readonly matches?: (cause: Evidence, effect: Evidence) => boolean
}

const GROUP = ['cluster', 'role', 'group']
const REPLICA = [...GROUP, 'replica']
const CLUSTER = ['cluster']
/** The error budget alerts, which measure the same errors over ever longer windows. */
export const ERRORS: readonly Name[] = [
  'ShardglassErrorBudgetBurnsFast',
  'ShardglassErrorBudgetBurns',
  'ShardglassErrorBudgetLeaks',
]

const DECLARED: readonly Inhibition[] = [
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
    why: 'A process that keeps crashing is down, and never gets ready.',
    causes: ['ShardglassProcessCrashing'],
    effects: [
      'ShardglassRestarting',
      'ShardglassReplicaDown',
      'ShardglassReplicaNotReady',
      'ShardglassReplicaHasNoVote',
      'ShardglassArchiveDown',
    ],
    equal: REPLICA,
  },
  {
    why: 'Each crash of a leader is followed by an election.',
    causes: ['ShardglassRestarting', 'ShardglassProcessCrashing'],
    effects: ['ShardglassLeaderFlapping'],
    equal: GROUP,
  },
  {
    why: 'A process without its port is down.',
    causes: ['ShardglassPortTaken'],
    effects: ['ShardglassReplicaDown', 'ShardglassArchiveDown'],
    equal: REPLICA,
  },
  {
    why: 'Every process on a failed disk waits for it, or exits again and again.',
    causes: ['ShardglassDiskFailed'],
    effects: ['ShardglassProcessCrashing', 'ShardglassReplicaDown', 'ShardglassArchiveDown'],
    equal: ['cluster', 'machine'],
    matches: isDownWithMachine,
  },
  {
    why: 'Each watch holds a file descriptor.',
    causes: ['ShardglassWatchesExhausted'],
    effects: ['ShardglassFileDescriptors'],
    equal: REPLICA,
  },
  {
    why: 'Refused watches count as failed requests.',
    causes: ['ShardglassWatchesExhausted'],
    effects: [...ERRORS],
    equal: CLUSTER,
  },
  {
    why: 'A watch beyond the limit is refused as overloaded.',
    causes: ['ShardglassWatchesExhausted'],
    effects: ['ShardglassOverloaded'],
    equal: GROUP,
  },
  {
    why: 'The token that has filled the watches is over its share of them.',
    causes: ['ShardglassWatchesExhausted'],
    effects: ['ShardglassTenantOverShare'],
    // The cause has no resource, so Alertmanager suppresses none: it cannot tell them apart.
    equal: [...CLUSTER, 'resource'],
    matches: (_, { series: { labels } }) =>
      labels.kind === 'token' && labels.resource === 'watchers',
  },
  {
    why: 'A corrupt store or a full disk can end a process.',
    causes: ['ShardglassReplicaCorrupt', 'ShardglassDiskFull'],
    effects: ['ShardglassProcessCrashing'],
    equal: REPLICA,
  },
  {
    why: 'The processes of an unreachable machine are down.',
    causes: ['ShardglassMachineSilent'],
    effects: ['ShardglassReplicaDown', 'ShardglassArchiveDown'],
    equal: ['cluster', 'machine'],
    matches: isDownWithMachine,
  },
  {
    why: 'Its groups are a voter short, and replacements begin as learners.',
    causes: ['ShardglassMachineSilent'],
    effects: [
      'ShardglassReplicaSilent',
      'ShardglassReplicaLagging',
      'ShardglassReplicaHasNoVote',
      'ShardglassOneFailureFromLoss',
      'ShardglassNoArchive',
    ],
    // These alerts have no machine label. A lost quorum is never suppressed.
    equal: CLUSTER,
    matches: isShortOfMachine,
  },
  {
    why: 'Nobody can open a connection to a process whose certificate has expired.',
    causes: ['ShardglassCertificateExpired'],
    effects: [
      ...ERRORS,
      'ShardglassProbeFailing',
      'ShardglassMasterUnreachable',
      'ShardglassSpansLost',
      'ShardglassArchiveSilent',
    ],
    equal: CLUSTER,
  },
  {
    why: 'A machine that has started without its data is silent under its old id.',
    causes: ['ShardglassMachineWaiting'],
    effects: ['ShardglassMachineSilent', 'ShardglassUnusedMachineSilent'],
    equal: ['cluster', 'machine'],
  },
  {
    why: 'A copy of a service is missing while its machine or its disk is.',
    causes: [
      'ShardglassMachineSilent',
      'ShardglassDiskFailed',
      'ShardglassCertificateExpired',
      'ShardglassNoArchive',
    ],
    effects: ['ShardglassServiceCopyMissing'],
    equal: CLUSTER,
  },
  {
    why: 'An archive that does not run cannot be scraped, and stores no spans.',
    causes: ['ShardglassNoArchive'],
    effects: ['ShardglassArchiveDown', 'ShardglassSpansLost', 'ShardglassArchiveSilent'],
    equal: CLUSTER,
  },
  {
    why: 'The controller stands still during a restore.',
    causes: ['ShardglassRestoreUnfinished'],
    effects: ['ShardglassControllerStandstill'],
    equal: CLUSTER,
  },
  {
    why: 'Both are about the same groups, and only one knows that machines are there.',
    causes: ['ShardglassGroupNotGrown'],
    effects: ['ShardglassGroupTooSmall'],
    equal: CLUSTER,
  },
  {
    why: 'The controller never touches a group without quorum.',
    causes: ['ShardglassQuorumLost'],
    effects: ['ShardglassControllerBlocked'],
    equal: CLUSTER,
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
    needsReplica: true,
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
    why: 'A slow disk makes its replica slow to accept.',
    causes: ['ShardglassFsyncSlow'],
    effects: ['ShardglassPeerSlow'],
    equal: GROUP,
  },
  {
    why: 'Requests wait for a quorum of disks.',
    causes: ['ShardglassFsyncSlow'],
    effects: ['ShardglassSlowRequests'],
    equal: CLUSTER,
  },
  {
    why: 'Spans cannot be stored while the archive is down or full.',
    causes: ['ShardglassArchiveDown', 'ShardglassArchiveFull'],
    effects: ['ShardglassSpansLost', 'ShardglassArchiveSilent'],
    equal: CLUSTER,
  },
  {
    why: 'A corrupt replica stops, and rejoins as a learner.',
    causes: ['ShardglassReplicaCorrupt'],
    effects: [
      'ShardglassReplicaDown',
      'ShardglassReplicaNotReady',
      'ShardglassReplicaHasNoVote',
      'ShardglassRestarting',
    ],
    equal: REPLICA,
  },
  {
    why: 'Its group finds the difference, and is one voter short meanwhile.',
    causes: ['ShardglassReplicaCorrupt'],
    effects: [
      'ShardglassStatesDiffer',
      'ShardglassOneFailureFromLoss',
      'ShardglassReplicaLagging',
      'ShardglassReplicaSilent',
    ],
    equal: GROUP,
  },
  {
    why: 'A learner is not ready.',
    causes: ['ShardglassReplicaHasNoVote'],
    effects: ['ShardglassReplicaNotReady'],
    equal: REPLICA,
  },
  {
    why: 'A learner is behind, and does not count towards fault tolerance.',
    causes: ['ShardglassReplicaHasNoVote'],
    effects: ['ShardglassOneFailureFromLoss', 'ShardglassReplicaLagging'],
    equal: GROUP,
  },
  {
    why: 'A replica that is cut off from its leader falls behind.',
    causes: ['ShardglassReplicaSilent'],
    effects: ['ShardglassReplicaLagging', 'ShardglassReplicaNotReady'],
    equal: GROUP,
  },
  {
    why: 'Replicas behind a faulty link respond late or not at all, and call elections.',
    causes: ['ShardglassLinkBroken', 'ShardglassLinkLossy', 'ShardglassLinkSlow'],
    effects: [
      'ShardglassNoLeader',
      'ShardglassPeerSlow',
      'ShardglassReplicaSilent',
      'ShardglassReplicaLagging',
      'ShardglassReplicaNotReady',
      'ShardglassLeaderFlapping',
      'ShardglassDuellingProposers',
      'ShardglassMasterUnreachable',
    ],
    equal: GROUP,
  },
  {
    why: 'An observer at one end of a broken link cannot scrape the other end.',
    causes: ['ShardglassLinkBroken'],
    effects: ['ShardglassMachineSilent', 'ShardglassReplicaDown'],
    // These alerts have no hosts label, so Alertmanager suppresses none.
    equal: ['cluster', 'hosts'],
    matches: isBehindCut,
  },
  {
    why: 'Shards cannot move across a cut that no relay bridges.',
    causes: ['ShardglassLinkBroken'],
    effects: ['ShardglassHandoffStuck'],
    // A handoff has no hosts label, so Alertmanager suppresses none.
    equal: ['cluster', 'hosts'],
    matches: isMoveAcrossCut,
  },
  {
    why: 'Requests that cross a faulty link are slow, or time out.',
    causes: ['ShardglassLinkBroken', 'ShardglassLinkLossy', 'ShardglassLinkSlow'],
    effects: [...ERRORS, 'ShardglassSlowRequests'],
    equal: CLUSTER,
  },
  {
    why: 'A machine whose clock is ahead refuses tokens that are still valid.',
    causes: ['ShardglassClockOffset'],
    effects: ['ShardglassClientRefused'],
    // Refusals have no host label, so Alertmanager suppresses none.
    equal: ['cluster', 'host'],
    matches: isRefusedByClock,
  },
  {
    why: 'Refusals count among the failures of their token.',
    causes: ['ShardglassClientRefused'],
    effects: ['ShardglassClientRejected', 'ShardglassClientFailing'],
    equal: ['cluster', 'token'],
  },
  {
    why: 'No lock is renewed and no listing continues in an unavailable group.',
    causes: ['ShardglassQuorumLost', 'ShardglassNoLeader'],
    effects: ['ShardglassClientDropped', 'ShardglassWatchBehind'],
    equal: CLUSTER,
  },
  {
    why: 'Heavy loss also breaks some of the connections between two hosts.',
    causes: ['ShardglassLinkLossy'],
    effects: ['ShardglassLinkBroken', 'ShardglassLinkSlow'],
    equal: ['cluster', 'hosts'],
  },
  {
    why: 'Everything that a frozen process times appears slow.',
    causes: ['ShardglassProcessFrozen'],
    effects: [
      'ShardglassDiskSlow',
      'ShardglassFsyncSlow',
      'ShardglassProcessorStarved',
      'ShardglassEventLoopSaturated',
      'ShardglassApplyBehind',
      'ShardglassReplicaNotReady',
      'ShardglassSpansLost',
    ],
    equal: REPLICA,
  },
  {
    why: 'A slow disk also has slow outliers, and delays its replica.',
    causes: ['ShardglassDiskSlow'],
    effects: [
      'ShardglassFsyncSlow',
      'ShardglassStoreBehind',
      'ShardglassReplicaNotReady',
      'ShardglassProcessorStarved',
    ],
    equal: REPLICA,
  },
  {
    why: 'A replica that stalls falls behind and loses its leadership.',
    causes: ['ShardglassProcessFrozen', 'ShardglassDiskSlow', 'ShardglassDiskFull'],
    effects: [
      'ShardglassPeerSlow',
      'ShardglassReplicaLagging',
      'ShardglassReplicaSilent',
      'ShardglassLeaderFlapping',
      'ShardglassTwoLeaders',
      'ShardglassDuellingProposers',
      'ShardglassOverloaded',
    ],
    equal: GROUP,
  },
  {
    why: 'Requests that depend on a failed or stalled replica are slow, or time out.',
    needsReplica: true,
    causes: ['ShardglassProcessFrozen', 'ShardglassDiskSlow', 'ShardglassReplicaDown'],
    effects: [...ERRORS, 'ShardglassSlowRequests'],
    equal: CLUSTER,
  },
  {
    why: 'Requests are refused while space or data is missing.',
    causes: ['ShardglassDiskFull', 'ShardglassDataMissing', 'ShardglassRecoveryStuck'],
    effects: [...ERRORS],
    equal: CLUSTER,
  },
  {
    why: 'A group that lacks its data serves no shards and follows no configuration.',
    causes: ['ShardglassDataMissing', 'ShardglassRecoveryStuck'],
    effects: [
      'ShardglassShardNoOwner',
      'ShardglassConfigBehind',
      'ShardglassHandoffStuck',
      'ShardglassMasterUnreachable',
    ],
    equal: CLUSTER,
  },
  {
    why: 'A group that reaches no shardmaster sees no new configuration.',
    causes: ['ShardglassMasterUnreachable'],
    effects: ['ShardglassConfigBehind'],
    equal: ['cluster', 'group'],
  },
  {
    why: 'Time spent waiting for a CPU counts as busy.',
    needsReplica: true,
    causes: ['ShardglassProcessorStarved'],
    effects: ['ShardglassEventLoopSaturated'],
    equal: CLUSTER,
  },
  {
    why: 'The same holds within the archive or the dashboard.',
    causes: ['ShardglassProcessorStarved'],
    effects: ['ShardglassEventLoopSaturated'],
    equal: REPLICA,
  },
  {
    why: 'Retries make the keys of a contended transaction hot.',
    causes: ['ShardglassContendedKey'],
    effects: ['ShardglassHotKey'],
    equal: CLUSTER,
  },
  {
    why: 'One key can saturate its group.',
    causes: ['ShardglassHotKey', 'ShardglassContendedKey'],
    effects: ['ShardglassOverloaded', 'ShardglassEventLoopSaturated'],
    equal: GROUP,
  },
  {
    why: 'Requests for such a key queue, and some time out.',
    causes: ['ShardglassHotKey', 'ShardglassContendedKey'],
    effects: [...ERRORS, 'ShardglassSlowRequests'],
    equal: CLUSTER,
  },
  {
    why: 'Transactions keep their locks while one of their groups is unavailable.',
    causes: ['ShardglassQuorumLost', 'ShardglassNoLeader'],
    effects: ['ShardglassContendedKey'],
    equal: CLUSTER,
  },
  {
    why: 'Probes fail like any other read of that group.',
    causes: [
      'ShardglassQuorumLost',
      'ShardglassNoLeader',
      'ShardglassDataMissing',
      'ShardglassRecoveryStuck',
      'ShardglassShardsLost',
      'ShardglassHandoffStuck',
      'ShardglassDiskFull',
    ],
    effects: ['ShardglassProbeFailing'],
    equal: ['cluster', 'group'],
  },
  {
    why: 'Probes of a stalled group time out.',
    needsReplica: true,
    causes: ['ShardglassProcessFrozen', 'ShardglassDiskSlow'],
    effects: ['ShardglassProbeFailing'],
    equal: ['cluster', 'group'],
  },
  {
    why: 'A restore refuses all reads.',
    causes: ['ShardglassRestoreUnfinished'],
    effects: ['ShardglassProbeFailing'],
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

const CAUSES_OF_ERRORS = DECLARED.filter(({ effects }) =>
  effects.includes('ShardglassErrorBudgetBurnsFast'),
).flatMap(({ causes }) => causes)

export const CAUSES: readonly Inhibition[] = [
  ...DECLARED,
  {
    why: "Whatever fails the cluster's requests fails those of its clients.",
    causes: [
      ...new Set(CAUSES_OF_ERRORS),
      'ShardglassOverloaded',
      'ShardglassRestoreUnfinished',
      'ShardglassShardsLost',
    ],
    effects: ['ShardglassClientFailing'],
    equal: CLUSTER,
  },
]

/**
 * The rules for Alertmanager: CAUSES, except that only critical alerts may suppress a critical one.
 * A warning may wait until morning, so it must not keep the on-call from being paged.
 */
export const INHIBITIONS: readonly Inhibition[] = CAUSES.map(rule => {
  const mayHidePages = rule.causes.every(isCritical)
  return { ...rule, effects: rule.effects.filter(name => mayHidePages || !isCritical(name)) }
}).filter(({ effects }) => effects.length > 0)

function isCritical(name: Name): boolean {
  return ALERTS.some(alert => alert.name === name && alert.severity === 'critical')
}
