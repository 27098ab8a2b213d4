// Writes to a store until it is killed; after each flush it says how far it is. In each transaction
// all keys get the number of the round, now and then by a replacement. Arguments: directory, and
// `runs` for flushes that are kept beside the tree.

import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'

const [, , dir = '', kind = 'tree'] = process.argv
const store = await openLmdbStore(dir, {
  mapBytes: 2 ** 30,
  flushBytes: 50_000,
  runs: { isAlways: kind === 'runs', countMax: 3 },
  onFailure: error => {
    throw error
  },
})

for (let round = 1; ; round++) {
  const value = Buffer.alloc(200, `${round} `)
  const entries = Array.from({ length: 100 }, (_, index) => [`key ${index}`, value] as const)
  if (round % 7 === 0) {
    const replacement = store.beginReplacement()
    for (let from = 0; from < 100; from += 25) replacement.put(entries.slice(from, from + 25))
    await new Promise(resolve => setImmediate(resolve))
    replacement.commit()
  } else {
    store.transact(each => {
      for (const [key] of each.range({ from: 'key', to: 'l' })) each.delete(key)
      for (const [key, entry] of entries) each.put(key, entry)
    })
  }
  if (round % 3 === 0) {
    await store.flush()
    process.stdout.write(`${round}\n`)
  }
}
