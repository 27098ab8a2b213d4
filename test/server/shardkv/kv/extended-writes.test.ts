// The writes of cluster versions 3 and 4: a counter with a TTL, a put that keeps the TTL, and touches and results in
// transactions.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ATOMIC_MS } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { decodeResults } from '../../../../server/shardkv/atomic/results.ts'
import { DirectedShards, type Passing } from '../../../support/core/directed-shards.ts'

const test = suite('extended writes')

/** Keys that begin with `d` and `e` are in group 1, with `f` and `g` in group 2. */
function cluster(versionOf = (_gid: number) => 3): DirectedShards {
  const world = new DirectedShards(2, {}, versionOf)
  world.configure(1, 1, 2, 2)
  world.settle()
  return world
}

const condition = { type: 'none' } as const
const add = (amount: number, more = {}) => ({ op: 'add', value: Buffer.from(`${amount}`), ...more })
const put = (more = {}) => ({ op: 'put', value: Buffer.from('5'), ...more })
const KEEP = put({ keepTtl: true })
const TRANSFER = { g: add(5), d: add(-5), e: put(), f: { op: 'delete' }, g2: add(7) }
const TRANSFERRED = ['v1 5', 'v1 -5', 'v1', 'v0', 'v2 7']

function transact(world: DirectedShards, writes: object, { gid = 1, client = 'c' } = {}): string {
  const items = Object.entries(writes).map(([key, write], resultIndex) => ({
    key,
    condition,
    write,
    resultIndex,
  }))
  return world.request(gid, { type: 'atomic', items, session: { client, number: 1, acked: 0 } })
}

function resultsOf(world: DirectedShards, id: string) {
  const reply = world.replies.get(id)
  if (reply?.type !== 'ok') return world.said(id)
  return decodeResults(reply.value)
    .toSorted((one, other) => one.index - other.index)
    .map(({ version, sum }) => `v${version} ${Buffer.from(sum)}`.trim())
}

const ttlOf = (world: DirectedShards, key: string) => world.replies.get(world.get(2, key)).ttlMs

/** Runs the cluster while the tasks of these types are lost. */
function passWithout(world: DirectedShards, ms: number, ...types: string[]): void {
  const isLost = ({ message }: Passing) =>
    message.type === 'task' && types.includes(message.task.type)
  for (let passed = 0; passed < ms; passed += 10) {
    world.skip(10)
    for (const gid of world.gids) world.sync(gid)
    world.drop(isLost)
    world.deliver()
  }
}

const WAYS = {
  alone: (world, write) => world.write(2, 'g', write),
  'in a transaction': (world, g) =>
    transact(world, { g, d: put() }, { client: `t${world.micros}` }),
}

for (const [way, write] of Object.entries(WAYS)) {
  test(`later adds do not extend the TTL of a counter, ${way}`, () => {
    const world = cluster()
    const seen = []
    for (let step = 0; step < 4; step++) {
      write(world, add(1, { ttlMs: 1_000 }))
      world.settle()
      seen.push(`${world.read(2, 'g')} ${ttlOf(world, 'g')}`)
      world.pass(450)
    }
    assert.equal(seen, ['ok(1) 1000', 'ok(2) 550', 'ok(3) 100', 'ok(1) 1000'])
  })

  test(`a put that keeps the TTL expires when the old value would have, ${way}`, () => {
    const world = cluster()
    world.write(2, 'g', add(1, { ttlMs: 1_000 }))
    world.pass(400)
    write(world, KEEP)
    world.settle()
    assert.equal([world.read(2, 'g'), ttlOf(world, 'g')], ['ok(5)', 600])
    world.pass(900)
    assert.is(world.read(2, 'g'), 'noSuchKey')
  })
}

test('the TTL is kept in a shard so large that plain puts skip the lookup', () => {
  const world = cluster()
  const fill = (client, length, write) => {
    const writes = Array.from({ length }, (_, n) => ({
      number: n + 1,
      key: `g${n}`,
      write,
      condition,
    }))
    world.decide(2, { type: 'writes', request: { type: 'writes', client, acked: 0, writes } })
  }
  fill('a', RULES[3].exactKeys + 100, put({ ttlMs: 60_000 }))
  fill('b', 20, KEEP)
  for (let n = 0; n < 20; n++) assert.is(ttlOf(world, `g${n}`), 60_000)
})

test('a retry that differs only in keepTtl is a mismatch', () => {
  const world = cluster()
  const session = { client: 'c', number: 1 }
  const ids = [put(), KEEP].map(write => world.write(1, 'd', write, { session }))
  world.settle()
  assert.equal(
    ids.map(id => world.said(id)),
    ['ok()', 'requestMismatch'],
  )
})

