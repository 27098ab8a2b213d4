// How long a crowd of waiters, each a client of its own, takes to pass through one lock: Shardglass beside etcd.
// etcd is driven through its lock service at the leader, with leases granted beforehand. Shardglass is driven
// in the same way through /v1/locks, and by Clerks.

import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Clerk } from 'shardglass'
import { startEtcd } from './peers.ts'
import { Shardglass } from './shardglass.ts'
import type { System } from './system.ts'

type Client = {
  /** Resolves to the function that releases the lock. */
  lock(): Promise<() => Promise<unknown>>
  close(): Promise<unknown>
}

const NAME = 'benchmark'
const { values } = parseArgs({
  options: {
    waiters: { type: 'string', default: '100' },
    'hold-ms': { type: 'string', default: '10' },
    rounds: { type: 'string', default: '3' },
  },
})

async function shardglassClient({ clientUrls, token }: System): Promise<Client> {
  const clerk = new Clerk({ shardmasters: clientUrls, token: token ?? '' })
  await clerk.get(NAME)
  return {
    lock: () => clerk.lock(NAME).then(lock => () => lock.release()),
    close: () => clerk.close(),
  }
}

async function httpClient(url: string, { token }: System): Promise<Client> {
  async function send(method: string, query: string, more = {}): Promise<string | null> {
    const headers = { authorization: `Bearer ${token}`, ...more }
    const response = await fetch(`${url}/v1/locks/${NAME}${query}`, { method, headers })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method}: ${text}`)
    return response.headers.get('etag')
  }
  await send('GET', '')
  return {
    async lock() {
      const etag = await send('POST', '?wait=1h')
      return () => send('DELETE', '', { 'if-match': etag })
    },
    close: async () => undefined,
  }
}

async function etcdClient(url: string): Promise<Client> {
  async function post(path: string, body: object): Promise<Record<string, unknown>> {
    const response = await fetch(`${url}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`etcd ${path}: ${text}`)
    return JSON.parse(text)
  }
  const { ID } = await post('lease/grant', { TTL: 3_600 })
  return {
    async lock() {
      const { key } = await post('lock/lock', { name: btoa(NAME), lease: ID })
      return () => post('lock/unlock', { key })
    },
    close: () => post('lease/revoke', { ID }),
  }
}

/** From the moment that all ask until the last has released. */
async function secondsFor(connect: () => Promise<Client>): Promise<string> {
  const clients: Client[] = []
  while (clients.length < Number(values.waiters)) clients.push(await connect())
  const startedAt = performance.now()
  let holders = 0
  async function hold(client: Client): Promise<void> {
    const release = await client.lock()
    if (++holders > 1) throw new Error('two clients hold the lock')
    await sleep(Number(values['hold-ms']))
    holders -= 1
    await release()
  }
  try {
    await Promise.all(clients.map(hold))
    return ((performance.now() - startedAt) / 1000).toFixed(2)
  } finally {
    await Promise.all(clients.map(client => client.close()))
  }
}

const etcd = await startEtcd(tmpdir())
let shardglass: System | null = null
try {
  const system = await Shardglass.start({ folder: tmpdir(), replicas: 3, shards: 64, env: {} })
  shardglass = system
  for (let round = 1; round <= Number(values.rounds); round++) {
    const ours = await secondsFor(() => shardglassClient(system))
    const url = await system.leaderUrl()
    const overHttp = await secondsFor(() => httpClient(url, system))
    const leader = await etcd.leaderUrl()
    const theirs = await secondsFor(() => etcdClient(leader))
    console.log(`round ${round}: Clerks ${ours} s, HTTP ${overHttp} s, etcd ${theirs} s`)
  }
} finally {
  await Promise.all([etcd.stop(), shardglass?.stop()])
}
