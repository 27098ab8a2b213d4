// Measures calls on one key, and a paged list, as a keyspace grows tenfold. The cluster is one group
// of three replicas with disks, and one front.

import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { TestCluster } from '../../support/cluster/cluster.ts'
import type { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { fill, NUMBERED, numberedKey, RealFront } from '../../support/etcd/real-fronts.ts'

const { values } = parseArgs({ options: { keys: { type: 'string', default: '500000' } } })
const CALLS = 2_000
const VALUE = Buffer.alloc(100, 'v')
const PAGE_KEYS = 500

async function medianMs(call: (index: number) => Promise<unknown>): Promise<string> {
  const times: number[] = []
  for (let index = 0; index < CALLS; index++) {
    const start = performance.now()
    await call(index)
    times.push(performance.now() - start)
  }
  return times.sort((one, other) => one - other)[CALLS / 2].toFixed(2)
}

/** Lists as kube-apiserver does, and returns the seconds. */
async function listSeconds(etcd: GrpcClient, keys: number): Promise<string> {
  const start = performance.now()
  let request = { ...NUMBERED, limit: PAGE_KEYS, revision: 0 }
  for (let left = keys; left > 0; left -= PAGE_KEYS) {
    const { kvs, count, header } = await etcd.call('Range', request)
    if (count !== left) throw new Error(`a page counts ${count} keys instead of ${left}`)
    request = { ...request, key: `${kvs.at(-1).key}\0`, revision: header.revision }
  }
  return ((performance.now() - start) / 1000).toFixed(1)
}

/** Leaves out the store's mapped file, which the kernel can drop. */
function anonymousMegabytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Math.round(Number(/^RssAnon:\s+(\d+)/m.exec(status)[1]) / 1024)
}

const cluster = await TestCluster.start({ processes: true, shardmasters: 1 })
const front = new RealFront(cluster)
try {
  const etcd = (await front.start()).connect(1)
  const rows = []
  for (const keys of [Number(values.keys) / 10, Number(values.keys)]) {
    await fill(etcd, rows.at(-1)?.keys ?? 0, keys, VALUE.length)
    const keyAt = (index: number): string => numberedKey((index * 7_919) % keys)
    const get = (index: number) => etcd.call('Range', { key: keyAt(index) })
    await medianMs(get)
    rows.push({
      keys,
      'get ms': await medianMs(index => get(CALLS + index)),
      'put ms': await medianMs(index => etcd.put(keyAt(index), VALUE)),
      'paged list s': await listSeconds(etcd, keys),
      'leader MB': anonymousMegabytes((await cluster.leader(1)).pid),
      'front MB': anonymousMegabytes(front.pid),
    })
  }
  console.table(rows)
} finally {
  await front.stop()
  await cluster.stop()
}
