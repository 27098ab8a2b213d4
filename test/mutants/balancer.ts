// Planted bugs of the balancer, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const RULES = 'test/server/shardmaster/balancer/balancer.test.ts'
const DAYS = 'test/server/shardmaster/balancer/days.test.ts'
const DISKS = 'test/server/shardkv/full-disks.test.ts'
const REPORTER = 'test/server/runtime/disk-reporter.test.ts'

export const BALANCER_MUTANTS: readonly Mutant[] = [
  // One step runs at a time, on fresh reports.
  {
    name: 'balancer-overlaps-a-move',
    file: 'server/shardmaster/balancer/balancer.ts',
    find: 'return running(cause.reason)',
    replace: 'return null',
    by: { file: DAYS, test: 'changes of leader' },
  },
  {
    name: 'balancer-forgets-its-order',
    file: 'server/shardmaster/balancer/balancer.ts',
    find: 'isOrdered || disk',
    replace: 'disk',
    by: { file: RULES, test: 'not reported yet' },
  },
  {
    name: 'balancer-trusts-stale-polls',
    file: 'server/shardmaster/balancer/balancer.ts',
    find: 'micros - at >= GROUP_SILENT_MS * 1000',
    replace: 'false',
    by: { file: RULES, test: 'stale, missing' },
  },
  {
    name: 'balancer-order-never-expires',
    file: 'server/runtime/disk/disk-reporter.ts',
    find: ' || !isCurrent',
    replace: '',
    by: { file: REPORTER, test: 'an order is dropped' },
  },
  // No step fills a disk or risks a quorum.
  {
    name: 'balancer-ignores-shared-disks',
    file: 'server/shardmaster/balancer/disks.ts',
    find: '(needs.get(disk.volume) ?? 0) + bytes',
    replace: 'bytes',
    by: { file: DAYS, test: 'no step fills a disk' },
  },
  {
    name: 'balancer-copies-without-room',
    file: 'server/shardmaster/balancer/defrag-planner.ts',
    find: '!room.fitsCopyOf(disk)',
    replace: 'false',
    by: { file: RULES, test: 'without a margin' },
  },
  {
    name: 'balancer-defragments-without-margin',
    file: 'server/shardmaster/balancer/messages.ts',
    find: 'group.voters >= 3 && ',
    replace: '',
    by: { file: RULES, test: 'without a margin' },
  },
  {
    name: 'move-fills-a-tight-disk',
    file: 'server/shardkv/kv/admission.ts',
    find: 'context.hasTightDisk',
    replace: 'false',
    by: { file: DISKS, test: 'a tight disk holds off' },
  },
  {
    name: 'tight-disk-holds-a-frozen-shard',
    file: 'server/shardkv/handoff/source.ts',
    find: "phase === 'copying' && { isServed",
    replace: '{ isServed',
    by: { file: DISKS, test: 'a frozen shard arrives' },
  },
  // Shards stay where people put them, and do not go back and forth.
  {
    name: 'balancer-ignores-holds',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: ' && !isHeld(shard)',
    replace: '',
    by: { file: RULES, test: 'moved by hand' },
  },
  {
    name: 'balancer-returns-a-shard',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: ' && !taken.has(shard)',
    replace: '',
    by: { file: RULES, test: 'does not return' },
  },
  {
    name: 'balancer-never-corrects-a-move',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: 'move => move.isForLoad',
    replace: '() => true',
    by: { file: DAYS, test: 'all bytes and all requests' },
  },
  {
    name: 'move-for-load-is-not-recorded',
    file: 'server/shardmaster/fleet/step-effects.ts',
    find: '...config.cause, isForLoad: true',
    replace: '...config.cause',
    by: { file: DAYS, test: 'a new skew of the load' },
  },
  {
    name: 'move-for-load-is-not-read-from-the-store',
    file: 'server/shardmaster/config/decode.ts',
    find: '{ ...change, isForLoad: true }',
    replace: 'change',
    by: { file: DAYS, test: 'stored configuration' },
  },
  {
    name: 'balancer-wakes-by-chance',
    file: 'server/shardmaster/balancer/balancer.ts',
    find: '!hasRested',
    replace: 'true',
    by: { file: DAYS, test: 'after a rest' },
  },
  {
    name: 'balancer-follows-bursts',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: ', this.lastingLoad(pair)',
    replace: '',
    by: { file: DAYS, test: 'a nightly burst' },
  },
  {
    name: 'balancer-ignores-peak-sizes',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: 'opposite.length === 0',
    replace: 'true',
    by: { file: DAYS, test: 'comes and goes' },
  },
  {
    name: 'balancer-load-upsets-sizes',
    file: 'server/shardmaster/balancer/move-planner.ts',
    find: 'keepsEven(bytes, pair), ',
    replace: '',
    by: { file: DAYS, test: 'a daytime load' },
  },
]
