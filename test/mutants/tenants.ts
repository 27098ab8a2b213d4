// Planted bugs in the isolation of tenants, and in their limits.

import { type Mutant, tableOf } from './mutant.ts'

const BUDGET = 'server/etcd/shares/budget.ts'
const SHARE = 'server/etcd/shares/share.ts'
const LANES = 'server/etcd/shares/lanes.ts'
const GROWTH = 'server/shardkv/kv/growth.ts'

const caughtIn = tableOf('tenant', 'test/server/')

export const TENANT_MUTANTS: readonly Mutant[] = [
  ...caughtIn('etcd/budget', [
    ['smallest-loses', 'beyond the total', BUDGET, 'most = holder', 'most ??= holder'],
    ['admitted-beyond-total', 'gets no more', SHARE, ' && !budget.isExceededBy(this)', ''],
    ['use-takes-all', 'one use gets half', SHARE, 'budget.bytesMax / 2 &&', 'budget.bytesMax &&'],
    ['events-never-wait', 'a third in events', SHARE, "this.hasRoom('events')", 'true'],
    ['never-woken', 'a third in events', BUDGET, 'if (bytes < 0) this.turns.wake()', ''],
    ['stuck-client-stays', 'is cut off only', BUDGET, 'this.endStuck(share, isWaiting)', ''],
    ['endless-turn', 'a backlog', LANES, 'const max = this.turns.cost', 'const max = 1e9'],
  ]),
  ...caughtIn('etcd/feed', [
    [
      'synced-during-dispatch',
      'during a delivery',
      'server/etcd/watch/feed.ts',
      'this.isPolling ? this.dispatched',
      'this.isPolling ? this.revision',
    ],
  ]),
  ...caughtIn('etcd/tenants', [
    ['whole-writes', 'a little at a time', 'server/etcd/outbox.ts', ' && bytes <= this.room', ''],
  ]),
  ...caughtIn('node/admission/overload', [
    [
      'renewals-queue',
      'pass a full queue',
      'server/node/admission/admission.ts',
      ' || policy.goesFirst?.(request)',
      '',
    ],
  ]),
  ...caughtIn('shardkv/full-disks', [
    ['token-fills-disks', 'a token that grows', GROWTH, 'if (adds && !', 'if (false && !'],
    ['cannot-delete', 'a token that grows', GROWTH, 'if (adds && !', 'if (!'],
    ['overwrite-grows', 'overwrites its keys', GROWTH, ': 0) - before', ': 0)'],
    ['keyspace-fills-disks', 'a keyspace may grow', GROWTH, 'bytes - grower.bytes', '0'],
  ]),
  ...caughtIn('shardmaster/tokens', [
    [
      'limits-before-version-7',
      'limits enter the log',
      'server/shardmaster/tokens.ts',
      "return 'limits'",
      'return null',
    ],
  ]),
]
