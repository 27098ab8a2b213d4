// The load of a keyspace, by which an import or a restore sets keys with their own revisions.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { scanOf, spanOfKey, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { DirectedKeyspace, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite('the load of a keyspace')

const EPOCH = 1_800_000_000_000_000
const key = (name: string, modRevision: number, more = {}) => ({
  key: name,
  value: Buffer.from('loaded'),
  createRevision: 2,
  modRevision,
  version: 7,
  lease: 0n,
  ...more,
})
const load = (keys, leases = [], loader = 1) => ({ type: 'load', loader, keys, leases })
const end = (revision = 0, loader = 1) => ({ type: 'endLoad', loader, revision })

function begin(space: DirectedKeyspace, more = {}) {
  const call = {
    type: 'beginLoad',
    loader: 1,
    purpose: 'restoring',
    replaces: true,
    asOf: 1,
    ...more,
  }
  const result = space.call(call)
  space.shards.pass(200)
  return result
}

test('loaded keys keep their revisions, and new ones continue above all of them', () => {
  const space = new DirectedKeyspace()
  begin(space)
  const keys = [key('a', 90), key('b', 90), key('c', 500)]
  space.call(load([key('a', 3, { lease: 4n }), key('gone', 9), ...keys]))
  space.call(load([key('gone', 0, { version: 0 })], [{ lease: 4n, seconds: 0 }]))
  assert.is(space.call(end(100)).revision, 501)
  assert.equal(space.page({ from: '', to: '' }).entries, keys)
  assert.equal([space.status.keys, space.status.leases, space.rowKinds], [3, 0, 'hiiirrr'])
  assert.is(space.write(put('a')).revision, 502)
  const [{ entry, previous }] = space.call(space.changes(501)).changes
  assert.equal([entry.version, entry.createRevision, previous], [8, 2, keys[0]])
  assert.equal([space.get('a', 500), space.get('a', 501)], ['compacted', 'loaded'])
  space.call({ type: 'compact', revision: space.write(remove(spanOfKey('b'))).revision })
  space.call({ type: 'compact', revision: space.write(put('c')).revision })
  space.shards.pass(5_000)
  assert.is(space.rowKinds, 'hiirr')
})

test('clients are refused until the load ends, also after an election and a move', () => {
  const space = new DirectedKeyspace()
  space.fill(2_000)
  space.call({ type: 'beginLoad', loader: 1, purpose: 'restoring', replaces: true, asOf: 1 })
  const calls = [
    txnOf(put('a')),
    txnOf(scanOf(spanOfKey('a'))),
    { type: 'compact', revision: 1 },
    { type: 'grant', lease: 1n, seconds: 5 },
    { type: 'renew', lease: 1n },
    { type: 'revoke', lease: 1n },
    { type: 'lease', lease: 1n, keysFrom: null },
    { type: 'leases', from: null },
    { type: 'past', key: 'a', start: null, take: 1, hasValues: true },
    { type: 'folder', prefix: '', from: '', take: 1 },
  ]
  const failures = () => new Set(calls.map(call => space.call(call).failure))
  assert.equal([...failures()], ['restoring'])
  space.shards.restart(1)
  space.move(2)
  space.call(load([key('a', 5)]))
  assert.equal([...failures(), space.status.loading], ['restoring', 'restoring'])
  space.call(end())
  assert.equal([space.get('a'), space.rowKinds, space.status.loading], ['loaded', 'hir', null])
})

test('a watcher gets no loaded key, and is compacted when the revision rises above the live one', () => {
  const space = new DirectedKeyspace()
  for (let round = 0; round < 10; round++) space.write(put('a'))
  const waiting = space.send([space.changes(12, { waitMs: 5_000 })])
  begin(space)
  space.call(load([key('a', 11)]))
  assert.is(space.resultsOf(waiting), null)
  assert.is(space.call(space.changes(11)).failure, 'compacted')
  assert.is(space.call(end(3)).revision, 13)
  assert.equal(space.resultsOf(waiting), [{ failure: 'compacted', compacted: 13, type: 'failed' }])
})

