// The sizes of folders, compared with the true figures of skewed data.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { Survey } from '../../../../server/http/sizes/survey.ts'
import { prune, Tally } from '../../../../server/http/sizes/tally.ts'
import { PAGE_COST_MAX, SEEK_COST } from '../../../../server/shardkv/kv/list-sizes.ts'
import { sized } from '../../../support/size.ts'
import { GeneratedShards, type Series } from './generated-shards.ts'

const test = suite('survey of sizes')
const MIB = 2 ** 20
const MANY = sized(300_000, 2_000_000)

async function survey(shards: GeneratedShards, { delimiter = '/', limit = 20 } = {}) {
  const folders = { prefix: '', delimiter }
  const result = await new Survey(shards, { from: '', to: '', folders, limit }).run()
  assert.ok(shards.largestPageCost < PAGE_COST_MAX + SEEK_COST + 1_100, 'one seek and value more')
  if (result === null) return null
  const parts = [...result.folders, result.others, result.direct]
  assert.equal(
    parts.reduce((sum, { bytes }) => sum + bytes, 0),
    result.total.bytes,
  )
  return result
}

/** A figure that is not marked as an estimate must be exact. */
function assertNear(size, exact, tolerance = 0.1): void {
  for (const figure of ['keys', 'bytes']) {
    const error = Math.abs(size[figure] / exact[figure] - 1)
    assert.ok(error <= (size.isEstimate ? tolerance : 0), JSON.stringify({ size, exact }))
  }
}

const exactly = (shards: GeneratedShards, prefix: string) => ({
  prefix,
  ...shards.exact(prefix),
  isEstimate: false,
})

test('few keys are counted exactly, with any number of shards and either partitioner', async () => {
  const series: Series[] = [
    ['a::#', 9_000, 10],
    ['b#', 7, 0],
    ['c::d::#', 3, MIB],
    ['d::', 1, 1],
  ]
  for (const [count, partitioner] of [[1], [3], [64], [1_000], [10, 'first-byte']]) {
    const shards = new GeneratedShards(series, count, partitioner)
    assert.deepEqual(await survey(shards, { delimiter: '::', limit: 2 }), {
      isEstimate: false,
      total: { ...shards.exact(''), isEstimate: false },
      folders: [exactly(shards, 'c::'), exactly(shards, 'a::')],
      others: { keys: 1, bytes: 4, isEstimate: false },
      direct: { ...shards.exact('b'), isEstimate: false },
    })
  }
})

test('large folders are estimated from a few shards, and small ones between them are exact', async () => {
  const shards = new GeneratedShards([
    ['a/#', 1, 5],
    ['events/#', MANY, 30],
    ['films/#', 5, MIB],
    ['images/#', 125_000, 16_000],
    ['models/#', 150, MIB],
    ['users/#', MANY, at => at % 200],
    ['zoo/#', 2, MIB],
  ])
  const { folders, total, isEstimate } = await survey(shards)
  assert.deepEqual([isEstimate, total.isEstimate, folders.length], [true, true, 7])
  for (const folder of folders) assertNear(folder, shards.exact(folder.prefix), 0.05)
  assertNear(total, shards.exact(''), 0.03)
  const exact = folders.filter(folder => !folder.isEstimate).map(({ prefix }) => prefix)
  assert.deepEqual(exact, ['models/', 'films/', 'zoo/', 'a/'])
  assert.ok(shards.cost < 600_000 + MANY / 10, `cost ${shards.cost}`)
})

test('a few large values are found between very many folders, and between keys in no folder', async () => {
  for (const end of ['/name', '']) {
    const shards = new GeneratedShards([
      [`a#${end}`, MANY, 20],
      ['m/#', 3, MIB],
      [`z#${end}`, MANY, 20],
    ])
    const { folders, total, direct } = await survey(shards)
    assert.deepEqual(folders[0], exactly(shards, 'm/'))
    assertNear(total, shards.exact(''), 0.05)
    assert.equal(direct.keys, end === '' ? total.keys - 3 : 0)
    assert.deepEqual(
      folders.slice(1).map(({ keys }) => keys),
      Array(end === '' ? 0 : 19).fill(1),
    )
  }
})

test('the largest of many tenants are found anywhere in the alphabet', async () => {
  const rankOf = (at: number) => 1 + (((at + 1) * 377) % 600)
  const tenants = Array.from(
    { length: 600 },
    (_, at): Series => [`t${1_000 + at}/#`, Math.ceil(MANY / 3 / rankOf(at)), 100],
  )
  const shards = new GeneratedShards(tenants)
  const { folders, total } = await survey(shards)
  assert.deepEqual(
    folders.slice(0, 5).map(({ prefix }) => rankOf(Number(prefix.slice(2, 5)))),
    [1, 2, 3, 4, 5],
  )
  for (const folder of folders) assertNear(folder, shards.exact(folder.prefix))
  assertNear(total, shards.exact(''), 0.05)
})

test('rare large values among small ones make the sample grow', async () => {
  const shards = new GeneratedShards([['a/#', 500_000, at => (at % 2_477 === 0 ? MIB : 10)]])
  assertNear((await survey(shards)).total, shards.exact(''))
})

test('keys that hash to only the even or the odd shards are estimated like others', async () => {
  for (const pattern of ['a/#/#', 'b/#/#']) {
    const shards = new GeneratedShards([[pattern, 50_000, 16_000]])
    assertNear((await survey(shards)).total, shards.exact(''))
  }
})

test('with too many folders to remember, cheap figures stay exact and the choice is marked', async () => {
  const shards = new GeneratedShards([
    ['a#/x', 50_000, 100],
    ['b/#', 2_000, 0],
  ])
  const { folders, total, isEstimate } = await survey(shards)
  assert.deepEqual(
    [isEstimate, total, folders[0]],
    [true, { ...shards.exact(''), isEstimate: false }, exactly(shards, 'b/')],
  )
})

test('tallies keep a bounded number of names, from all over the alphabet', () => {
  const folders = Array.from({ length: 50_000 }, (_, at) => ({ name: `${at}/`, keys: 1, bytes: 9 }))
  const tally = new Tally().add({ folders, squares: 0 })
  prune([{ tally }])
  const early = [...tally.folders.keys()].filter(name => Number.parseInt(name, 10) < 25_000)
  assert.ok(tally.folders.size < 20_000 && Math.abs(early.length / tally.folders.size - 0.5) < 0.1)
  assert.equal(tally.keys, 50_000)
})

test('when time runs out, the result is an even estimate or none', async () => {
  const series: Series[] = [
    ['a/#', 40_000, 10],
    ['z/#', 40_000, 10],
  ]
  const hurried = (costMax: number, ...layout) =>
    Object.assign(new GeneratedShards(series, ...layout), { costMax })
  const shards = hurried(60_000, 8)
  const { folders, isEstimate } = await survey(shards)
  assert.deepEqual([isEstimate, folders.length], [true, 2])
  for (const folder of folders) assertNear(folder, shards.exact(folder.prefix))
  assert.equal(await survey(hurried(8_000, 8)), null)
  assert.equal(await survey(hurried(60_000, 8, 'first-byte')), null)
})

test('a lost shard counts as empty', async () => {
  const shards = new GeneratedShards([['a/#', 1_000, 0]], 2)
  shards.lost.add(0)
  assert.deepEqual((await survey(shards)).total, { keys: 500, bytes: 5_000, isEstimate: false })
})

test.run()
