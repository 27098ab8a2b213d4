// The import of 1 GB in 500,000 keys into a group with disks, beside that of a tenth. It prints the
// speed of the copy and shardctl's peak memory.

import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import { TestCluster } from '../support/cluster/cluster.ts'
import { hasProc } from '../support/cluster/process-cost.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { ShardctlProcess } from '../support/cluster/shardctl-process.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { hasEtcd, startRealEtcd } from '../support/etcd/real-etcd.ts'
import { RealFront } from '../support/etcd/real-fronts.ts'
import { until } from '../support/until.ts'

const all = suite('a large import')
const test = hasEtcd('a large import') && hasProc('a large import') ? all : all.skip
const KEYS = 500_000
const VALUE_BYTES = 2_000
/** The keys of a folder, which one call reads. */
const FOLDERS = 500
const IMPORT_MS_MAX = 900_000
const stops = []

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

/** Resolves to the peak of its resident memory, in MB. */
async function measure(running: ShardctlProcess, keys: number): Promise<number> {
  const { child } = running
  const startedAt = performance.now()
  let peak = 0
  const hasEnded = (): boolean => {
    if (child.exitCode !== null) return true
    const found = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))
    peak = Math.max(peak, Math.round((Number(found?.[1] ?? 0) * 1024) / 1e6))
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
  const cluster = await TestCluster.start({ processes: true, storage: 'disk', shardmasters: 1 })
  stops.push(() => cluster.stop())
  const source = await startRealEtcd(['--quota-backend-bytes', String(2 ** 33)])
  const etcd = new GrpcClient(source.url)
  const front = await new RealFront(cluster).start()
  stops.unshift(
    () => etcd.close(),
    () => front.stop(),
    source.stop,
  )
  const env = cluster.shardctlEnv
  const start = (name: string) =>
    new ShardctlProcess(['keyspace', 'import', name, '--from', source.url, '--idle-for', '0'], env)
  const hasKeys = async (): Promise<boolean> => {
    const { keyspaces } = JSON.parse(await shardctlSays(['keyspace', 'list', '--json'], env))
    return keyspaces.some(({ name, keys }) => name === 'killed' && keys > 0)
  }

  await fill(etcd, 0, KEYS / 10)
  const small = await measure(start('tenth'), KEYS / 10)
  const killed = start('killed')
  await until('some keys are copied', hasKeys)
  assert.equal(await killed.kill('SIGKILL'), null)
  await measure(start('killed'), KEYS / 10)

  await fill(etcd, KEYS / 10, KEYS)
  const large = await measure(start('default'), KEYS)
  assert.equal(await digestOf(front.connect(1)), await digestOf(etcd))
  assert.ok(large < 1.5 * small, `${large} MB, against ${small} MB for a tenth`)
})

all.after(async () => {
  for (const stop of stops) await stop()
})

all.run()
