// In a large store, flushes of scattered changes are kept as runs beside the tree, found by hash,
// and merged into the tree later. The contract of all stores, with runs too, is in ../store.test.ts
// and ../replacement.test.ts.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LmdbBase } from '../../../../server/storage/lmdb/base.ts'
import { firstKeyOf, hashOf, packBlocks } from '../../../../server/storage/lmdb/block.ts'
import {
  type LmdbFile,
  openLmdbFile,
  type RunOptions,
  readRuns,
} from '../../../../server/storage/lmdb/file.ts'
import { Layer } from '../../../../server/storage/lmdb/layer.ts'
import { type LmdbStore, openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { Merger, type TreeChanges } from '../../../../server/storage/lmdb/merge.ts'
import {
  type PackedChanges,
  packedChanges,
  packPieces,
} from '../../../../server/storage/lmdb/piece.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'
import { bytes, list, numbered, put, text } from '../../../support/storage/both-stores.ts'
import { until } from '../../../support/storage/wal-run.ts'

const MAP_BYTES = 2 ** 30
/** Every thirtieth of them is more than the 1,024 changes that a run needs. */
const LARGE_KEYS = sized(32_000, 60_000)
const test = suite('runs of a store')

type Rig = { readonly store: LmdbStore; readonly file: LmdbFile; readonly runs: () => number }

/** Runs `work` on a new store, beside which its file can be looked at. */
function on(title: string, options: Partial<RunOptions>, work: (rig: Rig) => Promise<void>): void {
  test(title, async () => {
    const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'runs-'))
    const onFailure = (error: Error): void => {
      throw error
    }
    const store = await openLmdbStore(dir, { mapBytes: MAP_BYTES, onFailure, runs: options })
    const file = openLmdbFile({ dir, mapBytes: MAP_BYTES })
    const runs = (): number => {
      file.root.resetReadTxn()
      return readRuns(file, 0).runs.length
    }
    try {
      await work({ store, file, runs })
    } finally {
      await file.root.close()
      await store.close()
      fs.rmSync(dir, { recursive: true })
    }
  })
}

function blocksIn({ file }: Rig): number {
  file.root.resetReadTxn()
  return file.runs[0].getKeysCount({ start: '\0' })
}

function writeTo(file: LmdbFile, parts: readonly TreeChanges[]): void {
  file.root.transactionSync(() => {
    for (const { tree, changes } of parts) {
      for (const [index, key] of changes.keys.entries()) {
        tree.putSync(key, changes.valueAt(index) ?? Buffer.alloc(0))
      }
    }
  })
}

function packed(changes: Iterable<readonly [string, Buffer | null]>): PackedChanges {
  const layer = new Layer()
  for (const [key, value] of changes) layer.set(key, value)
  return packedChanges(Buffer.concat([...packPieces(layer)]))
}

test('blocks fit into a page, except for an oversized change, and keep the order', () => {
  const sizes = [0, 1, 100, 4_000, 4_050, 4_051, 9_000, 50, 60]
  const changes = Array.from(
    { length: 900 },
    (_, index) => [String(index).padStart(4, '0'), Buffer.alloc(sizes[index % 9] ?? 0)] as const,
  )
  const blocks = [...packBlocks(packed(changes))]
  assert.is(blocks.filter(({ length }) => length > 4_072).length, 200)
  assert.is(blocks.length, 501)
  const keys = blocks.map(firstKeyOf)
  assert.equal(keys, [...keys].sort())
})

on('keys with the same hash are told apart', { isAlways: true }, async ({ store }) => {
  const [one, other] = ['costarring', 'liquid']
  assert.is(hashOf(one), hashOf(other))
  put(store, [[one, '1']])
  await store.flush()
  assert.is(store.get(other), undefined)
  put(store, [[other, '2']])
  await store.flush()
  assert.is(text(store.get(one)), '1')
  assert.is(text(store.get(other)), '2')
  store.transact(each => each.delete(other))
  await store.flush()
  assert.is(text(store.get(one)), '1')
  assert.is(store.get(other), undefined)
})

