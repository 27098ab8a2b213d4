// Planted bugs in the snapshots of keyspaces, and in the reading of etcd's files.

import { type Mutant, tableOf } from './mutant.ts'

const PAGES = 'server/shardkv/keyspaces/snapshot.ts'
const HISTORY = 'server/shardkv/keyspaces/history.ts'
const UPKEEP = 'server/shardkv/keyspaces/upkeep.ts'
const FRONT = 'server/etcd/snapshot/snapshot.ts'
const READER = 'ops/procedures/keyspaces/bolt-reader.ts'

const caughtIn = tableOf('etcd-file', 'test/')

export const ETCD_FILE_MUTANTS: readonly Mutant[] = [
  ...caughtIn('server/shardkv/keyspaces/snapshot', [
    ['has-history', 'equals a range', PAGES, 'isSamePosition(position, last)', 'true'],
    [
      'lacks-deletions',
      'equals a range',
      PAGES,
      '= position.revision === revision',
      '= position.revision === revision && change.version > 0',
    ],
    [
      'ignores-tombstones',
      'equals a range',
      HISTORY,
      'index && deletionOf(rows.tombstones, key, index)',
      'null',
    ],
    ['ignores-sweep', 'gives way', PAGES, 'revision, header.sweptTo)', 'revision, 0)'],
    ['never-holds', 'outlasts a compaction', UPKEEP, 'holds.endFor(sweepTo)', '0'],
    ['holds-when-full', 'gives way', UPKEEP, ' || isNearlyFull(header)', ''],
    ['drops-ended-lease', 'a lease that ends', FRONT, 'leases.set(lease, SECONDS_MIN)', 'void 0'],
  ]),
  ...caughtIn('ops/procedures/keyspaces/saved-etcd', [
    ['follows-cycles', 'shares its pages', READER, 'walk.pagesLeft -= count', ''],
    [
      'unverified',
      'fuzzer',
      'ops/procedures/keyspaces/saved-etcd.ts',
      'rest === 0) return',
      'rest >= 0) return',
    ],
  ]),
  ...caughtIn('server/etcd/tenants', [
    [
      'restricted-token-saves',
      'needs the right',
      'server/etcd/snapshot/method.ts',
      'EVERYTHING) === false',
      'EVERYTHING) === null',
    ],
  ]),
]
