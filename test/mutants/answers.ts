// Planted bugs that make a response untrue.

import type { Mutant } from './mutant.ts'

const EXACT = 'test/server/shardkv/kv/exact-replies.test.ts'
const CALLS = 'test/server/client/every-call.test.ts'

export const ANSWER_MUTANTS: readonly Mutant[] = [
  {
    name: 'add-rounds',
    file: 'server/shardkv/kv/write.ts',
    find: 'rules.addsExactly &&',
    replace: 'rules.addsExactly && false &&',
    by: { file: EXACT, test: 'exact or refused' },
  },
  {
    name: 'add-rounds-in-a-transaction',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'rules.addsExactly &&',
    replace: 'rules.addsExactly && false &&',
    by: { file: EXACT, test: 'exact or refused' },
  },
  {
    name: 'exact-add-at-version-3',
    file: 'server/shardkv/kv/write.ts',
    find: 'rules.addsExactly &&',
    replace: 'rules.keysExpire &&',
    by: { file: EXACT, test: 'rounds as it was released' },
  },
  {
    name: 'replay-marked-for-old-peers',
    file: 'server/shardkv/wire/reply.ts',
    find: 'return marksReplays ?',
    replace: 'return true ?',
    by: { file: EXACT, test: 'marked as replayed' },
  },
  {
    name: 'lost-shard-not-reported',
    file: 'server/shardkv/kv/list.ts',
    find: 'lost.length > 0 &&',
    replace: 'false &&',
    by: {
      file: 'test/server/shardkv/recovery/reconcile.test.ts',
      test: 'a list names a lost shard',
    },
  },
  {
    name: 'lost-shard-listed-as-empty',
    file: 'server/http/routes/key-pages.ts',
    find: 'lost.length === 0 || skipsLost',
    replace: 'true',
    by: { file: 'test/server/http/routes/kv-list.test.ts', test: 'a lost shard fails' },
  },
  {
    name: 'outage-blamed-on-groups',
    file: 'server/client/router.ts',
    find: 'if (this.config !== null) return noGroup(',
    replace: 'if (true) return noGroup(',
    by: { file: CALLS, test: 'at its deadline' },
  },
  {
    name: 'aborted-watch-goes-on',
    file: 'server/client/watch-keys.ts',
    find: 'if (watch.failover.isOver) return',
    replace: '',
    by: { file: CALLS, test: 'no more events' },
  },
  {
    name: 'unvalidated-error-thrown',
    file: 'server/client/atomic.ts',
    find: 'throw unvalidated(failed, error)',
    replace: 'throw error',
    by: { file: 'test/server/client/transact-throws.test.ts', test: 'cannot be validated' },
  },
]
