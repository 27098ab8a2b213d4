// A keyspace with tombstones and index hints answers as one of cluster version 6, which has neither.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { revoke } from '../../../../server/etcd/leases.ts'
import { journalRecords } from '../../../../server/shardkv/backup/journal.ts'
import { scanOf, spanOfKey } from '../../../../server/shardkv/keyspaces/calls.ts'
import { EVERYTHING, Rows } from '../../../../server/shardkv/keyspaces/rows.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const test = suite('tombstones')
const KEYS = 400
const LEASES = [1n, 2n]

const rowsOf = (space: DirectedKeyspace) => new Rows(1, 1, space.shards.life(space.gid).store)
const count = (space: DirectedKeyspace, kind: string) => space.rowKinds.split(kind).length - 1
const grant = (lease: bigint) => ({ type: 'grant', lease, seconds: 3_600 })

function settle(space: DirectedKeyspace): void {
  while (space.status.isDeleting || space.status.isSweeping) space.shards.pass(500)
}

function compact(space: DirectedKeyspace, revision = space.write(put('z')).revision): void {
  space.call({ type: 'compact', revision })
  settle(space)
}

function entriesAt(space: DirectedKeyspace, revision: number) {
  const entries = []
  for (let cursor = null; ;) {
    const page = space.page(EVERYTHING, { revision, cursor })
    entries.push(...page.entries)
    cursor = page.next
    if (cursor === null) return entries
  }
}

function changesFrom(space: DirectedKeyspace, revision: number, sub = 0) {
  const all = []
  for (let start = { revision, sub }; start.revision <= space.status.revision;) {
    const { changes, next } = space.call(space.changes(0, { start }))
    all.push(...changes)
    start = next
    space.shards.skip(1)
  }
  return all
}

/** Takes one change at a time, as the dashboard's pages do. */
function pastOf(space: DirectedKeyspace, key: string) {
  const changes = []
  for (let start = null; ;) {
    const page = space.call({ type: 'past', key, start, take: 1, hasValues: true })
    changes.push(...page.changes)
    start = page.next
    if (start === null) return changes
  }
}

function change(space: DirectedKeyspace, random: Random): void {
  const first = random.between(0, KEYS)
  const lease = random.pick([0n, ...LEASES])
  const value = String(random.between(0, 1_000))
  const kind = random.pick(['put', 'put', 'put', 'hot', 'delete', 'revoke', 'compact'])
  if (kind === 'put')
    space.write(...Array.from({ length: 128 }, (_, at) => put(keyOf(first + at), value, lease)))
  else if (kind === 'hot')
    for (let left = random.between(1, 12); left > 0; left--) space.write(put(keyOf(200), value))
  else if (kind === 'delete')
    space.write(remove({ from: keyOf(first - 100), to: keyOf(first + random.between(1, 300)) }))
  else if (kind === 'revoke')
    space.batch([{ type: 'revoke', lease: lease || 1n }, grant(lease || 1n)])
  else space.call({ type: 'compact', revision: space.status.revision - random.between(0, 6) })
  settle(space)
}

function observe(space: DirectedKeyspace, random: Random) {
  space.shards.skip(1)
  const { revision, compacted, keys } = space.status
  const past = random.between(Math.max(compacted, 1), revision)
  const key = random.pick([keyOf(200), keyOf(random.between(0, KEYS))])
  return {
    keys,
    current: entriesAt(space, revision),
    past: entriesAt(space, past),
    changes: changesFrom(space, Math.max(past, revision - 3), random.pick([0, 70])),
    leased: LEASES.map(lease => space.call({ type: 'lease', lease, keysFrom: '' }).keys),
    history: pastOf(space, key).map(({ entry, sub }) => ({ entry, sub })),
    kept: space.write({ ...put(key), value: null }).failure,
  }
}

const textOf = value =>
  JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? `${one}` : one))

test('ranges, events, leases and histories are those of a keyspace that rewrites its index', () => {
  let withTombstones = 0
  for (let seed = 1; seed <= sized(2, 30); seed++) {
    const sides = [6, 7].map(version => {
      const space = new DirectedKeyspace(version)
      space.batch(LEASES.map(grant))
      return { space, random: new Random(seed, 'tombstones') }
    })
    for (let round = 0; round < 40; round++) {
      for (const { space, random } of sides) change(space, random)
      const [expected, found] = sides.map(({ space, random }) => observe(space, random))
      for (const name of Object.keys(expected))
        assert.ok(textOf(found[name]) === textOf(expected[name]), `${name}: ${seed}, ${round}`)
      withTombstones += Math.sign(rowsOf(sides[1].space).tombstones.length)
    }
    for (const { space } of sides) compact(space)
    assert.is(sides[1].space.rowKinds, sides[0].space.rowKinds, `the rows left by seed ${seed}`)
  }
  assert.ok(withTombstones > 25, `only ${withTombstones} rounds had a tombstone`)
})

