// Reads that skip segments of the index return what a plain scan does, and pass fewer rows.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { Budget } from '../../../../server/shardkv/keyspaces/budget.ts'
import { scanOf } from '../../../../server/shardkv/keyspaces/calls.ts'
import { scanAt } from '../../../../server/shardkv/keyspaces/history.ts'
import { EVERYTHING, Rows } from '../../../../server/shardkv/keyspaces/rows.ts'
import { Segments } from '../../../../server/shardkv/keyspaces/segments.ts'
import { DirectedKeyspace, keyOf, put, remove } from '../../../support/core/directed-keyspace.ts'
import { Random } from '../../../support/random.ts'

const test = suite('segments of the index')

/** Gives segments of 4 rows. */
const SMALL = { ...RULES.at(-1), keyspaceWork: 100 }

function viewOf(space: DirectedKeyspace, rules = SMALL) {
  const rows = new Rows(1, 1, space.shards.life(1).store)
  return { rows, header: rows.header(), rules, time: 0 }
}

/** Reads all pages. `cost` is what they have spent. */
function read(segments: Segments, view, scan, revision: number, work: number) {
  const all = { entries: [], count: 0, cost: 0 }
  for (let { cursor } = scan; ;) {
    const budget = new Budget(work, true)
    const rest = { ...scan, cursor, take: scan.take - all.entries.length }
    const page = segments.scan(view, rest, revision, budget)
    all.entries.push(...page.entries)
    all.count += page.count
    all.cost += budget.spent
    cursor = page.next
    if (cursor === null) return all
  }
}

function spanFor(random: Random, lengthMax: number) {
  const first = random.between(0, 150)
  return { from: keyOf(first), to: keyOf(first + random.between(1, lengthMax)) }
}

function change(space: DirectedKeyspace, random: Random): void {
  const first = random.between(0, 150)
  const puts = Array.from({ length: random.between(1, 12) }, (_, at) => put(keyOf(first + at)))
  if (random.chance(0.3)) space.write(remove(spanFor(random, 50)))
  else space.write(...puts)
  if (random.chance(0.03)) {
    space.call({ type: 'compact', revision: space.status.revision })
    space.shards.pass(3_000)
  }
  if (!random.chance(0.01)) return
  space.call({ type: 'drop' })
  space.shards.pass(100)
  space.call({ type: 'configure', creates: true, quota: null, retentionMs: null })
  space.fill(100)
}

function scanFor(random: Random, revision: number) {
  const span = random.chance(0.5) ? EVERYTHING : spanFor(random, 150)
  const end = { revision, sub: random.between(0, 5) }
  return {
    ...scanOf(span),
    take: random.pick([0, 0, 1, 7, 1_000]),
    counts: random.chance(0.8),
    filter: random.chance(0.2)
      ? { modMin: revision - 9, modMax: 0, createMin: 0, createMax: 0 }
      : null,
    cursor: random.chance(0.2) ? { key: span.from, hop: null, end } : null,
  }
}

test('a read with segments equals a plain scan, amid writes, sweeps and drops', () => {
  for (let seed = 1; seed <= 6; seed++) {
    const random = new Random(seed, 'segments')
    const space = new DirectedKeyspace()
    const segments = new Segments()
    space.fill(200)
    for (let round = 0; round < 150; round++) {
      for (let left = random.pick([0, 1, 1, 4]); left > 0; left--) change(space, random)
      const view = viewOf(space)
      const { revision: newest, compacted } = view.header
      const revision = Math.min(
        newest,
        Math.max(compacted + 1, 2, newest - random.pick([0, 0, 1, 5])),
      )
      const scan = scanFor(random, revision)
      const plain = scanAt(view.rows, scan, revision, new Budget(Number.POSITIVE_INFINITY))
      const { entries, count } = read(segments, view, scan, revision, random.pick([3, 25, 500]))
      const expected = { entries: plain.entries, count: plain.count }
      assert.equal({ entries, count }, expected, `seed ${seed}, round ${round}`)
    }
  }
})

test('deleted and counted keys are passed once, also if keys change between the reads', () => {
  const space = new DirectedKeyspace()
  const segments = new Segments()
  const rules = { ...SMALL, keyspaceWork: 1_000 }
  space.fill(1_000)
  space.write(remove({ from: keyOf(5), to: keyOf(500) }))
  const list = () => {
    const view = viewOf(space, rules)
    return read(segments, view, { ...scanOf(EVERYTHING), take: 10 }, view.header.revision, 3_000)
  }
  const first = list()
  space.write(put(keyOf(2_000)), remove({ from: keyOf(700), to: keyOf(702) }))
  const second = list()
  assert.equal([first.count, second.count], [505, 504])
  assert.ok(second.cost < first.cost / 3, `${second.cost} after ${first.cost}`)
})

test('from cluster version 7 on, a logged page leaves a long scan to the front', () => {
  const pages = [6, 7].map(version => {
    const space = new DirectedKeyspace(version)
    space.fill(600)
    const { outcome } = space.write({ ...scanOf(EVERYTHING), take: 0 }, put('z'))
    const { count, next } = outcome.outcomes[0].page
    return [count, next?.key]
  })
  assert.equal(pages, [
    [600, undefined],
    [120, keyOf(120)],
  ])
})

test.run()
