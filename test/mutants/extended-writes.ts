// Planted bugs in counters with a TTL, puts that keep it, and results of transactions.

import type { Mutant } from './mutant.ts'

const by = (test: string) => ({ file: 'test/server/shardkv/kv/extended-writes.test.ts', test })

export const EXTENDED_WRITE_MUTANTS: readonly Mutant[] = [
  {
    name: 'counter-ttl-slides',
    file: 'server/shardkv/kv/value.ts',
    find: 'kept > 0 ? kept : dueAt',
    replace: 'dueAt > 0 ? dueAt : kept',
    by: by('later adds do not extend'),
  },
  {
    name: 'transaction-touches-absent-key',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'isTouch(item) && current === null',
    replace: 'false',
    by: by('touches an absent key'),
  },
  {
    name: 'touch-at-lagging-participant',
    file: 'server/shardkv/atomic/task-runner.ts',
    find: '!rules.current.touchesInTransactions &&',
    replace: 'false &&',
    by: by('logs a touch'),
  },
  {
    name: 'keep-ttl-skips-lookup',
    file: 'server/shardkv/kv/write.ts',
    find: 'if (keepsTtl) return false',
    replace: '',
    by: by('a shard so large'),
  },
  {
    name: 'keep-ttl-not-in-fingerprint',
    file: 'server/shardkv/kv/operation.ts',
    find: "fnv1a('keep ', plain)",
    replace: 'plain',
    by: by('differs only in keepTtl'),
  },
  {
    name: 'keep-ttl-at-version-2',
    file: 'server/shardkv/kv/operation.ts',
    find: '? rules.extendsWrites',
    replace: '? rules.keysExpire',
    by: by('cluster version 2 refuses'),
  },
  {
    name: 'results-not-stored-by-participant',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'committed(results, slot), applying)',
    replace: 'committed([], slot), applying)',
    by: by('a retry returns the first results'),
  },
  {
    name: 'results-timeout-aborts',
    file: 'server/shardkv/atomic/result-collector.ts',
    find: "this.end(collection, { type: 'unknown' }",
    replace: "this.end(collection, { type: 'givenUp', slot: 0 }",
    by: by('cannot be collected'),
  },
  {
    name: 'results-at-lagging-participant',
    file: 'server/shardkv/atomic/task-runner.ts',
    find: '!rules.current.extendsWrites &&',
    replace: 'false &&',
    by: by('a participant still at'),
  },
  {
    name: 'old-peer-reached-through-move',
    file: 'server/shardkv/requests.ts',
    find: "refusal.type !== 'olderRules'",
    replace: 'true',
    by: by('does not follow its moving shard'),
  },
  {
    name: 'old-peer-sent-new-options',
    file: 'server/shardkv/wire/calls.ts',
    find: 'version >= 3',
    replace: 'version >= 2',
    by: { file: 'test/server/network/wire.test.ts', test: 'options of cluster version 3' },
  },
  {
    name: 'deposed-coordinator-denies-effect',
    file: 'server/shardkv/atomic/transactions.ts',
    find: 'transaction.mayCommit = true',
    replace: '',
    by: {
      file: 'test/server/shardkv/atomic/deposed-coordinator.test.ts',
      test: 'once the decision is proposed',
    },
  },
  {
    name: 'counter-ttl-slides-in-simulation',
    file: 'server/shardkv/kv/value.ts',
    find: 'kept > 0 ? kept : dueAt',
    replace: 'dueAt > 0 ? dueAt : kept',
    by: { simulation: '--from 35 --seeds 1' },
  },
]
