// A snapshot's pages beside writes, compactions and moves, and the file that a front makes of them.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ERRORS } from '../../../../server/etcd/errors.ts'
import { snapshotOf } from '../../../../server/etcd/snapshot/snapshot.ts'
import { EVERYTHING } from '../../../../server/shardkv/keyspaces/rows.ts'
import { HOLD_MS } from '../../../../server/shardkv/keyspaces/sweep-holds.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'
import { contentsOf } from '../../../support/etcd/bolt-files.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const test = suite('snapshots of a keyspace')
const LARGE = Buffer.alloc(400_000)
const FIRST = { start: { revision: 0, sub: 0 }, hop: null }

const grant = (lease: bigint) => ({ type: 'grant', lease, seconds: 3_600 })
const pageOf = (space, revision, from = FIRST) =>
  space.call({ type: 'snapshot', revision, hasValues: true, ...from })
const lineOf = ({ key, value, createRevision, modRevision, version, lease }) =>
  [key, value.length, value[0], createRevision, modRevision, version, lease].join()

/** `between` runs after each page. */
function entriesOf(space, revision, between = () => {}) {
  const entries = []
  for (let from = FIRST; from.start !== null; between(from)) {
    space.shards.skip(1)
    const page = pageOf(space, revision, from)
    assert.equal(page.type, 'snapshot', page.failure)
    entries.push(...page.entries)
    from = { start: page.next, hop: page.hop }
  }
  return entries
}

function rangeOf(space) {
  const entries = []
  for (let cursor = null; ; space.shards.skip(1)) {
    const page = space.page(EVERYTHING, { cursor })
    entries.push(...page.entries)
    cursor = page.next
    if (cursor === null) return entries
  }
}

function change(space, random): void {
  const first = random.between(0, 300)
  const lease = random.pick([0n, 1n])
  const value = String(random.between(0, 1_000))
  const kind = random.pick(['put', 'put', 'large', 'hot', 'delete', 'revoke'])
  if (kind === 'put')
    space.write(...Array.from({ length: 128 }, (_, at) => put(keyOf(first + at), value, lease)))
  else if (kind === 'large') for (const at of [0, 1, 2, 3, 4]) space.write(put(`l${at}`, LARGE))
  else if (kind === 'hot')
    for (let left = random.between(1, 40); left > 0; left--) space.write(put(keyOf(200), value))
  else if (kind === 'delete')
    space.write(remove({ from: keyOf(first), to: keyOf(first + random.between(1, 200)) }))
  else space.batch([{ type: 'revoke', lease: 1n }, grant(1n)])
  while (space.status.isDeleting) space.shards.pass(100)
}

/** `before` runs ahead of each call. */
async function fileOf(space, before = _call => {}) {
  const call = async one => {
    before(one)
    space.shards.skip(1)
    return space.call(one)
  }
  const parts = await Array.fromAsync(
    snapshotOf({ client: { call, environment: { sleep() {} } }, context: {} }),
  )
  return contentsOf(Buffer.concat(parts.map(({ blob }) => blob)))
}

test("it equals a range at its revision, and has that revision's deletions", () => {
  let deletions = 0
  for (let seed = 1; seed <= sized(2, 30); seed++) {
    const space = new DirectedKeyspace()
    const random = new Random(seed, 'snapshots')
    space.call(grant(1n))
    for (let round = 0; round < 12; round++) {
      change(space, random)
      const { revision } = space.status
      if (random.chance(0.3)) space.call({ type: 'compact', revision })
      const expected = rangeOf(space).map(lineOf).sort()
      const { changes } = space.call(space.changes(revision, { wantsPrevious: false }))
      const deleted = changes.filter(({ entry }) => entry.version === 0).length
      if (random.chance(0.7)) change(space, random)
      const entries = entriesOf(space, revision, () => {
        if (random.chance(0.3)) change(space, random)
        space.shards.pass(1_000)
      })
      const live = entries.filter(({ version }) => version > 0)
      assert.deepEqual(live.map(lineOf).sort(), expected, `seed ${seed}, round ${round}`)
      assert.equal(entries.length - live.length, deleted)
      assert.ok(entries.every((one, at) => one.modRevision >= (entries[at - 1]?.modRevision ?? 0)))
      deletions += deleted
    }
  }
  assert.ok(deletions > 0)
})

test('the search behind a key that has changed very often goes on in the next page', () => {
  const space = new DirectedKeyspace()
  space.write(put('hot', 'old'))
  space.fill(4_000)
  const { revision } = space.status
  for (let round = 0; round < 60; round++)
    space.batch(Array(100).fill({ type: 'txn', compares: [], success: [put('hot')], failure: [] }))
  let hops = 0
  const [first] = entriesOf(space, revision, ({ hop }) => (hops += Number(hop !== null)))
  assert.deepEqual([first.key, `${first.value}`, hops > 0], ['hot', 'old', true])
})

test('it outlasts a compaction and a move, for as long as it reads', async () => {
  const space = new DirectedKeyspace()
  space.fill(7_000)
  const expected = rangeOf(space).map(lineOf)
  let pages = 0
  const { keys } = await fileOf(space, ({ type }) => {
    if (type !== 'snapshot' || pages++ === 0) return
    if (pages === 3) return space.move(2)
    space.call({ type: 'compact', revision: space.write(put(keyOf(6_999), `${pages}`)).revision })
    space.shards.pass(pages === 2 ? 0 : 5_000)
  })
  assert.deepEqual([keys.map(lineOf), pages > 4], [expected, true])
  space.shards.pass(HOLD_MS + 5_000)
  assert.equal(space.status.isSweeping, false)
})

test('it gives way to a keyspace that needs the room, and then fails', async () => {
  const space = new DirectedKeyspace()
  space.fill(4_000)
  const quota = Math.floor(1.1 * space.status.bytes)
  space.call({ type: 'configure', creates: false, quota, retentionMs: null })
  const compact = ({ type, hasValues }) => {
    if (type !== 'snapshot' || !hasValues) return
    space.call({ type: 'compact', revision: space.write(put(keyOf(0))).revision })
    space.shards.pass(5_000)
  }
  await assert.rejects(fileOf(space, compact), ERRORS.snapshotCompacted)
})

test('a lease that ends while the leases are read stays with its keys', async () => {
  const space = new DirectedKeyspace()
  const last = 13_000n
  for (let first = 1n; first <= last; first += 100n)
    space.batch(Array.from({ length: 100 }, (_, at) => grant(first + BigInt(at))))
  space.write(put('lock', 'v', last))
  const { keys, leases } = await fileOf(space, ({ type, from }) => {
    if (type === 'leases' && from !== null) space.call({ type: 'revoke', lease: last })
  })
  assert.deepEqual([keys[0].lease, leases.size, leases.get(1n)], [last, 13_000, 3_600])
  assert.equal(leases.get(last), 2)
})

test('below cluster version 7 it is refused', async () => {
  await assert.rejects(fileOf(new DirectedKeyspace(6)), ERRORS.snapshotNeedsUpgrade)
})

test.run()
