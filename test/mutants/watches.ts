// Planted bugs of watches: positions, cursors, the listing and failover.

import type { Mutant } from './mutant.ts'

const FEED = 'test/server/http/watch/cluster-feed.test.ts'
const EVENTS = 'test/server/http/watch/key-events.test.ts'
const FOLLOWED = 'test/server/http/watch/followed-shards.test.ts'
const LISTING = 'test/server/http/watch/listing.test.ts'

export const WATCH_MUTANTS: readonly Mutant[] = [
  {
    name: 'watch-forgets-group-that-serves',
    file: 'server/http/watch/sources.ts',
    find: 'reply.served.length > 0',
    replace: 'false',
    by: { file: FEED, test: 'for as long as it serves' },
  },
  {
    name: 'watch-finds-no-giver',
    file: 'server/http/watch/cluster-feed.ts',
    find: 'if (isOwnerMissing) sources.findDeparted()',
    replace: '',
    by: { file: FEED, test: 'watch finds a group' },
  },
  {
    name: 'watch-passes-over-a-gap',
    file: 'server/http/watch/positions.ts',
    find: 'version - 1 !== this.versions.get(shard)',
    replace: 'version <= (this.versions.get(shard) ?? 0)',
    by: { file: EVENTS, test: 'a shard that moves' },
  },
  {
    name: 'watch-takes-a-reply-of-an-earlier-run',
    file: 'server/http/watch/cluster-feed.ts',
    find: 'if (run !== this.run) return',
    replace: '',
    by: { file: EVENTS, test: 'a late reply' },
  },
  {
    name: 'watch-repeats-what-a-quicker-node-sent',
    file: 'server/http/watch/subscription.ts',
    find: 'this.ahead.set(shard, version)',
    replace: 'this.ahead.delete(shard)',
    by: { file: EVENTS, test: 'a quicker node' },
  },
  {
    name: 'watch-skips-expired-changes',
    file: 'server/http/watch/catch-up.ts',
    find: 'if (lost[0] !== undefined) return this.client.onLost(lost[0].reason)',
    replace: '',
    by: { file: EVENTS, test: 'once that has expired' },
  },
  {
    name: 'watch-takes-a-full-reply-for-a-gap',
    file: 'server/http/watch/positions.ts',
    find: 'if (!isTruncated(reply)) ',
    replace: '',
    by: { file: EVENTS, test: 'a long backlog' },
  },
  {
    name: 'watch-accepts-another-cluster',
    file: 'server/http/watch/key-events.ts',
    find: 'origin.cluster !== expected.cluster',
    replace: 'false',
    by: { file: EVENTS, test: 'another history' },
  },
  {
    name: 'watch-is-current-while-stalled',
    file: 'server/http/watch/subscription.ts',
    find: ' || this.stalledShards > 0',
    replace: '',
    by: { file: EVENTS, test: 'a stalled watch' },
  },
  {
    name: 'watch-cursor-lags-its-page',
    file: 'server/http/watch/listing.ts',
    find: 'subscription.versionOf(shard) >= version',
    replace: 'true',
    by: { file: LISTING, test: 'broken off anywhere' },
  },
  {
    name: 'watch-lists-a-deleted-key',
    file: 'server/http/watch/subscription.ts',
    find: '.filter(({ key }) => key <= lastKey)',
    replace: '',
    by: { file: LISTING, test: 'gives its page up' },
  },
  {
    name: 'watch-waits-for-a-frozen-node',
    file: 'server/client/failover.ts',
    find: 'hasPings ? PING_SILENCE_MS : SILENCE_MS',
    replace: 'SILENCE_MS',
    by: { file: 'test/server/client/watch-failover.test.ts', test: 'leaves a frozen group' },
  },
  {
    name: 'watch-forgets-an-earlier-stay',
    file: 'server/shardkv/watch/recent.ts',
    find: '[...earlier, ',
    replace: '[',
    by: { file: 'test/server/shardkv/recent-changes.test.ts', test: 'its earlier stay' },
  },
  {
    name: 'feed-follows-all-for-a-wait',
    file: 'server/http/watch/key-listener.ts',
    find: 'feed.join(this, shard)',
    replace: 'feed.join(this)',
    by: { file: FOLLOWED, test: 'no bytes' },
  },
  {
    name: 'feed-drops-a-needed-shard',
    file: 'server/http/watch/cluster-feed.ts',
    find: '!this.demand.has(null) && !this.demand.has(shard)',
    replace: '!this.demand.has(changed) && run.followed.has(shard)',
    by: { file: FOLLOWED, test: 'come and go' },
  },
  {
    name: 'feed-seeks-no-moved-shard',
    file: 'server/http/watch/followed-shards.ts',
    find: 'location.gid = null',
    replace: '',
    by: { file: FOLLOWED, test: 'has not heard of' },
  },
  {
    name: 'feed-seeks-no-missing-change',
    file: 'server/http/watch/followed-shards.ts',
    find: 'if (this.positions.hasGaps) return null',
    replace: '',
    by: { file: FOLLOWED, test: 'left and returned' },
  },
  {
    name: 'feed-waits-out-its-long-poll',
    file: 'server/http/watch/group-poller.ts',
    find: '    this.onRefresh()\n',
    replace: '',
    by: { file: FOLLOWED, test: 'open long poll' },
  },
  {
    name: 'feed-forgets-a-silent-group',
    file: 'server/http/watch/cluster-feed.ts',
    find: ' || sources.isUnresponsive(gid)',
    replace: '',
    by: { file: FOLLOWED, test: 'was down' },
  },
  {
    name: 'feed-waits-for-a-frozen-group',
    file: 'server/http/watch/cluster-feed.ts',
    find: ' || isOwnerMissing',
    replace: '',
    by: { file: FOLLOWED, test: 'is frozen' },
  },
  {
    name: 'feed-leaves-old-cursors-empty',
    file: 'server/http/watch/key-events.ts',
    find: ' && !sources.hasOldNodes()',
    replace: '',
    by: { file: FOLLOWED, test: 'older nodes' },
  },
]
