// Planted bugs of restores and of reading backups.

import type { Mutant } from './mutant.ts'

const LOADER = 'server/shardkv/restore/loader.ts'
const WHOLE = 'test/ops/restore/whole-cluster.test.ts'
const LOST = 'test/ops/restore/lost-shards.test.ts'
const FORMAT = 'test/ops/backup/format.test.ts'

export const RESTORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'restore-serves-while-loading',
    file: 'server/shardkv/state.ts',
    find: 'isRestoring(this.config) || this.isDiscardingRestore',
    replace: 'this.isDiscardingRestore',
    by: { file: WHOLE, test: 'every kind of request' },
  },
  {
    name: 'restore-serves-while-discarding',
    file: 'server/shardkv/state.ts',
    find: 'isRestoring(this.config) || this.isDiscardingRestore',
    replace: 'isRestoring(this.config)',
    by: { file: WHOLE, test: 'abandoned restore' },
  },
  {
    name: 'restore-moves-abandoned-data',
    file: 'server/shardkv/config/tracker.ts',
    find: 'if (state.isDiscardingRestore) return false',
    replace: '',
    by: { file: WHOLE, test: 'abandoned restore' },
  },
  {
    name: 'restore-applies-late-write',
    file: 'server/shardkv/state.ts',
    find: "if (this.isRestoring) return { type: 'restoring' }",
    replace: '',
    by: { file: WHOLE, test: 'before the group closed' },
  },
  {
    name: 'restore-applies-late-transaction',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'if (this.dependencies.state.isRestoring) return ELSEWHERE',
    replace: '',
    by: { file: WHOLE, test: 'before the group closed' },
  },
  {
    name: 'restore-lets-shards-move',
    file: 'server/shardmaster/change.ts',
    find: 'movesShards && isRestoring(latest)',
    replace: 'false',
    by: { file: WHOLE, test: 'no shard moves' },
  },
  {
    name: 'restore-applies-batch-twice',
    file: LOADER,
    find: ' || after !== state.restored.of(since)',
    replace: '',
    by: { file: WHOLE, test: 'late duplicates' },
  },
  {
    name: 'restore-overwrites-client-keys',
    file: LOADER,
    find: 'this.isSettled() && this.isEmpty()',
    replace: 'true',
    by: { file: WHOLE, test: 'just before its group closed' },
  },
  {
    name: 'restore-restarts-ttls',
    file: LOADER,
    find: 'entry, batch.elapsedMs, place',
    replace: 'entry, 0, place',
    by: { file: WHOLE, test: 'counts against TTLs' },
  },
  {
    name: 'restore-loads-live-shard',
    file: LOADER,
    find: '({ isLost }) => isLost',
    replace: '() => true',
    by: { file: LOST, test: 'takes no batch' },
  },
  {
    name: 'restore-reissues-versions',
    file: 'server/shardmaster/restore.ts',
    find: 'Math.max(latest.epoch ?? 0, version)',
    replace: 'latest.epoch ?? 0',
    by: { file: WHOLE, test: 'versions are far above' },
  },
  {
    name: 'restore-finishes-unconfirmed',
    file: 'ops/restore/whole-cluster.ts',
    find: 'confirmed(target, since, loaded)',
    replace: 'target.query()',
    by: { file: WHOLE, test: 'has lost batches' },
  },
  {
    name: 'restore-skips-missing-file',
    file: 'ops/backup/snapshot.ts',
    find: 'header.previous === previous',
    replace: 'true',
    by: { file: FORMAT, test: 'a missing file' },
  },
  {
    name: 'restore-ignores-rescan',
    file: 'ops/backup/snapshot.ts',
    find: 'number < (rescans.get(record.shard) ?? 0)',
    replace: 'false',
    by: { file: FORMAT, test: 'gives the last cut' },
  },
]
