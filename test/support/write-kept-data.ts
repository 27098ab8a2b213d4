// Has the first release write test/releases/first-release-data.tar.br: the directories of a small cluster
// with all kinds of data in them, and what was in it when it ended.
// Run: node --import tsx test/support/write-kept-data.ts

import { mkdirSync, mkdtempSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Clerk } from '../../server/client/clerk.ts'
import { until } from './cluster.ts'
import { KEPT_FILE, KeptCluster } from './kept-cluster.ts'
import { factsOf } from './kept-facts.ts'
import { pack } from './packed.ts'
import { releaseRoot } from './releases.ts'

const MB = 1024 * 1024
/** More than a leader's log keeps for others: who was away gets a snapshot. */
const AWAY_BYTES = 24 * MB
/** All that happened is told by then. */
const SPANS_MS = 8_000
const PLAIN = Array.from({ length: 60 }, (_, at) => `plain/${at}`)
const SPECIAL = [
  'versions',
  'bytes',
  'empty',
  'größe 東京',
  `long/${'k'.repeat(1019)}`,
  'deleted',
  'hashes',
]

const folder = mkdtempSync(join(tmpdir(), 'kept-'))
const kept = await KeptCluster.start(folder, releaseRoot('5bd4582'))
try {
  const { cluster } = kept
  const [clerk, shardmasters] = [cluster.clerk(60_000), cluster.shardmasters(60_000)]
  const joined = async () => Object.keys((await shardmasters.query()).groups).length === 2
  await until('both groups have joined', joined)
  await writeKeys(clerk)
  const { shards } = await shardmasters.query()
  for (const [shard, gid] of shards.entries()) {
    if (shard % 3 === 0) await shardmasters.move(shard, 3 - gid, { reason: 'there' })
    if (shard % 6 === 0) await shardmasters.move(shard, gid, { reason: 'and back' })
  }
  await shardmasters.leave(99).catch(() => undefined)
  await cluster.kill('kv1-2', 'SIGTERM')
  for (let left = AWAY_BYTES; left > 0; left -= MB) {
    await Promise.all(PLAIN.slice(0, 8).map(key => clerk.put(key, Buffer.alloc(MB / 4))))
  }
  await Promise.all(PLAIN.slice(0, 8).map(key => clerk.put(key, 'small again')))
  cluster.restart('kv1-2')
  await cluster.ready()
  await until('traces in the archive', () =>
    factsOf(kept, []).then(
      () => true,
      () => false,
    ),
  )
  await new Promise(done => setTimeout(done, SPANS_MS))
  const facts = await factsOf(kept, [...PLAIN, ...SPECIAL])
  await kept.end()
  writeFileSync(join(folder, 'facts.json'), JSON.stringify(facts))
  mkdirSync(join(folder, 'dashboard'), { recursive: true })
  pack(KEPT_FILE, folder, readdirSync(folder))
  console.log(`${KEPT_FILE}: ${statSync(KEPT_FILE).size} bytes, ${facts.keys.length} keys`)
} finally {
  await kept.stop()
}

async function writeKeys(clerk: Clerk): Promise<void> {
  await Promise.all(PLAIN.map(key => clerk.put(key, `value of ${key}`)))
  for (const value of ['one', 'two', 'three']) await clerk.put('versions', value)
  await clerk.put('bytes', Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)))
  await clerk.put('empty', '')
  await clerk.put('größe 東京', 'ünï')
  await clerk.put(`long/${'k'.repeat(1019)}`, 'long')
  await clerk.put('deleted', 'gone')
  await clerk.delete('deleted')
  for (const value of ['a', 'b', 'c']) await clerk.putHash('hashes', value)
}
