// Behaviour specific to the store on disk: flushes and full disks. Crashes are in crash.test.ts,
// and the contract of all stores in ../store.test.ts.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { openLmdbFile } from '../../../../server/storage/lmdb/file.ts'
import {
  type LmdbStore,
  type LmdbStoreOptions,
  openLmdbStore,
} from '../../../../server/storage/lmdb/lmdb-store.ts'
import { bytes, list, put } from '../../../support/storage/both-stores.ts'
import { until } from '../../../support/storage/wal-run.ts'

const FAIL = {
  onFailure: (error: Error) => {
    throw error
  },
}

function open(dir: string, options: Partial<LmdbStoreOptions> = {}): Promise<LmdbStore> {
  return openLmdbStore(dir, { mapBytes: 2 ** 30, ...FAIL, ...options })
}

function makeFolder(): string {
  return fs.mkdtempSync(path.join(os.tmpdir(), 'store-'))
}

const test = suite('store on disk')

/** Runs `work` on a store of its own. */
function on(
  title: string,
  options: Partial<LmdbStoreOptions>,
  work: (store: LmdbStore, dir: string) => Promise<void>,
) {
  test(title, async () => {
    const dir = makeFolder()
    const store = await open(dir, options)
    try {
      await work(store, dir)
    } finally {
      await store.close()
      fs.rmSync(dir, { recursive: true })
    }
  })
}

on(
  "every kind of flush includes the writes that the store's owner has deferred",
  { flushBytes: 10_000 },
  async store => {
    let held = 0
    store.completeBy(transaction => transaction.put('held', bytes(String(held))))
    store.transact(each => each.put('large', Buffer.alloc(20_000, String(++held))))
    const second = store.flush()
    store.transact(each => each.put('large', Buffer.alloc(20_000, String(++held))))
    assert.is(String(store.get('held')), '1', 'the first round began with its transaction')
    await second
    await until(() => store.layerBytes === 0)
    assert.is(String(store.get('held')), '2', 'the last began when the one before had ended')
  },
)

on('a buffer that holds values counts once, however many of them are replaced', {}, async store => {
  const batches = [Buffer.alloc(50_000), Buffer.alloc(50_000)]
  for (const source of batches) {
    store.transact(transaction => {
      for (let count = 0; count < 10; count++) {
        transaction.put('one key', { length: 1, source, writeTo: () => undefined })
      }
    })
  }
  assert.ok(store.layerBytes >= 100_000 && store.layerBytes < 101_000, `${store.layerBytes}`)
})

on('changes go to disk by themselves when there are many', { flushBytes: 10_000 }, async store => {
  store.transact(each => each.put('small', Buffer.alloc(100)))
  assert.ok(store.layerBytes > 0)
  store.transact(each => each.put('large', Buffer.alloc(20_000)))
  await until(() => store.layerBytes === 0)
  assert.is(store.get('large')?.length, 20_000)
})

on(
  'many small changes also trigger a flush, since each may copy a page',
  { flushKeys: 3 },
  async store => {
    const put = (key: string): void => store.transact(each => each.put(key, Buffer.alloc(10)))
    for (const key of ['a', 'b', 'a', 'b']) put(key)
    assert.ok(store.layerBytes > 0)
    put('c')
    await until(() => store.layerBytes === 0)
    assert.is(store.get('c')?.length, 10)
  },
)

on(
  'a transaction waits for the disk when too much is in memory',
  { flushBytes: 100_000, layerBytesMax: 400_000 },
  async store => {
    let most = 0
    for (let index = 0; index < 200; index++) {
      // Only a backlog gives the event loop a turn.
      while (store.isBacklogged) await new Promise(resolve => setTimeout(resolve, 1))
      store.transact(each => each.put(`key ${index}`, Buffer.alloc(20_000, index)))
      most = Math.max(most, store.layerBytes)
      for (const each of [0, index >> 1, index]) assert.is(store.get(`key ${each}`)?.[0], each)
    }
    assert.ok(most < 1_000_000, `${most} bytes in memory`)
    await store.flush()
    for (let index = 0; index < 200; index++) {
      assert.ok(Buffer.alloc(20_000, index).equals(store.get(`key ${index}`) ?? Buffer.alloc(0)))
    }
  },
)

const small = makeFolder()
const isMounted =
  spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=3m', 'tmpfs', small], { stdio: 'ignore' })
    .status === 0
const whereMounted = isMounted ? test : test.skip
test.after(() => {
  if (isMounted) spawnSync('umount', [small])
  fs.rmSync(small, { recursive: true })
})

