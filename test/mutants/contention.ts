// Planted bugs in prechecks, wake-ups and the handover of locks.

import type { Mutant } from './mutant.ts'

const by = (test: string) => ({ file: 'test/server/shardkv/atomic/contention.test.ts', test })

export const CONTENTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'contention-no-precheck',
    file: 'server/shardkv/atomic/precheck.ts',
    find: 'checked.length === 0 ||',
    replace: 'true ||',
    by: by('locks no participant'),
  },
  {
    name: 'contention-checks-reserve',
    file: 'server/shardkv/atomic/precheck.ts',
    find: 'checked.filter(excludesOthers)',
    replace: 'checked',
    by: by('side by side'),
  },
  {
    name: 'contention-nothing-reserved',
    file: 'server/shardkv/atomic/precheck.ts',
    find: 'checked.filter(excludesOthers)',
    replace: '[]',
    by: by('only the first locks'),
  },
  {
    name: 'contention-reserved-for-good',
    file: 'server/shardkv/atomic/lock-queue.ts',
    find: 'claim.since >= PRECHECK_MICROS',
    replace: 'claim.since < 0',
    by: by('only briefly'),
  },
  {
    name: 'contention-oldest-reads-first',
    file: 'server/shardkv/atomic/key-queues.ts',
    find: 'optimistic.at(-1)',
    replace: 'optimistic.at(0)',
    by: by('the freshest'),
  },
  {
    name: 'contention-doomed-queues',
    file: 'server/shardkv/atomic/lock-queue.ts',
    find: 'failing.some(({ key }) => this.isSettled(key, context))',
    replace: 'false',
    by: by('does not queue'),
  },
  {
    name: 'contention-doomed-stays-queued',
    file: 'server/shardkv/atomic/lock-queue.ts',
    find: 'of this.doomedBy(key, context)',
    replace: 'of []',
    by: by('fails and unlocks'),
  },
  {
    name: 'contention-stale-version-reported',
    file: 'server/shardkv/atomic/task-applier.ts',
    find: 'if (lock !== null && lock.item.write !== null) return false',
    replace: '',
    by: by('never reports'),
  },
  {
    name: 'contention-waiters-poll',
    file: 'server/shardkv/atomic/task-runner.ts',
    find: 'wakesWaiters ? QUEUED : BUSY',
    replace: 'BUSY',
    by: by('values once'),
  },
  {
    name: 'contention-lost-wake-up',
    file: 'server/shardkv/atomic/task-runner.ts',
    find: 'lost.push(name)',
    replace: 'queued.push(name)',
    by: by('lost wake-up'),
  },
  {
    name: 'contention-aborted-waiter-locks',
    file: 'server/shardkv/atomic/task-runner.ts',
    find: " || task.type === 'finish') this.queue",
    replace: ') this.queue',
    by: by('withdrawal is late'),
  },
  {
    name: 'contention-holders-queue-last',
    file: 'server/shardkv/atomic/lock-queue.ts',
    find: 'hasLocks || index > 0',
    replace: 'false',
    by: by('goes ahead'),
  },
  {
    name: 'contention-urgent-starves-others',
    file: 'server/shardkv/atomic/key-queues.ts',
    find: 'entry.overtaken += 1',
    replace: '',
    by: by('cannot starve'),
  },
  {
    name: 'contention-handover-takes-a-slot',
    file: 'server/shardkv/atomic/forecast.ts',
    find: 'this.released.add(lock)',
    replace: 'void lock',
    by: by('in the slot that'),
  },
  {
    name: 'contention-handover-starves-writes',
    file: 'server/shardkv/atomic/forecast.ts',
    find: ' || this.waits.hasDelayedWrite(lock)',
    replace: '',
    by: by('at most two'),
  },
  {
    name: 'contention-handover-starves-expiry',
    file: 'server/shardkv/atomic/forecast.ts',
    find: 'dueAt > 0 &&',
    replace: 'false &&',
    by: by('overdue key'),
  },
  {
    name: 'contention-touch-passes-writes',
    file: 'server/shardkv/atomic/lock-table.ts',
    find: ' && item.write === null',
    replace: '',
    by: by('can be renewed'),
  },
  {
    name: 'contention-touch-passes-at-version-3',
    file: 'server/shardkv/atomic/lock-table.ts',
    find: 'rules.touchPassesChecks && ',
    replace: '',
    by: by('can be renewed'),
  },
]
