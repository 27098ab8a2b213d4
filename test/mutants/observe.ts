// Planted bugs of monitoring: alerts that would stay silent, or fire without cause.

import type { Mutant } from './mutant.ts'

const CASES = { file: 'test/ops/observe/alert-cases.test.ts', test: 'fires in its case' }
const SCRAPED = 'test/ops/observe/local-prometheus.test.ts'

export const OBSERVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'dead-targets-counted',
    file: 'ops/observe/rules-text.ts',
    find: 'ofLiveTargets(expr).replace',
    replace: 'expr.replace',
    by: { file: 'test/ops/observe/every-rule.test.ts', test: 'die while Prometheus restarts' },
  },
  {
    name: 'rate-over-the-samples-only',
    file: 'ops/health/promql/range-window.ts',
    find: 'increase(samples, bounds) / secondsOf(bounds)',
    replace: 'increase(samples, bounds) / secondsOf({ ...bounds, end: samples.times.at(-1) ?? 0 })',
    by: { file: 'test/ops/health/promql.test.ts', test: 'after its node has died' },
  },
  {
    name: 'recovery-hides-lost-writes',
    file: 'server/runtime/quarantine.ts',
    find: 'groupRecovered: true',
    replace: 'groupRecovered: false',
    by: { file: 'test/server/runtime/quarantine.test.ts', test: 'groupRecovered' },
  },
  {
    name: 'restart-forgets-old-trouble',
    file: 'ops/health/conditions.ts',
    find: "? 'pending' : 'probation'",
    replace: "? 'pending' : 'pending'",
    by: { file: 'test/ops/health/verdict.test.ts', test: 'is the only cause' },
  },
  {
    name: 'first-slow-moment-is-a-finding',
    file: 'ops/health/conditions.ts',
    find: "before === 'probation' && !ongoing.has(match.key)",
    replace: 'false',
    by: { file: 'test/ops/health/verdict.test.ts', test: 'a slow moment' },
  },
  {
    name: 'rejected-token-is-an-outage',
    file: 'ops/health/monitor.ts',
    find: '!isAboutDeniedTarget(one, targets)',
    replace: 'true',
    by: { file: 'test/ops/health/command.test.ts', test: 'a wrong token' },
  },
  {
    name: 'reboot-called-a-first-start',
    file: 'ops/observe/recording-rules.ts',
    find: '(shardglass_master_config_number) <= 1',
    replace: '(shardglass_master_config_number)',
    by: { file: 'test/ops/health/machines.test.ts', test: 'a first start' },
  },
  {
    name: 'dead-machine-adopts-other-replicas',
    file: 'ops/health/machines.ts',
    find: 'isNew && isRepairing(machine)',
    replace: 'true',
    by: { file: 'test/ops/health/machines.test.ts', test: 'on another machine' },
  },
  {
    name: 'unknown-lag-is-a-figure',
    file: 'server/paxos/peer-status.ts',
    find: ' && follower.ackedSentAt > Number.NEGATIVE_INFINITY',
    replace: '',
    by: { file: 'test/server/paxos/election.test.ts', test: 'reports no lag' },
  },
  {
    name: 'lost-quorum-not-told',
    file: 'ops/observe/alerts-groups.ts',
    find: 'group:shardglass_failures_survived:min < 0',
    replace: 'group:shardglass_failures_survived:min < -1',
    by: { ...CASES, row: 'ShardglassQuorumLost' },
  },
  {
    name: 'replica-without-a-vote-counted',
    file: 'ops/observe/recording-rules.ts',
    find: '(shardglass_paxos_is_voter or 0 * ',
    replace: '(',
    by: { ...CASES, row: 'ShardglassQuorumLost' },
  },
  {
    name: 'lagging-follower-called-an-owner',
    file: 'ops/observe/alerts-shards.ts',
    find: ' and on (cluster, role, group, replica) shardglass_paxos_is_leader == 1) > 1',
    replace: ') > 1',
    by: { ...CASES, row: 'ShardglassShardTwoOwners' },
  },
  {
    name: 'timeouts-no-errors',
    file: 'server/http/traffic.ts',
    find: "  'timeout',\n  'disk-full',",
    replace: "  'disk-full',",
    by: { ...CASES, row: 'ShardglassErrorBudgetBurnsFast' },
  },
  {
    name: 'spare-group-not-scraped',
    file: 'ops/observe/local-prometheus.ts',
    find: 'const JOINING = new Set([0, 1, 2])',
    replace: 'const JOINING = new Set([0, 1, 2, 3])',
    by: { file: SCRAPED, test: 'names every node once' },
  },
  {
    name: 'repeats-taken-for-arrivals',
    file: 'ops/observe/alerts-shards.ts',
    find: '{direction="in"}[1m]',
    replace: '[1m]',
    by: { ...CASES, row: 'ShardglassHandoffStuck' },
  },
  {
    name: 'long-move-called-stuck',
    file: 'ops/observe/alerts-shards.ts',
    find: '`unless on (cluster) (',
    replace: '`unless on (cluster, group) (',
    by: { ...CASES, row: 'ShardglassHandoffStuck' },
  },
  {
    name: 'leaving-group-not-scraped',
    file: 'server/runtime/discovery/targets-route.ts',
    find: '...leavers(), ',
    replace: '',
    by: { file: 'test/server/shardmaster/departed-groups.test.ts', test: 'is scraped for as long' },
  },
]
