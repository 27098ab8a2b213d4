// What a group admits while its disks are full.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { txnOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { ALLOWANCE_BYTES } from '../../../server/shardkv/kv/growth.ts'
import { applyChange, recordCancelled } from '../../../server/shardmaster/changes/change.ts'
import { ledGroup } from '../../support/core/directed-group.ts'
import {
  DirectedKeyspace,
  remove as keyspaceDelete,
  put as keyspacePut,
} from '../../support/core/directed-keyspace.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'

const test = suite('full disks')
const FULL = { type: 'disk', isFull: true } as const
const TIGHT = { type: 'disk', isFull: false, isTight: true } as const
const FREE = { type: 'disk', isFull: false } as const
const condition = { type: 'none' } as const
const value = Buffer.from('1')
const put = key => ({ key, condition, write: { op: 'put', value } })
const remove = key => ({ key, condition, write: { op: 'delete' } })

/** Group 1 serves `d` and `e`, group 2 `f` and `g`. */
function cluster(rules = RULES.length - 1) {
  const world = new DirectedShards(2, {}, () => rules)
  world.configure(1, 1, 2, 2)
  world.settle()
  world.put(1, 'd', 'old')
  world.put(2, 'g', 'old')
  world.settle()
  const result = id => {
    world.settle()
    return world.said(id)
  }
  const transact = (client, ...items) =>
    result(world.request(1, { type: 'atomic', items, session: { client, number: 1, acked: 0 } }))
  return { world, result, transact }
}

test('writes that add data are refused without a log record, until there is space', () => {
  const { world, result } = cluster()
  world.step(1, FULL)
  const records = world.life(1).records.length
  for (const op of ['put', 'puthash', 'add']) {
    assert.is(result(world.write(1, 'e', { op, value })), 'diskFull')
  }
  assert.is(world.life(1).records.length, records)
  world.step(1, FREE)
  assert.is(result(world.put(1, 'e', 'new')), 'ok()')
})

test('reads, deletes, TTL renewals and expiry continue', () => {
  const { world, result } = cluster()
  for (const gid of world.gids) world.step(gid, FULL)
  assert.is(world.read(1, 'd'), 'ok(old)')
  assert.is(result(world.write(1, 'd', { op: 'delete' })), 'ok()')
  assert.is(result(world.write(2, 'g', { op: 'touch', ttlMs: 100 })), 'ok()')
  world.pass(500)
  assert.equal([world.read(1, 'd'), world.read(2, 'g')], ['noSuchKey', 'noSuchKey'])
})

test('a retry of an admitted write is never told that the disk is full', () => {
  const { world, result } = cluster()
  const session = { client: 'retry', number: 1 }
  world.puthash(1, 'd', 'x', session)
  world.step(1, FULL)
  assert.is(result(world.puthash(1, 'd', 'x', session)), 'overloaded')
  assert.is(result(world.puthash(1, 'd', 'x', session)), 'ok(old)')
  assert.is(result(world.puthash(1, 'd', 'y', session)), 'requestMismatch')
})

test('each write of a batch gets its own response', () => {
  const { world, result } = cluster()
  result(world.put(1, 'd1', '1', { client: 'batch', number: 1 }))
  world.step(1, FULL)
  const items = [put('d1'), put('d2'), remove('d'), put('g')]
  const writes = items.map((item, index) => ({ ...item, number: index + 1 }))
  const id = world.request(1, { type: 'writes', client: 'batch', acked: 0, writes })
  const types = world.replies.get(id).replies.map(({ type }) => type)
  assert.equal(types, ['ok', 'diskFull', 'overloaded', 'wrongGroup'])
})

test('a transaction aborts if its coordinator or a participant has no space for it', () => {
  for (const full of [1, 2]) {
    const { world, transact } = cluster()
    assert.is(transact('before', put('e'), put('f')), 'ok()')
    world.step(full, FULL)
    assert.is(transact('before', put('e'), put('f')), 'ok()')
    assert.is(transact('after', put('d'), put('g')), 'diskFull')
    assert.equal([world.read(1, 'd'), world.read(2, 'g')], ['ok(old)', 'ok(old)'])
    const away = full === 1 ? [remove('d'), put('g')] : [put('d'), remove('g')]
    assert.is(transact('away', ...away), 'ok()')
  }
})

