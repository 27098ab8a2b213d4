// Has a release write test/releases/COMMIT/data.tar.br: the directories of a small cluster with every
// kind of data that it supports, and the facts that clients could read from it.
// Run: node --import tsx test/releases/pack-data.ts COMMIT

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Clerk } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TOKEN, until } from '../support/cluster/cluster.ts'
import { reachVersion } from '../support/cluster/cluster-version.ts'
import { makeBackups, makeBackupsInBucket } from '../support/releases/kept-backups.ts'
import { startBucket } from '../support/releases/kept-bucket.ts'
import { KeptCluster } from '../support/releases/kept-cluster.ts'
import { addToSums, factsOf, lockRequest, SUMS, writesOf } from '../support/releases/kept-facts.ts'
import { keyspaceFacts, writeKeyspaces } from '../support/releases/kept-keyspaces.ts'
import { pack } from '../support/releases/packed.ts'
import {
  CLUSTER_VERSION,
  importRelease,
  RELEASES,
  releaseFile,
  releaseRoot,
} from '../support/releases/releases.ts'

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
const KEPT_TTLS = ['kept-ttl/counter', 'kept-ttl/value']

const release = RELEASES.find(commit => commit === process.argv[2])
if (release === undefined) throw new Error(`name a release: ${RELEASES.join(' or ')}`)
const file = releaseFile(release, 'data')
const hasTransactions = CLUSTER_VERSION[release] >= 2
const hasVersion3 = CLUSTER_VERSION[release] >= 3
const hasVersion4 = CLUSTER_VERSION[release] >= 4
const hasVersion5 = CLUSTER_VERSION[release] >= 5
const hasVersion6 = CLUSTER_VERSION[release] >= 6
const folder = mkdtempSync(join(tmpdir(), 'kept-'))
const kept = await KeptCluster.start(folder, releaseRoot(release))
try {
  const { cluster } = kept
  const options = { shardmasters: cluster.shardmasterUrls, token: TOKEN, timeoutMs: 60_000 }
  const clerk: Clerk = new (await importRelease(release)).Clerk(options)
  const shardmasters = cluster.shardmasters(60_000)
  await reachVersion(cluster, CLUSTER_VERSION[release])
  await writeKeys(clerk)
  if (hasTransactions) {
    await clerk.put('ttl/day', 'stays', { ttlMs: 86_400_000 })
    assert.equal(await addToSums(kept), 200)
    await changeMembership()
  }
  const tokens = hasVersion3 ? await makeTokens() : undefined
  if (hasVersion3) await keepTtls(clerk)
  const jobTokens = hasVersion4 ? await makeJobTokens() : undefined
  if (hasVersion6) await writeKeyspaces(cluster, shardctl)
  const { shards } = await shardmasters.query()
  for (const [shard, gid] of shards.entries()) {
    if (shard % 3 === 0) await shardmasters.move(shard, 3 - gid, { reason: 'there' })
    if (shard % 6 === 0) await shardmasters.move(shard, gid, { reason: 'and back' })
  }
  // Shard 3 goes to group 2 below: an unfinished transaction needs group 1 on both sides of it.
  if (hasTransactions) await shardmasters.moves([0, 7].map(shard => ({ shard, gid: 1 })))
  await shardmasters.leave(99).catch(() => undefined)
  await cluster.kill('kv1-2', 'SIGTERM')
  for (let left = AWAY_BYTES; left > 0; left -= MB) {
    await Promise.all(PLAIN.slice(0, 8).map(key => clerk.put(key, Buffer.alloc(MB / 4))))
  }
  await Promise.all(PLAIN.slice(0, 8).map(key => clerk.put(key, 'small again')))
  cluster.restart('kv1-2')
  await cluster.ready(['kv1-2'])
  const backups = hasVersion3 ? await makeBackups(cluster, releaseRoot(release)) : undefined
  const encrypted = hasVersion4 ? await makeBackups(cluster, releaseRoot(release), true) : undefined
  const ofVersion5 = hasVersion5 && { bucket: await fillBucket(), lockTag: await holdLock() }
  await until('traces in the archive', () =>
    factsOf(kept, []).then(
      () => true,
      () => false,
    ),
  )
  await new Promise(done => setTimeout(done, SPANS_MS))
  const facts = await factsOf(kept, [...PLAIN, ...SPECIAL, ...SUMS, ...KEPT_TTLS, 'ttl/day'])
  const ofVersion4 = hasVersion4 && {
    ...{ jobTokens, encrypted, writes: await writesOf(kept) },
    jobs: JSON.parse(await shardctl('backup', 'jobs', '--json')),
  }
  const keyspaces = hasVersion6 ? await keyspaceFacts(cluster) : undefined
  const locked = hasTransactions ? await leaveUnfinished(clerk) : []
  await clerk.close()
  await kept.end()
  writeFileSync(
    join(folder, 'facts.json'),
    JSON.stringify({ ...facts, ...ofVersion4, ...ofVersion5, locked, tokens, backups, keyspaces }),
  )
  mkdirSync(join(folder, 'dashboard'), { recursive: true })
  // Random bytes that do not compress, and that a node writes again.
  for (const node of cluster.nodes) rmSync(join(node.folder, 'reserve'), { force: true })
  pack(file, folder, readdirSync(folder))
  console.log(`${file}: ${statSync(file).size} bytes, ${facts.keys.length} keys`)
} finally {
  await kept.stop()
}

