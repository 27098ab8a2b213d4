// Transactions are atomic despite crashes, shard moves and duplicate messages.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { fingerprintOfItems } from '../../../../server/shardkv/atomic/task.ts'
import type { Condition, Item } from '../../../../server/shardkv/kv/operation.ts'
import {
  DirectedShards,
  KEYS,
  ofKind,
  type Passing,
  type Session,
} from '../../../support/core/directed-shards.ts'

const test = suite('transactions')

/** Shards 0 and 1 (`d`, `e`) in group 1, 2 and 3 (`f`, `g`) in group 2; each has 10 of something. */
function settled(): DirectedShards {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const [shard, key] of KEYS.entries()) world.put(shard < 2 ? 1 : 2, key, '10')
  world.settle()
  return world
}

const ALWAYS: Condition = { type: 'none' }
const add = (key: string, amount: number, condition: Condition = ALWAYS): Item => {
  return { key, condition, write: { op: 'add', value: Buffer.from(String(amount)) } }
}
const check = (key: string, condition: Condition): Item => ({ key, condition, write: null })

let clients = 0
function change(world: DirectedShards, gid: number, items: readonly Item[], session?: Session) {
  clients += 1
  const own = session ?? { client: `t${clients}`, number: 1 }
  return world.request(gid, { type: 'atomic', items, session: { acked: 0, ...own } })
}

/** What reads say, at whoever serves each key. */
function values(world: DirectedShards): string {
  return KEYS.map((key, shard) => {
    const gid = world.gids.find(one => /^(serving|copying)$/.test(world.phases(one)[shard] ?? ''))
    return gid === undefined ? 'nobody' : world.read(gid, key).replace(/^ok\((.*)\)$/, '$1')
  }).join(' ')
}

function slots(world: DirectedShards, gid: number): number {
  const now = { micros: world.micros, wallMs: world.wallMs }
  return world.life(gid).core.status(now).slots.applied
}

function taskOf(...types: string[]): (item: Passing) => boolean {
  return ({ message }) => message.type === 'task' && types.includes(message.task.type)
}

/** With several participants, the coordinator reserves their keys before it locks them. */
function reserve(world: DirectedShards): void {
  world.deliver(taskOf('reserve'))
  world.deliver(ofKind('taskDone'))
}

test('keys of one group cost one command', () => {
  const world = settled()
  const before = slots(world, 1)
  const id = change(world, 1, [add('d', -3), add('e', 3)])
  world.settle()
  assert.is(world.said(id), 'ok()')
  assert.equal([values(world), slots(world, 1) - before], ['7 13 10 10', 1])
})

test('keys of two groups change together, and nothing stays behind', () => {
  const world = settled()
  const held = [0, 3].map(shard => world.held(shard === 0 ? 1 : 2, shard))
  const id = change(world, 1, [add('g', 5), add('d', -5)])
  world.settle()
  assert.is(world.said(id), 'ok()')
  assert.is(values(world), '5 10 10 15')
  world.pass(300)
  // One more session each.
  assert.equal(
    [world.held(1, 0), world.held(2, 3)],
    held.map(count => count + 1),
  )
})

test('a failed check aborts everything, and a retry gets the same response', () => {
  for (const [wrong, right] of [
    ['d', 'g'],
    ['g', 'd'],
  ] as const) {
    const world = settled()
    const items = [add(wrong, 1, { type: 'ifVersion', version: 9 }), add(right, 1)]
    const session = { client: 'c', number: 1 }
    const first = change(world, 1, items, session)
    world.settle()
    const reply = world.replies.get(first)
    assert.ok(reply?.type === 'checkFailed' && reply.key === wrong && reply.version === 1)
    assert.is(values(world), '10 10 10 10')
    for (let turn = 0; turn < 8; turn++) world.put(wrong === 'd' ? 1 : 2, wrong, '10')
    world.settle()
    const again = change(world, 1, items, session)
    world.settle()
    assert.is(world.said(again), 'checkFailed', 'though it would hold by now')
    assert.is(values(world), '10 10 10 10')
  }
})

