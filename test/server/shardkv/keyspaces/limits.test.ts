// A keyspace's limits under each cluster version.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROW_LIMITS, rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import {
  KEYSPACE_BATCH_BYTES_MAX,
  MESSAGE_BYTES_MAX,
  PIPELINE_BYTES_MAX,
} from '../../../../server/base/limits.ts'
import * as kv from '../../../../server/etcd/kv.ts'
import { DELETE_REQUEST, PUT_REQUEST } from '../../../../server/etcd/wire/messages.ts'
import { InventoryTaker } from '../../../../server/shardkv/inventory.ts'
import { txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { GREATEST_LIMITS, LEAST_LIMITS } from '../../../../server/shardkv/keyspaces/limits.ts'
import { EVERYTHING, Rows } from '../../../../server/shardkv/keyspaces/rows.ts'
import { dataKey } from '../../../../server/shardkv/layout.ts'
import { assertKey } from '../../../../server/storage/tree.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite("a keyspace's limits")
const CONFIGURE = { type: 'configure', creates: true, quota: null, retentionMs: null }

test('the store takes the longest row, and a message the largest slots in flight', () => {
  assertKey(dataKey(0, 'k'.repeat(ROW_LIMITS.key)))
  assert.ok(PIPELINE_BYTES_MAX + KEYSPACE_BATCH_BYTES_MAX < MESSAGE_BYTES_MAX)
})

test('cluster version 6 applies no call that its release cannot decode', () => {
  const calls = [
    txnOf(put('k'.repeat(LEAST_LIMITS.keyBytes + 1))),
    txnOf(put('k', Buffer.alloc(LEAST_LIMITS.requestBytes + 1))),
    txnOf(remove({ from: 'k'.repeat(LEAST_LIMITS.keyBytes + 3), to: '' })),
    { ...txnOf(put('k')), progress: { position: { revision: 2, sub: 0 }, searches: [] } },
    { ...CONFIGURE, txnOps: 256 },
    { ...CONFIGURE, requestBytes: GREATEST_LIMITS.requestBytes },
  ]
  const released = new DirectedKeyspace(6)
  const newest = new DirectedKeyspace()
  for (const call of calls) {
    assert.is(released.call(call), 'requestMismatch')
    assert.is(newest.call(call).type, 'done')
  }
  assert.is(released.status.limits, undefined)
  assert.equal(newest.status.limits, { ...GREATEST_LIMITS, txnOps: 256 })
})

test('below cluster version 7, a front sends only calls that 0.6.0 decodes', async () => {
  const space = new DirectedKeyspace(6)
  const scope = { client: { call: async call => space.call(call) }, context: {} }
  const key = 'k'.repeat(LEAST_LIMITS.keyBytes)
  await kv.put(scope, { ...PUT_REQUEST.create(), key })
  const refusal = await kv.put(scope, { ...PUT_REQUEST.create(), key: `${key}k` }).catch(String)
  assert.match(refusal, 'the limit is 1024 below cluster version 7')
  const request = { ...DELETE_REQUEST.create(), key, range_end: key + key }
  assert.is((await kv.deleteRange(scope, request)).deleted, 1)
})

test('the inventory of a backup tells whether cluster version 6 can read its rows', () => {
  const needsVersion7 = (version, ...calls) => {
    const space = new DirectedKeyspace(version)
    for (const call of calls) space.call(call)
    const taker = new InventoryTaker()
    for (const [row, value] of new Rows(1, 1, space.shards.life(1).store).range('', EVERYTHING))
      taker.add(1, rowPrefix(1) + row, value)
    return taker.needsVersion7
  }
  const { keyBytes, requestBytes } = LEAST_LIMITS
  const plain = { ...CONFIGURE, retentionMs: 0 }
  assert.not(needsVersion7(6, txnOf(put('k'.repeat(keyBytes), Buffer.alloc(requestBytes)))))
  assert.not(needsVersion7(7, plain, txnOf(put('k')), txnOf(remove())))
  assert.ok(needsVersion7(7, plain, txnOf(put('k'))))
  const many = Array.from({ length: 100 }, (_, at) => put(keyOf(at)))
  assert.ok(needsVersion7(7, plain, txnOf(...many), txnOf(remove())))
  assert.ok(needsVersion7(7, txnOf(put('k'))))
  assert.ok(needsVersion7(7, { ...plain, txnOps: 256 }))
  assert.ok(needsVersion7(7, plain, txnOf(put('k'.repeat(keyBytes + 1)))))
  assert.ok(needsVersion7(7, plain, txnOf(put('k', Buffer.alloc(2 * requestBytes)))))
})

test("a keyspace that is created again has etcd's limits", () => {
  const space = new DirectedKeyspace()
  space.call({ ...CONFIGURE, txnOps: 256, requestBytes: GREATEST_LIMITS.requestBytes })
  space.call({ type: 'drop' })
  space.shards.pass(100)
  space.call(CONFIGURE)
  assert.equal(space.status.limits, { ...LEAST_LIMITS, keyBytes: GREATEST_LIMITS.keyBytes })
})

test.run()
