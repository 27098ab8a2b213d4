// Arriving and departing shards bypass a store's runs, and no run entry for their keys is lost or
// revived.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type LmdbStore, openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'
import { bytes, list, text } from '../../../support/storage/both-stores.ts'

const test = suite('stretches of a flush')
const KEYS = 40_000
const LONG = 'v'.repeat(200)

type Changes = readonly (readonly [key: string, value: string | null])[]

function stretch(shard: string, from: number, count: number, value: string | null): Changes {
  return Array.from({ length: count }, (_, index) => [`${shard} ${1e6 + from + index}`, value])
}

/** Every thirtieth key of shard `a`. */
function scattered(value: string | null): Changes {
  return stretch('a', 0, KEYS, value).filter((_, index) => index % 30 === 7)
}

/** A store beside what it should hold. */
class Rig {
  store!: LmdbStore
  readonly dir = fs.mkdtempSync(path.join(os.tmpdir(), 'stretches-'))
  private readonly model = new Map<string, string>()

  async open(countMax: number): Promise<void> {
    const onFailure = (error: Error) => assert.unreachable(error.message)
    this.store = await openLmdbStore(this.dir, { mapBytes: 2 ** 30, onFailure, runs: { countMax } })
  }

  /** Gives how many more changes are in runs afterwards. */
  async round(changes: Changes): Promise<number> {
    const { store, model } = this
    const before = store.unmergedChanges
    store.transact(each => {
      for (const [key, value] of changes) {
        if (value === null) each.delete(key)
        else each.put(key, bytes(value))
        if (value === null) model.delete(key)
        else model.set(key, value)
      }
    })
    await store.flush()
    for (const [key] of changes) assert.is(text(store.get(key)), model.get(key), key)
    return store.unmergedChanges - before
  }

  assertWhole(): void {
    const found = list(this.store)
    assert.is(found.length, this.model.size)
    for (const [key, value] of found) assert.is(value, this.model.get(key), key)
  }
}

/** Shards `a` and `c` are in the tree, and one run lies over them. `countMax`: so many runs are merged. */
function on(title: string, work: (rig: Rig) => Promise<void>, countMax = 128): void {
  test(title, async () => {
    const rig = new Rig()
    await rig.open(countMax)
    try {
      await rig.round([...stretch('a', 0, KEYS, LONG), ...stretch('c', 0, 4_000, LONG)])
      assert.is(await rig.round(scattered('first')), scattered('').length)
      await work(rig)
      rig.assertWhole()
      await rig.store.close()
      await rig.open(countMax)
      rig.assertWhole()
    } finally {
      await rig.store.close()
      fs.rmSync(rig.dir, { recursive: true })
    }
  })
}

on('a shard that comes or goes bypasses the runs, and puts beside it do not', async rig => {
  for (const shard of [stretch('b', 0, 4_000, LONG), stretch('c', 0, 4_000, null)]) {
    const puts = scattered('beside')
    const ofShard = (await rig.round([...puts, ...shard])) - puts.length
    assert.ok(ofShard >= 0 && ofShard < 128, `${ofShard} of its keys are in a run`)
  }
})

on('scattered deletions do not form a stretch', async rig => {
  const deletions = stretch('a', 0, KEYS, null).filter((_, index) => index % 20 === 0)
  assert.is(await rig.round(deletions), deletions.length)
})

on('older entries in runs do not override the keys of a stretch', async rig => {
  const ends = [0, 500, 1_023].flatMap(index => stretch('b', index, 1, 'older'))
  await rig.round([...ends, ...stretch('b', 9, 1, null)])
  assert.is(await rig.round(stretch('b', 0, 1_024, 'newer')), 4)
  assert.is(await rig.round(stretch('a', 0, 960, null)), 32)
})

on('a stretch among more keys of runs than it has becomes a run', async rig => {
  for (let from = 0; from < 1_200; from += 200) await rig.round(stretch('b', from, 200, 'older'))
  const few = stretch('b', 0, 1_024, 'newer').filter((_, index) => index % 4 === 0)
  assert.is(await rig.round(few), few.length)
})

async function comeAndGo(rig: Rig): Promise<void> {
  const random = new Random(22, 'stretches')
  for (let round = 0; round < sized(10, 40); round++) {
    const drawn = (count: number): Changes => {
      const value = random.chance(0.5) ? null : `round ${round}`
      return stretch(random.pick(['a', 'b', 'c']), random.between(0, 6_000), count, value)
    }
    const single = Array.from({ length: 40 }, () => drawn(1)).flat()
    await rig.round([...drawn(random.between(200, 1_500)), ...single, ...scattered(`${round}`)])
  }
}

on('stretches come and go while runs are merged', comeAndGo, 4)

test.run()
