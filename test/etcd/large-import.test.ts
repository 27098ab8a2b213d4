// 1 GB in 500,000 keys moves into a group with disks and out again, beside a tenth of that. It prints
// each step's speed and peak memory. The tests build on each other.

import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { TestCluster } from '../support/cluster/cluster.ts'
import { hasProc } from '../support/cluster/process-cost.ts'
import { settled } from '../support/cluster/settled.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { ShardctlProcess } from '../support/cluster/shardctl-process.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { etcdctl, hasEtcd, startRealEtcd } from '../support/etcd/real-etcd.ts'
import { RealFront } from '../support/etcd/real-fronts.ts'
import { until } from '../support/until.ts'

const all = suite('a large import')
const test = hasEtcd('a large import') && hasProc('a large import') ? all : all.skip
const KEYS = 500_000
const VALUE_BYTES = 2_000
/** The keys of a folder, which one call reads. */
const FOLDERS = 500
const IMPORT_MS_MAX = 900_000
const QUOTA = ['--quota-backend-bytes', String(2 ** 33)]
const stops = []
let cluster = null
let source = null
let etcd = null
let front = null
let digest = ''

const folderOf = (index: number): string => `/registry/pods/team-${index % FOLDERS}/`

/** As in Kubernetes, the order of the keys is not that of their revisions. */
async function fill(etcd: GrpcClient, first: number, end: number): Promise<void> {
  for (let next = first; next < end;) {
    const success = Array.from({ length: 100 }, () => ({
      request_put: { key: `${folderOf(next)}web-${next++}`, value: randomBytes(VALUE_BYTES) },
    }))
    await etcd.call('Txn', { success })
  }
}

async function digestOf(etcd: GrpcClient): Promise<string> {
  const hash = createHash('sha256')
  for (let index = 0; index < FOLDERS; index++) {
    const key = folderOf(index)
    const { kvs } = await etcd.call('Range', { key, range_end: key.replace(/\/$/, '0') })
    for (const { value, ...rest } of kvs) hash.update(Object.values(rest).join()).update(value)
  }
  return hash.digest('hex')
}

/** In MB. */
function peakOf(pid: number): number {
  const found = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return Math.round((Number(found?.[1] ?? 0) * 1024) / 1e6)
}

function start(name: string, from = source.url): ShardctlProcess {
  const args = ['keyspace', 'import', name, '--from', from, '--idle-for', '0']
  return new ShardctlProcess(args, cluster.shardctlEnv)
}

/** The command fails while a keyspace is half created, but still lists all. */
async function keyspaceOf(name: string) {
  const { out } = await runShardctl(['keyspace', 'list', '--json'], cluster.shardctlEnv)
  return JSON.parse(String(out)).keyspaces.find(one => one.name === name)
}

const untilCopying = name =>
  until('some keys are copied', async () => (await keyspaceOf(name))?.keys > 0)

const loginOf = (id: number) => ['--user', `user${id}:${id}`]

/** Starts the front anew, so that its peak counts from here. Resolves to the keyspace's id. */
async function serve(name: string): Promise<number> {
  const { id } = await keyspaceOf(name)
  await front.stop()
  await front.start(id)
  return id
}

/** Resolves to the file. Without a name, it saves etcd. */
async function save(name?: string): Promise<string> {
  const path = join(cluster.folder, `${name ?? 'etcd'}.db`)
  const login = name ? loginOf(await serve(name)) : []
  const startedAt = performance.now()
  await etcdctl(name ? front.url : source.url, ...login, 'snapshot', 'save', path)
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
  console.log(
    `\nMEASURED: saved ${name ?? 'etcd'} in ${seconds} s${name ? `, peak ${peakOf(front.pid)} MB` : ''}`,
  )
  return path
}

