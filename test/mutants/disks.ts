// Planted bugs of full disks, defragmentation and rollback detection.

import type { Mutant } from './mutant.ts'

const FULL = 'test/server/shardkv/full-disks.test.ts'
const DISK = 'test/server/runtime/disk.test.ts'
const ABORT = 'test/server/runtime/abort.test.ts'

export const DISK_MUTANTS: readonly Mutant[] = [
  {
    name: 'abort-flushes-store',
    file: 'server/runtime/storage.ts',
    find: 'store.halt()',
    replace: '',
    by: { file: ABORT, test: 'an abort writes nothing' },
  },
  {
    name: 'abort-unlocks-first',
    file: 'server/runtime/node-run.ts',
    find: 'this.releases.splice(0).reverse()',
    replace: 'this.releases.splice(0)',
    by: { file: ABORT, test: 'an abort silences at once' },
  },
  {
    name: 'disk-refuses-write-in-flight',
    file: 'server/shardkv/requests.ts',
    find: "if (context.space === 'draining') return 'overloaded'",
    replace: '',
    by: { file: FULL, test: 'a retry of an admitted write' },
  },
  {
    name: 'disk-refuses-committed-transaction',
    file: 'server/shardkv/atomic/transactions.ts',
    find: "if (result.type === 'refused' && result.reply.type === 'diskFull') {",
    replace: 'if (false) {',
    by: { file: FULL, test: 'a transaction aborts' },
  },
  {
    name: 'disk-takes-shards-when-full',
    file: 'server/shardkv/machine.ts',
    find: 'if (!admitsMessage(message, this.state, context)) return',
    replace: '',
    by: { file: FULL, test: 'shards leave a full group' },
  },
  {
    name: 'disk-counts-space-of-dead-replica',
    file: 'server/replica/disk-space.ts',
    find: 'return reachable.length <',
    replace: 'return withSpace.length <',
    by: { file: FULL, test: 'reachable voters with space' },
  },
  {
    name: 'disk-defrag-drops-concurrent-changes',
    file: 'server/storage/lmdb/lmdb-store.ts',
    find: 'layers.active = this.current.active',
    replace: '',
    by: { file: 'test/server/storage/lmdb/defragment.test.ts', test: 'the file shrinks' },
  },
  {
    name: 'disk-rollback-unnoticed',
    file: 'server/network/vote-history.ts',
    find: '? records < known.records',
    replace: '? false',
    by: { file: DISK, test: 'a snapshot of a running replica' },
  },
  {
    name: 'disk-restart-taken-for-rollback',
    file: 'server/network/vote-history.ts',
    find: '? records < known.records',
    replace: '? records <= known.records',
    by: { file: DISK, test: 'raise no alarm' },
  },
]
