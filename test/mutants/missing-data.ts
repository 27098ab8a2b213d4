// Planted bugs of missing data: a group's, and the shardmasters'.

import type { Mutant } from './mutant.ts'

const LIVES = 'server/shardmaster/incarnations.ts'
const there = (test: string) => ({ file: 'test/server/shardmaster/incarnations.test.ts', test })

const alone = (test: string) => ({ file: 'test/server/paxos/forced-recovery.test.ts', test })

export const LIFE_MUTANTS: readonly Mutant[] = [
  {
    name: 'lives-any-group-with-the-gid',
    file: LIVES,
    find: "return before !== '' && !isSurvivor",
    replace: 'return false',
    by: there('a group that comes back without its data'),
  },
  {
    name: 'lives-before-it-has-said-who-it-is',
    file: LIVES,
    find: "if (life === undefined) return before !== '' && after < (before === UNKNOWN_INCARNATION ? 1 : 0)",
    replace: 'if (life === undefined) return before !== before && after < 0',
    by: there('a group that comes back without its data'),
  },
  {
    name: 'lives-the-last-one-counts',
    file: LIVES,
    find: 'if (readIncarnation(transaction, gid).id !== before) return',
    replace: '',
    by: there('that report at once'),
  },
  {
    name: 'lives-kept-over-a-join',
    file: 'server/shardmaster/state.ts',
    find: "if (config.cause.op === 'join') forgetIncarnation(transaction, config.cause.gid)",
    replace: '',
    by: there('a group that has left may join again'),
  },
  {
    name: 'lives-empty-by-mistake',
    file: 'server/shardkv/config/tracker.ts',
    find: "message.data === 'lost' || !isPresent(config, this.state.gid)",
    replace: 'isPresent(config, this.state.gid) || this.known < 0',
    by: {
      file: 'test/server/shardkv/config/missing-data.test.ts',
      test: 'lost serves its first',
    },
  },
  {
    name: 'lives-another-history-begins',
    file: 'server/shardmaster/witnesses.ts',
    find: 'this.ahead.set(gid, { after, at, since: now.micros })',
    replace: '',
    by: there('shardmasters that lack what a group knows'),
  },
  {
    name: 'old-copy-votes',
    file: 'server/network/rollback-detection.ts',
    find: 'if (isSameIncarnation && count <= known.count) return false',
    replace: '',
    by: {
      file: 'test/server/network/rollback-detection.test.ts',
      test: 'that a peer already knows',
    },
  },
  {
    name: 'old-copy-by-its-own-word',
    file: 'server/network/channel.ts',
    find: 'if (dialled.refused?.status === ROLLED_BACK_STATUS) context.onRolledBack()',
    replace: '',
    by: {
      file: 'test/server/network/rollback-detection.test.ts',
      test: 'is rejected, and told why',
    },
  },
  {
    name: 'alone-without-what-it-accepted',
    file: 'server/paxos/undecided-tail.ts',
    find: 'const last = lastUsable(log)',
    replace: 'const last = decided',
    by: alone('has all that it accepted'),
  },
  {
    name: 'alone-under-the-former-name',
    file: 'server/paxos/forced-recovery.ts',
    find: 'const id = ticket?.formation ?? nextLogId(initialMembership.id, self.incarnation)',
    replace: 'const { id } = initialMembership',
    by: alone('with the old log'),
  },
]
