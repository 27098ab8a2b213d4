// Planted bugs of the import into a keyspace, and of its restore.

import type { Mutant } from './mutant.ts'

const CORE = 'test/server/shardkv/keyspaces/load.test.ts'
const KEYSPACES = 'server/shardkv/keyspaces'
/** The first seed of the kind `loads`: see test/simulation/keyspaces/run-seed.ts. */
const LOADS = { simulation: '--keyspaces --quiet --from 10 --seeds 1' }

export const KEYSPACE_LOAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'half-loaded-keyspace-is-read',
    file: `${KEYSPACES}/batch.ts`,
    find: "if (refusal !== null) return refusal\n  if (call.type === 'txn')",
    replace: "if (call.type === 'txn')",
    by: { file: CORE, test: 'clients are refused until the load ends' },
  },
  {
    name: 'loaded-keys-are-watched',
    file: `${KEYSPACES}/history.ts`,
    find: 'header.load !== null && start.revision <= revision',
    replace: 'false',
    by: { file: CORE, test: 'a watcher gets no loaded key' },
  },
  {
    name: 'load-ends-below-its-keys',
    file: `${KEYSPACES}/load.ts`,
    find: 'load.highest = Math.max(load.highest, modRevision)',
    replace: '',
    by: { file: CORE, test: 'loaded keys keep their revisions' },
  },
  {
    name: 'loaded-key-looks-new',
    file: `${KEYSPACES}/load.ts`,
    find: 'header.loaded = { purpose, revision: header.revision }',
    replace: '',
    by: { file: CORE, test: "a key's past tells the loaded change" },
  },
  {
    name: 'any-loader-writes',
    file: `${KEYSPACES}/load.ts`,
    find: 'load?.loader !== call.loader',
    replace: 'load === null',
    by: { file: CORE, test: 'a second loader takes over' },
  },
  {
    name: 'loader-outlasts-recovery',
    file: `${KEYSPACES}/header.ts`,
    find: 'if (header.load !== null) header.load.loader = 0',
    replace: '',
    by: { file: CORE, test: 'a recovery, which may have lost loaded keys' },
  },
  {
    name: 'loaded-lease-without-ttl',
    file: `${KEYSPACES}/leases.ts`,
    find: 'lease.dueAt === UNSTARTED',
    replace: 'false',
    by: { file: CORE, test: 'no lease expires during a load' },
  },
  {
    name: 'import-replaces-keys',
    file: `${KEYSPACES}/load.ts`,
    find: 'keys + leases === 0',
    replace: 'leases === 0',
    by: { file: CORE, test: 'a load that does not replace' },
  },
  {
    name: 'wiped-keys-leave-no-history',
    file: `${KEYSPACES}/wipe.ts`,
    find: 'if (isLiveKey)',
    replace: 'if (false)',
    by: { file: CORE, test: 'key history gets each key' },
  },
  {
    name: 'restore-ends-live-leases',
    file: `${KEYSPACES}/load.ts`,
    find: 'rules.loadsKeepLeases ? header.leases : 0',
    replace: '0',
    by: LOADS,
  },
  {
    name: 'restore-overwrites-leased-keys',
    file: 'ops/procedures/keyspaces/differences.ts',
    find: 'present !== null && present.lease !== 0n',
    replace: 'false',
    by: LOADS,
  },
  {
    name: 'restore-revives-released-lock',
    file: 'ops/procedures/keyspaces/differences.ts',
    find: 'entry === null || entry.lease === 0n',
    replace: 'true',
    by: LOADS,
  },
  {
    name: 'restore-refuses-renewals',
    file: `${KEYSPACES}/batch.ts`,
    find: "call.type === 'renew' && servesRenewals(view)",
    replace: 'false',
    by: LOADS,
  },
  {
    name: 'import-overlooks-slow-renewals',
    file: 'ops/procedures/keyspaces/etcd-import.ts',
    find: 'Math.min(500 * seconds, leaseWaitMs)',
    replace: '0',
    by: LOADS,
  },
  {
    name: 'loaded-key-takes-kept-position',
    file: `${KEYSPACES}/wipe.ts`,
    find: 'load.sub = Math.max(load.sub, index.position.sub + 1)',
    replace: '',
    by: { file: CORE, test: 'a load keeps the leases and their keys' },
  },
  {
    name: 'kept-lease-looks-loaded',
    file: `${KEYSPACES}/wipe.ts`,
    find: '?.dueAt === UNSTARTED',
    replace: '?.dueAt === -1',
    by: { file: CORE, test: 'a loaded lease is not renewed' },
  },
  {
    name: 'version-6-keeps-leases',
    file: `${KEYSPACES}/load.ts`,
    find: 'rules.loadsKeepLeases ? header.leases : 0',
    replace: 'header.leases',
    by: { file: CORE, test: 'at cluster version 6 a load' },
  },
]
