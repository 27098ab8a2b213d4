// Planted bugs of lists of keys, and of watches.

import type { Mutant } from './mutant.ts'

const LISTS = 'test/http/routes/kv-list.test.ts'
const watched = (test: string) => ({ file: 'test/http/watch/key-events.test.ts', test })

export const LIST_MUTANTS: readonly Mutant[] = [
  {
    name: 'list-without-a-shard',
    row: 'shards',
    file: 'server/http/routes/kv-list.ts',
    find: 'if (covered.size < shards) return null',
    replace: '',
    by: { file: LISTS, test: 'a shard that nobody covers' },
  },
  {
    name: 'list-behind-what-was-told',
    row: 'shards',
    file: 'server/http/routes/kv-list.ts',
    find: 'entries.filter(({ key }) => horizon === null || key <= horizon)',
    replace: '[...entries]',
    by: { file: LISTS, test: 'a page ends where one' },
  },
  {
    name: 'list-for-any-token',
    row: 'http',
    file: 'server/http/routes/kv-list.ts',
    find: 'if (denied !== null) return denied',
    replace: '',
    by: { file: LISTS, test: 'a token of a prefix' },
  },
  {
    name: 'list-of-shards-that-left',
    row: 'shards',
    file: 'server/shardkv/list.ts',
    find: 'if (isServed(record)) shards.push(shard)',
    replace: 'shards.push(shard)',
    by: { file: 'test/shardkv/list.test.ts', test: 'the keys of all its shards' },
  },
  {
    name: 'watch-passes-over-a-gap',
    row: 'shards',
    file: 'server/http/watch/cluster-feed.ts',
    find: 'if (version !== (positions[shard] ?? 0) + 1) return false',
    replace: 'if (version <= (positions[shard] ?? 0)) return false',
    by: watched('a shard that moves has its changes told in order'),
  },
  {
    name: 'watch-moved-by-who-has-gone',
    row: 'shards',
    file: 'server/http/watch/cluster-feed.ts',
    find: '      if (over.aborted) return\n',
    replace: '',
    by: watched('what was asked for somebody who has gone'),
  },
  {
    name: 'watch-leads-back-behind-its-place',
    row: 'shards',
    file: 'server/http/watch/follower.ts',
    find: 'if (!this.seen.some((version, shard) => version > (positions[shard] ?? 0))) {',
    replace: 'if (positions.length >= 0) {',
    by: { file: 'test/http/watch/follower.test.ts', test: 'nobody is led back' },
  },
  {
    name: 'watch-tells-a-page-again',
    row: 'shards',
    file: 'server/http/watch/key-events.ts',
    find: '(next === null || key <= next) && (told.get(key) ?? 0) < version',
    replace: '(next === null || key <= next) && version > 0',
    by: watched('a shard that moves has its changes told in order'),
  },
  {
    name: 'recent-change-in-reused-memory',
    row: 'shards',
    file: 'server/shardkv/recent.ts',
    find: 'Buffer.from(piece.subarray(valueAt, valueAt + size))',
    replace: 'piece.subarray(valueAt, valueAt + size)',
    by: { file: 'test/shardkv/recent.test.ts', test: 'each comes as it was, and stays so' },
  },
  {
    name: 'recent-changes-with-a-gap',
    row: 'shards',
    file: 'server/shardkv/recent.ts',
    find: 'row.first += kept',
    replace: 'row.first += kept - 1',
    by: { file: 'test/shardkv/recent.test.ts', test: 'the oldest are forgotten' },
  },
  {
    name: 'watch-goes-on-though-it-was-forgotten',
    row: 'shards',
    file: 'server/http/watch/key-events.ts',
    find: "if (batch === null) throw new Lost('changes are forgotten')",
    replace: 'if (batch === null) return',
    by: watched('who comes back goes on'),
  },
  {
    name: 'watch-told-from-a-forgotten-piece',
    row: 'shards',
    file: 'server/shardkv/recent.ts',
    find: 'isForgotten ? null : ',
    replace: '',
    by: { file: 'test/shardkv/recent.test.ts', test: 'a piece that is forgotten' },
  },
  {
    name: 'watch-rests-whatever-waits',
    row: 'shards',
    file: 'server/http/watch/follower.ts',
    find: 'this.sleep(ms, PLENTY_BYTES)',
    replace: 'this.sleep(ms, Infinity)',
    by: { file: 'test/http/watch/pace.test.ts', test: 'lets few changes gather' },
  },
]
