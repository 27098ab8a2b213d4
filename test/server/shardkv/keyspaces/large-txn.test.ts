// Transactions that exceed one step, through the front's KV service and against the model of etcd.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { deleteRange, txn } from '../../../../server/etcd/kv.ts'
import {
  COMPARE,
  DELETE_REQUEST,
  PUT_REQUEST,
  RANGE_REQUEST,
} from '../../../../server/etcd/wire/messages.ts'
import { spanOfKey, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { apply, effectOf, textOf } from '../../../simulation/keyspaces/model.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'
import { sized } from '../../../support/size.ts'

const test = suite('large transactions')
const DELETED = sized(13_000, 130_000)
const LIVE = sized(2_500, 25_000)
const JOBS = { key: 'k', range_end: 'l' }
const NO_OP = {
  request_range: null,
  request_put: null,
  request_delete_range: null,
  request_txn: null,
}
const IS_EMPTY = { ...COMPARE.create(), ...JOBS }
const HAS_KEYS = { ...IS_EMPTY, result: 1 }

const putOp = key => ({ ...NO_OP, request_put: { ...PUT_REQUEST.create(), key } })
const rangeOp = range => ({ ...NO_OP, request_range: { ...RANGE_REQUEST.create(), ...range } })
const deleteOp = range => ({
  ...NO_OP,
  request_delete_range: { ...DELETE_REQUEST.create(), ...range },
})

/** `onResult` runs between two calls of the transaction. */
function scopeOf(space: DirectedKeyspace, onResult = _ => {}) {
  const call = async sent => {
    // Each call has its own step, and so its own allowance of reads.
    space.shards.skip(1)
    const result = space.call(sent)
    onResult(result)
    return result
  }
  const client = { call, environment: { sleep: async ms => space.shards.pass(ms) } }
  return { client, context: {} }
}

function run(space: DirectedKeyspace, request, onResult?) {
  return txn(scopeOf(space, onResult), { compare: [], success: [], failure: [], ...request })
}

function filled(count: number): DirectedKeyspace {
  const space = new DirectedKeyspace()
  space.fill(count)
  return space
}

function emptied(): DirectedKeyspace {
  const space = filled(DELETED)
  space.write(remove())
  while (space.status.isDeleting) space.shards.pass(50)
  return space
}

function changesFrom(space: DirectedKeyspace, revision: number) {
  const all = []
  for (let start = { revision, sub: 0 }; start.revision <= space.status.revision;) {
    const { changes, next } = space.call(space.changes(0, { start }))
    for (const { entry } of changes) {
      const { createRevision, modRevision, ...rest } = entry
      all.push({ ...rest, create_revision: createRevision, mod_revision: modRevision })
    }
    start = next
    space.shards.skip(1)
  }
  return all
}

/** Resolves to the response, once it and the events have proved to be the model's. */
async function checked(space: DirectedKeyspace, success, onResult?) {
  const { revision } = space.status
  const request = { compare: [], success, failure: [] }
  const model = effectOf(
    { request_txn: request },
    apply(new Map(), changesFrom(space, 2)),
    revision + 1,
  )
  const response = await run(space, request, onResult)
  assert.ok(textOf(response) === textOf(model.response), 'the response')
  assert.ok(textOf(changesFrom(space, revision + 1)) === textOf(model.changes), 'the events')
  assert.equal(response.header.revision, revision + Math.sign(model.changes.length))
  assert.equal(space.status.revision, response.header.revision)
  return response
}

test('a comparison passes any number of deleted keys, and sees what changes behind it', async () => {
  const space = emptied()
  const guarded = { compare: [IS_EMPTY], success: [putOp('done')] }
  assert.equal((await run(space, guarded)).succeeded, true)
  assert.equal((await run(space, { compare: [HAS_KEYS] })).succeeded, false)
  const afterSearch = op => result => void (result.progress?.searches[0] && space.write(op))
  assert.equal((await run(space, guarded, afterSearch(put(keyOf(0))))).succeeded, false)
  assert.equal((await run(space, { compare: [HAS_KEYS] })).succeeded, true)
  const gone = afterSearch(remove(spanOfKey(keyOf(0))))
  assert.equal((await run(space, { compare: [HAS_KEYS] }, gone)).succeeded, false)
})

test('a comparison begins anew if the changes since its last step are swept', async () => {
  const space = emptied()
  space.write(put(keyOf(0)))
  const request = { compare: [HAS_KEYS, { ...IS_EMPTY, key: keyOf(1) }] }
  assert.equal((await run(space, request)).succeeded, true)
  let isSwept = false
  const response = await run(space, request, ({ progress }) => {
    if (isSwept || !progress?.searches.some(({ isFound }) => isFound)) return
    isSwept = true
    space.write(remove(spanOfKey(keyOf(0))))
    space.call({ type: 'compact', revision: space.write(put('z')).revision })
    do space.shards.pass(500)
    while (space.status.isSweeping)
  })
  assert.equal(response.succeeded, false)
})

test('large deletes and puts take one revision, in their order, across a restart and a move', async () => {
  const space = filled(LIVE)
  const { revision } = space.status
  const ops = [
    putOp('a'),
    deleteOp({ key: keyOf(7) }),
    deleteOp({ ...JOBS, key: keyOf(3) }),
    rangeOp({ key: 'a', range_end: 'z' }),
    putOp('b'),
    deleteOp({ ...JOBS, prev_kv: true }),
    rangeOp({ key: 'a', range_end: 'z' }),
  ]
  await checked(space, ops, ({ outcome, isDeleting }) => {
    if (!isDeleting || !outcome) return
    assert.deepEqual([space.get('a'), space.get(keyOf(7))], [null, 'v'])
    assert.deepEqual([space.status.revision, space.write(put('late'))], [revision, 'keyHeld'])
    space.shards.restart(1)
    space.move(2)
  })
})

test('deletes and reads pass any number of deleted keys, and take a revision only for a change', async () => {
  const space = emptied()
  await checked(space, [deleteOp(JOBS), rangeOp(JOBS), deleteOp(JOBS)])
  await checked(space, [putOp('a'), deleteOp(JOBS)])
  await checked(space, [putOp('kx'), rangeOp(JOBS), putOp('ky')])
  await checked(space, [deleteOp(JOBS), putOp('b')])
})

test('a large delete is counted from its last change, and below version 7 by a scan', async () => {
  for (const version of [6, 7]) {
    const space = new DirectedKeyspace(version)
    space.fill(1_500)
    space.write(remove({ from: keyOf(700), to: keyOf(710) }))
    const results = []
    const scope = scopeOf(space, result => results.push(result))
    const response = await deleteRange(scope, { ...DELETE_REQUEST.create(), ...JOBS })
    assert.deepEqual([response.deleted, response.header.revision], [1_490, space.status.revision])
    const hasScanned = results.slice(1).some(({ type }) => type === 'done')
    assert.equal(hasScanned, version === 6)
  }
})

test('a put into the span of a large delete before it fails whole', () => {
  const space = filled(LIVE)
  const before = space.status
  assert.equal(space.call(txnOf(remove(), put('k'))).failure, 'tooMuchWork')
  assert.deepEqual(space.status, before)
})

test.run()
