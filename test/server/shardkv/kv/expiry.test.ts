// Keys with a TTL never expire early, nor much too late, whatever happens meanwhile.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import type { ShardkvRequest, Write } from '../../../../server/shardkv/kv/operation.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('keys that expire')

const put = (ttlMs?: number): Write => {
  const value = Buffer.from('v')
  return ttlMs === undefined ? { op: 'put', value } : { op: 'put', value, ttlMs }
}

/** Serves all shards, by the newest rules. */
function leading(rules = {}): LoneLeader {
  const leader = new LoneLeader({}, { ...RULES.at(-1), ...rules })
  leader.follow(config(0, [0, 0]))
  leader.follow(config(1, [1, 1]))
  return leader
}

/** Time goes by in steps, as for a leader that wakes when it wants to. */
function pass(leader: LoneLeader, ms: number): void {
  for (let left = ms; left > 0; left -= 50) {
    leader.pass(Math.min(50, left))
    while (leader.turn());
  }
}

const isThere = (leader: LoneLeader, key: string) => leader.read(key).type === 'ok'

test('a key lives for its TTL, and is gone within half a second after it', () => {
  const leader = leading()
  leader.write('a', 'other', put(3_600_000))
  pass(leader, 7_777)
  leader.write('b', 'k', put(30_000))
  pass(leader, 29_950)
  assert.ok(isThere(leader, 'k'))
  pass(leader, 550)
  assert.not.ok(isThere(leader, 'k'))
  assert.ok(isThere(leader, 'other'))
})

test('an expiry takes the next version, and leaves nothing of the key', () => {
  const leader = leading()
  leader.write('a', 'k', put(100))
  pass(leader, 1_000)
  const told = leader.events.filter(({ type }) => type === 'keysExpired')
  assert.equal(told, [{ type: 'keysExpired', shard: 1, count: 1 }])
  const reply = leader.write('b', 'k', put())
  assert.is(reply?.type === 'ok' && reply.version, 3)
  leader.write('c', 'k', { op: 'delete' })
  assert.equal([leader.entries('d'), leader.entries('e')], [[], []])
})

test('a later write removes, extends or shortens the TTL', () => {
  const leader = leading()
  for (const key of ['good', 'longer', 'shorter', 'touched', 'added'])
    leader.write(`1${key}`, key, put(1_000))
  leader.write('2', 'good', put())
  leader.write('3', 'longer', put(5_000))
  leader.write('4', 'shorter', put(200))
  leader.write('5', 'touched', { op: 'touch', ttlMs: 5_000 })
  leader.write('6', 'added', { op: 'delete' })
  leader.write('7', 'added', { op: 'add', value: Buffer.from('5') })
  pass(leader, 700)
  assert.not.ok(isThere(leader, 'shorter'))
  pass(leader, 2_000)
  for (const key of ['good', 'longer', 'touched', 'added']) assert.ok(isThere(leader, key), key)
  pass(leader, 5_000)
  for (const key of ['longer', 'touched']) assert.not.ok(isThere(leader, key), key)
  assert.ok(isThere(leader, 'good'))
  assert.is(leader.entries('e').length, 0)
})

test('a blind put leaves no old TTL behind', () => {
  const leader = leading({ exactKeys: 1 })
  const keys = Array.from({ length: 500 }, (_, index) => `k${index}`)
  for (const key of keys) leader.write(`a${key}`, key, put(1_000))
  for (const key of keys) leader.write(`b${key}`, key, put())
  pass(leader, 3_000)
  for (const key of keys) assert.ok(isThere(leader, key), key)
})

test('a touch keeps value and version, and needs an existing key', () => {
  const leader = leading()
  assert.is(leader.write('a', 'k', { op: 'touch', ttlMs: 10 })?.type, 'noSuchKey')
  leader.write('b', 'k', put())
  const reply = leader.write('c', 'k', { op: 'touch', ttlMs: 1_000 })
  assert.is(reply?.type === 'ok' && reply.version, 1)
  const found = leader.read('k')
  assert.ok(found.type === 'ok' && found.ttlMs === 1_000)
  assert.equal([found.version, Buffer.from(found.value).toString()], [1, 'v'])
})

test('thousands of keys that fall due together expire in bounded steps', () => {
  const leader = leading({ expiredKeys: 100 })
  for (let index = 0; index < 1_000; index++) leader.write(`${index}`, `k${index}`, put(100))
  leader.ran.length = 0
  pass(leader, 1_000)
  assert.is(leader.entries('e').length, 0)
  assert.ok(leader.ran.filter(type => type === 'lapse').length >= 10)
})

test('group time is not logged while no key can expire, and seldom otherwise', () => {
  const leader = leading()
  leader.write('a', 'k', put())
  leader.ran.length = 0
  pass(leader, 60_000)
  assert.not.ok(leader.ran.includes('lapse'))
  leader.write('b', 'k', put(3_600_000))
  pass(leader, 60_000)
  const lapses = leader.ran.filter(type => type === 'lapse').length
  assert.ok(lapses >= 5 && lapses <= 7, `${lapses}`)
})

test('a new leader knows which keys will expire, and counts no unmeasured time', () => {
  const leader = leading()
  leader.write('a', 'k', put(5_000))
  pass(leader, 2_000)
  leader.restart()
  pass(leader, 4_000)
  assert.ok(isThere(leader, 'k'))
  pass(leader, 1_500)
  assert.not.ok(isThere(leader, 'k'))
})

