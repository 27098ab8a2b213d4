// No leader runs below the floor, but its commands are still in logs, and apply as they did then.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import type { Item, Write } from '../../../../server/shardkv/kv/operation.ts'
import { type Command, encodeCommand } from '../../../../server/shardkv/wire/command.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('commands of old cluster versions')
const condition = { type: 'none' } as const
const put = (value: string, ttlMs?: number): Write => ({
  op: 'put',
  value: Buffer.from(value),
  ttlMs,
})
const add = (amount: number): Write => ({ op: 'add', value: Buffer.from(`${amount}`) })

function log(group: LoneLeader, command: Command): void {
  group.propose(encodeCommand(command))
  while (group.turn());
}

/** A group with all shards. `g…` is in shard 3. */
function groupAt(version: number): LoneLeader {
  const group = new LoneLeader({}, RULES[version])
  for (const next of [config(0, [0, 0, 0, 0]), config(1, [1, 1, 1, 1])])
    log(group, { type: 'config', config: next })
  return group
}

function lock(group: LoneLeader, keys: readonly string[]): void {
  const items = keys.map((key): Item => ({ key, condition, write: null }))
  const txn = { client: 'locker', number: 1, acked: 0, fingerprint: 7, home: 0 }
  log(group, { type: 'task', time: 0, task: { type: 'hold', txn, shard: 3, items } })
}

function logWrite(group: LoneLeader, client: string, key: string, write: Write): void {
  const session = { client, number: 1, acked: 0 }
  log(group, { type: 'write', time: 0, request: { type: 'write', key, write, condition, session } })
}

test('an add rounds a large integer at version 3, and refuses it from version 4', () => {
  const values = [3, 4].map(version => {
    const group = groupAt(version)
    group.write('a', 'g', put('9007199254740993'))
    group.write('b', 'g', add(-10))
    return Buffer.from(group.read('g').value).toString()
  })
  assert.equal(values, ['9007199254740982', '9007199254740993'])
})

test('a repeated write is marked as replayed from version 4', () => {
  const marks = [3, 4].map(version => {
    const group = groupAt(version)
    group.write('a', 'g', add(1))
    return group.write('a', 'g', add(1)).isReplayed
  })
  assert.equal(marks, [undefined, true])
})

test('a touch passes the lock of a check from version 4', () => {
  const types = [3, 4].map(version => {
    const group = groupAt(version)
    group.write('a', 'g', put('held', 100))
    lock(group, ['g'])
    logWrite(group, 'b', 'g', { op: 'touch', ttlMs: 5_000 })
    return group.read('g').ttlMs
  })
  assert.equal(types, [100, 5_000])
})

test('many locked keys keep others from expiring at version 2, and not from version 3', () => {
  const types = [2, 3].map(version => {
    const group = groupAt(version)
    const keys = Array.from({ length: RULES[version].expiredKeys }, (_, index) => `g${index}`)
    for (const key of [...keys, 'gz']) logWrite(group, key, key, put('brief', 100))
    lock(group, keys)
    group.pass(400)
    group.turn()
    return group.read('gz').type
  })
  assert.equal(types, ['ok', 'noSuchKey'])
})

test.run()
