// Which parts of a group's state its replicas compare.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Part } from '../../../server/base/part.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { StoreRange } from '../../../server/base/store.ts'
import type { Condition, Write } from '../../../server/shardkv/kv/operation.ts'
import { shardPrefix } from '../../../server/shardkv/layout.ts'
import { DirectedShards, KEYS } from '../../support/core/directed-shards.ts'
import { config, LoneLeader } from '../../support/core/lone-leader.ts'

const test = suite('compared state')

function leader(): LoneLeader {
  const made = new LoneLeader({})
  made.follow(config(0, [0, 0]))
  made.follow(config(1, [1, 1]))
  return made
}

function partOf(from: LoneLeader, turn = 1): Part {
  const parts: Part[] = []
  from.context().store.transact(transaction => {
    parts.push(from.machine.partOf(transaction, { after: '', turn }))
  })
  const [part] = parts
  assert.ok(part)
  return part
}

function write(
  to: LoneLeader,
  number: number,
  write: Write,
  condition: Condition = { type: 'none' },
): void {
  const session = { client: 'b', number, acked: 0 }
  const request = { type: 'write', key: 'gone', write, condition, session } as const
  to.machine.onRequest(number, request, to.context())
  while (to.turn());
}

test('the compared state includes shard counters, even when all data is equal', () => {
  const [one, other] = [leader(), leader()]
  one.write('a', 'key')
  other.write('a', 'key')
  assert.equal(partOf(one), partOf(other))
  write(other, 1, { op: 'put', value: Buffer.from('x') })
  write(other, 2, { op: 'delete' })
  assert.is.not(partOf(one).sum, partOf(other).sum)
})

test('the compared state includes the outcome of a write that changed nothing', () => {
  const leaders = [leader(), leader()]
  for (const one of leaders) one.write('a', 'key')
  const [one, other] = leaders as [LoneLeader, LoneLeader]
  write(one, 1, { op: 'delete' })
  write(other, 1, { op: 'put', value: Buffer.from('x') }, { type: 'ifPresent' })
  assert.is.not(partOf(one).sum, partOf(other).sum)
  other.machine.load(one.context().store)
  assert.is(partOf(one).sum, partOf(other).sum, 'it is stored')
})

test('the records of many shards are compared in turns, and each shard has its turn', () => {
  const shards = Array.from({ length: 1_100 }, () => 1)
  const many = new LoneLeader({}, { sumsOutcomes: false }) // or a write would change every turn
  const none = shards.map(() => 0)
  many.follow(config(0, none))
  many.follow(config(1, shards))
  const before = [0, 1, 2].map(turn => partOf(many, turn))
  assert.ok(before.every(({ turns }) => turns === 3))
  write(many, 1, { op: 'put', value: Buffer.from('x') })
  write(many, 2, { op: 'delete' })
  const changed = before.filter(({ sum }, turn) => partOf(many, turn).sum !== sum)
  assert.is(changed.length, 1)
})

test('the compared state excludes sessions, since replicas hold some of them open', () => {
  const [one, other] = [leader(), leader()]
  one.write('a', 'key')
  other.write('b', 'key')
  assert.equal(partOf(one), partOf(other))
})

test('the comparison reads all local shards from the store, and no released one', () => {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.configure(1, 1, 1, 1)
  world.settle()
  for (const key of KEYS.slice(1)) world.put(1, key, 'value')
  world.configure(1, 2, 1, 2)
  world.pass(2_000)
  const { store, machine } = world.life(1)
  const asked: StoreRange[] = []
  store.transact(transaction => {
    const cursor = (one: StoreRange) => {
      asked.push(one)
      return transaction.cursor(one)
    }
    machine.partOf({ ...transaction, cursor }, { after: '', turn: 1 })
  })
  const isAsked = (key: string) => asked.some(({ from, to }) => from <= key && key < to)
  assert.equal(
    [0, 1, 2, 3].map(shard => isAsked(`${shardPrefix(shard)}d`)),
    [true, false, true, false],
  )
})

test.run()
