// What a keyspace does beyond etcd's answers: bounded steps, sweeps, quotas, leases across failovers,
// and revisions across recoveries.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import { prefixRange } from '../../../../server/base/store.ts'
import { scanOf, spanOfKey, txnOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { EVERYTHING } from '../../../../server/shardkv/keyspaces/rows.ts'
import { dataKey } from '../../../../server/shardkv/layout.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite('keyspaces')

const configure = settings => ({
  type: 'configure',
  creates: false,
  quota: null,
  retentionMs: null,
  ...settings,
})
const EPOCH = 1_800_000_000_000_000

test('a repeated batch runs once, also after its shard has moved', () => {
  const space = new DirectedKeyspace()
  const session = { client: 'front', number: 1, acked: 0 }
  const first = space.batch([txnOf(put('a')), txnOf(put('b'))], session)
  space.move(2)
  assert.equal(space.batch([txnOf(put('a')), txnOf(put('b'))], session), first)
  assert.is(space.batch([txnOf(put('other'))], session), 'requestMismatch')
  assert.is(space.status.revision, 3)
})

test('a large delete takes one revision, which readers see whole and writers wait for', () => {
  const space = new DirectedKeyspace()
  space.call({ type: 'grant', lease: 7n, seconds: 10 })
  space.fill(3_000)
  const { revision } = space.status
  const [deletion, behind] = space.batch([txnOf(remove()), txnOf(put('late'))])
  assert.equal([deletion.isDeleting, deletion.revision, behind.type], [true, revision, 'again'])
  assert.is(space.get(keyOf(0)), 'v')
  assert.equal(space.call(space.changes(revision + 1)).changes, [])
  assert.is(space.write(put('late')), 'keyHeld')
  assert.is(space.call({ type: 'renew', lease: 7n }).seconds, 10)
  space.shards.restart(1)
  space.move(2)
  space.shards.pass(1_000)
  assert.equal([space.status.revision, space.status.keys], [revision + 1, 0])
  assert.is(space.get(keyOf(2_999), revision), 'v')
})

test('at cluster version 6, a transaction that would write too much fails whole', () => {
  const space = new DirectedKeyspace(6)
  space.fill(2_000)
  assert.is(
    space.write(put('a'), remove({ from: 'k', to: 'l' })).outcome.outcomes[1].deleted,
    2_000,
  )
  space.fill(3_000)
  const before = space.status
  assert.is(space.write(put('b'), remove({ from: 'k', to: 'l' })).failure, 'tooMuchWork')
  assert.equal(space.status, before)
})

test('a slot starts no further call once it has done enough', () => {
  const space = new DirectedKeyspace()
  const calls = Array.from({ length: 100 }, (_, call) =>
    txnOf(...Array.from({ length: 100 }, (_, at) => put(keyOf(100 * call + at)))),
  )
  const ran = space.batch(calls).filter(({ type }) => type === 'done').length
  assert.ok(ran > 10 && ran < 30, `${ran}`)
  assert.is(space.status.keys, 100 * ran)
})

test('a long range in a transaction names the revision that its rest is read at', () => {
  const space = new DirectedKeyspace(6)
  space.fill(4_000)
  const { revision } = space.status
  const all = scanOf(EVERYTHING)
  const [before, , after] = space.write(all, put('z'), all).outcome.outcomes
  assert.equal([before.page.revision, after.page.revision], [revision, revision + 1])
  assert.ok(before.page.next !== null && after.page.next !== null)
  assert.is(space.write(put('y'), all, put('z')).failure, 'tooMuchWork')
})

test('a read of the past follows the history of a busy key in several steps', () => {
  const space = new DirectedKeyspace()
  space.write(put('hot', 'old'))
  // A search of the history before the revision does not get past these keys.
  space.fill(4_000)
  const { revision } = space.status
  for (let round = 0; round < 6; round++) space.batch(Array(500).fill(txnOf(put('hot', 'new'))))
  const first = space.page(spanOfKey('hot'), { revision })
  assert.equal(first.entries, [])
  const second = space.page(spanOfKey('hot'), { revision, cursor: first.next })
  assert.equal([second.entries[0].value.toString(), second.next], ['old', null])
})

test('the large values that a read passes, or that a sweep deletes, count as work', () => {
  const space = new DirectedKeyspace()
  for (let round = 0; round < 20; round++) space.write(put('hot', Buffer.alloc(1_000_000)))
  const { entries, next } = space.page(spanOfKey('hot'), { revision: 2 })
  assert.ok(entries.length === 0 && next.hop.revision > 2)

  for (let index = 0; index < 12; index++) space.write(put(keyOf(index), Buffer.alloc(1_000_000)))
  space.call({ type: 'compact', revision: space.write(put('a')).revision })
  space.shards.pass(2_500)
  space.write(remove())
  const { revision } = space.write(put('a'))
  space.call({ type: 'compact', revision })
  const slice = { type: 'keyspaceUpkeep', id: 1, time: 0, servedSince: 0, sweepTo: revision }
  const { slots } = space
  space.shards.decide(1, slice)
  space.shards.pass(100)
  assert.equal([space.slots - slots, space.rowKinds], [2, 'hir'])
})

test('a sweep keeps the deletions of its last revision, and the next leaves only live keys', () => {
  const space = new DirectedKeyspace()
  for (const op of [put('a'), put('a'), put('b'), remove(spanOfKey('b'))]) space.write(op)
  space.call({ type: 'compact', revision: 5 })
  assert.is(space.get('a', 4), 'compacted')
  // A watcher that is a moment behind still gets its events.
  assert.is(space.call(space.changes(4)).changes.length, 2)
  space.shards.pass(2_500)
  assert.is(space.call(space.changes(4)).failure, 'compacted')
  assert.is(space.call(space.changes(5)).changes[0].entry.version, 0)
  space.write(put('a'))
  space.call({ type: 'compact', revision: 6 })
  space.shards.pass(2_500)
  assert.is(space.rowKinds, 'hir')
})

test('a full quota refuses puts and grants, and clears after a compaction', () => {
  const space = new DirectedKeyspace()
  space.call(configure({ quota: 10_000 }))
  for (let round = 0; round < 10; round++) space.write(put('a', Buffer.alloc(1_000)))
  assert.is(space.write(put('b')).failure, 'noSpace')
  assert.is(space.call({ type: 'grant', lease: 1n, seconds: 5 }).failure, 'noSpace')
  const { revision } = space.write(remove())
  space.call({ type: 'compact', revision })
  space.shards.pass(100)
  assert.is(space.write(put('b')).type, 'done')
})

test('history is kept for its retention, and an idle keyspace then logs nothing', () => {
  const space = new DirectedKeyspace()
  space.call(configure({ retentionMs: 10_000 }))
  space.write(put('a', 'one'))
  space.write(put('a', 'two'))
  space.shards.pass(9_900)
  assert.is(space.get('a', 2), 'one')
  space.shards.pass(3_500)
  assert.equal([space.get('a', 2), space.get('a'), space.rowKinds], ['compacted', 'two', 'hir'])
  const { slots } = space
  space.shards.pass(30_000)
  assert.is(space.slots, slots)
})

test('a shorter retention applies at once, also to the history that exists', () => {
  const space = new DirectedKeyspace()
  space.call(configure({ retentionMs: 30 * 86_400_000 }))
  space.write(put('a', 'one'))
  space.write(put('a', 'two'))
  space.call(configure({ retentionMs: 10_000 }))
  space.shards.pass(9_900)
  assert.is(space.get('a', 2), 'one')
  space.shards.pass(1_200)
  assert.is(space.get('a', 2), 'compacted')
})

test('among 100 keyspaces with a watcher each, an idle one costs no log write', () => {
  const space = new DirectedKeyspace()
  const ids = Array.from({ length: 100 }, (_, index) => 1 + index)
  for (space.id of ids) {
    space.call(configure({ creates: true }))
    space.write(put('a'))
  }
  const { slots } = space
  const ROUNDS = 6
  for (let round = 0; round < ROUNDS; round++) {
    const polls = ids.map(id => {
      space.id = id
      return space.send([space.changes(id === 1 ? 3 + round : 3, { waitMs: 5_000 })])
    })
    const ended = () => polls.filter(poll => space.resultsOf(poll) !== null).length
    space.id = 1
    space.write(put('a'))
    space.shards.pass(4_000)
    assert.is(ended(), 1, 'a write wakes only the poll of its own keyspace')
    space.shards.pass(1_100)
    assert.is(ended(), ids.length)
  }
  assert.is(space.slots - slots, ROUNDS)
})

test('a lease lasts its TTL from its last renewal, and takes all its keys in one revision', () => {
  const space = new DirectedKeyspace()
  space.call({ type: 'grant', lease: -5n, seconds: 3 })
  space.fill(1_500, -5n)
  const { revision } = space.status
  space.shards.pass(2_000)
  space.call({ type: 'renew', lease: -5n })
  space.shards.pass(2_950)
  assert.is(space.status.keys, 1_500)
  space.shards.pass(500)
  assert.equal(
    [space.status.keys, space.status.leases, space.status.revision],
    [0, 0, revision + 1],
  )
})

/** Begins a move, and stops once the source has frozen the shard. */
function freeze(space, gid: number): void {
  const { shards } = space
  shards.configure(1, gid, 1, 1)
  while (shards.phases(space.gid)[1] !== 'leaving') {
    shards.skip(1)
    shards.deliver()
    for (const one of shards.gids) shards.tell(one)
    for (const one of shards.gids) shards.sync(one)
  }
  shards.drop()
  space.gid = gid
}

test('an abandoned lease ends on time while its shard keeps moving, also to a younger group', () => {
  const space = new DirectedKeyspace()
  space.shards.pass(20_000)
  space.shards.restart(2)
  space.call({ type: 'grant', lease: 1n, seconds: 10 })
  space.write(put('a', 'v', 1n))
  for (const gid of [2, 1, 2]) {
    space.shards.pass(2_000)
    space.move(gid)
  }
  space.shards.pass(900)
  assert.is(space.get('a'), 'v')
  space.shards.pass(500)
  assert.is(space.get('a'), null)
})

test('a move adds its pause to a lease', () => {
  const space = new DirectedKeyspace()
  space.shards.pass(20_000)
  space.call({ type: 'grant', lease: 1n, seconds: 10 })
  space.write(put('a', 'v', 1n))
  space.shards.pass(6_000)
  freeze(space, 2)
  space.shards.pass(30_000, [1])
  space.shards.drop()
  while (space.shards.phases(2)[1] !== 'serving') space.shards.pass(50)
  space.shards.pass(3_500)
  assert.is(space.get('a'), 'v')
  space.shards.pass(1_000)
  assert.is(space.get('a'), null)
})

for (const [outage, interrupt] of Object.entries({
  'an election': space => space.shards.restart(1),
  'an election and a move': space => {
    space.shards.restart(1)
    space.move(2)
  },
  'an election that interrupts a move': space => {
    freeze(space, 2)
    space.shards.restart(1)
    space.shards.pass(1_000)
  },
})) {
  test(`after ${outage}, a lease has its TTL to be renewed`, () => {
    const space = new DirectedKeyspace()
    space.call({ type: 'grant', lease: 1n, seconds: 5 })
    space.write(put('a', 'v', 1n))
    space.shards.pass(4_500)
    space.write(put('b'))
    interrupt(space)
    space.shards.pass(3_500)
    assert.is(space.get('a'), 'v')
    space.shards.pass(2_000)
    assert.is(space.get('a'), null)
  })
}

test('a new epoch lifts the revision, ends watches, and keeps the earlier history readable', () => {
  const space = new DirectedKeyspace()
  space.write(put('a', 'one'))
  space.write(put('a', 'two'))
  const waiting = space.send([space.changes(4, { waitMs: 5_000 })])
  space.shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: EPOCH } })
  assert.is(space.resultsOf(waiting)[0].failure, 'compacted')
  assert.is(space.status.revision, EPOCH / 32)
  assert.equal([space.get('a', 2), space.get('a', 4), space.get('a')], ['one', 'compacted', 'two'])
  assert.is(space.write(put('b')).revision, EPOCH / 32 + 1)
})

