// Planted bugs of transactions, which an exhaustive check of a small model found to be unsafe.

import { LOCK_QUEUE_MUTANTS } from './lock-queue.ts'
import { LOCKED_KEY_MUTANTS } from './locked-keys.ts'
import type { Mutant } from './mutant.ts'

const by = (test: string) => ({ file: 'test/server/shardkv/atomic/atomic.test.ts', test })
const alone = (test: string) => ({ file: 'test/server/shardkv/atomic/lone-leader.test.ts', test })
const HOLDS = 'server/shardkv/atomic/task-applier.ts'
const TRANSACTIONS = 'server/shardkv/atomic/transactions.ts'

export const ATOMIC_MUTANTS: readonly Mutant[] = [
  ...LOCKED_KEY_MUTANTS,
  ...LOCK_QUEUE_MUTANTS,
  {
    name: 'atomic-get-past-hold',
    file: 'server/shardkv/kv/reads.ts',
    find: 'lock !== null && blocksRead(lock, view.asOf)',
    replace: 'false',
    by: by('writes to locked keys'),
  },
  {
    name: 'atomic-put-past-hold',
    file: 'server/shardkv/kv/writes.ts',
    find: "if (isHeld) return { type: 'keyHeld' }",
    replace: '',
    by: { file: 'test/server/shardkv/atomic/locked-keys.test.ts', test: 'a lock that stays' },
  },
  {
    name: 'atomic-checks-not-held',
    file: HOLDS,
    find: 'for (const item of items) {\n      held.add(',
    replace: 'for (const item of items.filter(({ write }) => write !== null)) {\n      held.add(',
    by: by('a key that is only checked'),
  },
  {
    name: 'atomic-decides-past-hold',
    file: HOLDS,
    find: 'if (isBusy && reason === null) return BUSY',
    replace: '',
    by: by('does not commit over'),
  },
  {
    name: 'atomic-no-number-at-participant',
    file: HOLDS,
    find: "if (isDone && known.type === 'new') {",
    replace: 'if (slot < 0) {',
    by: by('duplicate and late messages'),
  },
  {
    name: 'atomic-failed-check-unwritten',
    file: HOLDS,
    find: 'this.remember(txn.home, txn, reply, applying)',
    replace: '',
    by: by('a failed check aborts'),
  },
  {
    name: 'atomic-give-up-unwritten',
    file: HOLDS,
    find: "if (!isDone && this.lookUp(shard, txn, applying).type === 'new') {",
    replace: 'if (applying.applied.slot < 0) {',
    by: by('undecided transaction is aborted'),
  },
  {
    name: 'atomic-released-without-asking',
    file: TRANSACTIONS,
    find: "this.tasks.submit({ type: 'settle', txn, shard: txn.home }, onSettled, context)",
    replace: "onSettled({ type: 'settled', isDone: false }, context)",
    by: by('a decided transaction completes'),
  },
  {
    name: 'atomic-decision-forgotten-early',
    file: HOLDS,
    find: 'if (others.length > 0) {',
    replace: 'if (others.length > 9) {',
    by: by('a decided transaction completes'),
  },
  {
    name: 'atomic-lowest-shard-first',
    file: TRANSACTIONS,
    find: 'others.slice(prepare.locked)',
    replace: 'others.toReversed().slice(prepare.locked)',
    by: { file: 'test/server/shardkv/atomic/lock-queue.test.ts', test: 'keeps higher shards' },
  },
  {
    name: 'atomic-move-leaves-holds',
    file: HOLDS,
    find: 'this.dependencies.state.countTransactionEntries(shard, 1)\n    this.trackChange(shard, [key])',
    replace: 'this.dependencies.state.countTransactionEntries(shard, 1)',
    by: by('while its shard is copied'),
  },
  {
    name: 'atomic-holds-not-counted-where-they-arrive',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'counts.transactionEntries += (value === null ? 0 : 1) - (before === undefined ? 0 : 1)',
    replace: '',
    by: by('while its shard is copied'),
  },
  {
    name: 'atomic-finished-by-who-knows-nothing',
    file: HOLDS,
    find: 'return isForgotten ? ELSEWHERE : FINISHED',
    replace: 'return FINISHED',
    by: by('only a participant that held'),
  },
  {
    name: 'atomic-followers-look-without-end',
    file: TRANSACTIONS,
    find: 'this.scanAt = context.isLeader ? 0 : Number.POSITIVE_INFINITY',
    replace: 'this.scanAt = 0',
    by: alone('a follower schedules no'),
  },
  {
    name: 'atomic-asks-a-silent-one-for-ever',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'pending.replica === leader ? nextReplica(pending, count) : leader',
    replace: 'leader',
    by: alone('are asked in turn'),
  },
  {
    name: 'atomic-held-key-never-expires',
    file: 'server/shardkv/kv/expiry.ts',
    find: 'this.note(shard, this.state.time.latest + LOCKED_RETRY_MS)',
    replace: 'this.lockedDueAt.delete(shard)',
    by: by('a key whose TTL'),
  },
  {
    name: 'atomic-merged-for-ever',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'if (this.spansShards(pending.task)) return this.end(name, pending, result, context)',
    replace: '',
    by: by('keys of one group that'),
  },
  {
    name: 'atomic-versions-by-memory',
    file: HOLDS,
    find: '.sort((one, other) => (one.item.key < other.item.key ? -1 : 1))',
    replace: '',
    by: alone('keys get the same versions'),
  },
  {
    name: 'atomic-refusal-taken-for-decision',
    file: 'server/shardkv/atomic/transactions.ts',
    find: "if (result.type === 'refused') return\n",
    replace: '\n',
    by: {
      file: 'test/server/shardkv/atomic/atomic.test.ts',
      test: 'a late retry that the coordinator',
    },
  },
  {
    name: 'atomic-follows-hints-in-a-circle',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'pending.redirects % REDIRECTS_MAX !== 0',
    replace: 'true',
    by: {
      file: 'test/server/shardkv/atomic/finding-participants.test.ts',
      test: 'coordinator as its owner',
    },
  },
  {
    name: 'atomic-asks-known-replicas-alone',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: 'pending.timeout === TIMEOUT_MICROS_MAX',
    replace: 'false',
    by: { file: 'test/server/shardkv/atomic/finding-participants.test.ts', test: 'are gone' },
  },
  {
    name: 'task-asks-two-in-a-circle',
    file: 'server/shardkv/atomic/task-dispatcher.ts',
    find: '?? nextReplica(pending, count)',
    replace: '?? (from.replica + 1) % count',
    by: {
      file: 'test/server/shardkv/atomic/finding-participants.test.ts',
      test: 'names its neighbour',
    },
  },
]
