// Planted bugs of the cluster's identity, and of the guards that keep a good backup from being lost.

import type { Mutant } from './mutant.ts'

const CORE = 'test/server/shardmaster/identity.test.ts'
const GUARDS = 'test/ops/backup/guards.test.ts'
const CLOCK = 'test/ops/backup/cluster-clock.test.ts'

export const IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: 'identity-not-inherited',
    file: 'server/shardmaster/decode.ts',
    find: 'json.identity !== undefined &&',
    replace: 'json.identity === null &&',
    by: { file: CORE, test: 'created again' },
  },
  {
    name: 'identity-stored-early',
    file: 'server/shardkv/config/tracker.ts',
    find: 'next.identity !== undefined && !rules.hasIdentity',
    replace: 'false',
    by: { file: CORE, test: 'stores no identity' },
  },
  {
    name: 'identity-blocks-lagging-group',
    file: 'server/shardmaster/change-gate.ts',
    find: "!upgrade.isEverywhere('hasIdentity', context)",
    replace: '!context.rules.current.hasIdentity',
    by: { file: CORE, test: 'lags in the upgrade' },
  },
  {
    name: 'identity-blocks-new-group',
    file: 'server/shardkv/config/tracker.ts',
    find: 'cannotStoreIdentity(context) ? belowVersion4(next) : next',
    replace: 'next',
    by: {
      file: 'test/cluster/course/shardkv.test.ts',
      test: 'before it learns the cluster version',
    },
  },
  {
    name: 'identity-not-in-cursor',
    file: 'server/http/watch/cursor.ts',
    find: 'identity?.bornAt ? identity.id : name',
    replace: 'name',
    by: { file: CORE, test: 'created again' },
  },
  {
    name: 'backup-goes-by-name',
    file: 'ops/backup/origin.ts',
    find: 'origin.identity.id === cluster.identity?.id',
    replace: 'origin.cluster === cluster.cluster',
    by: { file: GUARDS, test: 'earlier cluster is kept' },
  },
  {
    name: 'backup-predates-birth',
    file: 'ops/backup/origin.ts',
    find: 'at >= (cluster.identity?.bornAt ?? 0)',
    replace: 'true',
    by: { file: GUARDS, test: "before the cluster's birth" },
  },
  {
    name: 'backup-replaced-by-empty',
    file: 'ops/backup/replacement.ts',
    find: 'puts === 0 && cut?.puts !== 0',
    replace: 'false',
    by: { file: GUARDS, test: 'kept from an empty one' },
  },
  {
    name: 'backup-prunes-other-cluster',
    file: 'ops/backup/pruning.ts',
    find: 'isBackupOf({ origin, at }, own)',
    replace: 'true',
    by: { file: GUARDS, test: "an earlier cluster's chain" },
  },
  {
    name: 'backup-pruned-for-empty',
    file: 'ops/backup/pruning.ts',
    find: '(await hasKeys(oldestNeeded)) === true',
    replace: 'true',
    by: { file: GUARDS, test: 'only an empty one follows' },
  },
  {
    name: 'restore-guesses-cluster',
    file: 'ops/backup/lineage.ts',
    find: 'other === latest || ancestors.has(other)',
    replace: 'true',
    by: { file: GUARDS, test: 'does not guess' },
  },
  {
    name: 'restore-takes-empty-cluster',
    file: 'ops/backup/lineage.ts',
    find: 'filled.length > 0 ? filled : begun',
    replace: 'begun.slice(-1)',
    by: { file: GUARDS, test: 'never had a key' },
  },
  {
    name: 'restore-takes-emptied-chain',
    file: 'ops/backup/snapshot.ts',
    find: 'filledShards.delete(record.shard)',
    replace: '',
    by: { file: GUARDS, test: 'continued with an empty cluster' },
  },
  {
    name: 'restore-revives-token',
    file: 'ops/backup/lineage.ts',
    find: '[chosen, ...successors]',
    replace: '[chosen]',
    by: { file: GUARDS, test: 'comes with the revocations' },
  },
  {
    name: 'restore-revokes-by-name',
    file: 'ops/restore/tokens.ts',
    find: 'entries.map(byHashOnly)',
    replace: 'entries',
    by: { file: GUARDS, test: 'blocks its hash' },
  },
  {
    name: 'backup-trusts-local-clock',
    file: 'ops/backup/cluster-clock.ts',
    find: '2 * agreeing.length >= samples.length',
    replace: 'true',
    by: { file: CLOCK, test: 'median node' },
  },
  {
    name: 'backup-pruned-for-damaged',
    file: 'ops/backup/pruning.ts',
    find: ' || !(await isRestorable(oldestNeeded, pruning))',
    replace: '',
    by: { file: GUARDS, test: 'while its successor is damaged' },
  },
  {
    name: 'backup-prunes-live-chain',
    file: 'ops/backup/pruning.ts',
    find: 'if (await isBeingWritten(chain)) continue',
    replace: '',
    by: { file: GUARDS, test: 'another process is writing it' },
  },
]
