// Planted bugs of moves by hand, of gids that are used again, and of what is compared after a move.

import type { Mutant } from './mutant.ts'

const CHANGE = 'server/shardmaster/change.ts'
const REBALANCE = 'server/shardmaster/rebalance.ts'
const DEPARTURES = 'server/shardkv/handoff/departures.ts'
const HANDOFF = 'server/shardkv/handoff/source.ts'

const compared = (test: string) => ({
  file: 'test/server/shardkv/handoff/compared-shards.test.ts',
  test,
})
const moves = (test: string) => ({ file: 'test/server/shardmaster/moves.test.ts', test })
const again = (test: string) => ({ file: 'test/server/shardkv/reused-gid.test.ts', test })

export const MOVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'moved-shard-not-compared',
    file: DEPARTURES,
    find: 'const isEqual = remote === departure.sum.value',
    replace: 'const isEqual = remote >= 0',
    by: compared('a shard that differs stays'),
  },
  {
    name: 'moved-shard-deleted-although-it-differs',
    file: 'server/shardkv/handoff/moves.ts',
    find: "this.state.setShard(shard, { ...state, phase: 'kept' })",
    replace: "this.state.setShard(shard, { ...state, phase: 'absent' })",
    by: compared('a shard that differs stays'),
  },
  {
    name: 'moved-shard-summed-with-what-was-replaced',
    file: 'server/shardkv/handoff/destination.ts',
    find: 'if (before !== undefined) sum?.remove(key, asBytes(before))',
    replace: '',
    by: compared('a key that was'),
  },
  {
    name: 'moved-shard-waits-for-a-silent-taker',
    file: DEPARTURES,
    find: 'if (micros >= departure.queriedAt + TIMEOUT_MICROS) {',
    replace: 'if (micros < departure.queriedAt) {',
    by: compared('a destination that has'),
  },
  {
    name: 'held-requests-wait-for-the-release',
    file: HANDOFF,
    find: 'transfer.hasArrived = true',
    replace: 'transfer.hasArrived = false',
    by: compared('a held request proceeds'),
  },
  {
    name: 'later-small-shards-first',
    file: HANDOFF,
    find: 'running.get(queue) ?? 0',
    replace: 'this.transfers.size',
    by: {
      file: 'test/server/shardkv/handoff/copying.test.ts',
      test: 'a large shard is not held up',
    },
  },
  {
    name: 'moves-made-in-part',
    file: CHANGE,
    find: 'for (const { shard, gid } of moves) {',
    replace: 'for (const { shard, gid } of moves.slice(0, 1)) {',
    by: moves('several shards go to their groups'),
  },
  {
    name: 'pinned-shard-moved-by-a-join',
    file: CHANGE,
    find: 'rebalance(latest.shards, gidsOf(fields.groups), pinned)',
    replace: 'rebalance(latest.shards, gidsOf(fields.groups))',
    by: moves('a pinned shard stays'),
  },
  {
    name: 'pinned-shard-gets-company',
    file: REBALANCE,
    find: 'hasUnpinnedGroup && least > 0 ? (counts[index] ?? 0) : shardCount',
    replace: 'shardCount',
    by: moves('a pinned shard stays'),
  },
  {
    name: 'pin-outlives-its-group',
    file: CHANGE,
    find: 'return Object.hasOwn(fields.groups, String(latest.shards[shard]))',
    replace: 'return shard >= 0',
    by: moves('a pinned shard stays'),
  },
  {
    name: 'balance-stops-at-the-heaviest',
    file: 'server/shardmaster/balance.ts',
    find: '< from.weight - to.weight)',
    replace: '< limit - to.weight - from.weight)',
    by: moves('a shard with nearly all of the load'),
  },
  {
    name: 'gid-again-while-its-past-is-on-its-way',
    file: CHANGE,
    find: 'if (isSame || isSettled) return null',
    replace: 'if (isSame || !isSettled) return null',
    by: moves('a group that has left comes back'),
  },
  {
    name: 'gid-again-with-its-past',
    file: 'server/shardmaster/history.ts',
    find: 'if (joins === 0 || (joins === 1 && isPresent)) return 0',
    replace: 'if (joins >= 0) return 0',
    by: again('begins with the last configuration'),
  },
  {
    name: 'gid-again-asked-at-its-old-place',
    file: 'server/shardkv/state.ts',
    find: 'if (this.servers.get(Number(gid))?.join() === servers.join()) continue',
    replace: 'if (this.servers.has(Number(gid))) continue',
    by: again('groups find a rejoined'),
  },
  {
    name: 'compared-with-another-replica',
    file: 'server/shardkv/handoff/source.ts',
    find: 'const replica = this.leaders.get(gid) ?? 0',
    replace: 'const replica = 1',
    by: {
      file: 'test/server/shardkv/handoff/finding-destinations.test.ts',
      test: 'shard is compared with',
    },
  },
  {
    name: 'kept-shard-never-comes-back',
    file: 'server/shardkv/handoff/departures.ts',
    find: 'departure?.config !== config',
    replace: 'departure === undefined',
    by: { file: 'test/server/shardkv/handoff/compared-shards.test.ts', test: 'to the same leader' },
  },
  {
    name: 'balance-ends-at-a-group-that-cannot-give',
    file: 'server/shardmaster/balance.ts',
    find: '      .find(group => indexOfNext',
    replace: '      .slice(0, 1)\n      .find(group => indexOfNext',
    by: moves('a group that one shard makes the heaviest'),
  },
  {
    name: 'move-told-shard-by-shard',
    file: 'server/telemetry/logs/move-lines.ts',
    find: "return this.begin(this.moveOf(event, 'away', event.to, now), event.shard)\n",
    replace: 'return null\n',
    by: {
      file: 'test/server/telemetry/logs/event-lines.test.ts',
      test: 'copied one after the other',
    },
  },
  {
    name: 'wait-gives-up-on-a-long-move',
    file: 'ops/shardctl/wait-timeout.ts',
    find: 'this.givenMs === null) this',
    replace: 'this.givenMs !== null) this',
    by: { file: 'test/ops/shardctl/wait-timeout.test.ts', test: 'a wait lasts while' },
  },
  {
    name: 'wait-sees-no-progress',
    file: 'ops/shardctl/config.ts',
    find: 'if (progress !== null) timeout.note',
    replace: 'if (progress === null) timeout.note',
    by: { file: 'test/ops/shardctl/wait-timeout.test.ts', test: 'comes in for ten minutes' },
  },
  {
    name: 'members-wait-sees-no-progress',
    file: 'ops/shardctl/members.ts',
    find: 'timeout.note(String(incomingBytes(views)))',
    replace: '',
    by: { file: 'test/ops/shardctl/wait-timeout.test.ts', test: 'while its snapshot comes in' },
  },
]
