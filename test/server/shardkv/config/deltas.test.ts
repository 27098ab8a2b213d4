// Configurations as deltas: their encoding, their delivery to a group, and their way through its log.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { adoptionOf } from '../../../../server/shardkv/config/adoption.ts'
import { encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import { decodeConfig, encodeConfig } from '../../../../server/shardmaster/config/decode.ts'
import { applyDelta, applyDeltas, deltaOf } from '../../../../server/shardmaster/config/delta.ts'
import { ConfigHistory } from '../../../../server/shardmaster/config/history.ts'
import { Subscribers } from '../../../../server/shardmaster/polls/subscribers.ts'
import { MemoryStore } from '../../../../server/storage/memory.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('configuration deltas')
const identity = { id: '0123456789abcdef', bornAt: 5 }
const BY = { actor: 'ada', reason: 'größer' }
const FIRST = { ...config(1, [1, 2, 2, 2]), identity, at: 10 }
const SECOND = { ...config(2, [1, 3, 2, 2]), identity, at: 20 }
const THIRD = { ...config(3, [1, 3, 3, 2]), identity, at: 30 }
const DAMAGED = { ...FIRST, shards: [1, 2, 2, 3], holders: [1, 2, 2, 3] }
const REBUILD = { op: 'rebuild', from: 1, ...BY }

function cluster(count: number) {
  const shards = Array.from({ length: 4 * count }, (_, shard) => 1 + (shard % count))
  const groups = Object.fromEntries(shards.map(gid => [gid, [`http://g${gid}:1`]]))
  return { ...FIRST, shards, holders: shards, groups }
}

test('a delta reproduces any change of any field, from a stored or a received base', () => {
  const plain = cluster(30)
  const { 7: _left, ...fewer } = plain.groups
  const moved = plain.shards.with(3, 9)
  const variants = [
    {},
    { shards: moved, holders: moved, cause: { op: 'move', shard: 3, gid: 9, ...BY } },
    { shards: plain.shards.with(0, 0) },
    { holders: moved },
    { groups: fewer, abandoned: { 7: 1 }, cause: { op: 'leave', gid: 7, ...BY } },
    { groups: { ...fewer, [2 ** 31 - 1]: ['http://new:1'] }, abandoned: {} },
    { addresses: { 5: ['', 'http://x:1'] }, seats: { 5: ['', 'm1'] }, pinned: [1, 2] },
    { addresses: { 0: ['http://m:1'], 5: ['http://x:2'] }, seats: { 0: ['m2'] }, pinned: [2] },
    { epoch: 2 ** 50, identity: { ...identity, bornAt: 0 } },
  ]
  for (const [from, to] of variants.flatMap(one => variants.map(other => [one, other]))) {
    const [base, next] = [
      { ...plain, ...from },
      { ...plain, ...to, num: 2, at: 20 },
    ]
    const delta = deltaOf(base, next)
    assert.ok(delta, JSON.stringify([from, to]))
    for (const copy of [decodeConfig(encodeConfig(base)), JSON.parse(JSON.stringify(base))]) {
      assert.equal(applyDelta(copy, delta), next)
    }
  }
})

test('the delta of a join does not grow with the groups', () => {
  for (const count of [10, 100, 300]) {
    const placed = groups => ({
      groups,
      addresses: groups,
      seats: Object.fromEntries(Object.keys(groups).map(gid => [gid, ['m']])),
    })
    const base = { ...cluster(count), ...placed(cluster(count).groups) }
    const shards = base.shards.with(0, 999)
    const joined = placed({ ...base.groups, 999: ['http://new:1'] })
    const { length } = deltaOf(base, { ...base, ...joined, num: 2, shards, holders: shards })
    assert.ok(length < 140, `${length} bytes at ${count} groups`)
  }
})

test('the bytes of a logged delta stay as they are', () => {
  const edits = '[["num",2],["shards","1",3],["at",20]]'
  assert.equal(
    applyDelta(FIRST, Buffer.concat([Buffer.from('010af5fcdef10226', 'hex'), Buffer.from(edits)])),
    SECOND,
  )
})

test('a damaged delta or base gives no configuration', () => {
  const delta = deltaOf(FIRST, SECOND)
  assert.is(applyDelta(DAMAGED, delta), null)
  for (const at of delta.keys()) {
    assert.is(applyDelta(FIRST, delta.subarray(0, at)), null)
    for (let bit = 0; bit < 8; bit++) {
      assert.is(applyDelta(FIRST, delta.with(at, delta[at] ^ (1 << bit))), null, `byte ${at}`)
    }
  }
})

test('a first, recovered or rebuilt configuration is logged whole', () => {
  const typeOf = (adopted, next) => adoptionOf(adopted, { config: next, skipped: [] }).type
  assert.is(typeOf(FIRST, SECOND), 'configDelta')
  const types = [
    typeOf(null, SECOND),
    typeOf(FIRST, THIRD),
    typeOf({ ...FIRST, identity: undefined }, SECOND),
    typeOf(FIRST, { ...SECOND, cause: REBUILD }),
    typeOf(FIRST, { ...SECOND, cause: { op: 'recover' } }),
  ]
  assert.equal(types, Array(5).fill('config'))
})

test('a shardmaster sends deltas only to groups that ask, and not across a rebuild', () => {
  const [history, store, sent] = [new ConfigHistory(), new MemoryStore(), new Map()]
  const subscribers = new Subscribers(history, null)
  const send = (to, message) => to.map(({ gid }) => sent.set(gid, message))
  const context = { store, send, now: { micros: 0 } }
  const append = (...configs) => {
    for (const next of configs) store.transact(transaction => history.append(transaction, next))
    subscribers.notifyNew(context)
  }
  append(config(0, [0, 0, 0, 0]), FIRST)
  subscribers.onPoll({ gid: 1, replica: 0 }, { after: 1, takesDeltas: true }, context)
  subscribers.onPoll({ gid: 2, replica: 0 }, { after: 1 }, context)
  append(SECOND, THIRD)
  assert.equal([sent.get(1).configs, applyDeltas(FIRST, sent.get(1).deltas)], [[], [SECOND, THIRD]])
  assert.equal(sent.get(2), { type: 'configs', after: 1, configs: [SECOND, THIRD], latest: 3 })
  const rebuilt = [
    { ...THIRD, num: 9, cause: REBUILD },
    { ...THIRD, num: 10 },
  ]
  append(...rebuilt)
  subscribers.onPoll({ gid: 1, replica: 0 }, { after: 3, takesDeltas: true }, context)
  assert.equal(sent.get(1), { type: 'configs', after: 3, configs: rebuilt, latest: 10 })
})

function leaderAt(first, version = 4): LoneLeader {
  const leader = new LoneLeader({}, RULES[version])
  for (const next of [config(0, [0, 0, 0, 0]), first]) leader.follow(next)
  return leader
}

function lastPoll({ sent }: LoneLeader) {
  const { message } = sent.findLast(one => one.message.type === 'configPoll')
  return [message.after, message.takesDeltas ? 'deltas' : 'whole']
}

function sendDeltas(leader: LoneLeader, ...deltas: Uint8Array[]): void {
  leader.hear(0, 0, { type: 'configs', after: 1, configs: [], deltas, latest: 3 })
  while (leader.turn());
}

function logDelta(leader: LoneLeader, base, next, skipped = []): void {
  leader.propose(encodeCommand(adoptionOf(base, { config: next, skipped })))
  leader.turn()
}

test('a group asks for deltas, logs them, and stores the whole configuration', () => {
  const leader = leaderAt(FIRST)
  leader.restart()
  assert.equal(lastPoll(leader), [1, 'deltas'])
  sendDeltas(leader, deltaOf(FIRST, SECOND), deltaOf(SECOND, THIRD))
  assert.equal(leader.ran, ['config', 'config', 'configDelta', 'configDelta'])
  leader.restart()
  assert.equal(leader.machine.config(), THIRD)
})

test('after a delta that does not fit, a group asks for the whole configuration once', () => {
  const leader = leaderAt(FIRST)
  sendDeltas(leader, deltaOf(DAMAGED, { ...DAMAGED, num: 2 }), deltaOf(SECOND, THIRD))
  assert.equal([leader.machine.config(), lastPoll(leader)], [FIRST, [1, 'whole']])
  leader.follow(SECOND)
  assert.equal([leader.machine.config(), lastPoll(leader)], [SECOND, [2, 'deltas']])
})

test('a logged delta that is early, repeated or of another history changes nothing', () => {
  const leader = leaderAt(FIRST)
  logDelta(leader, SECOND, THIRD)
  logDelta(leader, { ...DAMAGED, at: 11 }, { ...DAMAGED, num: 2 })
  assert.equal(leader.machine.config(), FIRST)
  for (const _ of [1, 2]) logDelta(leader, FIRST, SECOND)
  assert.equal(leader.machine.config(), SECOND)
})

test('a logged delta skips the moves that were voided', () => {
  const leader = leaderAt(FIRST)
  logDelta(leader, FIRST, { ...config(2, [1, 1, 1, 2]), identity }, [1])
  assert.is(leader.ran.at(-1), 'configDelta')
  assert.is(leader.events.findLast(({ type }) => type === 'configAdopted').gained, 1)
})

test('a replica whose stored configuration is damaged stops at the next delta', () => {
  assert.throws(() => logDelta(leaderAt(DAMAGED), FIRST, SECOND), /equals that of its leader/)
})

test.run()
