// Run by full-disk.test.ts in a folder that is a small disk: a shard of 6 MB is deleted where 2 MB are left.

import fs from 'node:fs'
import path from 'node:path'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'

const KEYS = Array.from({ length: 6_000 }, (_, index) => `key ${1e6 + index}`)
const FLUSH_KEYS = 200
const LEFT_BYTES = 2_000_000

function end(why: unknown): never {
  console.log(String(why))
  process.exit(1)
}

const [folder = ''] = process.argv.slice(2)
const options = { mapBytes: 2 ** 30, onFailure: end, onFull: () => end('refused') }
const store = await openLmdbStore(path.join(folder, 'store'), options)
for (let from = 0; from < KEYS.length; from += FLUSH_KEYS) {
  store.transact(each => {
    for (const key of KEYS.slice(from, from + FLUSH_KEYS)) each.put(key, Buffer.alloc(1_000))
  })
  await store.flush()
}
const { bavail, bsize } = fs.statfsSync(folder)
fs.writeFileSync(path.join(folder, 'filler'), Buffer.alloc(bavail * bsize - LEFT_BYTES))
store.transact(each => {
  for (const key of KEYS.slice(1)) each.delete(key)
})
await store.flush()
console.log(`entries ${[...store.range({ from: 'k', to: 'l' })].length}`)
await store.close()
