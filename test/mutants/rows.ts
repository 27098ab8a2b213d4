// Planted bugs in how the rows of keyspaces are hidden, backed up and restored.

import type { Mutant } from './mutant.ts'

const HIDDEN = 'test/server/http/routes/hidden-rows.test.ts'
const GUARDS = 'test/ops/procedures/backup/guards.test.ts'
const RESTORE = 'test/ops/procedures/restore/keyspaces.test.ts'

export const ROWS_MUTANTS: readonly Mutant[] = [
  {
    name: 'rows-listed',
    file: 'server/shardkv/layout.ts',
    find: 'isRow(to) ? ROW_MARK : to',
    replace: 'isRow(to) ? ROW_MARK.repeat(2) : to',
    by: { file: HIDDEN, test: 'have only native keys' },
  },
  {
    name: 'rows-watched-live',
    file: 'server/http/watch/listener-index.ts',
    find: '      if (isRow(key)) continue\n',
    replace: '',
    by: { file: HIDDEN, test: 'passes rows unseen' },
  },
  {
    name: 'rows-watched-on-resume',
    file: 'server/http/watch/subscription.ts',
    find: '    if (isRow(key)) return false\n',
    replace: '',
    by: { file: HIDDEN, test: 'passes rows unseen' },
  },
  {
    name: 'rows-leave-a-gap-in-history',
    file: 'server/shardkv/keyspaces/keyspaces.ts',
    find: '    rows.reportRest()\n',
    replace: '',
    by: { file: 'test/cluster/key-history.test.ts', test: 'leave no gap' },
  },
  {
    name: 'rows-joined-before-version-7',
    file: 'server/shardkv/keyspaces/rows.ts',
    find: ' || !this.target.applied.rules.joinsRowReports',
    replace: '',
    by: { file: 'test/server/shardkv/keyspaces/tombstones.test.ts', test: 'one record for each' },
  },
  {
    name: 'rows-joined-count-one-version',
    file: 'ops/archive/history/runs.ts',
    find: '  if (code >= AFTER_ROW) return 2\n',
    replace: '',
    by: { file: 'test/ops/archive/key-history.test.ts', test: 'accounts for both versions' },
  },
  {
    name: 'rows-restored-within-native-limits',
    file: 'server/shardkv/restore/batch.ts',
    find: 'limitsOf(key)',
    replace: "limitsOf('')",
    by: { file: RESTORE, test: 'keys of any bytes' },
  },
  {
    name: 'rows-restored-as-native-keys',
    file: 'ops/procedures/restore/differences.ts',
    find: '        if (isRow(key)) continue\n',
    replace: '',
    by: { file: RESTORE, test: 'keys of any bytes' },
  },
  {
    name: 'restore-deletes-live-keyspace',
    file: 'server/shardkv/restore/remains.ts',
    find: 'isNext &&',
    replace: 'false &&',
    by: { file: RESTORE, test: 'counts as empty once' },
  },
  {
    name: 'restore-keeps-old-catalog',
    file: 'server/shardkv/restore/loader.ts',
    find: "=== 'string') return false",
    replace: "=== 'string') return false\n    return true",
    by: { file: RESTORE, test: 'counts as empty once' },
  },
  {
    name: 'half-loaded-keyspace-replaces-backup',
    file: 'ops/procedures/backup/replacement.ts',
    find: "return state !== 'open'",
    replace: "return state === 'deleted'",
    by: { file: GUARDS, test: 'the same beside other keys' },
  },
  {
    name: 'catalog-counts-as-data',
    file: 'server/shardkv/inventory.ts',
    find: 'header === null || id === CATALOG_ID',
    replace: 'header === null',
    by: { file: GUARDS, test: 'that was the only one, and is deleted' },
  },
  {
    name: 'pruning-ignores-unfinished-restore',
    file: 'ops/procedures/backup/pruning.ts',
    find: 'cut?.holdings.restoringFrom ?? ',
    replace: '',
    by: { file: GUARDS, test: 'is interrupted beside other keys' },
  },
  {
    name: 'rows-counted-as-keys',
    file: 'server/shardkv/inventory.ts',
    find: 'shard.nativeKeys ?? shard.keys',
    replace: 'shard.keys',
    by: { file: 'test/server/shardkv/key-counts.test.ts', test: 'count without its history' },
  },
]