test('shards leave a full group, and wait at their source to enter one', () => {
  for (const wholeShardBytes of [0, 1_000]) {
    const { world, result } = cluster()
    world.wholeShardBytes = wholeShardBytes
    for (const gid of world.gids) world.restart(gid)
    world.step(2, FULL)
    world.configure(2, 1, 2, 1)
    world.pass(3_000)
    assert.is(world.read(1, 'g'), 'ok(old)')
    assert.is(result(world.put(1, 'd', 'new')), 'ok()')
    assert.is(world.held(2, 0), 0)
    world.step(2, FREE)
    world.pass(3_000)
    assert.is(world.read(2, 'd'), 'ok(new)')
  }
})

/** Shard 0, which takes several chunks, moves to group 2 until `isReached`. Its disk is then tight. */
function movingToTightDisk(wholeShardBytes: number, isReached: (world: DirectedShards) => boolean) {
  const { world, result } = cluster()
  world.wholeShardBytes = wholeShardBytes
  for (const gid of world.gids) world.restart(gid)
  world.settle()
  for (let key = 0; key < 8; key++)
    assert.is(result(world.put(1, `d${key}`, 'x'.repeat(100_000))), 'ok()')
  world.configure(2, 1, 2, 2)
  for (let round = 0; ; round++) {
    for (const gid of [2, 1]) world.settle([gid])
    if (isReached(world)) break
    assert.ok(round < 500, 'the move advances')
    world.deliver()
    world.skip(10)
  }
  world.step(2, TIGHT)
  return { world, result }
}

const hasBegun = (world: DirectedShards): boolean => world.held(2, 0) > 0

test('a tight disk holds off a move until there is room, and both groups take writes', () => {
  for (const { world, result } of [
    movingToTightDisk(0, hasBegun),
    movingToTightDisk(1e6, () => true),
  ]) {
    const held = world.held(2, 0)
    world.pass(5_000)
    assert.is(world.held(2, 0), held)
    assert.is(result(world.put(1, 'd', 'new')), 'ok()')
    assert.is(result(world.put(2, 'g', 'new')), 'ok()')
    world.step(2, FREE)
    world.pass(10_000)
    assert.is(world.read(2, 'd'), 'ok(new)')
  }
})

test('a move that waits for room can be cancelled, which deletes its partial copy', () => {
  const { world } = movingToTightDisk(0, hasBegun)
  const { configs } = world
  world.onReport = report => {
    if (report.base === configs.at(-1).num) configs.push(recordCancelled(configs.at(-1), report, 0))
  }
  world.pass(1_000)
  const change = { op: 'cancel', gid: 2, shards: [], force: false }
  const facts = { actor: '', reason: '', at: 1, rules: RULES.at(-1), formerServers: () => [] }
  configs.push(applyChange(configs.at(-1), change, facts).config)
  world.pass(3_000)
  assert.equal([world.read(1, 'd'), world.phases(2)[0], world.held(2, 0)], ['ok(old)', 'absent', 0])
})

test('a frozen shard arrives on a tight disk, even if its copy begins again', () => {
  for (const wholeShardBytes of [0, 1e6]) {
    const { world } = movingToTightDisk(wholeShardBytes, one => one.phases(1)[0] === 'leaving')
    world.drop()
    world.flush(1)
    world.restart(1)
    world.pass(5_000)
    assert.is(world.read(2, 'd'), 'ok(old)')
  }
})