test('a delete of many slices writes one tombstone, and a row for 128 keys', () => {
  const space = new DirectedKeyspace()
  space.call(grant(1n))
  space.fill(5_000, 1n)
  space.call({ type: 'revoke', lease: 1n })
  settle(space)
  assert.equal([space.status.keys, rowsOf(space).tombstones.length], [0, 1])
  assert.ok(count(space, 'r') < 5_050)
  assert.is(changesFrom(space, space.status.revision).length, 5_000)
  compact(space)
  assert.is(space.rowKinds, 'hir')
  assert.is(rowsOf(space).header().history.bytes, 0)
})

test('the revoke of a lease whose keys are under a tombstone issues no revision', async () => {
  const space = new DirectedKeyspace()
  space.call(grant(1n))
  space.fill(1_000, 1n)
  space.write(remove())
  settle(space)
  const { revision } = space.status
  const client = {
    call: async call => space.call(call),
    environment: { sleep: () => settle(space) },
  }
  assert.equal(await revoke({ client, context: {} }, { ID: 1n }), { header: { revision } })
  assert.equal([space.status.revision, space.status.leases], [revision, 0])
})

test('a page that passes deleted keys ends with its budget', () => {
  const space = new DirectedKeyspace()
  space.fill(1_000)
  space.write(remove())
  settle(space)
  const { outcome } = space.write(scanOf(EVERYTHING), put('z'))
  assert.not.equal(outcome.outcomes[0].page.next, null)
})

test('deletes rewrite their index rows once the tombstones have filled their room', () => {
  const space = new DirectedKeyspace()
  const deleted = keys => {
    space.fill(keys)
    space.write(remove())
    settle(space)
    assert.is(entriesAt(space, 0).length, 0)
    return rowsOf(space).tombstones.length
  }
  for (let round = 0; round < 30; round++) deleted(100)
  const small = deleted(100)
  assert.ok(small < 30)
  assert.is(deleted(600), small + 1)
})

test('key history gets each deleted key, with the version that its past names', () => {
  const space = new DirectedKeyspace()
  space.fill(700)
  const versions = new Map()
  let last = space.shards.life(1).machine.state.shard(1).version
  space.shards.life(1).machine.observeWrites({
    tokenOf: () => null,
    onWrite(kind, row, _shard, version, _origin, span = 1) {
      assert.is(version - span, last)
      last = version
      if (kind === 'delete') versions.set(row.slice(6), version)
    },
  })
  space.write(remove())
  settle(space)
  space.write(put(keyOf(128)))
  assert.is(versions.size, 700)
  for (const key of [0, 127, 128, 599, 600, 699].map(keyOf))
    assert.is(pastOf(space, key).at(-2).shardVersion, versions.get(key), key)
})

test('key history gets one record for each put of a transaction, from cluster version 7 on', () => {
  const recordsAt = version => {
    const space = new DirectedKeyspace(version)
    space.write(put('first'))
    const records = []
    const onWrite = (kind, _row, _shard, _version, _origin, span) => records.push(`${kind} ${span}`)
    space.shards.life(1).machine.observeWrites({ tokenOf: () => null, onWrite })
    space.write(put('a'), put('b'), remove(spanOfKey('first')))
    return records.join()
  }
  assert.is(recordsAt(6), 'put 1,rows 1,put 1,rows 1,delete 1,rows 2')
  assert.is(recordsAt(7), 'put 1,put 2,delete 2,rows 2')
})

test('the journal of a backup has a record for each version, so that no shard is scanned again', () => {
  const space = new DirectedKeyspace()
  space.fill(300)
  const { state } = space.shards.life(1).machine
  const { journal } = state
  const before = state.shard(1).version
  const from = { slot: state.slot + 1, index: 0 }
  journal.renew(Number.POSITIVE_INFINITY)
  space.write(remove())
  const records = [...journalRecords(journal.read(from, 2 ** 20).changes)]
  assert.ok(records.length > 300 && records.every(({ version }, at) => version === before + 1 + at))
})

test('a load keeps no key under a tombstone for its lease', () => {
  const space = new DirectedKeyspace()
  space.call(grant(1n))
  space.fill(200, 1n)
  space.write(remove({ from: keyOf(1), to: '' }))
  space.call({ type: 'beginLoad', loader: 1, purpose: 'restoring', replaces: true, asOf: 1 })
  settle(space)
  space.call({ type: 'endLoad', loader: 1, revision: 1 })
  assert.equal([space.status.keys, space.rowKinds], [1, 'ahilrt'])
  assert.is(space.page(spanOfKey(keyOf(0))).entries.length, 1)
})

test.run()
