// Flushes that append after a tree's last key: which ones qualify, the space reserved for them, and
// the size of a snapshot written that way.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { append, canAppend } from '../../../../server/storage/lmdb/append.ts'
import { type Change, listed } from '../../../../server/storage/lmdb/change.ts'
import { type LmdbFile, openLmdbFile } from '../../../../server/storage/lmdb/file.ts'
import { openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { FileReserve, statsOf } from '../../../../server/storage/lmdb/reserve-space.ts'
import { Random } from '../../../support/random.ts'

const test = suite('appending to the store')
const VALUE_BYTES = [0, 20, 300, 1_000, 1_330, 1_900, 2_020, 2_100, 4_000, 4_080, 9_000]
const KEY_BYTES = [8, 30, 900, 1_300, 1_900]

async function inFolder(work: (dir: string) => Promise<void>): Promise<void> {
  const dir = fs.mkdtempSync(path.join(tmpdir(), 'shardglass-append-'))
  try {
    await work(dir)
  } finally {
    fs.rmSync(dir, { recursive: true })
  }
}

function onFile(pageBytes: number, work: (file: LmdbFile, data: string) => void): Promise<void> {
  return inFolder(async dir => {
    const file = openLmdbFile({ dir, mapBytes: 2 ** 32, pageBytes })
    try {
      work(file, path.join(dir, 'data.mdb'))
    } finally {
      await file.root.close()
    }
  })
}

test('only values forever greater keys are appended, and no other is passed over in silence', () =>
  onFile(4_096, ({ root, states: [tree] }) => {
    const of = (...keys: string[]) => listed(keys.map(key => [key, Buffer.from(key)]))
    assert.ok(canAppend(tree, of('\0', 'm')))
    root.transactionSync(() => append(tree, of('\0', 'm', '\xf0')))
    const rounds = [of('\xf0\0', '\xfe'), of('\xf0'), of('n', '\xfe'), of('\xfe', '\xfd')]
    assert.equal(
      [...rounds, listed([['\xfe', null]])].map(changes => canAppend(tree, changes)),
      [true, false, false, false, false],
    )
    assert.throws(() => root.transactionSync(() => append(tree, of('\xfe', 'n'))), /behind all/)
    assert.equal([...tree.getKeys({ start: '\0' })], ['\0', 'm', '\xf0'])
  }))

function drawRound(random: Random, round: number): readonly Change[] {
  const values = random.shuffled(VALUE_BYTES).slice(0, random.between(1, 2))
  const keys = random.shuffled(KEY_BYTES).slice(0, random.between(1, 2))
  return Array.from({ length: random.pick([1, 10, 600]) }, (_, index) => [
    String(1e7 + round * 1_000 + index).padEnd(random.pick(keys), 'k'),
    Buffer.alloc(random.pick(values)),
  ])
}

for (const pageBytes of [4_096, 16_384]) {
  test(`the space reserved for appending is enough (pages of ${pageBytes})`, () =>
    onFile(pageBytes, (file, data) => {
      const room = new FileReserve(file, data)
      const random = new Random(pageBytes, 'appended')
      for (let round = 1; round <= 120; round++) {
        const changes = listed(drawRound(random, round))
        // Without what earlier rounds have left over.
        fs.truncateSync(data, (statsOf(file.root).lastPage + 1) * pageBytes)
        assert.ok(room.reserveForAppend(changes))
        const made = fs.statSync(data).size
        file.root.transactionSync(() => append(file.states[0], changes))
        const used = (statsOf(file.root).lastPage + 1) * pageBytes
        assert.ok(used <= made, `round ${round}: ${used} bytes used, ${made} made`)
      }
      room.close()
    }))
}

/** An empty store, and 21 MB that are to replace it. */
async function beginSnapshot(dir: string) {
  const onFailure = (error: Error) => assert.unreachable(error.message)
  const store = await openLmdbStore(dir, { onFailure, mapBytes: 2 ** 32 })
  const keys = Array.from({ length: 100_000 }, (_, index) => `key ${1e6 + index}`)
  const value = Buffer.alloc(200, 'v')
  const replacement = store.beginReplacement()
  return { store, replacement, keys, value }
}

test('a snapshot fills its pages, and the file is hardly longer than they are', () =>
  inFolder(async dir => {
    const { store, replacement, keys, value } = await beginSnapshot(dir)
    replacement.put([['first', value]])
    for (let from = 0; from < keys.length; from += 5_000) {
      replacement.put(keys.slice(from, from + 5_000).map(key => [key, value]))
      await store.flush()
    }
    const { size } = fs.statSync(path.join(dir, 'data.mdb'))
    replacement.commit()
    await store.flush()
    const found = Array.from(store.range({ from: 'k', to: 'l' }), ([key]) => key)
    await store.close()
    assert.equal(found, keys)
    assert.ok(size < 30e6, `${size} bytes for 21 MB`)
  }))

test('a snapshot that outruns the disk, and is changed at once, takes hardly more space', () =>
  inFolder(async dir => {
    const { store, replacement, keys, value } = await beginSnapshot(dir)
    for (let from = 0; from < keys.length; from += 5_000) {
      replacement.put(keys.slice(from, from + 5_000).map(key => [key, value]))
    }
    replacement.commit()
    store.transact(transaction => transaction.delete('key 1000000'))
    await store.flush()
    const { size } = fs.statSync(path.join(dir, 'data.mdb'))
    const found = Array.from(store.range({ from: 'k', to: 'l' }), ([key]) => key)
    await store.close()
    assert.ok(found.join() === keys.slice(1).join(), `${found.length} keys`)
    assert.ok(size < 30e6, `${size} bytes for 21 MB`)
  }))

test('the zeros for a large flush reach the disk a few MB at a time', () =>
  onFile(4_096, (file, data) => {
    const room = new FileReserve(file, data)
    const sizes = [fs.statSync(data).size]
    const { fdatasyncSync } = fs
    fs.fdatasyncSync = fd => void sizes.push(fs.fstatSync(fd).size)
    try {
      assert.ok(room.reserve([listed([['key', Buffer.alloc(20e6)]])]))
    } finally {
      fs.fdatasyncSync = fdatasyncSync
      room.close()
    }
    sizes.push(fs.statSync(data).size)
    const steps = sizes.slice(1).map((size, index) => size - sizes[index]!)
    assert.ok(Math.max(...steps) < 4e6 && steps.length < 10, steps.join())
  }))

test.run()
