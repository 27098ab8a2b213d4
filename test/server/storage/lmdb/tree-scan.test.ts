// What a range of the tree costs: values come with their keys, and are not read for a keys-only
// range.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { StoreRange } from '../../../../server/base/store.ts'
import { LmdbBase } from '../../../../server/storage/lmdb/base.ts'
import { packBlocks } from '../../../../server/storage/lmdb/block.ts'
import {
  blockKey,
  type LmdbFile,
  openLmdbFile,
  runsEntry,
} from '../../../../server/storage/lmdb/file.ts'
import { Layer } from '../../../../server/storage/lmdb/layer.ts'
import { Layers } from '../../../../server/storage/lmdb/layers.ts'
import { packedChanges, packPieces } from '../../../../server/storage/lmdb/piece.ts'

const test = suite('ranges of the tree')
const KEYS = Array.from({ length: 3_000 }, (_, index) => `key ${10_000 + index}`)
const ALL = { from: 'k', to: 'l' }

/** Values that were read with their keys, and those that were looked up. */
type Read = { readonly keys: readonly string[]; scanned: number; lookedUp: number }

function deleteByRun(file: LmdbFile, keys: readonly string[]): void {
  const pieces = packPieces(new Layer(keys.map(key => [key, null])))
  const blocks = [...packBlocks(packedChanges(Buffer.concat([...pieces])))]
  for (const [number, block] of blocks.entries()) file.runs[0].putSync(blockKey(number), block)
  const run = { first: 0, end: blocks.length, changes: keys.length }
  file.meta.putSync(...runsEntry(0, { runs: [run], next: blocks.length }))
}

async function readOf(range: StoreRange, deleted: readonly string[] = []): Promise<Read> {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'shardglass-scan-'))
  const file = openLmdbFile({ dir, mapBytes: 2 ** 30 })
  try {
    const [tree] = file.states
    file.root.transactionSync(() => {
      for (const key of KEYS) tree.putSync(key, Buffer.alloc(1_000, key))
      if (deleted.length > 0) deleteByRun(file, deleted)
    })
    const [view] = file.views
    const counts = { scanned: 0, lookedUp: 0 }
    const [getRange, get] = [view.getRange.bind(view), view.get.bind(view)]
    view.getRange = options =>
      getRange(options).map(entry => {
        if (entry.value !== undefined) counts.scanned += 1
        return entry
      })
    view.get = (key, options) => {
      counts.lookedUp += 1
      return get(key, options)
    }
    const entries = [...new Layers(0, new LmdbBase(file, 0)).range(range)]
    if (range.isForKeys !== true) {
      for (const [key, value] of entries) assert.ok(Buffer.alloc(1_000, key).equals(value), key)
    }
    return { keys: entries.map(([key]) => key), ...counts }
  } finally {
    await file.root.close()
    fs.rmSync(dir, { recursive: true })
  }
}

test('each value of a range is read once, with its key', async () => {
  assert.equal(await readOf(ALL), { keys: KEYS, scanned: KEYS.length, lookedUp: 0 })
})

test('a keys-only range reads no value', async () => {
  assert.equal(await readOf({ ...ALL, isForKeys: true }), { keys: KEYS, scanned: 0, lookedUp: 0 })
})

test('the values of many keys that a run deletes are not read', async () => {
  const { keys, scanned, lookedUp } = await readOf(ALL, KEYS.slice(10, -10))
  assert.equal(keys, [...KEYS.slice(0, 10), ...KEYS.slice(-10)])
  assert.ok(scanned + lookedUp < 100, `${scanned} and ${lookedUp} values`)
})

test.run()
