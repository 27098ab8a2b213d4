// Defragmenting a store that is in use.

import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { openLmdbStore, ReadOnlyStore } from '../../../../server/storage/lmdb/lmdb-store.ts'

const test = suite('defragmenting a store')
const root = mkdtempSync(join(tmpdir(), 'defragment-'))
test.after(() => rmSync(root, { recursive: true }))

const open = dir => openLmdbStore(dir, { onFailure: assert.unreachable })
const keyOf = index => `k${String(index).padStart(5, '0')}`
const contentOf = store =>
  Object.fromEntries([...store.range({ from: 'k', to: 'l' })].map(([k, v]) => [k, String(v)]))

/** A store in which three quarters of the keys were deleted. */
async function fragmented(name) {
  const dir = join(root, name)
  const store = await open(dir)
  const model = {}
  const set = (index, value) => {
    const key = keyOf(index)
    store.transact(change => (value ? change.put(key, Buffer.from(value)) : change.delete(key)))
    if (value) model[key] = value
    else delete model[key]
  }
  for (let index = 0; index < 12_000; index++) set(index, String(index).padEnd(900))
  await store.flush()
  for (let index = 0; index < 12_000; index++) if (index % 4 > 0) set(index, null)
  await store.flush()
  return { dir, store, model, set }
}

test('the file shrinks, and keeps every change made before, during and after', async () => {
  const { dir, store, model, set } = await fragmented('busy')
  const before = store.usage().fileBytes
  const done = store.defragment()
  for (let step = 0; store.defragmentedBytes !== null; step++) {
    set((step * 7_919) % 12_000, `step ${step}`)
    set((step * 404) % 12_000, null)
    await store.flush()
  }
  await done
  assert.ok(store.usage().fileBytes < before / 2)
  assert.equal(contentOf(store), model)
  await store.defragment()
  set(1, 'after')
  await store.close()
  const reopened = new ReadOnlyStore(dir)
  assert.equal(contentOf(reopened), model)
  await reopened.close()
})

test('a snapshot that arrives, a shutdown and a crash leave the old file', async () => {
  const { dir, store, model } = await fragmented('interrupted')
  const first = store.defragment().catch(String)
  store.beginReplacement().abort()
  assert.match(await first, 'receiving a snapshot')
  const second = store.defragment().catch(String)
  await store.close()
  assert.match(await second, 'was closed')
  mkdirSync(join(dir, 'defrag'))
  writeFileSync(join(dir, 'defrag', 'data.mdb'), 'half a copy')
  const reopened = await open(dir)
  assert.equal(contentOf(reopened), model)
  assert.equal(readdirSync(dir).sort(), ['data.mdb', 'lock.mdb'])
  await reopened.close()
})

test.run()