on('a later page looks into no run that has nothing for it', { isAlways: true }, async rig => {
  const { store, file } = rig
  for (let run = 0; run < 20; run++) {
    put(
      store,
      numbered(10, 'v').map(([key, value]) => [`${run + 10} ${key}`, value]),
    )
    await store.flush()
  }
  assert.is(rig.runs(), 20)
  const base = new LmdbBase(file, 0)
  const [blocks] = file.runs
  const read = blocks.getBinaryFast.bind(blocks)
  let reads = 0
  blocks.getBinaryFast = key => {
    reads += 1
    return read(key)
  }
  const { rest } = base.page({ from: '1', to: '3' }, 3)
  const first = reads
  assert.is(base.page(rest, 3).entries.length, 3)
  assert.ok(first >= 20 && reads - first <= 3, `${first}, then ${reads - first} blocks`)
})

on('few changes among many keys stay beside the tree, and neighbours go into it', {}, async rig => {
  const { store, runs } = rig
  const all = numbered(LARGE_KEYS, 'v'.repeat(100))
  put(store, all)
  await store.flush()
  put(store, all.slice(20_000, 22_000))
  await store.flush()
  assert.is(runs(), 0)
  const scattered = all.filter((_, index) => index % 30 === 7)
  put(
    store,
    scattered.map(([key]) => [key, 'new']),
  )
  await store.flush()
  assert.is(runs(), 1)
  assert.is(text(store.get('key 00000007')), 'new')
  assert.is(text(store.get('key 00000008')), all[8]?.[1])
  assert.is(list(store).filter(([, value]) => value === 'new').length, scattered.length)
})

on('a key that a run deletes is not found in the tree below it', {}, async ({ store, runs }) => {
  const all = numbered(LARGE_KEYS, 'v'.repeat(100))
  put(store, all)
  await store.flush()
  const deleted = all.filter((_, index) => index % 30 === 7)
  store.transact(each => {
    for (const [key] of deleted) each.delete(key)
  })
  await store.flush()
  assert.is(runs(), 1, 'and they are not merged yet')
  assert.is(store.get('key 00000007'), undefined)
  const keys = new Set(list(store).map(([key]) => key))
  assert.is(keys.size, all.length - deleted.length)
  assert.not(deleted.some(([key]) => keys.has(key)))
})

on('while there are runs, no flush goes into the tree below them', {}, async ({ store, runs }) => {
  const all = numbered(LARGE_KEYS, 'v'.repeat(100))
  put(store, all)
  await store.flush()
  const scattered = all.filter((_, index) => index % 30 === 7)
  for (const value of ['1', '2']) {
    put(
      store,
      scattered.map(([key]) => [key, value]),
    )
    await store.flush()
  }
  put(store, [['key 00000007', 'newest']])
  await store.flush()
  assert.is(runs(), 3)
  assert.is(store.unmergedChanges, 2 * scattered.length + 1)
  assert.is(text(store.get('key 00000007')), 'newest')
})

test('flushes during a merge are kept, and merged blocks stay until no reader needs them', () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'runs-'))
  const file = openLmdbFile({ dir, mapBytes: MAP_BYTES })
  let isMerged = false
  const onMerged = (): void => {
    isMerged = true
  }
  const merger = new Merger({ file, state: 0, options: { isAlways: true, countMax: 1 }, onMerged })
  const round = (value: string): void =>
    writeTo(
      file,
      merger.placed(packed(numbered(40_000, value).map(([key]) => [key, bytes(value)])), false),
    )
  round('first')
  const base = new LmdbBase(file, 0)
  const sizes: number[] = []
  for (let steps = 0; !isMerged; steps++) {
    if (steps === 1) round('second')
    const step = merger.step()
    assert.ok(step !== null && steps < 9)
    sizes.push(step.parts[0]?.changes.keys.length ?? 0)
    writeTo(file, step.parts)
    step.onWritten()
  }
  assert.equal(sizes.slice(0, 2), [4_096, 16_384], 'steps grow once it is behind')
  assert.is(text(base.get('key 00000000')), 'first', 'it was not told of the second round')
  assert.equal(merger.leftovers(9), [])
  assert.is(merger.step(), null, 'one at a time')
  base.refresh()
  merger.forget()
  assert.is(text(base.get('key 00000000')), 'second')
  assert.is(merger.leftovers(9).length, 9)
  void file.root.close()
  fs.rmSync(dir, { recursive: true })
})

