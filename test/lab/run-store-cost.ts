// What a put of one of many keys costs the store on disk, in all its threads: LMDB copies a page of
// 4 KiB for nearly each of them, and keeps lists of the pages that it freed.
// Run: npm run lab -- store-cost [keys] [puts in a round]

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { dataKey } from '../../server/shardkv/keyspace.ts'
import { type LmdbStore, openLmdbStore } from '../../server/storage/lmdb/lmdb-store.ts'

const [, , keysText = '3000000', roundText = '15000'] = process.argv
const KEYS = Number(keysText)
/** As many as a busy group puts in a second, after which its store is made durable. */
const ROUND = Number(roundText)
const ROUNDS = 12
const SHARDS = 64
const BATCH = 50
const VALUE = Buffer.alloc(100, 'v')

const keyOf = (index: number): string =>
  dataKey(index % SHARDS, `load-${String(index).padStart(8, '0')}`)

async function put(store: LmdbStore, indexes: Iterable<number>): Promise<void> {
  let batch: string[] = []
  const write = (): void => {
    store.transact(transaction => {
      for (const key of batch) {
        transaction.find(key)
        transaction.put(key, Buffer.from(VALUE))
      }
    })
    batch = []
  }
  for (const index of indexes) {
    batch.push(keyOf(index))
    if (batch.length < BATCH) continue
    write()
    await nextTurn()
  }
  write()
  await store.flush()
}

function* inOrder(count: number): Generator<number> {
  for (let index = 0; index < count; index++) yield index
}

function* atRandom(count: number): Generator<number> {
  for (let left = count; left > 0; left--) yield Math.floor(Math.random() * KEYS)
}

const folder = mkdtempSync(join(tmpdir(), 'store-cost-'))
try {
  const store = await openLmdbStore(folder, {
    onFailure: error => {
      throw error
    },
  })
  await put(store, inOrder(KEYS))
  console.log(`${KEYS} keys, rounds of ${ROUND} puts`)
  for (let round = 1; round <= ROUNDS; round++) {
    const before = process.cpuUsage()
    await put(store, atRandom(ROUND))
    const { user, system } = process.cpuUsage(before)
    console.log(`round ${round}: ${((user + system) / ROUND).toFixed(1)} µs of CPU for each put`)
  }
  await store.close()
} finally {
  rmSync(folder, { recursive: true })
}
