// Planted bugs in what follows when an older directory comes back.

import type { Mutant } from './mutant.ts'

const file = 'test/server/shardmaster/rollback.test.ts'
const SAVER = 'test/server/runtime/kept-copy-saver.test.ts'
const VOLUMES = 'test/server/runtime/older-volumes.test.ts'
const ROLLBACK = 'server/shardmaster/recovery/rollback.ts'
const REPORTER = 'server/runtime/disk/loss-reporter.ts'

export const ROLLBACK_MUTANTS: readonly Mutant[] = [
  {
    name: 'rollback-keeps-the-epoch',
    file: ROLLBACK,
    find: 'at, epoch, cause }',
    replace: 'at, cause }',
    by: { file, test: 'versions and revisions jump' },
  },
  {
    name: 'rollback-recorded-for-each-witness',
    file: ROLLBACK,
    find: 'if (isRecorded(transaction, loss)) return null',
    replace: '',
    by: { file, test: 'two witnesses' },
  },
  {
    name: 'rollback-recorded-after-a-recovery',
    file: ROLLBACK,
    find: 'isSupersededBy(loss.formation, readIncarnation(store, loss.gid).id)',
    replace: 'false',
    by: { file, test: 'a forced recovery has raised' },
  },
  {
    name: 'rollback-recorded-in-a-history-that-is-behind',
    file: ROLLBACK,
    find: ' && mayChange()',
    replace: '',
    by: { file, test: 'a history that is behind' },
  },
  {
    name: 'rollback-taken-for-an-earlier-one',
    file: REPORTER,
    find: '{ replica, incarnation, start }: Rollback, witness: string): void {',
    replace: '{ replica, incarnation }: Rollback, witness: string, start = {}): void {',
    by: { file, test: 'a second time' },
  },
  {
    name: 'rollback-forgotten-with-the-quarantined-data',
    file: REPORTER,
    find: 'this.add(rollback, this.options.status().incarnation)',
    replace: '',
    by: { file, test: 'is removed before' },
  },
  {
    name: 'rollback-logged-at-version-6',
    file: 'server/shardkv/config/members-config.ts',
    find: "recordsRollbacks || cause.op !== 'rollback'",
    replace: 'true',
    by: { file, test: 'a group below cluster version 7' },
  },
  {
    name: 'kept-copy-deleted-unsaved',
    file: 'server/shardkv/config/tracker.ts',
    find: 'this.keptCopies?.holdsBack(next, skipped)',
    replace: 'false',
    by: { file: SAVER, test: 'only once its kept copy is saved' },
  },
  {
    name: 'kept-copy-taken-for-an-earlier-one',
    file: 'server/shardkv/handoff/kept-copies.ts',
    find: 'this.saved.get(shard) !== config',
    replace: '!this.saved.has(shard)',
    by: { file: SAVER, test: 'only once its kept copy is saved' },
  },
  {
    name: 'rollback-unknown-to-a-replaced-witness',
    file: 'ops/machine/agent/last-witness.ts',
    find: 'responses.some(',
    replace: 'responses.every(',
    by: { file: VOLUMES, test: 'whose witness was replaced' },
  },
  {
    name: 'forced-recovery-outlasts-a-quarantine',
    file: 'server/node/identity.ts',
    find: '  RECOVERY_FILE,\n',
    replace: '',
    by: { file: VOLUMES, test: 'an unfinished forced recovery' },
  },
]
