// Planted bugs of reads, writes and expiry that meet the locks of a transaction.

import type { Mutant } from './mutant.ts'

const by = (test: string) => ({ file: 'test/server/shardkv/atomic/locked-keys.test.ts', test })
const READS = 'server/shardkv/kv/reads.ts'
const LIST_IGNORES_LOCKS = {
  file: READS,
  find: 'if (locks.length === 0) return page',
  replace: 'return page',
}

export const LOCKED_KEY_MUTANTS: readonly Mutant[] = [
  {
    name: 'advancing-transaction-aborted',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'this.isAdvancing(task.txn, context.now.micros)',
    replace: 'false',
    by: by('a slow transaction keeps'),
  },
  { name: 'list-ignores-locks', ...LIST_IGNORES_LOCKS, by: by('a list sees what an acknowledged') },
  {
    name: 'list-ignores-locks-in-simulation',
    ...LIST_IGNORES_LOCKS,
    by: { simulation: '--from 2 --seeds 8' },
  },
  {
    name: 'list-ignores-locks-that-moved',
    file: 'server/shardkv/atomic/lock-table.ts',
    find: 'slot: 0 }',
    replace: 'slot: this.state.slot }',
    by: by('locks that came with a shard'),
  },
  {
    name: 'read-waits-for-later-locks',
    file: READS,
    find: 'this.read(request, later, { asOf, uncounted })',
    replace: 'this.read(request, later)',
    by: by('reads do not wait for transactions'),
  },
  {
    name: 'retried-list-waits-for-later-locks',
    file: READS,
    find: 'request.asOf ?? state.slot',
    replace: 'state.slot',
    by: by('a retried list'),
  },
  {
    name: 'write-does-not-wait-for-lock',
    file: 'server/shardkv/requests.ts',
    find: 'mayBeLocked && ',
    replace: 'false && ',
    by: by('writes that waited'),
  },
  {
    name: 'released-key-outlives-its-ttl',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'this.dependencies.dueKeys.onReleased(shard)',
    replace: '',
    by: by('an overdue key expires on release'),
  },
  {
    name: 'expiry-skips-locks-at-version-2',
    file: 'server/shardkv/kv/expiry.ts',
    find: '!rules.expirySkipsLocked || ',
    replace: '',
    by: by('many locked keys'),
  },
  {
    name: 'list-of-a-shard-asks-every-group',
    file: 'server/http/routes/shard-lists.ts',
    find: 'gids.filter(gid => expected.has(gid))',
    replace: 'gids',
    by: { file: 'test/server/http/routes/kv-list.test.ts', test: 'while another group is silent' },
  },
]
