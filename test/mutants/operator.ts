// Planted bugs that the simulated operator must find: one for each of its checks. Then bugs that it has found.

import type { Mutant } from './mutant.ts'

/** These seeds have no ordinary faults, and their first incident shows the bug. */
const seed = (number: number) => ({ simulation: `--operator --quiet --from ${number} --seeds 1` })

export const OPERATOR_MUTANTS: readonly Mutant[] = [
  {
    name: 'operator-two-owners',
    file: 'server/shardkv/recovery/apply.ts',
    find: "report('suspended', suspendAll(state), to)",
    replace: 'undefined',
    by: seed(2),
  },
  {
    name: 'operator-configuration-number-reused',
    file: 'server/shardmaster/rebuild/rebuild.ts',
    find: "need(context: Context): RebuildPlan['need'] {",
    replace:
      "need(context: Context): RebuildPlan['need'] { if (this.isStale(context)) return null;",
    by: seed(1),
  },
  {
    name: 'operator-leave-stays-stuck',
    file: 'server/shardkv/handoff/cancellations.ts',
    find: 'isRequested || isPointless',
    replace: 'isRequested',
    by: seed(24),
  },
  {
    name: 'operator-version-issued-twice',
    file: 'server/shardkv/state.ts',
    find: 'state.version < epoch',
    replace: 'false',
    by: seed(2),
  },
  {
    name: 'operator-working-majority-given-up',
    file: 'server/shardmaster/recovery-guard.ts',
    find: '(this.polledAt.get(gid) ?? since) > since',
    replace: 'false',
    by: seed(78),
  },
  {
    name: 'operator-preview-hides-a-loss',
    file: 'ops/recovery/shard-outcomes.ts',
    find: "? 'waiting' : 'lost'",
    replace: "? 'waiting' : 'dropped'",
    by: seed(165),
  },
  {
    name: 'tail-applied-across-a-gap',
    file: 'server/paxos/undecided-tail.ts',
    find: 'const last = lastUsable(log)',
    replace: 'const last = highest',
    by: { file: 'test/server/paxos/undecided-tail.test.ts', test: 'nothing after a gap' },
  },
  {
    name: 'tail-without-prelude',
    file: 'server/paxos/undecided-tail.ts',
    find: 'prelude === null ? [] : [prelude]',
    replace: '[]',
    by: { file: 'test/server/paxos/undecided-tail.test.ts', test: 'the prelude runs' },
  },
  {
    name: 'tail-never-omitted',
    file: 'server/paxos/undecided-tail.ts',
    find: 'commands.filter(isKept)',
    replace: 'commands',
    by: { file: 'test/server/paxos/undecided-tail.test.ts', test: 'commands omitted' },
  },
  {
    name: 'latest-configuration-not-as-stored',
    file: 'server/shardmaster/history.ts',
    find: 'this.newest = decodeConfig(encoded)',
    replace: 'this.newest = config',
    by: { file: 'test/server/shardmaster/history.test.ts', test: 'the same bytes' },
  },
  {
    name: 'empty-start-skips-unheard-moves',
    file: 'server/shardmaster/empty-start.ts',
    find: '!this.settled.has(other)',
    replace: 'false',
    by: { file: 'test/server/shardmaster/empty-start.test.ts', test: 'have not heard since' },
  },
  {
    name: 'abandoned-group-still-pending',
    file: 'server/shardkv/recovery/locator.ts',
    find: "'pending' && !this.isAbandoned(gid, config)",
    replace: "'pending'",
    by: { file: 'test/server/shardkv/recovery/reconcile.test.ts', test: 'before it was abandoned' },
  },
  {
    name: 'rebuild-resumes-a-shard-in-doubt',
    file: 'server/shardkv/handoff/rebase.ts',
    find: 'record.isSuspended && isSending(record)',
    replace: 'false',
    by: { file: 'test/server/shardkv/recovery/across-rebuild.test.ts', test: 'stays suspended' },
  },
  {
    name: 'cluster-recovery-loses-more-than-previewed',
    file: 'ops/recovery/cluster-recovery.ts',
    find: 'if (more.length > 0)',
    replace: 'if (more.length < 0)',
    by: { file: 'test/ops/recovery/cluster-recovery.test.ts', test: 'the preview has not named' },
  },
  {
    name: 'cluster-recovery-waits-for-a-group-that-it-recovers',
    file: 'ops/recovery/shardmaster-recovery.ts',
    find: '[...plan.absent, ...following]',
    replace: 'plan.absent',
    by: { file: 'test/ops/recovery/cluster-recovery.test.ts', test: 'had a leader in its survey' },
  },
]