test('add works only on integers in the exact range', () => {
  const leader = leading()
  let client = 0
  const add = (text: string) => {
    client += 1
    const reply = leader.write(`${client}`, 'n', { op: 'add', value: Buffer.from(text) })
    return reply?.type === 'ok' ? Buffer.from(reply.value).toString() : reply?.type
  }
  assert.equal(['5', '-7', '0'].map(add), ['5', '-2', '-2'])
  assert.is(add(String(Number.MAX_SAFE_INTEGER)), String(Number.MAX_SAFE_INTEGER - 2))
  assert.is(add('3'), 'notNumber')
  leader.write('text', 'n', put())
  assert.is(add('1'), 'notNumber')
})

/** Groups 1 and 2, of which each has counted another time. */
function apart(): DirectedShards {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 2, 2)
  world.settle()
  world.write(2, 'f', put(3_600_000))
  world.pass(60_000)
  return world
}

for (const isWhole of [true, false]) {
  test(`a shard takes the TTLs of its keys along (${isWhole ? 'at once' : 'in parts'})`, () => {
    const world = apart()
    if (isWhole) world.wholeShardBytes = 1_000_000
    for (const gid of [1, 2]) if (isWhole) world.restart(gid)
    world.write(1, 'd', put(20_000))
    world.write(1, 'd2', put(1_000))
    world.settle()
    world.configure(2, 1, 2, 2)
    world.pass(5_000)
    assert.equal([world.phases(1)[0], world.phases(2)[0]], ['absent', 'serving'])
    assert.is(world.read(2, 'd2'), 'noSuchKey')
    world.pass(14_900)
    assert.is(world.read(2, 'd'), 'ok(v)')
    world.pass(2_000)
    assert.is(world.read(2, 'd'), 'noSuchKey')
    assert.is(world.read(2, 'f'), 'ok(v)')
  })
}

test('a key that expires behind the cursor of a copy does not come back', () => {
  const world = apart()
  world.write(1, 'd', put(1_000))
  world.settle()
  world.configure(2, 1, 2, 2)
  for (const gid of [1, 2]) {
    world.tell(gid)
    for (let turn = 0; turn < 3; turn++) world.sync(gid)
  }
  world.deliver(ofKind('copyPart'))
  world.sync(2)
  world.skip(2_000)
  world.pass(2_000)
  assert.equal([world.phases(1)[0], world.phases(2)[0]], ['absent', 'serving'])
  assert.is(world.read(2, 'd'), 'noSuchKey')
  assert.is(world.events.filter(({ event }) => event.type === 'copyDiffers').length, 0)
})

/** Group 1 has measured an hour, and is elected; a put of `d` for 20 s, with the time before that hour, is still open. */
function justElected(): DirectedShards {
  const world = apart()
  world.write(1, 'e', put(7_200_000))
  world.pass(1_000)
  world.write(1, 'd', put(20_000))
  const life = world.life(1)
  life.durable = life.records.length
  world.startAgain(1)
  world.skip(3_600_000)
  const role = () => world.life(1).core.status({ micros: world.micros, wallMs: 0 }).role
  for (let turn = 0; turn < 3 && role() !== 'leader'; turn++) world.sync(1)
  assert.is(role(), 'leader')
  return world
}

const session = { client: 'late', number: 1, acked: 0 }
const timed = { key: 'e2', write: put(1_000), condition: { type: 'none' } } as const
const TIMED: readonly ShardkvRequest[] = [
  { type: 'write', ...timed, session },
  { type: 'writes', client: session.client, acked: 0, writes: [{ ...timed, number: 1 }] },
]

for (const request of TIMED) {
  test(`a new leader writes no time before it has applied those of earlier ones (${request.type})`, () => {
    const world = justElected()
    world.request(1, request)
    const plain = world.put(1, 'e3', 'v')
    world.settle()
    assert.is(world.said(plain), 'ok()', 'writes without a time do not wait')
    world.request(1, request)
    world.pass(900)
    assert.equal([world.read(1, 'd'), world.read(1, 'e2')], ['ok(v)', 'ok(v)'])
    world.pass(19_000)
    assert.equal([world.read(1, 'd'), world.read(1, 'e2')], ['ok(v)', 'noSuchKey'])
    world.pass(1_000)
    assert.is(world.read(1, 'd'), 'noSuchKey')
  })
}

test('a window of 100 ms lasts 100 to 110 ms while others expire, and each add says what is left', () => {
  const leader = leading()
  const add = { op: 'add', value: Buffer.from('1'), ttlMs: 100 } as const
  const starts: number[] = []
  for (let ms = 0; ms < 500; ms += 2) {
    if (ms % 6 === 0) leader.write(`o${ms}`, `other${ms}`, put(5))
    const { value, ttlMs } = leader.write(`c${ms}`, 'k', add)
    if (String(Buffer.from(value)) === '1') starts.push(ms)
    assert.is(ttlMs, Math.max(0, starts.at(-1) + 100 - ms))
    pass(leader, 2)
  }
  const windows = starts.slice(1).map((start, at) => start - starts[at])
  assert.ok(windows.length === 4 && windows.every(ms => ms >= 100 && ms <= 110), String(windows))
})

test.run()
