// What reads, writes and expiry do when a transaction has locked their keys.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOCK_WAITS_MAX, TASK_TIMEOUT_MS } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import {
  LOCK_STUCK_TIMEOUTS,
  LOCK_WAIT_TIMEOUTS,
} from '../../../../server/shardkv/atomic/lock-waits.ts'
import type { Item, ListRequest } from '../../../../server/shardkv/kv/operation.ts'
import type { Command } from '../../../../server/shardkv/wire/command.ts'
import { DirectedShards, ofKind } from '../../../support/core/directed-shards.ts'

const LOCK_WAIT_MS = LOCK_WAIT_TIMEOUTS * TASK_TIMEOUT_MS
const LOCK_STUCK_MS = LOCK_STUCK_TIMEOUTS * TASK_TIMEOUT_MS

const test = suite('locked keys')

const condition = { type: 'none' } as const
const put = (key: string, value: string): Item => {
  return { key, condition, write: { op: 'put', value: Buffer.from(value) } }
}
const check = (key: string): Item => ({ key, condition, write: null })

/** Group 1 coordinates. Group 2 serves `f…` and `g…`, and has `g1` and `g3`. */
function cluster(): DirectedShards {
  const world = new DirectedShards(2)
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const key of ['g1', 'g3']) world.put(2, key, 'old')
  world.settle()
  return world
}

const txnOf = (client: string) => ({ client, number: 1, acked: 0, fingerprint: 7, home: 0 })

function lock(client: string, ...items: Item[]): Command {
  return { type: 'task', time: 0, task: { type: 'hold', txn: txnOf(client), shard: 3, items } }
}

function commit(client: string): Command {
  const task = { type: 'finish', txn: txnOf(client), shard: 3, isDone: true } as const
  return { type: 'task', time: 0, task }
}

function list(world: DirectedShards, bounds: Partial<ListRequest> = {}): string {
  const all = { gid: 2, first: 0, end: 4, from: '', to: '', limit: 9, hasValues: true }
  return world.request(bounds.gid ?? 2, { type: 'list', ...all, ...bounds })
}

function said(world: DirectedShards, id: string): string {
  const reply = world.replies.get(id)
  if (reply?.type === 'each') return reply.replies.map(({ type }) => type).join(' ')
  if (reply?.type !== 'listed') return world.said(id)
  if (reply.shards.length === 0) return 'no shard'
  return reply.entries.map(({ key, value }) => `${key}=${Buffer.from(value)}`).join(' ')
}

/** Time passes in which group 2 does not reach the coordinator. */
function wait(world: DirectedShards, ms: number): void {
  world.pass(ms, [2])
}

test('a list sees what an acknowledged transaction created, changed and deleted', () => {
  for (const [item, expected] of [
    [put('g2', 'new'), 'g1=old g2=new g3=old'],
    [put('g4', 'new'), 'g1=old g3=old g4=new'],
    [put('g1', 'new'), 'g1=new g3=old'],
    [{ key: 'g1', condition, write: { op: 'delete' } }, 'g3=old'],
  ] as const) {
    const world = cluster()
    const session = { client: 't', number: 1, acked: 0 }
    const id = world.request(1, { type: 'atomic', items: [put('d', 'new'), item], session })
    for (let turn = 0; turn < 9; turn++) {
      world.deliver(({ message }) => message.type !== 'task' || message.task.type !== 'finish')
      for (const gid of world.gids) world.sync(gid)
    }
    assert.is(world.said(id), 'ok()')
    const listed = list(world)
    world.settle()
    assert.is(said(world, listed), expected)
  }
})

test('a page waits only for writes within its bounds', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g2', 'new'), check('g1')))
  for (const [bounds, expected] of [
    [{ to: 'g2' }, 'g1=old'],
    [{ from: 'g2\0' }, 'g3=old'],
    [{ limit: 1 }, 'g1=old'],
    [{ end: 3 }, ''],
    [{ from: 'g2', to: 'g2\0' }, 'nothing'],
  ] as const) {
    assert.is(said(world, list(world, bounds)), expected, JSON.stringify(bounds))
  }
  world.decide(2, commit('a'), lock('b', put('g1', 'new')))
  assert.is(said(world, list(world, { limit: 1 })), 'nothing')
})

test('reads do not wait for transactions that lock after they began', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g1', 'a')))
  const gets = world.request(2, { type: 'gets', keys: ['g1', 'g3'] })
  const reads = [world.get(2, 'g1'), gets, list(world)]
  world.decide(2, commit('a'), lock('b', put('g1', 'b'), put('g3', 'b')))
  assert.equal(
    reads.map(id => said(world, id)),
    ['ok(a)', 'ok ok', 'g1=a g3=old'],
  )
})

test('a retried list does not wait for locks taken since its first attempt', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g1', 'a')))
  const first = list(world)
  wait(world, LOCK_WAIT_MS)
  world.decide(2, lock('b', put('g2', 'b')))
  const retry = list(world, { asOf: world.replies.get(first).lockedAsOf })
  world.decide(2, commit('a'))
  assert.equal([said(world, first), said(world, retry)], ['no shard', 'g1=a g3=old'])
})