/** Runs the release's own shardctl, and returns its output. */
async function shardctl(...args: string[]): Promise<string> {
  const program = join(releaseRoot(release), 'dist/ops/shardctl.js')
  const env = { ...process.env, ...kept.cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' }
  return (await promisify(execFile)(process.execPath, [program, ...args], { env })).stdout.trim()
}

/** The secrets of a token that stays valid, and of a revoked one. */
async function makeTokens() {
  const token = (line: string) => shardctl('token', ...line.split(' '))
  const valid = await token('create valid --role reader --prefix plain/')
  const revoked = await token('create revoked --role reader')
  // Exit code 3: the archive or the dashboard has not saved the revocation yet.
  await token('revoke revoked').catch(error => assert.equal(error.code, 3, error.message))
  return { valid, revoked }
}

/** The secrets of tokens with the roles for jobs. One has a TTL. */
async function makeJobTokens() {
  return {
    monitor: await shardctl('token', 'create', 'monitor', '--role', 'monitor'),
    backup: await shardctl('token', 'create', 'backup', '--role', 'backup', '--ttl', '1d'),
  }
}

async function fillBucket() {
  const bucket = await startBucket()
  try {
    const contents = await makeBackupsInBucket(kept.cluster, releaseRoot(release), bucket)
    await bucket.save(folder)
    return contents
  } finally {
    bucket.stop()
  }
}

/** Takes a lock for a day, and renews it for less, which keeps the day. Returns its ETag. */
async function holdLock(): Promise<string> {
  const tag = (await lockRequest(kept, 'POST', { ttl: '1d' })).headers.get('etag')
  assert.equal((await lockRequest(kept, 'PUT', { ttl: '1min', tag })).status, 200)
  return tag
}

async function keepTtls(clerk: Clerk): Promise<void> {
  const [counter, value] = KEPT_TTLS
  await clerk.add(counter, 7, { ttlMs: 86_400_000 })
  await clerk.put(value, 'first', { ttlMs: 86_400_000 })
  await clerk.put(value, 'second', { keepTtl: true })
}

/** A replica is added and removed, and another loses its disk: the addresses end up as they were. */
async function changeMembership(): Promise<void> {
  const { cluster } = kept
  const added = await cluster.grow(1, cluster.shardmasterUrls[0])
  for (const change of [
    ['add', '1', added.url],
    ['remove', '1/3'],
  ]) {
    await shardctl('members', ...change, '--wait')
  }
  for (const { name, folder } of [added, cluster.node('kv1-1')]) {
    await cluster.kill(name)
    rmSync(folder, { recursive: true })
  }
  cluster.restart('kv1-1')
  await until(
    'the new disk votes',
    async () => (await cluster.status('kv1-1'))?.role === 'follower',
  )
  await cluster.ready(['kv1-1'])
}

/** Crashes with a key about to expire and a transaction that holds a lock. Returns its keys. */
async function leaveUnfinished(clerk: Clerk): Promise<readonly string[]> {
  const { cluster } = kept
  const { shards, partitioner } = await cluster.shardmasters().query()
  // Locks are taken from the highest shard down, so it stops at the middle one, whose group is down.
  const [low, high] = [shards.indexOf(shards.at(-1)), shards.length - 1]
  const middle = shards.findLastIndex(gid => gid !== shards[high])
  assert.ok(low < middle, `${shards}`)
  const names = Array.from({ length: 200 }, (_, at) => `locked/${at}`)
  const keys = [low, middle, high].map(shard =>
    names.find(key => shardOf(key, partitioner, shards.length) === shard),
  )
  await clerk.put('ttl/soon', 'expires', { ttlMs: 4_000 })
  await Promise.all(cluster.group(shards[middle]).map(({ name }) => cluster.kill(name)))
  const adds = keys.map(key => ({ op: 'add', key, amount: 1 }) as const)
  await assert.rejects(clerk.atomic([], adds, { timeoutMs: 300 }), { outcome: 'unknown' })
  await Promise.all(cluster.group(shards[high]).map(({ name }) => cluster.kill(name)))
  return keys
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
