// Many stores in one process: their threads, maps and limits.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { mapBytesFor, openLmdbFile } from '../../../../server/storage/lmdb/file.ts'
import { openLmdbStore, WriterThreads } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { list, put } from '../../../support/storage/both-stores.ts'

const test = suite('writer threads')
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'stores-'))
const threads = new WriterThreads()
const workers = []
process.on('worker', worker => workers.push(worker))
const failures = []
const open = (name, options = {}) =>
  openLmdbStore(path.join(folder, name), {
    threads,
    onFailure: () => failures.push(name),
    ...options,
  })
const openMany = (name, length) =>
  Promise.all(Array.from({ length }, (_, at) => open(`${name}${at}`)))
const closeAll = stores => Promise.all(stores.map(store => store.close()))

/** One on each thread. */
let neighbours = []
test.before(async () => {
  neighbours = await openMany('neighbour', 2)
})
test.after(async () => {
  await closeAll(neighbours)
  fs.rmSync(folder, { recursive: true })
})

async function assertAllFlush(stores, value) {
  for (const [at, store] of stores.entries()) put(store, [['key', `${value} ${at}`]])
  await Promise.all(stores.map(store => store.flush()))
  for (const [at, store] of stores.entries())
    assert.equal([store.layerBytes, list(store)], [0, [['key', `${value} ${at}`]]])
}

test('150 stores share two threads and the limit on unflushed bytes', async () => {
  const backlogsAt = async store => {
    let count = 0
    while (!store.isBacklogged) store.transact(each => each.put(`${count++}`, Buffer.alloc(10_000)))
    assert.ok(store.isFlushBehind)
    await store.flush()
    assert.not(store.isBacklogged || store.isFlushBehind)
    return count
  }
  const limited = await open('limited', { flushBytes: 80_000, layerBytesMax: 320_000 })
  assert.is(await backlogsAt(limited), 40)
  const stores = await openMany('many', 150)
  assert.is(await backlogsAt(limited), 5)
  await assertAllFlush(stores, 'many')
  assert.is(workers.length, 2)
  await closeAll([limited, ...stores])
})

test('an abort in the middle of a flush leaves none of it, and spares the neighbours', async () => {
  const store = await open('aborted')
  await assertAllFlush([store], 'before')
  put(
    store,
    Array.from({ length: 2000 }, (_, at) => [`${at}`, 'x'.repeat(200)]),
  )
  const flushed = store.flush().catch(error => error.message)
  store.halt()
  await Promise.all([store.close(), assertAllFlush(neighbours, 'beside')])
  assert.match(await flushed, 'halted')
  const again = await open('aborted')
  assert.equal(list(again), [['key', 'before 0']])
  await assertAllFlush([again], 'after')
  await again.close()
})

test('a file that cannot be opened fails its own store only', async () => {
  const file = openLmdbFile({ dir: path.join(folder, 'newer'), mapBytes: 2 ** 30 })
  file.meta.putSync('format', Buffer.from('99'))
  await file.root.close()
  assert.match(await open('newer').catch(String), 'format 99')
  await assertAllFlush(neighbours, 'still')
  assert.equal([threads.stores, failures], [2, []])
})

test('a store outgrows its map while it is read', async () => {
  const store = await open('growing', { mapBytes: 2 ** 18 })
  await assertAllFlush([store], 'small')
  const snapshot = store.snapshot()
  for (let round = 0; round < 16; round++) {
    store.transact(each => each.put(`${round}`, Buffer.alloc(500_000, round)))
    await store.flush()
    for (let at = 0; at <= round; at++) assert.is(store.get(`${at}`).at(-1), at)
    assert.equal(list(snapshot), [['key', 'small 0']])
  }
  snapshot.close()
  await store.close()
})

test('a truncated file is refused by name, and its neighbours go on', async () => {
  const store = await open('truncated')
  put(
    store,
    Array.from({ length: 100 }, (_, at) => [`key${at}`, 'v'.repeat(1_000)]),
  )
  await store.flush()
  const { fileBytes } = store.usage()
  await store.close()
  for (const bytes of [fileBytes - 1, (3 * fileBytes) / 4, 32 * 1024]) {
    fs.truncateSync(path.join(folder, 'truncated/data.mdb'), bytes)
    const { message } = await open('truncated').catch(error => error)
    assert.match(message, /data\.mdb is truncated/)
  }
  await assertAllFlush(neighbours, 'beside a truncated file')
})

test('a large file gets a map of at least four times its size', () => {
  fs.writeFileSync(path.join(folder, 'data.mdb'), '')
  fs.truncateSync(path.join(folder, 'data.mdb'), 20 * 2 ** 30)
  assert.is(mapBytesFor(folder), 128 * 2 ** 30)
})

test('a thread that dies fails its stores, and the others end with their last store', async () => {
  // An invalid start makes the thread throw. `terminate` inside a call of LMDB aborts the process.
  await new Promise(resolve => workers[0].once('exit', resolve).postMessage(null))
  assert.is(failures.length, 1)
  await closeAll(neighbours)
  assert.equal([threads.stores, workers[1].threadId], [0, -1])
})

test.run()
