// Planted bugs in the channels between fronts and hosts, and in the long polls that rely on them.

import type { Mutant } from './mutant.ts'

const FRONT = 'server/network/front'

function by(test: string): Mutant['by'] {
  return { file: 'test/server/network/front-channels.test.ts', test }
}

export const FRONT_CHANNEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'channel-calls-written-batch-unsent',
    file: `${FRONT}/channel.ts`,
    find: '      pending.isWritten = true\n',
    replace: '',
    by: by('a write that was written'),
  },
  {
    name: 'channel-ignores-its-window',
    file: `${FRONT}/channel.ts`,
    find: 'while (stream.room() > 0)',
    replace: 'while (true)',
    by: by('a write that was written'),
  },
  {
    name: 'channel-never-asks-upgraded-host',
    file: `${FRONT}/channels.ts`,
    find: ' && performance.now() - last.usedAt < REFUSED.retryMs',
    replace: '',
    by: by('a host of an earlier release'),
  },
  {
    name: 'channel-pings-for-no-poll',
    file: `${FRONT}/channels.ts`,
    find: '      channel.watch.sweep(now)\n',
    replace: '',
    by: by('a frozen node ends its long polls'),
  },
  {
    name: 'channel-outlives-its-replica',
    file: 'server/network/transport.ts',
    find: '    this.fronts?.close()\n',
    replace: '',
    by: by('the replicas of one process'),
  },
  {
    name: 'channel-holds-any-unread-responses',
    file: `${FRONT}/served-channels.ts`,
    find: 'return !socket ||',
    replace: 'return true ||',
    by: by('a host holds a bounded amount'),
  },
  {
    name: 'all-batches-search-for-leader',
    file: 'server/client/keyspaces/link.ts',
    find: '  searches.onFailure(gid)\n',
    replace: '',
    by: by('few of 1,000 batches'),
  },
  {
    name: 'each-resumed-watcher-reads-a-page',
    file: 'server/etcd/watch/unsynced.ts',
    find: 'if (isRepeated)',
    replace: 'if (false)',
    by: { file: 'test/server/etcd/feed.test.ts', test: '1,000 watchers that resume one after' },
  },
  {
    name: 'held-cohort-has-no-reader',
    file: 'server/etcd/watch/unsynced.ts',
    find: "reader === 'rotating' && !this.busy.has('lowest')",
    replace: 'false',
    by: { file: 'test/server/etcd/feed.test.ts', test: 'however long their pages take' },
  },
  {
    name: 'abandoned-polls-keep-their-room',
    file: 'server/shardkv/keyspaces/polls.ts',
    find: '    if (this.size >= KEYSPACE_POLLS_MAX) this.makeRoom(now)\n',
    replace: '',
    by: { file: 'test/server/shardkv/keyspaces/polls.test.ts', test: 'polls that a front has' },
  },
]
