// Planted bugs in the failover of etcd's clients: each way to refuse a write that may have run, and
// each way to take a slow group for a lost one.

import type { Mutant } from './mutant.ts'

const CLIENT = 'server/client/keyspaces'

function by(test: string): Mutant['by'] {
  return { file: 'test/server/etcd/failover.test.ts', test }
}

export const FAILOVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'failover-refuses-write-in-flight',
    file: `${CLIENT}/keyspace-client.ts`,
    find: "    if (lane.kind === 'write') return\n",
    replace: '',
    by: by('a write that may have run waits'),
  },
  {
    name: 'failover-refuses-rest-of-write',
    file: 'server/etcd/failover.ts',
    find: '  if (writes.begun > writes.refused) return ERRORS.timeout\n',
    replace: '',
    by: by('a call that has written'),
  },
  {
    name: 'failover-during-move',
    file: `${CLIENT}/link.ts`,
    find: "new Set(['no-leader', 'no-group'])",
    replace: "new Set(['no-leader', 'no-group', 'shard-moving'])",
    by: by('a move and a slow leader'),
  },
]
