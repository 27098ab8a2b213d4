// Planted bugs in keyspaces and in the etcd front, one or more for each property that the simulation
// checks. A seed's number picks its kind: see test/simulation/keyspaces/run-seed.ts.

import type { Mutant } from './mutant.ts'

const CORE = 'server/shardkv/keyspaces'
const WATCH = 'server/etcd/watch'
const SEGMENTS = 'test/server/shardkv/keyspaces/segments.test.ts'
const TOMBSTONES = 'test/server/shardkv/keyspaces/tombstones.test.ts'
const QUIET_SPANS = 'test/server/shardkv/keyspaces/quiet-spans.test.ts'
const FURTHER_PAGES = 'test/server/shardkv/keyspaces/further-pages.test.ts'
const RENEWALS = 'test/server/shardkv/keyspaces/renewals.test.ts'
const SCRIPTED = 'test/server/etcd/scripted.test.ts'
const FEED = 'test/server/etcd/feed.test.ts'

function seeds(from: number, count = 6): Mutant['by'] {
  return { simulation: `--keyspaces --quiet --from ${from} --seeds ${count}` }
}

export const KEYSPACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'keyspace-read-unconfirmed',
    file: `${CORE}/keyspaces.ts`,
    find: "    if (!context.isLeader) return 'notLeader'\n",
    replace:
      "    if (!context.isLeader && request.kind === 'read') return this.poll(id, request, shard, context)\n" +
      "    if (!context.isLeader) return 'notLeader'\n",
    by: seeds(1),
  },
  {
    name: 'keyspace-batch-runs-twice',
    file: `${CORE}/keyspaces.ts`,
    find: 'session.remember(command, { reply, at: applied.wallMs }, applied.rules.session)',
    replace: '',
    by: seeds(1),
  },
  {
    name: 'keyspace-pages-of-two-revisions',
    file: 'server/etcd/pages.ts',
    find: '{ revision: page.revision, cursor: page.next,',
    replace: '{ cursor: page.next,',
    by: seeds(1),
  },
  {
    name: 'keyspace-watch-out-of-order',
    file: `${WATCH}/watcher-group.ts`,
    find: 'undefined) offers.getOrInsertComputed(watchers, () => []).push',
    replace: 'undefined) offers.getOrInsertComputed(watchers, () => []).unshift',
    by: seeds(1),
  },
  {
    name: 'keyspace-watch-repeats-events',
    file: `${WATCH}/watcher.ts`,
    find: 'revision < this.next || ',
    replace: '',
    by: seeds(25, 12),
  },
  {
    name: 'keyspace-slow-watcher-misses-events',
    file: `${WATCH}/feed.ts`,
    find: 'watcher.owner.isCongested) this.unsync(watcher)',
    replace: 'watcher.owner.isCongested) continue',
    by: seeds(1),
  },
  {
    name: 'keyspace-cohort-takes-uncovered-watchers',
    file: `${WATCH}/unsynced.ts`,
    find: 'if (query === this.query)',
    replace: 'if (true)',
    by: { file: FEED, test: 'each watcher gets its events' },
  },
  {
    name: 'keyspace-congested-watcher-skips-a-page',
    file: `${WATCH}/unsynced.ts`,
    find: '      if (watcher.owner.isCongested) this.pause(watcher)\n',
    replace: '      if (watcher.owner.isCongested) continue\n',
    by: { file: FEED, test: 'each watcher gets its events' },
  },
  {
    name: 'keyspace-watch-splits-a-revision',
    file: `${WATCH}/feed.ts`,
    find: 'isPartial || change.entry.modRevision <= through',
    replace: 'true',
    by: seeds(1),
  },
  {
    name: 'keyspace-watch-resumes-too-late',
    file: `${WATCH}/feed.ts`,
    find: 'next > (this.isPolling',
    replace: 'next >= (this.isPolling',
    by: seeds(1),
  },
  {
    name: 'keyspace-watch-reads-swept-history',
    file: `${CORE}/history.ts`,
    find: 'start.revision < Math.max(sweptTo, resumed)',
    replace: 'start.revision < resumed',
    by: seeds(1),
  },
  {
    name: 'keyspace-watch-crosses-a-gap',
    file: `${CORE}/history.ts`,
    find: 'start.revision < Math.max(sweptTo, resumed)',
    replace: 'start.revision < sweptTo',
    by: seeds(1),
  },
  {
    name: 'keyspace-progress-overtakes-events',
    file: `${WATCH}/watch-stream.ts`,
    find: "!states.has('unsynced') && ",
    replace: '',
    by: seeds(1),
  },
  {
    name: 'keyspace-lease-ignores-renewals',
    file: `${CORE}/leases.ts`,
    find: ' || after.dueAt > before.dueAt',
    replace: '',
    by: seeds(1),
  },
  {
    name: 'keyspace-revision-not-raised',
    file: `${CORE}/header.ts`,
    find: 'skipTo(header, revisionAt(epoch))',
    replace: '',
    by: seeds(3, 1),
  },
  {
    name: 'keyspace-epoch-stays-behind-its-shard',
    file: 'server/shardkv/handoff/source.ts',
    find: ', ...(epoch > 0 && { epoch })',
    replace: '',
    by: seeds(12, 1),
  },
  {
    name: 'keyspace-sweep-keeps-deleted-keys',
    file: `${CORE}/sweep.ts`,
    find: 'rows.overwrite(INDEX + key, indexSize(index), null)',
    replace: 'return',
    by: seeds(1),
  },
  {
    name: 'keyspace-segment-misses-deletions',
    file: `${CORE}/segments.ts`,
    find: 'version <= 1',
    replace: 'version === 1',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-segment-serves-the-past',
    file: `${CORE}/segments.ts`,
    find: ' && segment.since <= seen',
    replace: '',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-segment-made-of-the-past',
    file: `${CORE}/segments.ts`,
    find: ' && pass.newest <= seen',
    replace: '',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-segment-outlives-its-history',
    file: `${CORE}/segments.ts`,
    find: 'isBroken || ',
    replace: '',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-segment-used-while-behind',
    file: `${CORE}/segments.ts`,
    find: 'return this.next === end',
    replace: 'return true',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-logged-page-changes-in-version-6',
    file: `${CORE}/txn.ts`,
    find: ' && rules.slicesTxns ? loggedPassOf',
    replace: ' ? loggedPassOf',
    by: { file: SEGMENTS, test: 'a logged page' },
  },
  {
    name: 'keyspace-count-takes-later-keys',
    file: `${CORE}/history.ts`,
    find: ' && index.createRevision <= revision',
    replace: '',
    by: { file: SEGMENTS, test: 'equals a plain scan' },
  },
  {
    name: 'keyspace-delete-counts-its-first-change',
    file: `${CORE}/history.ts`,
    find: 'rows.cursor(CHANGE, span, true)',
    replace: 'rows.cursor(CHANGE, span)',
    by: {
      file: 'test/server/shardkv/keyspaces/large-txn.test.ts',
      test: 'a large delete is counted',
    },
  },
  {
    name: 'keyspace-search-misses-the-revision-itself',
    file: `${CORE}/history.ts`,
    find: 'asOf.revision + 1, hops',
    replace: 'asOf.revision, hops',
    by: {
      file: 'test/server/shardkv/keyspaces/keyspaces.test.ts',
      test: 'a key that changes often',
    },
  },
  {
    name: 'keyspace-deferred-renewal-never-logged',
    file: `${CORE}/upkeep.ts`,
    find: 'renewals: plan.renewals.all(),',
    replace: '',
    by: seeds(1),
  },
  {
    name: 'keyspace-move-loses-deferred-renewals',
    file: `${CORE}/upkeep.ts`,
    find: 'if (!plan.renewals.hasUnproposed) continue',
    replace: 'continue',
    by: { file: RENEWALS, test: 'a renewal moves' },
  },
  {
    name: 'keyspace-renewal-deferred-behind-a-move',
    file: `${CORE}/upkeep.ts`,
    find: ' && state.config?.num !== this.endingConfig',
    replace: '',
    by: { file: RENEWALS, test: 'a renewal is logged once' },
  },
  {
    name: 'keyspace-renewal-deferred-behind-its-expiry',
    file: `${CORE}/leases.ts`,
    find: ' || row.dueAt <= time',
    replace: '',
    by: { file: RENEWALS, test: 'a renewal after' },
  },
  {
    name: 'keyspace-election-loses-a-long-renewal',
    file: `${CORE}/leases.ts`,
    find: ', Math.min(lost, lease.dueAt + grace)',
    replace: '',
    by: { file: RENEWALS, test: 'a long lease keeps' },
  },
  {
    name: 'keyspace-renewal-deferred-beyond-grace',
    file: `${CORE}/leases.ts`,
    find: ' && time + row.seconds * SECOND_MS <= row.dueAt + rules.leaseGraceMs',
    replace: '',
    by: { file: RENEWALS, test: 'a long lease is renewed' },
  },
  {
    name: 'keyspace-watch-begins-behind-its-front',
    file: 'server/etcd/recent-statuses.ts',
    find: 'recent.revision = Math.max(recent.revision, revision)',
    replace: 'void 0',
    by: { file: SCRIPTED, test: 'watches share a read' },
  },
  {
    name: 'keyspace-poll-lacks-a-new-watchers-keys',
    file: `${WATCH}/feed.ts`,
    find: 'this.uncovered.add(watcher)',
    replace: 'void 0',
    by: { file: FEED, test: 'each watcher gets its events' },
  },
  {
    name: 'keyspace-sweep-deletes-a-row-twice',
    file: `${CORE}/sweep.ts`,
    find: 'position.revision === first || ',
    replace: '',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-sweep-trusts-a-restore',
    file: `${CORE}/sweep.ts`,
    find: ' || previous.revision <= header.resumed',
    replace: '',
    by: { file: 'test/server/shardkv/keyspaces/keyspaces.test.ts', test: 'a sweep counts no row' },
  },
  {
    name: 'keyspace-first-page-unconfirmed',
    file: `${CORE}/calls.ts`,
    find: ' && only.cursor !== null',
    replace: '',
    by: { file: FURTHER_PAGES, test: 'anything current' },
  },
  {
    name: 'keyspace-page-from-a-leader-that-is-behind',
    file: `${CORE}/keyspaces.ts`,
    find: ' && revision <= header.revision',
    replace: '',
    by: { file: FURTHER_PAGES, test: 'anything current' },
  },
  {
    name: 'keyspace-skip-passes-the-last-revision',
    file: `${CORE}/quiet-spans.ts`,
    find: 'new Budget(FEW_ROWS)) > header.revision',
    replace: 'new Budget(FEW_ROWS)) >= header.revision',
    by: { file: QUIET_SPANS, test: 'a few quiet keys' },
  },
  {
    name: 'keyspace-skip-passes-a-tombstone',
    file: `${CORE}/quiet-spans.ts`,
    find: 'revision >= from && overlap(tombstone, span)',
    replace: 'false',
    by: { file: QUIET_SPANS, test: 'each kind of change' },
  },
  {
    name: 'keyspace-skip-passes-replaced-changes',
    file: `${CORE}/quiet-spans.ts`,
    find: 'rows.before(position, budget)?.previous ?? null',
    replace: 'null',
    by: { file: QUIET_SPANS, test: 'each kind of change' },
  },
  {
    name: 'keyspace-skip-passes-unexamined-keys',
    file: `${CORE}/quiet-spans.ts`,
    find: 'if (budget.isSpent) return from',
    replace: 'if (budget.isSpent) return next',
    by: { file: QUIET_SPANS, test: 'a span with too many keys' },
  },
  {
    name: 'keyspace-tombstone-covers-later-keys',
    file: `${CORE}/tombstones.ts`,
    find: 'isBefore(index.position, position) && ',
    replace: '',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-tombstone-covers-other-leases',
    file: `${CORE}/tombstones.ts`,
    find: '(tombstone.lease === 0n || tombstone.lease === lease) && ',
    replace: '',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-past-misses-a-tombstone',
    file: `${CORE}/history.ts`,
    find: 'before === null || isDeleted ?',
    replace: 'before === null ?',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-hints-cross-a-creation',
    file: `${CORE}/editor.ts`,
    find: 'isCreation ? NO_POSITIONS : earlierOf(index)',
    replace: 'earlierOf(index)',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-lease-lists-deleted-keys',
    file: `${CORE}/leases.ts`,
    find: 'if (isAttached(rows, lease, row.name))',
    replace: 'if (true)',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-sweep-removes-a-needed-tombstone',
    file: `${CORE}/sweep.ts`,
    find: 'position.revision >= sweptTo)',
    replace: 'position.revision > sweptTo)',
    by: { file: TOMBSTONES, test: 'ranges, events, leases' },
  },
  {
    name: 'keyspace-wipe-keeps-deleted-keys',
    file: `${CORE}/wipe.ts`,
    find: ' && isLive(rows, row.slice(INDEX.length), index)\n  }',
    replace: '\n  }',
    by: { file: TOMBSTONES, test: 'a load keeps no key' },
  },
]