test('a lease of no seconds ends also if a new epoch comes first', () => {
  const space = new DirectedKeyspace()
  // The leader pauses after this command, and so does not end the lease at once.
  space.shards.decide(1, { type: 'keyspaceUpkeep', id: 1, time: 0, servedSince: 0, sweepTo: 0 })
  space.batch([{ type: 'grant', lease: 1n, seconds: 0 }, txnOf(put('a', 'v', 1n))])
  space.shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: EPOCH } })
  space.shards.pass(100)
  assert.is(space.get('a'), null)
})

test('a shard takes its epoch to a group that has not heard of it', () => {
  const space = new DirectedKeyspace()
  space.shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: EPOCH } })
  assert.is(space.status.revision, EPOCH / 32)
  space.move(2)
  space.shards.flush(2)
  space.shards.restart(2)
  assert.is(space.write(put('a')).revision, EPOCH / 32 + 1)
})

test('a dropped keyspace leaves only its revision to the next', () => {
  const space = new DirectedKeyspace()
  space.call({ type: 'grant', lease: 1n, seconds: 100 })
  space.fill(1_000, 1n)
  const { revision } = space.status
  space.call({ type: 'drop' })
  assert.is(space.write(put('a')).failure, 'missing')
  space.shards.pass(1_000)
  assert.is(space.rowKinds, 'h')
  space.call(configure({ creates: true }))
  const { keys, leases, bytes } = space.status
  assert.equal({ keys, leases, bytes }, { keys: 0, leases: 0, bytes: 0 })
  assert.ok(space.write(put('a')).revision > revision)
  assert.is(space.call(space.changes(revision + 1)).failure, 'compacted')
})

