// Planted bugs in parallel locking, reservations and the queue of waiting transactions.

import type { Mutant } from './mutant.ts'

const by = (test: string) => ({ file: 'test/server/shardkv/atomic/lock-queue.test.ts', test })
const wide = (test: string) => ({
  file: 'test/server/shardkv/atomic/wide-transactions.test.ts',
  test,
})
const PREPARE = 'server/shardkv/atomic/prepare.ts'
const QUEUE = 'server/shardkv/atomic/lock-queue.ts'
const TRANSACTIONS = 'server/shardkv/atomic/transactions.ts'

export const LOCK_QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'prepare-locks-shard-by-shard',
    file: PREPARE,
    find: 'queuesLocks ? this.width : 1',
    replace: 'queuesLocks ? 1 : 1',
    by: wide('200 keys commit'),
  },
  {
    name: 'prepare-reserves-at-version-2',
    file: PREPARE,
    find: 'context.rules.current.queuesLocks ? this.width : 1',
    replace: 'this.width',
    by: wide('at cluster version 2'),
  },
  {
    name: 'prepare-locks-below-a-conflict',
    file: PREPARE,
    find: "outcomes.indexOf('busy')",
    replace: '-1',
    by: by('that have each reserved'),
  },
  {
    name: 'prepare-reservations-kept-while-waiting',
    file: PREPARE,
    find: "'reserved' && index >= count",
    replace: "'reserved' && false",
    by: by('keeps higher shards'),
  },
  {
    name: 'prepare-waits-out-of-order',
    file: PREPARE,
    find: 'task === tasks.at(-1)',
    replace: 'true',
    by: by('loses a reserved key'),
  },
  {
    name: 'prepare-waits-with-inherited-locks',
    file: PREPARE,
    find: "outcomes.includes('held', count)",
    replace: 'false',
    by: by('inherits a lower lock'),
  },
  {
    name: 'prepare-decides-before-all-locks',
    file: PREPARE,
    find: 'else if (this.pending.size > 0) return',
    replace: '',
    by: by('nothing is decided until'),
  },
  {
    name: 'prepare-abort-leaves-locks',
    file: PREPARE,
    find: 'this.requested.add(task.shard)',
    replace: '',
    by: by('a failed check or a full disk'),
  },
  {
    name: 'prepare-abort-stays-queued',
    file: PREPARE,
    find: 'this.withdraw(task.shard, context)',
    replace: '',
    by: by('a failed check or a full disk'),
  },
  {
    name: 'prepare-newcomer-overtakes',
    file: QUEUE,
    find: 'this.queues.first(key) === part && ',
    replace: '',
    by: by('in order of arrival'),
  },
  {
    name: 'prepare-joins-all-shards-at-once',
    file: QUEUE,
    find: 'this.queues.join(part, priorityOf(claim, index, context))',
    replace: "for (const each of claim.parts) this.queues.join(each, 'urgent')",
    by: by('a decision that waits'),
  },
  {
    name: 'prepare-retry-behind-own-lock',
    file: QUEUE,
    find: 'if (this.isLockedBy(claim.txn, part, context)) return true',
    replace: '',
    by: by('a decision that waits'),
  },
  {
    name: 'prepare-reservation-never-expires',
    file: QUEUE,
    find: 'context.now.micros + RESERVATION_MICROS',
    replace: 'PROPOSED',
    by: by('of a dead coordinator'),
  },
  {
    name: 'prepare-grants-too-late',
    file: TRANSACTIONS,
    find: 'transaction.until - GRANT_MICROS',
    replace: 'transaction.until',
    by: { file: 'test/server/shardkv/atomic/contention.test.ts', test: 'stops waiting for a lock' },
  },
  {
    name: 'prepare-progress-gains-no-time',
    file: TRANSACTIONS,
    find: 'Math.min(context.now.micros + ATOMIC_MS * MS, transaction.endsAt)',
    replace: 'transaction.until',
    by: wide('at cluster version 2'),
  },
  {
    name: 'prepare-abandoned-shard-by-shard',
    file: TRANSACTIONS,
    find: 'overdue.get(query)?.shards ?? ',
    replace: '',
    by: by('released together'),
  },
  {
    name: 'prepare-waiter-counts-as-stalled',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'this.noteProgress(pending.task, context)',
    replace: 'undefined',
    by: wide('do not starve'),
  },
]
