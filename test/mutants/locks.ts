// Planted bugs in locks: their queue, their cleanup and their lease.

import type { Mutant } from './mutant.ts'

const file = 'test/server/client/lock.test.ts'

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'lock-dead-waiter-passes-turn',
    file: 'server/client/lock-waiter.ts',
    find: '!event.isExpired && ',
    replace: '',
    by: { file, test: 'when a waiter gives up' },
  },
  {
    name: 'lock-waits-for-who-is-gone',
    file: 'server/client/lock-waiter.ts',
    find: "if (event.type === 'reset') value = null",
    replace: '',
    by: { file, test: 'a release that a watch missed' },
  },
  {
    name: 'lock-newcomer-jumps-queue',
    file: 'server/client/lock-waiter.ts',
    find: 'last === null ? await',
    replace: 'last !== undefined ? await',
    by: { file, test: 'a newcomer does not take' },
  },
  {
    name: 'lock-waiter-inherits-turn',
    file: 'server/client/lock-waiter.ts',
    find: ' && value !== CANCELLED',
    replace: '',
    by: { file, test: 'when a waiter gives up' },
  },
  {
    name: 'lock-aborted-key-stays',
    file: 'server/client/lock-waiter.ts',
    find: 'await deleteKey(this.store, leased, { ...this.persistently, timeoutMs })',
    replace: '',
    by: { file, test: 'a call that is aborted during a write' },
  },
  {
    name: 'lock-pending-write-denied',
    file: 'server/client/lock.ts',
    find: 'waiter.written.size > 0',
    replace: 'false',
    by: { file, test: 'a write without a response' },
  },
  {
    name: 'lock-ignores-suspend',
    file: 'server/client/lock-lease.ts',
    find: 'Date.now() - wall',
    replace: '0',
    by: { file, test: 'a holder that was blocked' },
  },
]