test('a keyspace that lacks some of its rows stops no replica', () => {
  for (const kind of 'ailrt') {
    const space = new DirectedKeyspace()
    space.call({ type: 'grant', lease: 1n, seconds: 2 })
    space.fill(10, 1n)
    const { store } = space.shards.life(1)
    const rows = [...store.range(prefixRange(dataKey(1, rowPrefix(1) + kind)))]
    store.transact(transaction => {
      for (const [key] of rows) transaction.delete(key)
    })
    space.shards.pass(2_500)
    const { revision } = space.write(remove())
    space.call({ type: 'compact', revision })
    space.shards.pass(2_500)
    assert.is(space.write(put('a')).type, 'done', kind)
  }
})

test('a sweep counts no row as deleted that a restore has left out', () => {
  const space = new DirectedKeyspace()
  space.fill(10)
  const { store } = space.shards.life(1)
  const rows = [...store.range(prefixRange(dataKey(1, `${rowPrefix(1)}r`)))]
  store.transact(transaction => {
    for (const [key] of rows) transaction.delete(key)
  })
  space.shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: EPOCH } })
  space.fill(10)
  const { bytes } = space.status
  space.call({ type: 'compact', revision: space.status.revision })
  space.shards.pass(2_500)
  assert.equal([space.status.isSweeping, space.status.bytes], [false, bytes])
})

