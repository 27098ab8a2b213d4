// What it costs to begin a range in each shard of a store with many runs, as a new leader does.
// Run: npm run lab -- range-cost

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { dataKey, dueRange } from '../../server/shardkv/keyspace.ts'
import { openLmdbStore } from '../../server/storage/lmdb/lmdb-store.ts'

const RUNS = 100
const PUTS = 2_500
const SHARDS = 64
const VALUE = Buffer.alloc(1_000, 'v')

const folder = mkdtempSync(join(tmpdir(), 'range-cost-'))
try {
  const store = await openLmdbStore(folder, {
    runs: { isAlways: true, countMax: RUNS + 1 },
    onFailure: error => {
      throw error
    },
  })
  for (let run = 0; run < RUNS; run++) {
    store.transact(transaction => {
      for (let put = 0; put < PUTS; put++) {
        transaction.put(dataKey(Math.floor(Math.random() * SHARDS), `key ${put} ${run}`), VALUE)
      }
    })
    await store.flush()
  }
  const startedAt = performance.now()
  for (let shard = 0; shard < SHARDS; shard++) Array.from(store.range(dueRange(shard)))
  console.log(`${SHARDS} ranges in ${RUNS} runs: ${(performance.now() - startedAt).toFixed(1)} ms`)
  await store.close()
} finally {
  rmSync(folder, { recursive: true })
}
