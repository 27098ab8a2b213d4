// Planted bugs that let the wrong process take a replica's seat.

import type { Mutant } from './mutant.ts'

const PROMOTION = 'server/paxos/promotion.ts'
const BOOTSTRAP = 'server/paxos/bootstrap.ts'
const promoted = (test: string) => ({ file: 'test/server/paxos/seats.test.ts', test })
const configured = (test: string) => ({ file: 'test/server/shardmaster/seats.test.ts', test })
const connected = (test: string) => ({
  file: 'test/server/network/duplicate-processes.test.ts',
  test,
})

export const SEAT_MUTANTS: readonly Mutant[] = [
  {
    name: 'seat-taken-by-any-replacement',
    file: PROMOTION,
    find: 'learner === undefined || !hasSeat(state, replica, learner)',
    replace: 'learner === undefined',
    by: promoted('does not get its vote back'),
  },
  {
    name: 'seat-taken-by-any-addition',
    file: PROMOTION,
    find: '&& hasSeat(state, replica, learner)',
    replace: '',
    by: promoted('a learner '),
  },
  {
    name: 'seat-learner-bootstraps',
    file: BOOTSTRAP,
    find: 'state.isLearner || ',
    replace: '',
    by: promoted('bootstrap no second group'),
  },
  {
    name: 'seat-learner-counts-for-bootstrap',
    file: BOOTSTRAP,
    find: 'if (message.isLearner === true) return',
    replace: '',
    by: promoted('bootstrap no second group'),
  },
  {
    name: 'seat-kept-at-another-address',
    file: 'server/shardmaster/seats.ts',
    find: 'places[replica] === urls[replica]',
    replace: 'true',
    by: configured('keeps those of unchanged URLs'),
  },
  {
    name: 'seat-stored-below-version-4',
    file: 'server/shardkv/config/tracker.ts',
    find: 'if (next.seats !== undefined && rules.machinesMax === 0) return false',
    replace: '',
    by: configured('waits for that version'),
  },
  {
    name: 'seat-connection-taken-by-stray',
    file: 'server/network/starts.ts',
    find: "if (answer === 'there') done('occupied')",
    replace: "if (false) done('occupied')",
    by: connected('does not displace'),
  },
  {
    name: 'seat-connection-kept-at-former-address',
    file: 'server/network/starts.ts',
    find: 'known.reachedAt !== url',
    replace: 'known.reachedAt === null',
    by: connected('once the address of the replica has changed'),
  },
  {
    name: 'seat-claimed-by-replaced-directory',
    file: 'server/runtime/discovery/join.ts',
    find: 'formerUrl: isReplaced ? null : other',
    replace: 'formerUrl: other',
    by: { file: 'test/server/runtime/discovery.test.ts', test: 'does not claim the seat again' },
  },
]
