// Changes of two keys that two groups have, by many clients at once, beside etcd's transactions of two puts:
//   npm run lab -- atomic [--pairs 3] [--seconds 5] [--clients 64]
// Two keys of one group are a row of `npm run compare`.

import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { shardOf } from '../../server/shardmaster/config.ts'
import { TestCluster, TOKEN } from '../support/cluster/cluster.ts'
import { joined } from '../support/cluster/joined.ts'
import { startEtcd } from './compare/peers.ts'
import { Wire } from './load/wire.ts'

const { values } = parseArgs({
  options: {
    pairs: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '5' },
    clients: { type: 'string', default: '64' },
  },
})
const KEYS = 40_000
const TIMEOUT_MS = 10_000
/** Pairs that do not count: Node compiles while it runs. */
const WARM_UPS = 3

type Requests = { readonly url: string; readonly all: readonly Buffer[] }

function requestsFor(place: string, bodies: readonly unknown[], token: string | null): Requests {
  const url = new URL(place)
  const authorization = token === null ? [] : [`Authorization: Bearer ${token}`]
  const all = bodies.map(content => {
    const body = JSON.stringify(content)
    const headers = [`Host: ${url.host}`, ...authorization]
    const length = `Content-Length: ${Buffer.byteLength(body)}`
    const head = [
      `POST ${url.pathname} HTTP/1.1`,
      ...headers,
      'Content-Type: application/json',
      length,
    ]
    return Buffer.from(`${head.join('\r\n')}\r\n\r\n${body}`)
  })
  return { url: url.origin, all }
}

/** Transactions a second. */
async function measure(name: string, { url, all }: Requests): Promise<number> {
  const took: number[] = []
  const seconds = Number(values.seconds)
  const endsAt = performance.now() + seconds * 1_000
  let turn = 0
  const client = async (): Promise<void> => {
    const wire = new Wire(url, TIMEOUT_MS)
    await wire.open()
    while (performance.now() < endsAt) {
      const begun = performance.now()
      const request = all[turn++ % all.length] ?? Buffer.alloc(0)
      const status = await new Promise<number>(done => wire.send(request, done))
      if (status !== 200) throw new Error(`${name}: HTTP ${status}`)
      took.push(performance.now() - begun)
    }
    wire.close()
  }
  await Promise.all(Array.from({ length: Number(values.clients) }, client))
  took.sort((one, other) => one - other)
  const at = (part: number) => (took[Math.floor(took.length * part)] ?? 0).toFixed(1)
  const rate = Math.round(took.length / seconds)
  console.log(`${name}: ${rate}/s, half within ${at(0.5)} ms, 99 % within ${at(0.99)} ms`)
  return rate
}

/** All begin in one group: the first shard is there. */
async function ownRequests(cluster: TestCluster): Promise<Requests> {
  const { shards } = await cluster.shardmasters().query()
  const shardAt = (key: string) => shardOf(key, 'hash', shards.length)
  const home = shards[0] ?? 1
  const keys = Array.from({ length: KEYS }, (_, index) => `key ${index}`)
  const own = keys.filter(key => shardAt(key) === 0)
  const others = keys.filter(key => shards[shardAt(key)] !== home)
  const bodies = own.map((key, index) => {
    const pair = [key, others[index] ?? '']
    return { ops: pair.map(name => ({ op: 'put', key: name, value: 'value' })) }
  })
  return requestsFor(`${(await cluster.leader(home)).url}/v1/atomic`, bodies, TOKEN)
}

function etcdRequests(url: string): Requests {
  const put = (index: number) => {
    const key = Buffer.from(`key ${index}`).toString('base64')
    return { request_put: { key, value: Buffer.from('value').toString('base64') } }
  }
  const bodies = Array.from({ length: KEYS / 2 }, (_, index) => {
    return { success: [put(2 * index), put(2 * index + 1)] }
  })
  return requestsFor(`${url}/v3/kv/txn`, bodies, null)
}

const cluster = await TestCluster.start({ groups: [3, 3] })
const etcd = await startEtcd(tmpdir())
try {
  await joined(cluster, 1, 2)
  const [ours, theirs] = [await ownRequests(cluster), etcdRequests(await etcd.leaderUrl())]
  const ratios: number[] = []
  for (let pair = -WARM_UPS; pair < Number(values.pairs); pair++) {
    const rate = await measure('two keys of two groups', ours)
    const ratio = rate / (await measure('etcd, two puts', theirs))
    if (pair >= 0) ratios.push(ratio)
  }
  console.log(`ours ÷ theirs: ${ratios.map(ratio => ratio.toFixed(2)).join(', ')}`)
} finally {
  await Promise.all([cluster.stop(), etcd.stop()])
}