test('no lease expires during a load, and each has its whole TTL afterwards', () => {
  const space = new DirectedKeyspace()
  begin(space)
  space.call(load([key('a', 5, { lease: -9n }), key('b', 5, { lease: 3n })]))
  const leases = [-9n, 3n].map(lease => ({ lease, seconds: lease < 0 ? 100 : 0 }))
  space.call(load([], leases))
  const { slots } = space
  space.shards.pass(30_000)
  assert.is(space.slots, slots)
  space.shards.pass(90_000)
  space.shards.decide(1, { type: 'keyspaceUpkeep', id: 1, time: 0, servedSince: 0, sweepTo: 0 })
  space.call(end())
  space.shards.pass(99_000)
  // The second lease was only named by its key, and ends after a minute.
  assert.equal([space.get('a'), space.get('b')], ['loaded', null])
  space.shards.pass(2_000)
  assert.is(space.get('a'), null)
})

/** Lease 1 has a lock and a key that was written twice, and lease 2 has released its lock. */
function withLeases(space = new DirectedKeyspace()) {
  for (const lease of [1n, 2n]) space.call({ type: 'grant', lease, seconds: 10 })
  space.write(put('lock', 'held', 1n), put('plain'), put('twice', 'old', 2n), put('freed', 'v', 2n))
  space.write(put('twice', 'new', 1n), remove(spanOfKey('freed')))
  return space
}

test('a load keeps the leases and their keys, and nothing else', () => {
  const space = withLeases()
  space.fill(2_000)
  const leased = space.page({ from: 'lock', to: '' }).entries.filter(({ lease }) => lease)
  begin(space)
  space.shards.pass(1_000)
  assert.equal([space.status.keys, space.status.leases, space.rowKinds], [2, 2, 'aahiillrrtt'])
  // These have the revisions of the kept keys.
  space.call(load([key('a', 2), key('b', 3)]))
  space.call(end())
  assert.equal(space.page({ from: '', to: '' }).entries, [key('a', 2), key('b', 3), ...leased])
  space.call({ type: 'revoke', lease: 1n })
  assert.equal([space.get('lock'), space.get('twice'), space.status.keys], [null, null, 2])
})

test('a kept lease is renewed throughout the load, and ends only after it', () => {
  const space = withLeases()
  space.fill(2_000)
  const renew = lease => space.call({ type: 'renew', lease }).seconds
  space.call({ type: 'beginLoad', loader: 1, purpose: 'restoring', replaces: true, asOf: 1 })
  assert.equal([renew(1n), renew(3n), space.status.isSweeping], [10, 0, true])
  space.shards.pass(30_000)
  assert.equal([renew(1n), space.status.leases], [10, 2])
  space.call(end())
  space.shards.pass(9_000)
  assert.equal([space.get('lock'), space.status.leases], ['held', 1])
  space.shards.pass(2_000)
  assert.is(space.get('lock'), null)
})

test('a loaded lease is not renewed during its load, but counts as kept in the next', () => {
  const space = new DirectedKeyspace()
  begin(space)
  space.call(load([], [{ lease: 1n, seconds: 10 }]))
  assert.is(space.call({ type: 'renew', lease: 2n }).failure, 'restoring')
  space.batch([
    end(),
    { type: 'beginLoad', loader: 2, purpose: 'restoring', replaces: true, asOf: 1 },
  ])
  space.shards.pass(200)
  assert.is(space.call({ type: 'renew', lease: 1n }).seconds, 10)
})

test('at cluster version 6 a load wipes the leases too', () => {
  const space = withLeases(new DirectedKeyspace(6))
  begin(space)
  assert.equal([space.status.leases, space.rowKinds], [0, 'h'])
})

test('a second loader takes over the keys of the first, which can neither write nor end', () => {
  const space = new DirectedKeyspace()
  begin(space)
  space.call(load([key('a', 5)]))
  begin(space, { loader: 2 })
  assert.is(space.call(load([key('b', 5)])).failure, 'superseded')
  assert.is(space.call(end()).failure, 'superseded')
  space.call(load([key('c', 5)], [], 2))
  space.call(end(0, 2))
  assert.equal(
    ['a', 'b', 'c'].map(name => space.get(name)),
    ['loaded', null, 'loaded'],
  )
  assert.is(space.call(load([key('b', 5)], [], 2)).failure, 'superseded')
})

