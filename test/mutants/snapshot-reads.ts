// Planted bugs in reads at one instant.

import type { Mutant } from './mutant.ts'

const READER = 'test/server/shardkv/snapshot/reader.test.ts'
const API = 'test/server/http/routes/snapshot-reads.test.ts'

export const SNAPSHOT_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'snapshot-read-torn',
    file: 'server/shardkv/snapshot/reader.ts',
    find: 'copies.length === 1 ||',
    replace: 'true ||',
    by: { file: READER, test: 'between the reports' },
  },
  {
    name: 'snapshot-read-ignores-coordinators',
    file: 'server/shardkv/snapshot/reader.ts',
    find: '[...this.query.shards, ...coordinators]',
    replace: 'this.query.shards',
    by: { file: READER, test: 'an unfinished commit' },
  },
  {
    name: 'snapshot-read-ignores-stored-commits',
    file: 'server/shardkv/snapshot/views.ts',
    find: ': this.unfinishedCommits(context)',
    replace: ': []',
    by: { file: READER, test: 'an unfinished commit' },
  },
  {
    name: 'snapshot-read-ignores-new-commits',
    file: 'server/shardkv/machine.ts',
    find: 'this.views.onTask(task, result)',
    replace: '',
    by: { file: READER, test: 'a commit during' },
  },
  {
    name: 'snapshot-read-ignores-expiry',
    file: 'server/shardkv/snapshot/views.ts',
    find: 'if (!view.keys.has(key))',
    replace: 'if (isExpired || !view.keys.has(key))',
    by: { file: READER, test: 'creation, deletion or expiry' },
  },
  {
    name: 'snapshot-read-ignores-moves',
    file: 'server/shardkv/state.ts',
    find: 'this.servedChanges += 1',
    replace: 'this.servedChanges += 0',
    by: { file: READER, test: 'a shard that moves' },
  },
  {
    name: 'snapshot-read-continues-lost-view',
    file: 'server/shardkv/snapshot/views.ts',
    find: ' && after.slot >= view.slot',
    replace: '',
    by: { file: READER, test: 'a new leader' },
  },
  {
    name: 'snapshot-read-unconfirmed',
    file: 'server/shardkv/snapshot/views.ts',
    find: "if (request.step.op === 'close')",
    replace: 'if (request.step.op)',
    by: { file: READER, test: 'a new leader' },
  },
  {
    name: 'snapshot-read-starved-by-commits',
    file: 'server/shardkv/atomic/transactions.ts',
    find: 'this.pauses.isIdle ||',
    replace: 'true ||',
    by: { file: READER, test: '200 accounts' },
  },
  {
    name: 'snapshot-read-starved-by-puts',
    file: 'server/shardkv/requests.ts',
    find: 'if (pauses.isIdle)',
    replace: 'if (pauses)',
    by: { file: READER, test: 'ceaseless puts' },
  },
  {
    name: 'snapshot-read-starved-by-expiry',
    file: 'server/shardkv/snapshot/views.ts',
    find: 'view.hasExpired ||= isExpired',
    replace: '',
    by: { file: READER, test: 'ceaseless expiry' },
  },
  {
    name: 'snapshot-read-starved-by-overflow',
    file: 'server/shardkv/snapshot/reader.ts',
    find: 'this.restarts += 1',
    replace: 'this.restarts += 0',
    by: { file: READER, test: 'overflow a view' },
  },
  {
    name: 'snapshot-read-pauses-other-keys',
    file: 'server/shardkv/snapshot/write-pauses.ts',
    find: ' && keys.has(one.key)',
    replace: '',
    by: { file: READER, test: 'ceaseless puts' },
  },
  {
    name: 'snapshot-read-pause-never-ends',
    file: 'server/shardkv/snapshot/write-pauses.ts',
    find: 'pauseMs * 1000',
    replace: 'pauseMs * 1e6',
    by: { file: READER, test: 'overlapping readers' },
  },
  {
    name: 'snapshot-read-trusted-beyond-its-keys',
    file: 'server/client/atomic.ts',
    find: 'checks.every(({ key }) => prefetched',
    replace: 'checks.some(({ key }) => prefetched',
    by: { file: API, test: 'beyond its snapshot' },
  },
]