/** Requests of a token, on a group whose disk is tight. Each returns the reply's type. */
function tightGroup() {
  const { world, result } = cluster()
  let count = 0
  const send = (tokenName, request) => {
    const session = { client: `t${++count}`, number: 1, acked: 0 }
    const id = 1e6 + count
    world.step(1, { type: 'request', id, request: { ...request, session }, tokenName })
    return result(`1/${id}`).replace('()', '')
  }
  const large = key => ({ key, condition, write: { op: 'put', value: Buffer.alloc(2 ** 20) } })
  world.step(1, TIGHT)
  return { world, send, large, write: (token, item) => send(token, { type: 'write', ...item }) }
}

test('on tight disks a token that grows is refused before the others, and can still delete', () => {
  const { world, send, large, write } = tightGroup()
  const replies = Array.from({ length: 20 }, (_, at) => write('filler', large(`d${at}`)))
  assert.is(replies.indexOf('diskFull'), ALLOWANCE_BYTES / 2 ** 20)
  assert.is(send('filler', { type: 'atomic', items: [put('d')] }), 'diskFull')
  assert.is(write('quiet', put('e')), 'ok')
  assert.equal([write('filler', remove('d0')), write('filler', large('d0'))], ['ok', 'ok'])
  assert.is(write('filler', put('d99')), 'diskFull')
  world.step(1, FREE)
  assert.is(write('filler', put('d99')), 'ok')
})

test('on tight disks a token that overwrites its keys is not refused', () => {
  const { large, write } = tightGroup()
  for (let count = 0; count < 20; count++) assert.is(write('steady', large('d')), 'ok')
})

test('on tight disks a keyspace may grow by the allowance, whatever it had', () => {
  const keyspace = new DirectedKeyspace()
  const large = { ...keyspacePut('k'), value: Buffer.alloc(2 ** 20) }
  const send = op => {
    const id = keyspace.send([txnOf(op)])
    keyspace.shards.settle()
    return keyspace.shards.replies.get(id).type
  }
  for (let count = 0; count < 20; count++) assert.is(send(large), 'ok')
  keyspace.shards.step(keyspace.gid, TIGHT)
  const replies = Array.from({ length: 20 }, () => send(large))
  assert.is(replies.indexOf('diskFull'), ALLOWANCE_BYTES / 2 ** 20)
  assert.is(send(keyspaceDelete()), 'ok')
})

test('a group is short of space once a majority is tight', () => {
  const group = ledGroup()
  let context = null
  group.life(0).machine.onApplied = given => (context = given)
  group.request(0, 'x')
  const shortAfter = [1, 2].map(replica => {
    group.step(replica, TIGHT)
    group.pass(1_000)
    return context.isShortOfSpace
  })
  assert.equal(shortAfter, [false, true])
})

test('the leader knows of a single tight or full disk while it is reported', () => {
  const group = ledGroup()
  let context = null
  Object.assign(group.life(0).machine, {
    onApplied: given => {
      context = given
    },
  })
  group.request(0, 'x')
  const isTightAfter = (ms: number): boolean => {
    group.pass(ms)
    assert.is(context.space, 'free')
    return context.hasTightDisk
  }
  for (const level of [FULL, FREE, TIGHT]) {
    group.step(2, level)
    assert.is(isTightAfter(level === FREE ? 10 : 4_000), level !== FREE)
  }
  group.restart(2)
  assert.not.ok(isTightAfter(4_000), 'a report expires')
})

test('a group is full when its reachable voters with space are no majority', () => {
  const group = ledGroup()
  const isFullAfter = (ms, among?) => {
    group.pass(ms, among)
    return group.status(0).isGroupFull === true
  }
  group.step(1, FULL)
  assert.not.ok(isFullAfter(100), 'one of three')
  assert.ok(isFullAfter(4_000, [0, 1]), 'one full and one down')
  assert.not.ok(isFullAfter(500))
  group.step(2, FULL)
  assert.ok(isFullAfter(10), 'two of three')
  group.step(2, FREE)
  assert.not.ok(isFullAfter(10))
  group.step(2, FULL)
  group.restart(2)
  assert.not.ok(isFullAfter(4_000), 'a report expires')
})

test.run()