/** Resolves to the peak of its resident memory, in MB. */
async function measure(running: ShardctlProcess, keys: number): Promise<number> {
  const { child } = running
  const startedAt = performance.now()
  let peak = 0
  const hasEnded = (): boolean => {
    if (child.exitCode !== null) return true
    peak = Math.max(peak, peakOf(child.pid))
    return false
  }
  await until('the end of the import', hasEnded, IMPORT_MS_MAX)
  assert.equal(await running.code, 0, running.err)
  assert.match(running.out, new RegExp(`^imported ${keys} keys`))
  const seconds = (performance.now() - startedAt) / 1000
  const speed = ((keys * VALUE_BYTES) / 1e6 / seconds).toFixed(1)
  console.log(`\nMEASURED: ${keys} keys in ${seconds.toFixed(1)} s, ${speed} MB/s, peak ${peak} MB`)
  return peak
}

test('it ends equal, in memory that does not grow with the data, and survives a kill', async () => {
  cluster = await TestCluster.start({
    processes: true,
    storage: 'disk',
    shardmasters: 1,
    groups: [3, 3],
  })
  stops.push(() => cluster.stop())
  source = await startRealEtcd(QUOTA)
  etcd = new GrpcClient(source.url)
  front = await new RealFront(cluster).start()
  stops.unshift(
    () => etcd.close(),
    () => front.stop(),
    source.stop,
  )
  await fill(etcd, 0, KEYS / 10)
  const small = await measure(start('tenth'), KEYS / 10)
  const killed = start('killed')
  await untilCopying('killed')
  assert.equal(await killed.kill('SIGKILL'), null)
  await measure(start('killed'), KEYS / 10)

  await fill(etcd, KEYS / 10, KEYS)
  digest = await digestOf(etcd)
  const large = await measure(start('default'), KEYS)
  assert.equal(await digestOf(front.connect(1)), digest)
  assert.ok(large < 1.5 * small, `${large} MB, against ${small} MB for a tenth`)
})

test('an import from a file goes on after a reboot, and needs no more memory for ten times the data', async () => {
  const tenth = await save('tenth')
  const small = await measure(start('file-tenth', tenth), KEYS / 10)
  const rebooted = start('rebooted', tenth)
  await untilCopying('rebooted')
  await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name)))
  await until('the import waits', () => rebooted.err.includes('waiting up to'))
  for (const { name } of cluster.nodes) cluster.restart(name)
  await measure(rebooted, KEYS / 10)
  const large = await measure(start('file', await save()), KEYS)
  assert.equal(await digestOf(front.connect(await serve('file'))), digest)
  assert.ok(large < 1.5 * small, `${large} MB, against ${small} MB for a tenth`)
})

test('a snapshot is whole while its keyspace is written, compacted and moved', async () => {
  await save('tenth')
  const small = peakOf(front.pid)
  await save('default')
  assert.ok(peakOf(front.pid) < 1.5 * small, `${peakOf(front.pid)} MB, against ${small} MB`)

  const { shard, gid } = await keyspaceOf('default')
  const snapshot = join(cluster.folder, 'disturbed.db')
  const writer = front.connect(1)
  let isSaved = false
  let isMoved = false
  await cluster.shardmasters().move(shard, 3 - gid)
  const moving = settled(cluster, { timeoutMs: IMPORT_MS_MAX }).then(() => (isMoved = true))
  // The last one has begun before the end of the move.
  const saveAgain = async () => {
    do await etcdctl(front.url, ...loginOf(1), 'snapshot', 'save', snapshot)
    while (!isMoved)
  }
  const written = new Map()
  const disturb = async () => {
    for (let round = 0; !isSaved; round++) {
      const { revision } = (await writer.put('counter', `${round}`)).header
      written.set(revision, `${round}`)
      if (round % 50 === 0) await writer.call('Compact', { revision })
    }
  }
  await Promise.all([saveAgain().finally(() => (isSaved = true)), moving, disturb()])
  const restored = await startRealEtcd(QUOTA, { snapshot })
  const copy = new GrpcClient(restored.url)
  stops.unshift(() => copy.close(), restored.stop)
  assert.equal(await digestOf(copy), digest)
  const { header, kvs } = await copy.call('Range', { key: 'counter' })
  assert.equal(kvs[0]?.value.toString(), written.get(header.revision))
  console.log(`\nMEASURED: whole beside ${written.size} writes`)
})

all.after(async () => {
  for (const stop of stops) await stop()
})

all.run()