test('a retry returns the first results, after other writes, restarts and moves', () => {
  for (const owners of [
    [1, 1, 2, 2],
    [1, 1, 1, 1],
    [2, 1, 2, 1],
  ]) {
    const world = cluster()
    const first = transact(world, TRANSFER)
    world.settle()
    assert.equal(resultsOf(world, first), TRANSFERRED)
    transact(world, TRANSFER, { client: 'other' })
    world.settle()
    for (const gid of world.gids) world.restart(gid)
    world.configure(...owners)
    world.pass(2_000)
    const retry = transact(world, TRANSFER, { gid: owners[0] })
    world.pass(500)
    assert.equal(resultsOf(world, retry), TRANSFERRED, `${owners}`)
    assert.is(world.read(owners[3], 'g'), 'ok(10)')
  }
})

test('results wait for a participant that learns of the commit late, and have its real versions', () => {
  const world = cluster()
  const ids = [transact(world, TRANSFER)]
  passWithout(world, 200, 'finish')
  ids.push(transact(world, TRANSFER))
  world.put(2, 'g-other', 'x')
  passWithout(world, 200, 'finish')
  assert.equal([world.read(1, 'd'), world.said(ids[0])], ['ok(-5)', 'nothing'])
  world.pass(1_000)
  for (const id of ids) assert.equal(resultsOf(world, id), ['v2 5', 'v1 -5', 'v1', 'v0', 'v3 7'])
})

test('a commit whose results cannot be collected is unknown, never aborted', () => {
  const world = cluster()
  const first = transact(world, TRANSFER)
  passWithout(world, ATOMIC_MS + 1_500, 'report')
  assert.is(world.said(first), 'unknown')
  const retry = transact(world, TRANSFER)
  world.pass(500)
  assert.equal(resultsOf(world, retry), TRANSFERRED)
})

const TOUCH = { op: 'touch', ttlMs: 5_000 }

/** A cluster in which `d` and `g` expire in a second. */
function leased(versionOf = (_gid: number) => 4): DirectedShards {
  const world = cluster(versionOf)
  world.write(1, 'd', put({ ttlMs: 1_000 }))
  world.write(2, 'g', put({ ttlMs: 1_000 }))
  world.settle()
  return world
}

test('a transaction renews keys in two groups, and keeps their values and versions', () => {
  const world = leased()
  const id = transact(world, { d: TOUCH, g: TOUCH })
  world.pass(4_900)
  assert.equal(resultsOf(world, id), ['v1', 'v1'])
  assert.equal([world.read(1, 'd'), world.read(2, 'g')], ['ok(5)', 'ok(5)'])
  world.pass(400)
  assert.equal([world.read(1, 'd'), world.read(2, 'g')], ['noSuchKey', 'noSuchKey'])
})

test('a transaction that touches an absent key renews none', () => {
  for (const absent of ['e', 'f']) {
    const world = leased()
    const id = transact(world, { d: TOUCH, g: TOUCH, [absent]: TOUCH })
    world.pass(1_400)
    const { type, key, version } = world.replies.get(id)
    assert.equal([type, key, version], ['checkFailed', absent, 0])
    assert.equal([world.read(1, 'd'), world.read(2, 'g')], ['noSuchKey', 'noSuchKey'])
  }
})

test('a committed touch outlasts the old TTL, restarts and a move while its key is locked', () => {
  const world = leased()
  transact(world, { d: TOUCH, g: TOUCH })
  passWithout(world, 1_500, 'finish', 'settle')
  assert.is(world.read(2, 'g'), 'nothing', 'the read waits for the lock')
  for (const gid of world.gids) world.restart(gid)
  world.configure(1, 1, 2, 1)
  world.pass(2_000)
  assert.equal([world.read(1, 'd'), world.read(1, 'g')], ['ok(5)', 'ok(5)'])
  world.pass(6_000)
  assert.is(world.read(1, 'g'), 'noSuchKey')
})

test('the result of an add has the remaining TTL', () => {
  const world = leased()
  world.pass(400)
  const id = transact(world, { d: add(1), e: add(1), g: add(1, { ttlMs: 9_000 }) })
  world.settle()
  const results = decodeResults(world.replies.get(id).value)
  const ttls = results.toSorted((one, other) => one.index - other.index).map(({ ttlMs }) => ttlMs)
  assert.equal(ttls, [600, undefined, 600])
})

test.run()
