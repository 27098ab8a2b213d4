// A leader's page of sizes.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { RULES } from '../../../../server/base/rules.ts'
import { SHARDKV_ADMISSION } from '../../../../server/node/admission/shardkv-policy.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('sizes of a shard')
const sizes = { folders: { prefix: '', delimiter: '/' }, ranges: [{ from: '', to: '' }], cuts: 0 }
const NO_KEYS = { from: '\0', to: '\0', limit: 1, hasValues: false }
const REQUEST = { type: 'list', gid: 1, first: 0, end: 1, ...NO_KEYS, sizes }

function leader(version = 5): LoneLeader {
  const made = new LoneLeader({}, RULES[version])
  made.follow(config(0, [0]))
  made.follow(config(1, [1]))
  return made
}

test('a key whose TTL has run out is not counted, even before it is deleted', () => {
  const made = leader()
  made.write('one', '\xf4/a')
  made.write('two', '\xf4/b', { op: 'put', value: Buffer.alloc(10), ttlMs: 1_000 })
  const folders = () => made.machine.read(REQUEST, made.context()).sizes.spans[0].folders
  assert.deepEqual(folders(), [{ name: '\xf4/', keys: 2, bytes: 17 }])
  made.pass(5_000)
  assert.equal(made.entries('d').length, 2)
  assert.deepEqual(folders(), [{ name: '\xf4/', keys: 1, bytes: 4 }])
})

test('pages are paced and limited per step, apart from the reads of clients', () => {
  const made = leader()
  for (const key of 'abcde') made.write(key, key, { op: 'put', value: Buffer.alloc(2 ** 20) })
  const context = made.context()
  const replies = Array.from({ length: 5 }, () => made.machine.read(REQUEST, context))
  assert.deepEqual(replies[0].sizes.next, { range: 0, from: 'd\0' })
  assert.deepEqual([replies[4].type, made.read('a').type], ['overloaded', 'ok'])
  assert.equal(SHARDKV_ADMISSION.kindOf(REQUEST), null)
  made.pass(1)
  const repairing = made.context()
  repairing.pacer.spend('repair', { bytes: 1 }, repairing.now.micros)
  made.machine.read(REQUEST, repairing)
  assert.equal(made.machine.read(REQUEST, repairing).sizes.next.from, 'b\0')
  const begun = []
  const read = (id: number) => begun.push(id) && 'taken'
  made.machine.onRequest(7, REQUEST, { ...repairing, read })
  assert.deepEqual(begun, [])
  made.machine.onTick({ ...repairing, read, now: { micros: 1e6, wallMs: 1e3 } })
  assert.deepEqual(begun, [7])
})

test.run()
