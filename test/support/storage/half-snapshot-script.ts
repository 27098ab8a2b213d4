// On a disk of 64 MB (the argument is its folder), only the first portions of a snapshot fit.
// Prints how many entries a restart finds after that, and after a second snapshot that gets space
// meanwhile.

import fs from 'node:fs'
import path from 'node:path'
import { type LmdbStore, openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'

const [, , folder = ''] = process.argv
const ballast = path.join(folder, 'ballast')
const value = Buffer.alloc(1_000, 'v')
let onFull = (): void => {}

function open(): Promise<LmdbStore> {
  return openLmdbStore(path.join(folder, 'store'), {
    mapBytes: 2 ** 30,
    retryMs: 20,
    onFull: () => onFull(),
    onFailure: error => {
      throw error
    },
  })
}

/** Its first round is under way while the rest comes: that goes with the change of the state. */
function replaceUntilFull(store: LmdbStore): Promise<void> {
  const entries = Array.from({ length: 10_000 }, (_, at) => [`key ${1e5 + at}`, value] as const)
  const replacement = store.beginReplacement()
  replacement.put(entries.slice(0, 2_200))
  replacement.put(entries.slice(2_200))
  replacement.commit()
  return new Promise(resolve => {
    onFull = resolve
    store.flush().then(resolve, resolve)
  })
}

const countOf = (store: LmdbStore): number => [...store.range({ from: 'a', to: 'z' })].length

const first = await open()
first.transact(transaction => transaction.put('old', value))
await first.flush()
fs.writeFileSync(ballast, Buffer.alloc(56 * 2 ** 20))
await replaceUntilFull(first)
await first.close()

const second = await open()
const before = countOf(second)
await replaceUntilFull(second)
fs.rmSync(ballast)
await second.flush()
await second.close()

const third = await open()
console.log(`entries ${before}, then ${countOf(third)}`)
await third.close()
