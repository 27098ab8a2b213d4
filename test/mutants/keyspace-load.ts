// Planted bugs of the import into a keyspace, and of its restore.

import type { Mutant } from './mutant.ts'

const CORE = 'test/server/shardkv/keyspaces/load.test.ts'
const KEYSPACES = 'server/shardkv/keyspaces'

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
    file: `${KEYSPACES}/sweep.ts`,
    find: 'if (isLiveKey)',
    replace: 'if (false)',
    by: { file: CORE, test: 'key history gets each key' },
  },
]
