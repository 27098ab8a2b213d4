// A keyspace's limits under each cluster version.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ROW_LIMITS } from '../../../../server/base/keyspace-rows.ts'
import {
  KEYSPACE_BATCH_BYTES_MAX,
  MESSAGE_BYTES_MAX,
  PIPELINE_BYTES_MAX,
} from '../../../../server/base/limits.ts'
import { txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { GREATEST_LIMITS, LEAST_LIMITS } from '../../../../server/shardkv/keyspaces/limits.ts'
import { dataKey } from '../../../../server/shardkv/layout.ts'
import { assertKey } from '../../../../server/storage/tree.ts'
import { DirectedKeyspace, put, remove } from '../../../support/core/directed-keyspace.ts'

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

test("a keyspace that is created again has etcd's limits", () => {
  const space = new DirectedKeyspace()
  space.call({ ...CONFIGURE, txnOps: 256, requestBytes: GREATEST_LIMITS.requestBytes })
  space.call({ type: 'drop' })
  space.shards.pass(100)
  space.call(CONFIGURE)
  assert.equal(space.status.limits, { ...LEAST_LIMITS, keyBytes: GREATEST_LIMITS.keyBytes })
})

test.run()
