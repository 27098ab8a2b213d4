// The rules by which keyspaces share a front's memory and thread.

import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Budget, CLAIMS_PART } from '../../../server/etcd/shares/budget.ts'
import { TURN_COST } from '../../../server/etcd/shares/lanes.ts'
import { Random } from '../../support/random.ts'

const test = suite("a front's budget")

/** It has 960 bytes. An owner is `KEYSPACE:TOKEN`. */
function budgetOf() {
  const clock = { now: 0, nowMs: () => clock.now, sleep: () => setImmediate() }
  const budget = new Budget(960 / CLAIMS_PART, clock)
  const accountOf = (owner: string) => {
    const [name, hash] = owner.split(':')
    return budget.accountOf({ keyspace: { name, id: name }, hash })
  }
  const claim = (owner: string, bytes: number, use = 'responses', onLost = () => {}) => {
    const made = accountOf(owner).claim(use, onLost)
    made.resize(bytes)
    return made
  }
  const named = (busyShare = 0) =>
    budget.sweep(busyShare).map(({ keyspace, resource }) => `${keyspace} ${resource}`)
  return { budget, clock, claim, named, shareOf: (name: string) => accountOf(name).share }
}

test("beyond the total, the largest keyspace's largest token loses its oldest large claim", () => {
  const { claim, named } = budgetOf()
  const owners = ['a:1 256', 'b:2 10', 'b:2 130', 'b:2 140', 'b:3 260', 'c:4 160']
  const claims = owners.map(text => claim(text.split(' ')[0], Number(text.split(' ')[1])))
  assert.not(claims.some(one => one.isOver))
  claims[5].add(10)
  assert.equal(
    owners.filter((_, at) => claims[at].isOver),
    ['b:2 130'],
  )
  assert.equal(named(), ['b memory'])
})

test('a keyspace that cannot give anything back gets no more, and costs the others nothing', () => {
  const { claim, shareOf } = budgetOf()
  claim('a', 400, 'calls', null)
  claim('a', 400, 'watchers', null)
  assert.ok(shareOf('a').admits('calls'))
  assert.not(claim('b', 200).isOver)
  assert.equal([shareOf('a').admits('calls'), shareOf('b').admits('calls')], [false, true])
})

test('one use gets half of the total, and leaves its keyspace the others', () => {
  const { claim, shareOf } = budgetOf()
  claim('a', 480, 'watchers')
  assert.equal([shareOf('a').admits('watchers'), shareOf('a').admits('calls')], [false, true])
})

test('a keyspace that holds a third in events waits until they leave, and no other does', async () => {
  const { claim, shareOf } = budgetOf()
  const unsent = claim('a', 320, 'events')
  const { events, renewals, pages } = shareOf('a').lanes
  const lanes = [events, renewals, pages, shareOf('b').lanes.events]
  assert.equal(
    lanes.map(lane => lane.isBusy),
    [true, false, false, false],
  )
  let hasTurn = false
  events.enqueue(() => (hasTurn = true))
  for (let turn = 0; turn < 3; turn++) await setImmediate()
  assert.not(hasTurn)
  unsent.resize(300)
  for (let turn = 0; turn < 3; turn++) await setImmediate()
  assert.ok(hasTurn)
})

test('a client that does not read is cut off only once its keyspace waits', () => {
  const { claim, clock, named, shareOf } = budgetOf()
  const [stuck, reading, other] = ['a', 'a', 'b'].map(owner => claim(owner, 200, 'events'))
  for (const one of [stuck, other]) one.dueAt = 5
  reading.dueAt = 20
  clock.now = 10
  named()
  assert.not(stuck.isOver)
  shareOf('a').lanes.events.enqueue(() => {})
  named()
  assert.equal([stuck.isOver, reading.isOver, other.isOver], [true, false, false])
})

test('a backlog takes one turn at a time, in order, and delays no other lane', async () => {
  const { shareOf } = budgetOf()
  const ran = []
  const run = async (name, lane, index = 0) => {
    if (lane.isBusy) await lane.turn()
    lane.spend(1)
    ran.push(`${name}${index}`)
  }
  const { small, renewals } = shareOf('a').lanes
  const backlog = Array.from({ length: 10 * TURN_COST }, (_, at) => run('a', small, at))
  await setImmediate()
  await Promise.all([run('b', shareOf('b').lanes.small), run('renewal', renewals), ...backlog])
  assert.ok(ran.indexOf('renewal0') <= 3 * TURN_COST, `${ran.indexOf('renewal0')} ran before`)
  assert.equal(
    ran.filter(name => name.startsWith('a')),
    backlog.map((_, at) => `a${at}`),
  )
})

test('beside a neighbour, a lane that overruns its turn sits out the next ones', async () => {
  const { named, shareOf } = budgetOf()
  const [wide, quiet] = ['a', 'b'].map(name => shareOf(name).lanes.events)
  for (const lane of [wide, quiet]) lane.spend(1)
  named()
  wide.spend(1e6)
  let hasTurn = false
  wide.enqueue(() => (hasTurn = true))
  let turns = 0
  for (; !hasTurn; turns++) await quiet.turn().then(() => setImmediate())
  assert.ok(turns > 4 && turns < 20, `${turns} turns`)
})

test('a keyspace that takes most of the thread or much memory is named only beside another', () => {
  const { claim, named, shareOf } = budgetOf()
  const work = (name: string, cost: number) => shareOf(name).lanes.small.spend(cost)
  claim('a', 400, 'watchers')
  work('a', 1_000)
  assert.equal(named(1), [])
  for (const busyShare of [0.5, 1]) {
    work('a', 1_000)
    work('b', 10)
    assert.equal(named(busyShare), ['a watchers', ...(busyShare === 1 ? ['a thread'] : [])])
  }
})

test('random claims stay within the total, and leave nothing behind', () => {
  const random = new Random(1, 'claims')
  const { budget, claim, shareOf } = budgetOf()
  const use = () => random.pick(['requests', 'responses', 'events'])
  const claims = []
  for (let step = 0; step < 3_000; step++) {
    claims.push(claim(random.pick(['a:1', 'a:2', 'b:3']), random.between(0, 300), use()))
    random.pick(claims).resize(random.between(0, 300))
    random.pick(claims).become(use(), random.between(0, 300), () => {})
    if (claims.length > 20) claims.shift().release()
    const held = claims.reduce((sum, { bytes }) => sum + bytes, 0)
    assert.ok(held === budget.bytes && held <= budget.bytesMax, `step ${step}`)
  }
  for (const one of claims) one.release()
  for (const name of 'ab') assert.ok(Object.values(shareOf(name).held).every(bytes => bytes === 0))
})

test.run()
