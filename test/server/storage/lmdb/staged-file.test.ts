// A running store takes over another replica's file: whole, or not at all.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { openLmdbStore, WriterThreads } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { prepare } from '../../../support/prepare.ts'
import { list, put } from '../../../support/storage/both-stores.ts'

const test = suite('a staged store file')
const folder = fs.mkdtempSync(join(tmpdir(), 'shardglass-staged-'))
const threads = new WriterThreads()
const [OWN, COPIED, LATER] = [
  ['a', 'own'],
  ['b', 'copied'],
  ['c', 'later'],
]
const open = dir =>
  openLmdbStore(dir, { threads, mapBytes: 2 ** 26, onFailure: assert.unreachable })
let donor: Awaited<ReturnType<typeof storeWith>>

async function storeWith(entry) {
  const dir = fs.mkdtempSync(join(folder, 'store-'))
  const store = await open(dir)
  put(store, [entry])
  await store.flush()
  const stage = (signal = new AbortController().signal) => {
    fs.copyFileSync(join(donor.dir, 'data.mdb'), join(dir, 'copy.part'))
    return store.stageFile(join(dir, 'copy.part'), signal)
  }
  return { dir, store, stage }
}

/** What a start would find if the process died now. */
async function afterCrash(dir) {
  const image = fs.mkdtempSync(join(folder, 'crashed-'))
  fs.cpSync(dir, image, { recursive: true, filter: path => !path.endsWith('lock.mdb') })
  const store = await open(image)
  const found = list(store)
  await store.close()
  assert.equal(fs.readdirSync(image), ['data.mdb', 'lock.mdb'])
  return found
}

prepare(test, async () => {
  donor = await storeWith(COPIED)
})
test.after(async () => {
  await donor?.store.close()
  fs.rmSync(folder, { recursive: true })
})

test('the commit replaces the state at once and on disk, but not that of a snapshot', async () => {
  const { dir, store, stage } = await storeWith(OWN)
  const snapshot = store.snapshot()
  const staged = await stage()
  assert.equal([list(store), list(staged.state), await afterCrash(dir)], [[OWN], [COPIED], [OWN]])
  put(store, [['unflushed', 'is replaced too']])
  const flushing = store.flush()
  staged.commit()
  assert.equal([list(store), await afterCrash(dir)], [[COPIED], [COPIED]])
  put(store, [LATER])
  await Promise.all([flushing, store.flush()])
  assert.equal([list(snapshot), await afterCrash(dir)], [[OWN], [COPIED, LATER]])
  snapshot.close()
  await store.close()
})

test('staging ends a defragmentation, and a discarded file leaves the store working', async () => {
  const { dir, store, stage } = await storeWith(OWN)
  const defragmenting = store.defragment().catch(String)
  const aborter = new AbortController()
  await stage(aborter.signal)
  for (const refusal of [await defragmenting, await store.defragment().catch(String)])
    assert.match(refusal, 'receiving a snapshot')
  put(store, [LATER])
  aborter.abort()
  await store.close()
  assert.equal(
    [fs.readdirSync(dir), await afterCrash(dir)],
    [
      ['data.mdb', 'lock.mdb'],
      [OWN, LATER],
    ],
  )
})

test.run()