test('a long poll waits for a change, and ends when its shard leaves', () => {
  const space = new DirectedKeyspace()
  const first = space.send([space.changes(2, { waitMs: 5_000 })])
  space.shards.pass(1_000)
  assert.is(space.resultsOf(first), null)
  space.write(put('a'))
  assert.is(space.resultsOf(first)[0].changes[0].entry.key, 'a')
  const second = space.send([space.changes(3, { waitMs: 5_000 })])
  space.move(2)
  assert.ok(['shardMoving', 'wrongGroup'].includes(space.resultsOf(second)))
})

test('a key that changes often is read in one page at each revision, also while it was deleted', () => {
  const space = new DirectedKeyspace()
  const valueAt = (revision: number) => (revision % 7 === 0 ? null : `${revision}`)
  for (let first = 2; first < 3_302; first += 100) {
    const calls = Array.from({ length: 100 }, (_, at) => {
      const value = valueAt(first + at)
      return txnOf(value === null ? remove(spanOfKey('hot')) : put('hot', value), put('other'))
    })
    space.batch(calls)
  }
  for (const revision of [2, 3, 7, 8, 100, 3_280, 3_301]) {
    assert.is(space.get('hot', revision), valueAt(revision))
    assert.is(space.page(spanOfKey('hot'), { revision }).next, null)
  }
})

test('a folder is read in bounded pages, also across a long run of deleted keys', () => {
  const space = new DirectedKeyspace()
  for (const key of ['a/1', 'a/2', 'b', '\xff/1', '\xff\xff']) space.write(put(key))
  for (let round = 0; round < 31; round++)
    space.call(txnOf(...Array.from({ length: 100 }, (_, at) => put(`gone${round}-${at}`))))
  space.write(remove({ from: 'g', to: 'h' }))
  space.shards.pass(1_000)
  const pagesOf = (prefix: string, take: number) => {
    const pages = []
    for (let from = ''; from !== null;) {
      const { names, next } = space.call({ type: 'folder', prefix, from, take })
      pages.push(names.map(({ key }) => key))
      from = next
    }
    return pages
  }
  for (const take of [1, 50])
    assert.equal(pagesOf('', take).flat(), ['a/', 'b', '\xff/', '\xff\xff'])
  assert.equal(pagesOf('', 50)[0], ['a/', 'b'])
  assert.equal(pagesOf('\xff', 1), [['\xff/'], ['\xff\xff']])
})

test.run()