whereMounted('a disk that stays full for many tries does no harm to the process', async () => {
  let tries = 0
  const onFull = () => {
    tries += 1
  }
  const store = await open(path.join(small, 'patient'), { retryMs: 2, onFull })
  const filler = path.join(small, 'filler')
  const put = (name: string) =>
    store.transact(each => {
      for (let index = 0; index < 5; index++) each.put(`${name} ${index}`, Buffer.alloc(200_000))
    })
  put('early')
  await store.flush()
  assert.throws(() => fs.writeFileSync(filler, Buffer.alloc(4_000_000)), /ENOSPC/)
  put('late')
  const flushed = store.flush()
  await until(() => tries >= 50)
  assert.ok(store.isFull)
  fs.rmSync(filler)
  await flushed
  await store.close()
  const again = await open(path.join(small, 'patient'))
  assert.is(again.get('late 4')?.length, 200_000)
  await again.close()
  fs.rmSync(path.join(small, 'patient'), { recursive: true })
})

whereMounted('a full disk keeps the changes in memory until there is room', async () => {
  const dir = path.join(small, 'store')
  const store = await open(dir, { retryMs: 5 })
  store.transact(each => each.put('early', Buffer.from('x')))
  await store.flush()
  fs.writeFileSync(path.join(small, 'filler'), Buffer.alloc(1_800_000))
  store.transact(each => {
    for (let index = 0; index < 100; index++) each.put(`key ${index}`, Buffer.alloc(20_000, index))
  })
  let isFlushed = false
  const flushed = store.flush().then(() => {
    isFlushed = true
  })
  await until(() => store.isFull)
  await new Promise(resolve => setTimeout(resolve, 50))
  assert.is(isFlushed, false)
  assert.is(store.get('key 99')?.length, 20_000)
  fs.rmSync(path.join(small, 'filler'))
  await flushed
  assert.is(store.isFull, false)
  assert.is(store.layerBytes, 0)

  fs.writeFileSync(path.join(small, 'filler'), Buffer.alloc(200_000))
  store.transact(each => {
    for (let index = 0; index < 100; index++) each.put(`more ${index}`, Buffer.alloc(20_000, index))
  })
  const late = store.flush().then(
    () => '',
    error => String(error),
  )
  await until(() => store.isFull)
  await store.close()
  assert.match(await late, /full/)
  const again = await open(dir)
  assert.is(again.get('key 99')?.length, 20_000)
  assert.is(again.get('more 0'), undefined, 'a round is there as a whole or not at all')
  await again.close()
})

on('a state that is not used any more is cleared in the background', {}, async (store, dir) => {
  const entries = Array.from({ length: 9000 }, (_, index) => [`key ${index}`, 'x'] as const)
  put(store, entries)
  await store.flush()
  const file = openLmdbFile({ dir, mapBytes: 2 ** 30 })
  const counts = () => {
    file.root.resetReadTxn()
    return file.states.map(state => state.getKeysCount({ start: '\0' })).join()
  }
  assert.is(counts(), '9000,0')
  const replacement = store.beginReplacement()
  replacement.put(entries.slice(0, 70).map(([key, value]) => [key, bytes(value)]))
  await store.flush()
  replacement.commit()
  await until(() => counts() === '0,70')
  const dropped = store.beginReplacement()
  dropped.put(entries.slice(0, 50).map(([key, value]) => [key, bytes(value)]))
  put(store, [['more', 'x']])
  await store.flush()
  assert.is(counts(), '50,71')
  dropped.abort()
  await until(() => counts() === '0,71')
  await file.root.close()
})

on(
  'a replacement begun while another is on its way to disk keeps what it is given',
  {},
  async store => {
    put(store, [['first', 'x']])
    const flushed = store.flush()
    const one = store.beginReplacement()
    one.put([['one', bytes('x')]])
    one.commit()
    const two = store.beginReplacement()
    two.put([['two', bytes('x')]])
    await flushed
    await store.flush()
    await new Promise(resolve => setTimeout(resolve, 50))
    assert.equal(list(store), [['one', 'x']])
    two.put([['more', bytes('x')]])
    two.commit()
    await store.flush()
    assert.equal(list(store), [
      ['more', 'x'],
      ['two', 'x'],
    ])
  },
)

on(
  'two megabytes of values begin a flush, and those that were replaced do not',
  {},
  async store => {
    const value = Buffer.alloc(100_000)
    for (let turn = 0; turn < 30; turn++) store.transact(each => each.put('same', value))
    assert.ok(store.layerBytes < 2 * value.length, 'none is being written')
    for (let turn = 0; turn < 20; turn++) store.transact(each => each.put(`key ${turn}`, value))
    await until(() => store.layerBytes < 15 * value.length)
  },
)

test.run()
