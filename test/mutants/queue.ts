// Planted bugs of the queue before the log: its bounds, and what a batch waits for.

import type { Mutant } from './mutant.ts'

const RETRIES = 'test/server/shardkv/sessions/retries.test.ts'
const QUEUE = 'test/server/replica/command-queue.test.ts'
const READS = 'test/server/paxos/read-batching.test.ts'
const LOG_TIME = 'test/server/replica/log-time.test.ts'

export const QUEUE_MUTANTS: readonly Mutant[] = [
  {
    name: 'queue-without-a-bound',
    file: 'server/replica/command-queue.ts',
    find: 'this.length >= queueOps ||',
    replace: '',
    by: { file: RETRIES, test: 'queue is bounded, refuses' },
  },
  {
    name: 'queue-never-empty-again',
    file: 'server/replica/command-queue.ts',
    find: 'this.bytes -= bytes',
    replace: '',
    by: { file: RETRIES, test: 'queue is bounded, refuses' },
  },
  {
    name: 'batch-waits-for-nobody-answered',
    file: 'server/replica/replica.ts',
    find: 'this.isGathering = isAnswering || this.isGrowing',
    replace: 'this.isGathering = this.isGrowing',
    by: { file: QUEUE, test: 'clients that alternated come' },
  },
  {
    name: 'batch-waits-for-ever',
    file: 'server/replica/replica.ts',
    find: 'this.isGathering = isAnswering || this.isGrowing',
    replace: 'this.isGathering = true',
    by: { file: QUEUE, test: 'turn without a new' },
  },
  {
    name: 'batch-waits-for-a-slow-slot',
    file: 'server/replica/replica.ts',
    find: ' && roundTrip.floor <= settings.batchWaitRoundTrip',
    replace: '',
    by: { file: QUEUE, test: 'more commands when slots' },
  },
  {
    name: 'batches-shrink-on-a-busy-machine',
    file: 'server/replica/replica.ts',
    find: 'roundTrip.floor <=',
    replace: 'roundTrip.mean <=',
    by: { file: QUEUE, test: 'some slots are still fast' },
  },
  {
    name: 'round-trip-floor-never-rises',
    file: 'server/paxos/resend.ts',
    find: 'const FLOOR_RISE = 1 / 256',
    replace: 'const FLOOR_RISE = 0',
    by: { file: QUEUE, test: 'more commands when slots' },
  },
  {
    name: 'notice-ignores-jitter',
    file: 'server/paxos/leader-duties.ts',
    find: 'Math.max(settings.decideNotice, jitter)',
    replace: 'settings.decideNotice',
    by: { file: QUEUE, test: 'decision waits for the next accept' },
  },
  {
    name: 'batch-waits-for-clients-long-gone',
    file: 'server/paxos/batching.ts',
    find: 'this.recentPeak -= PEAK_DECAY * this.recentPeak',
    replace: '',
    by: { file: QUEUE, test: 'gone are forgotten' },
  },
  {
    name: 'gathering-without-another-turn',
    file: 'server/node/host.ts',
    find: 'output.hasMore || output.isGathering',
    replace: 'output.hasMore',
    by: { file: 'test/server/node/host-order.test.ts', test: 'get the next turn' },
  },
  {
    name: 'batch-waits-where-nothing-is-known',
    file: 'server/replica/replica.ts',
    find: 'roundTrip.isKnown && ',
    replace: '',
    by: { file: QUEUE, test: 'does not wait before' },
  },
  {
    name: 'readers-take-turns-for-ever',
    file: 'server/paxos/reads.ts',
    find: 'return answered > 0 || length > lastLength',
    replace: 'return false',
    by: { file: READS, test: 'to share one confirmation' },
  },
  {
    name: 'reads-wait-for-a-turn-that-brings-nothing',
    file: 'server/paxos/reads.ts',
    find: 'return answered > 0 || length > lastLength',
    replace: 'return answered > 0 || length >= lastLength',
    by: { file: READS, test: 'read ends the wait' },
  },
  {
    name: 'many-reads-wait-for-more',
    file: 'server/paxos/reads.ts',
    find: ' || length >= settings.batchWaitReads',
    replace: '',
    by: { file: READS, test: 'does not wait for' },
  },
  {
    name: 'reads-gather-without-another-turn',
    file: 'server/replica/replica.ts',
    find: 'isGathering: this.isGathering || this.reads.isGathering',
    replace: 'isGathering: this.isGathering',
    by: { file: READS, test: 'to share one confirmation' },
  },
  {
    name: 'log-time-set-by-the-wall-clock',
    file: 'server/replica/replica.ts',
    find: 'wallMs: this.logTime.at(now)',
    replace: 'wallMs: now.wallMs',
    by: { file: LOG_TIME, test: 'a late repeat does not run again' },
  },
  {
    name: 'leap-of-a-clock-allowed-anew-each-time',
    file: 'server/replica/log-time.ts',
    find: 'this.budget = Math.max(0, this.budgetAfter(measured) - ahead)',
    replace: 'this.budget = this.budgetAfter(measured)',
    by: { file: LOG_TIME, test: 'ahead by a day' },
  },
]