test('a recovery, which may have lost loaded keys, ends the turn of their loader', () => {
  const space = new DirectedKeyspace()
  begin(space)
  space.shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: EPOCH } })
  assert.is(space.call(end()).failure, 'superseded')
  assert.is(space.get('a'), 'restoring')
  begin(space, { loader: 2 })
  assert.is(space.call(end(0, 2)).revision, EPOCH / 32 + 2)
})

test('a load that does not replace needs an empty keyspace, or a load of its own kind', () => {
  const importing = { purpose: 'importing', replaces: false }
  const fillings = {
    key: space => space.write(put('a')),
    lease: space => space.call({ type: 'grant', lease: 1n, seconds: 50 }),
    restore: space => begin(space),
  }
  for (const [name, fill] of Object.entries(fillings)) {
    const space = new DirectedKeyspace()
    fill(space)
    const before = space.status
    assert.is(begin(space, importing).failure, 'notEmpty', name)
    assert.equal(space.status, before)
  }
  const space = new DirectedKeyspace()
  space.write(put('a'))
  space.write(remove())
  begin(space, importing)
  space.call(load([key('a', 2)]))
  assert.is(begin(space, importing).type, 'done')
  assert.is(space.rowKinds, 'hir')
})

test('a full quota refuses loaded keys, and can be raised during the load', () => {
  const space = new DirectedKeyspace()
  const quota = bytes => ({ type: 'configure', creates: false, quota: bytes, retentionMs: null })
  space.call(quota(10))
  begin(space)
  space.call(load([key('a', 5)]))
  assert.is(space.call(load([key('b', 5)])).failure, 'noSpace')
  space.call(quota(10_000))
  assert.is(space.call(load([key('b', 5)])).type, 'done')
})

test('key history gets each key that a load or a drop sets or removes, and no gap', () => {
  const space = new DirectedKeyspace()
  const reported = []
  let last = 0
  space.shards.life(1).machine.observeWrites({
    tokenOf: () => null,
    onWrite(kind, row, _shard, version, _origin, span = 1) {
      assert.is(version - span, last)
      last = version
      if (kind !== 'rows') reported.push({ text: `${kind} ${row.slice(6)}`, version })
    },
  })
  const taken = () => reported.splice(0).map(({ text }) => text)
  space.write(put('a'), put('b'), put('gone'))
  space.write(remove(spanOfKey('gone')))
  taken()
  begin(space)
  space.call(load([key('a', 2), key('c', 3)]))
  space.call(load([key('c', 0, { version: 0 })]))
  space.call(end())
  const past = space.call({ type: 'past', key: 'a', start: null, take: 9, hasValues: false })
  assert.equal(
    past.changes.map(({ shardVersion }) => shardVersion),
    [reported.find(({ text }) => text === 'restore a')?.version],
  )
  assert.is(
    taken().join(),
    'restore-delete a,restore-delete b,restore a,restore c,restore-delete c',
  )
  space.call({ type: 'drop' })
  space.shards.pass(200)
  assert.equal(taken(), ['delete a'])
  space.call({ type: 'configure', creates: true, quota: null, retentionMs: null })
  begin(space, { purpose: 'importing', replaces: false })
  space.call(load([key('a', 2)]))
  space.call(load([key('a', 3)]))
  space.call(load([key('a', 0, { version: 0 })]))
  assert.equal(taken(), ['import a', 'import a', 'delete a'])
})

test("a key's past tells the loaded change from later ones", () => {
  const space = new DirectedKeyspace()
  for (const purpose of ['importing', 'restoring']) {
    begin(space, { purpose })
    space.call(load([key('a', 2, { version: 1 })]))
    space.call(end())
    space.write(put('a'))
    const past = space.call({ type: 'past', key: 'a', start: null, take: 9, hasValues: false })
    assert.equal(
      past.changes.map(change => change.load),
      [null, purpose],
    )
  }
})

test.run()
