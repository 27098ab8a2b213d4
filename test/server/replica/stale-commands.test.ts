// Every field of a log command that comes from its proposer's memory or clock, in a batch that is
// decided after a later leader's. Cluster version 5 applies it, as released; version 6 does not.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeBatch, encodeVersionChange } from '../../../server/paxos/batch.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { createShardkvMachine } from '../../../server/shardkv/machine.ts'
import { encodeCommand } from '../../../server/shardkv/wire/command.ts'
import { encodeCommand as encodeMasters } from '../../../server/shardmaster/command.ts'
import { createShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { config } from '../../support/core/lone-leader.ts'

const test = suite("a deposed leader's commands")
const members = [0, 1, 2].map(replica => ({ replica, incarnation: 'a' }))
const DEPOSED = { round: 1, ...members[0] }
const SUCCESSOR = { round: 2, ...members[1] }
const NONE = { type: 'none' }
/** The deposed leader's clock, which is 35 s ahead of its successor's. */
const time = 35_000

const session = (client, number = 1) => ({ client, number, acked: 0 })
const put = ttlMs => ({ op: 'put', value: Buffer.from('x'), ttlMs })
const write = (client, key, ttlMs) => {
  return { type: 'write', key, write: put(ttlMs), condition: NONE, session: session(client) }
}
const adopt = (num, shards) => ({ type: 'config', config: config(num, shards) })

/** With two shards, "b" is in shard 0 and "a" in shard 1. Group 1 serves 0, and awaits 1. */
const GROUP = {
  gid: 1,
  encode: encodeCommand,
  machine: () => createShardkvMachine({ gid: 1, shardmasters: 1 }),
  before: [adopt(0, [0, 0]), adopt(1, [1, 2]), adopt(2, [1, 1])],
  successor: { type: 'write', request: write('holder', 'b/lock', 30_000), time: 1 },
}

const join = (gid, more = {}) => ({
  type: 'change',
  change: { op: 'join', gid, servers: [`http://g${gid}:1`] },
  actor: '',
  reason: '',
  ifConfig: null,
  lastLeaveKeys: null,
  isSettled: false,
  session: session(`operator${gid}`),
  ...more,
})
const SHARDMASTERS = {
  gid: 0,
  encode: encodeMasters,
  machine: () => createShardmasterMachine({ shardCount: 2, partitioner: 'first-byte' }),
  before: [{ type: 'init', shardCount: 2, partitioner: 'first-byte' }],
  successor: join(1),
}

const total = { keys: 0, bytes: 0, version: 0, sample: 1, time: 1, now: time }
const chunk = { config: 2, shard: 1, entries: [], total }
const position = { cursor: '', upTo: 0 }
const item = { key: 'b', write: put(100), condition: NONE }
const writes = { type: 'writes', client: 'c', acked: 0, writes: [{ ...item, number: 1 }] }
const txn = { ...session('c'), home: 0, fingerprint: 1 }
const decide = { type: 'decide', txn, shard: 0, items: [item], others: [], failure: null }
const batch = { since: 0, after: 0, upTo: 1, elapsedMs: 0, clear: [], entries: new Uint8Array() }

/** The commands that carry the group's time. */
const TIMED = {
  'write.time': { type: 'write', request: write('c', 'b', 100), time },
  'writes.time': { type: 'writes', request: writes, time },
  'task.time': { type: 'task', task: decide, time },
  'lapse.time': { type: 'lapse', shards: [], time },
  'restore.time': { type: 'restore', batch, time },
  'storeChunk.total.now': { type: 'storeChunk', ...chunk, after: '' },
  'storeCopyChunk.total.now': {
    ...{ type: 'storeCopyChunk', ...chunk, copy: 1 },
    ...{ at: position, next: position, deleted: [] },
  },
}

const identity = { id: '0123456789abcdef', bornAt: 1 }
const leave = { op: 'leave', gid: 1 }
const note = { step: { op: 'note' }, purpose: 'repair', reason: 'seen' }
const machine = { id: '0123456789abcdef', name: 'm1', zone: '', host: 'h', scheme: 'http' }
const application = { ...machine, basePort: 4100, isFilled: false, firstStart: null }

/** The shardmasters' commands that carry what their leader had heard, or use its wall time. */
const OBSERVED = {
  'change.lastLeaveKeys': join(2, { change: leave, lastLeaveKeys: 0 }),
  'change.isSettled': join(2, { isSettled: true }),
  'change.identity': join(2, { identity }),
  'fleet.admit.silent': {
    type: 'fleet',
    command: { op: 'admit', machine: application, silent: [] },
  },
  'fleet.steps': {
    type: 'fleet',
    command: { op: 'steps', revision: 0, config: 1, steps: [note], isSettled: true },
  },
  'meet.life': { type: 'meet', gid: 1, before: '', life: 'x' },
  'beginEmpty.life': { type: 'beginEmpty', gid: 1, before: '', life: 'x', hasFlag: true },
  'rebuild.configs': {
    type: 'rebuild',
    configs: [{ ...config(2, [1, 2]), at: time }],
    formations: new Map(),
  },
  'the wall time of backupMade': { type: 'backupMade', alertAfterMs: 1 },
  'the wall time of backupJob': { type: 'backupJob', job: 'nightly', alertAfterMs: 1 },
  'the wall time of expire': { type: 'expire', after: '', limit: 9, idleMs: 0, forgetMs: 0 },
}

/** Applies the successor's command, then the deposed leader's, then `last`. Returns the state. */
function stateAfter(group, rules, stale, last = []) {
  const batchOf = (ballot, commands, wallMs = 1_000) =>
    encodeBatch({
      wallMs,
      ballot: rules < 6 ? null : ballot,
      commands: commands.map(group.encode),
    })
  const values = [
    encodeVersionChange({ rules, without: [] }),
    batchOf(DEPOSED, group.before),
    batchOf(SUCCESSOR, [group.successor]),
    batchOf(DEPOSED, stale, time),
    batchOf({ ...DEPOSED, round: 3 }, last),
  ]
  const store = new MemoryStore()
  createReplica({
    gid: group.gid,
    self: members[2],
    peers: [0, 1, 2],
    nowMicros: 0,
    settings: DEFAULT_SETTINGS,
    random: () => 0.5,
    store,
    machine: group.machine(),
    records: [
      { type: 'formed', formation: { id: 'test', members } },
      { type: 'marked', rules },
      ...values.map((value, index) => ({ type: 'learn', slot: index + 1, value })),
    ],
  })
  return Object.fromEntries(
    [...store.snapshot().range({ from: '', to: '\xff' })].map(([key, value]) => [
      key,
      String([...value]),
    ]),
  )
}

/** Whether the successor's lock outlives a `lapse` at 3 s, or at any later time in the log. */
function isLockHeld(rules, stale) {
  const state = stateAfter(GROUP, rules, stale, [{ type: 'lapse', time: 3_000, shards: [0] }])
  return Object.keys(state).some(key => key.endsWith('b/lock'))
}

for (const [field, command] of Object.entries(TIMED)) {
  test(`${field} ends the successor's lock at version 5, and not at version 6`, () => {
    assert.is(isLockHeld(5, []), true)
    assert.is(isLockHeld(5, [command]), false)
    assert.is(isLockHeld(6, [command]), true)
  })
}

for (const [field, command] of Object.entries(OBSERVED)) {
  test(`${field} changes the shardmasters' state at version 5, and not at version 6`, () => {
    assert.not.equal(stateAfter(SHARDMASTERS, 5, [command]), stateAfter(SHARDMASTERS, 5, []))
    assert.equal(stateAfter(SHARDMASTERS, 6, [command]), stateAfter(SHARDMASTERS, 6, []))
  })
}

test.run()
