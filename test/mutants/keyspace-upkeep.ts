// Planted bugs of keyspaces' bounds, sweeps and failovers, and of the front's own guards.

import type { Mutant } from './mutant.ts'

const CORE = 'test/server/shardkv/keyspaces/keyspaces.test.ts'
const LIMITS = 'test/server/shardkv/keyspaces/limits.test.ts'
const HISTORY = 'test/server/shardkv/keyspaces/long-history.test.ts'
const LARGE = 'test/server/shardkv/keyspaces/large-txn.test.ts'
const FRONT = 'test/server/etcd/front.test.ts'
const SCRIPTED = 'test/server/etcd/scripted.test.ts'
const KEYSPACES = 'server/shardkv/keyspaces'

export const KEYSPACE_UPKEEP_MUTANTS: readonly Mutant[] = [
  {
    name: 'comparison-misses-later-changes',
    file: `${KEYSPACES}/compares.ts`,
    find: 'this.behind = this.catchUp(position)',
    replace: '',
    by: { file: LARGE, test: 'sees what changes behind it' },
  },
  {
    name: 'comparison-trusts-swept-history',
    file: `${KEYSPACES}/compares.ts`,
    find: ' || position.revision < sweptTo',
    replace: '',
    by: { file: LARGE, test: 'begins anew' },
  },
  {
    name: 'suspended-txn-commits-early',
    file: `${KEYSPACES}/txn.ts`,
    find: '    else editor?.commit()',
    replace:
      '    if (editor !== null && this.sliced > 0) header.revision += 1\n    else editor?.commit()',
    by: { file: LARGE, test: 'take one revision' },
  },
  {
    name: 'suspended-txn-forgets-its-puts',
    file: `${KEYSPACES}/deletion.ts`,
    find: 'header.suspended?.hasChanged ?? header.deletion.sub > 0',
    replace: 'false',
    by: { file: LARGE, test: 'only for a change' },
  },
  {
    name: 'read-sees-later-writes-of-its-txn',
    file: `${KEYSPACES}/history.ts`,
    find: ' || (at.revision === end?.revision && at.sub >= end.sub)',
    replace: '',
    by: { file: LARGE, test: 'only for a change' },
  },
  {
    name: 'set-retention-keeps-long-history',
    file: `${KEYSPACES}/header.ts`,
    find: '  header.history = undefined\n',
    replace: '',
    by: { file: HISTORY, test: 'a set retention' },
  },
  {
    name: 'long-history-keeps-any-number-of-deleted-keys',
    file: `${KEYSPACES}/editor.ts`,
    find: 'attachedBytes + DELETED_KEY_BYTES',
    replace: 'attachedBytes',
    by: { file: HISTORY, test: 'few deleted keys' },
  },
  {
    name: 'long-history-ignores-replaced-values',
    file: `${KEYSPACES}/editor.ts`,
    find: 'return hints ? changeBytes(hints.size) :',
    replace: 'return hints ? 0 :',
    by: { file: HISTORY, test: 'the values of deleted keys' },
  },
  {
    name: 'long-history-fills-the-quota',
    file: `${KEYSPACES}/long-history.ts`,
    find: 'FULL_SHARE = 0.8',
    replace: 'FULL_SHARE = 2',
    by: { file: HISTORY, test: 'gives way to keys' },
  },
  {
    name: 'long-history-fills-the-disk',
    file: `${KEYSPACES}/upkeep.ts`,
    find: 'context.hasTightDisk && !this.isDiskTight',
    replace: 'false',
    by: { file: HISTORY, test: 'once a disk is tight' },
  },
  {
    name: 'version-6-applies-long-keys',
    file: `${KEYSPACES}/keyspaces.ts`,
    find: 'decodeCalls(command.calls, applied.rules)',
    replace: 'decodeCalls(command.calls)',
    by: { file: LIMITS, test: 'cluster version 6 applies no call' },
  },
  {
    name: 'raised-limit-outlives-its-keyspace',
    file: `${KEYSPACES}/header.ts`,
    find: '    txnOps: undefined,\n',
    replace: '',
    by: { file: LIMITS, test: 'a keyspace that is created again' },
  },
  {
    name: 'slot-without-budget',
    file: `${KEYSPACES}/batch.ts`,
    find: 'budget.isSpent || writer.size',
    replace: 'writer.size',
    by: { file: CORE, test: 'a slot starts no further call' },
  },
  {
    name: 'writer-passes-large-delete',
    file: `${KEYSPACES}/batch.ts`,
    find: 'wipeFrom !== null || deletion !== null',
    replace: 'wipeFrom !== null',
    by: { file: CORE, test: 'a large delete takes one revision' },
  },
  {
    name: 'sweep-takes-last-deletions',
    file: `${KEYSPACES}/sweep.ts`,
    find: ' && one.position.revision < sweptTo',
    replace: '',
    by: { file: CORE, test: 'a sweep keeps the deletions' },
  },
  {
    name: 'lease-without-grace',
    file: `${KEYSPACES}/leases.ts`,
    find: 'servedSince + grace,',
    replace: '',
    by: { file: CORE, test: 'a lease has its TTL to be renewed' },
  },
  {
    name: 'move-begins-a-grace-period',
    file: 'server/shardkv/handoff/grace-periods.ts',
    find: 'this.arriving.get(shard) ?? time',
    replace: 'time',
    by: { file: CORE, test: 'an abandoned lease ends on time' },
  },
  {
    name: 'move-ends-a-grace-period',
    file: 'server/shardkv/handoff/source.ts',
    find: 'this.state.gracePeriods.beganAt(shard) ?? frozenTime',
    replace: '0',
    by: { file: CORE, test: 'a lease has its TTL to be renewed' },
  },
  {
    name: 'frozen-shard-keeps-its-clock-running',
    file: 'server/shardkv/handoff/source.ts',
    find: '{ time: frozenTime, graceBeganAt }',
    replace: '{ time, graceBeganAt }',
    by: { file: CORE, test: 'a move adds its pause' },
  },
  {
    name: 'dropped-keyspace-forgets-revision',
    file: `${KEYSPACES}/batch.ts`,
    find: '  skipTo(header, 0)\n',
    replace: '',
    by: { file: CORE, test: 'a dropped keyspace' },
  },
  {
    name: 'read-below-the-floor',
    file: `${KEYSPACES}/keyspaces.ts`,
    find: 'raiseFloor(header, state.epochOf(shard))\n    const time',
    replace: 'void 0\n    const time',
    by: { file: CORE, test: 'a new epoch lifts the revision' },
  },
  {
    name: 'lost-revisions-issued-twice',
    file: `${KEYSPACES}/header.ts`,
    find: 'Math.floor(epoch / EPOCHS_PER_REVISION)',
    replace: '0',
    by: { file: CORE, test: 'a new epoch lifts the revision' },
  },
  {
    name: 'each-page-counts-anew',
    file: 'server/etcd/counts.ts',
    find: 'known.count < COUNT_MIN',
    replace: 'true',
    by: { file: FRONT, test: 'a paged list counts its keys once' },
  },
  {
    name: 'status-lags-behind-own-write',
    file: 'server/etcd/rpcs.ts',
    find: "op !== 'Status'",
    replace: 'false',
    by: { file: SCRIPTED, test: 'calls of Status share a read' },
  },
  {
    name: 'reset-call-runs',
    file: 'server/etcd/grpc-call.ts',
    find: 'this.hasStatus || this.isClosed',
    replace: 'this.hasStatus',
    by: { file: 'test/server/etcd/grpc.test.ts', test: 'a call that its client resets' },
  },
  {
    name: 'open-front-takes-any-host',
    file: 'server/etcd/gateway.ts',
    find: '!LOOPBACK.test(host)',
    replace: 'false',
    by: { file: FRONT, test: 'a web page reaches no keyspace' },
  },
  {
    name: 'shorter-retention-waits',
    file: `${KEYSPACES}/header.ts`,
    find: 'Math.min(one.until, until)',
    replace: 'one.until',
    by: { file: CORE, test: 'a shorter retention applies at once' },
  },
  {
    name: 'sweep-frees-without-bound',
    file: `${KEYSPACES}/sweep.ts`,
    find: 'freed.isSpent',
    replace: 'false',
    by: { file: CORE, test: 'the large values that a read passes' },
  },
  {
    name: 'feed-reads-any-revision-whole',
    file: 'server/etcd/watch/feed.ts',
    find: '!held.fits',
    replace: 'false',
    by: { file: SCRIPTED, test: 'a revision beyond the limit on responses' },
  },
]