test('writes to locked keys wait, and so do reads of keys that will change', () => {
  const world = settled()
  const id = change(world, 1, [add('g', 1), check('f', { type: 'ifPresent' }), add('d', 1)])
  reserve(world)
  world.deliver(taskOf('hold'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  assert.equal(
    [world.read(2, 'g'), world.read(2, 'f'), world.read(1, 'd')],
    ['nothing', 'ok(10)', 'ok(10)'],
  )
  const puts = ['f', 'g'].map(key => world.put(2, key, 'x'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  for (const put of puts) assert.is(world.said(put), 'nothing')
  world.settle()
  assert.is(world.said(id), 'ok()')
  assert.is(values(world), '11 10 x x')
})

test('a key that is only checked stays as it is until all is decided', () => {
  const world = settled()
  change(world, 1, [check('g', { type: 'ifVersion', version: 1 }), add('d', 1)])
  world.deliver(taskOf('hold'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  const put = world.put(2, 'g', 'x')
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  assert.equal([world.said(put), world.read(2, 'g')], ['nothing', 'ok(10)'])
  world.settle()
  assert.is(values(world), '11 10 10 x')
})

test("a decided transaction completes though the coordinator's leader dies before announcing it", () => {
  const world = settled()
  const id = change(world, 1, [add('g', 5), add('d', -5)])
  for (let turn = 0; turn < 9 && world.said(id) === 'nothing'; turn++) {
    world.deliver(({ message }) => message.type !== 'task' || message.task.type !== 'finish')
    for (const gid of [1, 2]) world.sync(gid)
  }
  assert.is(world.said(id), 'ok()')
  assert.is(values(world), '5 10 10 nothing')
  world.drop()
  world.restart(1)
  world.pass(1_000)
  assert.is(values(world), '5 10 10 15')
  assert.is(world.held(1, 0), 3, 'the value and two sessions')
})

test('an undecided transaction is aborted, and a late retry does not revive it', () => {
  const world = settled()
  const session = { client: 'c', number: 1 }
  const items = [add('g', 5), add('d', -5)]
  change(world, 1, items, session)
  world.deliver(taskOf('hold'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  assert.is(world.read(2, 'g'), 'nothing')
  world.drop()
  world.restart(1)
  world.pass(1_500)
  assert.is(values(world), '10 10 10 10')
  const again = change(world, 1, items, session)
  world.settle()
  assert.is(world.said(again), 'givenUp')
  assert.is(values(world), '10 10 10 10')
})

test('duplicate and late messages change nothing', () => {
  const world = settled()
  const seen: Passing[] = []
  const id = change(world, 1, [add('f', 1), add('g', 1), add('d', 1)])
  for (let turn = 0; turn < 30; turn++) {
    seen.push(...world.deliver())
    for (const gid of [1, 2]) world.sync(gid)
  }
  assert.is(world.said(id), 'ok()')
  assert.ok(seen.length > 6)
  for (const passing of [...seen, ...seen.reverse()]) world.inject(passing)
  world.pass(2_000)
  assert.is(values(world), '11 10 11 11')
})

test('a request number reused for other changes is refused', () => {
  const world = settled()
  const session = { client: 'c', number: 1 }
  change(world, 1, [add('g', 1), add('d', 1)], session)
  const other = change(world, 1, [add('g', 2), add('d', 2)], session)
  world.settle()
  const later = change(world, 1, [add('g', 3), add('d', 3)], session)
  world.settle()
  assert.equal([world.said(other), world.said(later)], ['requestMismatch', 'requestMismatch'])
  assert.is(values(world), '11 10 10 11')
})

test('all transactions that contend for the same keys get their turn', () => {
  const world = settled()
  const ids = Array.from({ length: 12 }, (_, index) => {
    const keys = index % 2 === 0 ? ['d', 'f', 'g'] : ['g', 'e', 'd']
    return change(
      world,
      1,
      keys.map(key => add(key, 1)),
    )
  })
  world.pass(1_000)
  assert.equal([...new Set(ids.map(id => world.said(id)))], ['ok()'])
  assert.is(values(world), '22 16 16 22')
})

test('a shard that moves while its keys are locked takes the locks along', () => {
  const world = settled()
  const id = change(world, 1, [add('g', 5), add('d', -5)])
  world.deliver(taskOf('hold'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  // Home hears of it later.
  const late = world.drop(ofKind('taskDone'))
  world.configure(1, 1, 2, 1)
  const isTask = ofKind('task', 'taskDone')
  for (let turn = 0; turn < 60; turn++) {
    world.skip(5)
    for (const gid of [1, 2]) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver(item => !isTask(item))
  }
  assert.is(world.phases(1)[3], 'serving')
  for (const passing of late) world.inject(passing)
  world.pass(1_000)
  assert.match(world.said(id), /^(ok\(\)|givenUp)$/)
  assert.is(values(world), world.said(id) === 'givenUp' ? '10 10 10 10' : '5 10 10 15')
})

test('a coordinator shard moves after deciding, and its next owner informs the participants', () => {
  const world = settled()
  const id = change(world, 1, [add('f', 5), add('d', -5)])
  const isFinish = taskOf('finish')
  for (let turn = 0; turn < 9 && world.said(id) === 'nothing'; turn++) {
    world.deliver(item => !isFinish(item))
    for (const gid of [1, 2]) world.sync(gid)
  }
  assert.is(world.said(id), 'ok()')
  world.drop()
  world.configure(2, 1, 2, 2)
  world.pass(2_000)
  assert.is(world.phases(2)[0], 'serving')
  assert.is(values(world), '5 10 15 10')
})

test('keys of one group that move apart before the decision still change together', () => {
  const world = settled()
  world.configure(1, 2, 2, 2)
  const ids: string[] = []
  for (let turn = 0; turn < 40; turn++) {
    ids.push(change(world, 1, [add('e', 1), add('d', -1)]))
    world.skip(5)
    for (const gid of [1, 2]) {
      world.tell(gid)
      world.sync(gid)
    }
    world.deliver()
  }
  assert.is(world.phases(2)[1], 'serving')
  world.pass(2_000)
  assert.equal([...new Set(ids.map(id => world.said(id)))], ['ok()'])
  assert.is(values(world), '-30 50 10 10')
})

test('a coordinator does not commit over a key that another transaction has locked', () => {
  const world = settled()
  const first = change(world, 1, [add('g', 1), add('f', 1), add('d', 1)])
  // Keys of group 2 are all that the second one needs: it would have them in one step.
  reserve(world)
  world.deliver(taskOf('hold'))
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  const txn = { client: 'other', number: 1, acked: 0, fingerprint: 7, home: 3 }
  const items = [
    { key: 'g', condition: ALWAYS, write: { op: 'put', value: Buffer.from('x') } },
  ] as const
  const task = { type: 'decide', txn, shard: 3, items, others: [], failure: null } as const
  world.decide(2, { type: 'task', task, time: 0 })
  assert.is(world.read(2, 'g'), 'nothing')
  world.settle()
  assert.is(world.said(first), 'ok()')
  assert.is(values(world), '11 10 11 11')
})

test('a key locked while its shard is copied is locked at the destination', () => {
  const world = settled()
  world.configure(1, 1, 2, 1)
  for (const gid of [1, 2]) {
    world.tell(gid)
    for (let turn = 0; turn < 3; turn++) world.sync(gid)
  }
  world.deliver(ofKind('copyPart'))
  for (let turn = 0; turn < 2; turn++) world.sync(1)
  assert.is(world.phases(2)[3], 'serving')
  const txn = { client: 'c', number: 1, acked: 0, fingerprint: 7, home: 0 }
  const task = { type: 'hold', txn, shard: 3, items: [add('g', 5)] } as const
  world.decide(2, { type: 'task', task, time: 0 })
  const isTask = ofKind('task', 'taskDone')
  for (let turn = 0; turn < 60; turn++) {
    world.skip(5)
    for (const gid of [1, 2]) world.sync(gid)
    world.deliver(item => !isTask(item))
    world.drop(isTask)
  }
  assert.is(world.phases(1)[3], 'serving')
  assert.is(world.read(1, 'g'), 'nothing')
})

test('only a participant that held a lock reports that it has finished', () => {
  const world = settled()
  const txn = { client: 'c', number: 1, acked: 0, fingerprint: 7, home: 0 }
  const task = { type: 'finish', txn, shard: 3, isDone: true } as const
  const from = { gid: 1, replica: 0, incarnation: 'one' }
  world.inject({ from, to: { gid: 2, replica: 0 }, message: { type: 'task', task } })
  for (let turn = 0; turn < 2; turn++) world.sync(2)
  const [answer] = world.drop(ofKind('taskDone'))
  assert.ok(answer?.message.type === 'taskDone')
  assert.is(answer.message.result.type, 'elsewhere')
})

test('a key whose TTL ends while it is locked expires once it is unlocked', () => {
  const world = settled()
  const life = { op: 'put', value: Buffer.from('10'), ttlMs: 200 } as const
  world.write(2, 'g', life)
  world.settle()
  const txn = { client: 'c', number: 1, acked: 0, fingerprint: 7, home: 0 }
  const task = { type: 'hold', txn, shard: 3, items: [check('g', { type: 'ifPresent' })] } as const
  world.decide(2, { type: 'task', task, time: 0 })
  for (let turn = 0; turn < 8; turn++) {
    world.skip(50)
    world.sync(2)
  }
  assert.is(world.read(2, 'g'), 'ok(10)')
  // Home is asked, and knows of no such change.
  world.pass(2_000)
  assert.is(world.read(2, 'g'), 'noSuchKey')
})

test('a late retry that the coordinator refuses does not undo the commit in other shards', () => {
  const world = settled()
  const items = [add('g', 5), add('d', -5)]
  const session = { client: 'c', number: 1 }
  const withoutFinish = () => {
    for (let turn = 0; turn < 8; turn++) {
      for (const gid of world.gids) world.sync(gid)
      world.deliver(item => !taskOf('finish')(item))
    }
  }
  // Group 1 has just looked through what is under way, and does not again for a while.
  change(world, 1, [add('f', 0), add('e', 0)])
  world.settle()
  // As if home's former owner had driven it: the decision is there, and nobody has told the others yet.
  const txn = { ...session, acked: 0, fingerprint: fingerprintOfItems(items), home: 0 }
  const hold = { type: 'hold', txn, shard: 3, items: items.slice(0, 1) } as const
  const home = { shard: 0, items: items.slice(1), others: [3], failure: null }
  world.decide(2, { type: 'task', time: 0, task: hold })
  world.decide(1, { type: 'task', time: 0, task: { type: 'decide', txn, ...home } })
  change(world, 1, [add('d', 0)], { client: 'c', number: 2, acked: 1 })
  withoutFinish()
  const again = change(world, 1, items, session)
  withoutFinish()
  assert.is(world.said(again), 'sessionExpired')
  world.pass(2_000)
  assert.is(values(world), '5 10 10 15')
})

test.run()