on(
  'merged runs leave nothing behind but the newest values',
  { isAlways: true, countMax: 4 },
  async rig => {
    const { store, runs } = rig
    const random = new Random(1, 'runs')
    const model = new Map(numbered(3_000, 'old'))
    put(store, [...model])
    for (let round = 0; round < sized(9, 24); round++) {
      store.transact(each => {
        for (let count = 0; count < 100; count++) {
          const key = `key ${String(random.between(0, 3_100)).padStart(8, '0')}`
          if (random.chance(0.2)) {
            each.delete(key)
            model.delete(key)
          } else {
            each.put(key, bytes(`round ${round}`))
            model.set(key, `round ${round}`)
          }
        }
      })
      await store.flush()
      for (const [key] of numbered(3_100, '')) assert.is(text(store.get(key)), model.get(key))
      if (round % 8 !== 0) continue
      await until(() => runs() < 4 && blocksIn(rig) < 40)
      const sorted = [...model].sort(([left], [right]) => (left < right ? -1 : 1))
      assert.equal(list(store), sorted)
    }
  },
)

on(
  'a snapshot sees the same while its runs are merged',
  { isAlways: true, countMax: 3 },
  async rig => {
    const { store, runs } = rig
    for (const round of [1, 2]) {
      put(store, numbered(2_000 / round, `round ${round}`))
      await store.flush()
    }
    const snapshot = store.snapshot()
    const seen = list(snapshot)
    for (const round of [3, 4, 5, 6, 7, 8]) {
      put(store, numbered(2_000, `round ${round}`))
      await store.flush()
    }
    await until(() => runs() < 3)
    await until(() => blocksIn(rig) < 60)
    assert.equal(list(snapshot), seen)
    assert.is(text(snapshot.get('key 00000999')), 'round 2')
    assert.is(text(snapshot.get('key 00001000')), 'round 1')
    snapshot.close()
    assert.equal(list(store), numbered(2_000, 'round 8'))
  },
)

on('runs are merged once short scans have searched them often', { isAlways: true }, async rig => {
  const { store, runs } = rig
  for (const run of ['a', 'b']) {
    store.transact(transaction => {
      for (let index = 0; index < 50; index++) transaction.put(`${index}${run}`, bytes(run))
    })
    await store.flush()
  }
  const firstKey = () => {
    const cursor = store.cursor({ from: '7', to: '8' })
    return cursor.next() && cursor.key
  }
  for (let scan = 0; scan < 50; scan++) firstKey()
  assert.is(runs(), 2)
  assert.is(firstKey(), '7a')
  await until(() => store.unmergedChanges === 0)
  assert.is(firstKey(), '7a')
})

on(
  'runs are merged once long scans have passed their keys often',
  { isAlways: true },
  async rig => {
    const { store, runs } = rig
    store.transact(transaction => {
      for (let index = 0; index < 5_000; index++) transaction.put(`k${index}`, bytes('v'))
    })
    await store.flush()
    const countKeys = () => {
      let count = 0
      for (const cursor = store.cursor({ from: 'k', to: 'l' }); cursor.next();) count += 1
      return count
    }
    for (let scan = 0; scan < 4; scan++) countKeys()
    assert.is(runs(), 1)
    for (let scan = 0; scan < 3; scan++) countKeys()
    await until(() => store.unmergedChanges === 0)
    assert.is(countKeys(), 5_000)
  },
)

test('runs are merged once they delete many keys in a row', () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'runs-'))
  const file = openLmdbFile({ dir, mapBytes: MAP_BYTES })
  const options = { isAlways: true, countMax: 128 }
  const merger = new Merger({ file, state: 0, options, onMerged: () => undefined })
  const deletions = packed(numbered(40_000, '').map(([key]) => [key, null]))
  writeTo(file, merger.placed(deletions, false))
  assert.is(merger.step(), null)
  writeTo(file, merger.placed(deletions, false))
  assert.ok(merger.step())
  void file.root.close()
  fs.rmSync(dir, { recursive: true })
})

const MANY_RUNS = { isAlways: true, countMax: 128 }
on(
  'a few large values, or their deletion, do not wait in runs',
  MANY_RUNS,
  async ({ store, runs }) => {
    const entries = numbered(36, 'v'.repeat(1e6))
    put(store, entries)
    await store.flush()
    await until(() => runs() === 0)
    store.transact(transaction => {
      for (const [key] of entries) transaction.delete(key)
    })
    await store.flush()
    await until(() => store.usage().usedBytes < 1e6)
    assert.equal(list(store), [])
  },
)

test.run()