test('a list waits for locks that came with a shard, whenever it began', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g2', 'a')))
  const get = world.get(2, 'g2')
  world.configure(1, 1, 2, 1)
  for (let turn = 0; turn < 60; turn++) {
    world.skip(2)
    for (const gid of world.gids) {
      world.sync(gid)
      world.tell(gid)
    }
    world.deliver(item => !ofKind('task')(item))
  }
  assert.equal([world.phases(1)[3], said(world, get)], ['serving', 'shardMoving'])
  const listed = list(world, { gid: 1, asOf: 1 })
  world.decide(1, commit('a'))
  assert.is(said(world, listed), 'g1=old g2=a g3=old')
})

test('writes that waited run in order, before the next transaction', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g1', 'a')))
  const puts = ['first', 'second'].map(value => world.put(2, 'g1', value))
  world.decide(2, commit('a'))
  world.decide(2, lock('b', check('g1')))
  assert.equal(
    [...puts, world.get(2, 'g1')].map(id => said(world, id)),
    ['ok()', 'ok()', 'ok(second)'],
  )
})

test('a lock that stays fails only its own key, and soon delays no batch', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g1', 'a')))
  const gets = () => world.request(2, { type: 'gets', keys: ['g1', 'g3'] })
  const ids = [world.get(2, 'g1'), world.put(2, 'g1', 'x'), gets()]
  assert.is(
    said(world, world.request(2, { type: 'get', key: 'g1', consistency: 'stale' })),
    'ok(old)',
  )
  wait(world, LOCK_WAIT_MS)
  assert.equal(
    ids.map(id => said(world, id)),
    ['keyHeld', 'keyHeld', 'keyHeld ok'],
  )
  wait(world, LOCK_STUCK_MS)
  assert.is(said(world, gets()), 'keyHeld ok')
})

test('the number of waiting requests is bounded', () => {
  const world = cluster()
  world.decide(2, lock('a', put('g1', 'a')))
  const results = Array.from({ length: LOCK_WAITS_MAX + 1 }, () => world.read(2, 'g1'))
  assert.is(results.indexOf('keyHeld'), LOCK_WAITS_MAX)
})

test('a slow transaction keeps its locks while it advances, and loses them when it stalls', () => {
  for (const [stepMs, expected] of [
    [400, 'ok()'],
    [1_000, 'ok()'],
    [2_000, 'givenUp'],
  ] as const) {
    const world = cluster()
    world.configure(1, 2, 2, 2)
    world.pass(500)
    const items = [...'defg'].map(key => put(key, 'new'))
    const id = world.request(1, {
      type: 'atomic',
      items,
      session: { client: 't', number: 1, acked: 0 },
    })
    for (let ms = 10; ms <= 4 * stepMs; ms += 10) {
      world.skip(10)
      world.deliver(({ message }) => {
        // If no reservation is granted, each step locks one shard.
        if (message.result?.type === 'reserved') message.result = { type: 'busy' }
        return ms % stepMs === 0 || message.task?.type !== 'hold'
      })
      for (const gid of world.gids) world.sync(gid)
    }
    assert.is(world.said(id), expected)
  }
})

const BRIEF = { op: 'put', value: Buffer.from('brief'), ttlMs: 100 } as const

function expired(world: DirectedShards): number {
  return world.events.reduce(
    (sum, { event }) => sum + (event.type === 'keysExpired' ? event.count : 0),
    0,
  )
}

test('an overdue key expires on release, before the next transaction locks it', () => {
  const world = cluster()
  world.write(2, 'g1', BRIEF)
  world.decide(2, lock('a', check('g1')))
  wait(world, 150)
  assert.equal([world.read(2, 'g1'), expired(world)], ['ok(brief)', 0])
  world.decide(2, commit('a'))
  world.decide(2, lock('b', check('g1')))
  assert.equal([world.read(2, 'g1'), expired(world)], ['noSuchKey', 1])
})

test('many locked keys do not keep others from expiring', () => {
  const world = cluster()
  const keys = Array.from({ length: RULES.at(-1).expiredKeys }, (_, index) => `g${index}`)
  for (const key of [...keys, 'gz']) world.write(2, key, BRIEF)
  world.settle()
  world.decide(2, lock('a', ...keys.map(check)))
  wait(world, 400)
  assert.is(world.read(2, 'gz'), 'noSuchKey')
})

const folders = { prefix: '', delimiter: '/' }

test('a reverse page and a page of folders wait for the writes that could change them', () => {
  for (const [locked, bounds, expected] of [
    ['g4', { isReverse: true, limit: 1 }, 'nothing'],
    ['g3', { isReverse: true, limit: 1 }, 'nothing'],
    ['g2', { isReverse: true, limit: 1 }, 'g3=old'],
    ['g/a', { folders, limit: 1 }, 'nothing'],
    ['g0/a', { folders, limit: 1 }, 'g/='],
    ['g0/a', { folders, limit: 2 }, 'nothing'],
  ] as const) {
    const world = cluster()
    world.put(2, 'g/a', 'old')
    world.settle()
    world.decide(2, lock('a', put(locked, 'new')))
    assert.is(said(world, list(world, bounds)), expected, `${locked} ${JSON.stringify(bounds)}`)
  }
})

test('an overdue key that is locked does not delay the expiry of another', () => {
  const world = cluster()
  world.write(2, 'g1', BRIEF)
  world.decide(2, lock('a', check('g1')))
  wait(world, 110)
  world.write(2, 'g3', BRIEF)
  wait(world, 150)
  assert.equal([world.read(2, 'g1'), world.read(2, 'g3')], ['ok(brief)', 'noSuchKey'])
})

test.run()
