// Planted bugs of etcd's Lock and Election services.

import type { Mutant } from './mutant.ts'

const CONTENDER = 'server/etcd/concurrency/contender.ts'
const QUEUE = 'server/etcd/concurrency/queue.ts'
const file = 'test/cluster/etcd/locks.test.ts'

export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'release-wakes-every-waiter',
    file: QUEUE,
    find: 'isGone || this.first?.createRevision === createRevision',
    replace: 'true',
    by: { file, test: 'many waiters are served in order' },
  },
  {
    name: 'lock-looks-free-after-one-page',
    file: CONTENDER,
    find: 'all?.next === null &&',
    replace: 'all !== undefined &&',
    by: { file, test: 'behind more than a page of released keys' },
  },
  {
    name: 'expired-waiter-holds-the-lock',
    file: CONTENDER,
    find: '=== place.createRevision ? revision : null',
    replace: '=== place.createRevision ? revision : revision',
    by: { file, test: 'a waiter whose lease has ended' },
  },
  {
    name: 'unlock-hands-over-to-expired-waiter',
    file: 'server/etcd/concurrency/services.ts',
    find: 'if (response.succeeded) queue',
    replace: 'queue',
    by: { file, test: 'an Unlock hands over' },
  },
  {
    name: 'withdrawal-deletes-the-key-of-a-retry',
    file: CONTENDER,
    find: "compares: [hasRevision(key, 'mod', modRevision)]",
    replace: "compares: [hasRevision(key, 'create', createRevision)]",
    by: { file, test: 'a late withdrawal spares the key' },
  },
  {
    name: 'late-put-withdraws-the-holder',
    file: CONTENDER,
    find: 'if (modRevision !== createRevision) {',
    replace: 'if (false) {',
    by: { file, test: 'a put that arrives after its retry' },
  },
  {
    name: 'withdrawal-trusts-a-stale-queue',
    file: CONTENDER,
    find: 'compares: [isAhead]',
    replace: 'compares: []',
    by: { file, test: 'unless its key has become first' },
  },
]
