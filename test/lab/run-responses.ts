// What large responses cost a node with a small heap. Each case gets a new cluster. With two
// groups, about half of the reads are forwarded. Linux only: memory is read from /proc.

import { readFileSync, writeFileSync } from 'node:fs'
import { type ClientRequest, request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    clients: { type: 'string', default: '500' },
    heap: { type: 'string', default: '256' },
    groups: { type: 'string', default: '1' },
    against: { type: 'string' },
  },
})
const MIB = 1024 * 1024
const CLIENTS = Number(values.clients)
const HEADERS = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000' }
const text = (bytes: number) => Buffer.alloc(bytes, 'x')
const control = (bytes: number) => Buffer.alloc(bytes, 1)
const times = (count: number, make) => Array.from({ length: count }, (_, index) => make(index))

class Client {
  readonly open: ClientRequest[] = []
  readonly url: string

  constructor(url: string) {
    this.url = url
  }

  /** Resolves to the status once the body has ended, or has `bytes`. At 0 it is never read. */
  send(line: string, { body, headers, bytes = Number.POSITIVE_INFINITY } = {}) {
    const [method, path] = line.split(' ')
    const all = { ...HEADERS, connection: 'keep-alive', ...headers }
    return new Promise(resolve => {
      const sent = request(this.url + path, { method, headers: all, agent: false }, response => {
        let left = bytes
        const done = () => resolve(response.statusCode)
        response.on('error', () => resolve('broken')).on('end', done)
        if (left === 0) return done()
        response.on('data', chunk => {
          left -= chunk.length
          if (left <= 0) done()
        })
      })
      this.open.push(sent.on('error', () => resolve('broken')).end(body))
    })
  }

  async fill(count: number, value: Buffer) {
    for (let key = 0; key < count; key++) await this.send(`PUT /v1/kv/k${key}`, { body: value })
  }

  async text(path: string) {
    return (await fetch(this.url + path, { headers: HEADERS })).text()
  }

  async cursor() {
    const page = await this.text('/v1/changes?prefix=k')
    if (!page.includes('"cursor"')) throw new Error(page)
    return encodeURIComponent(JSON.parse(page).cursor)
  }

  gets(path: string, count: number, more = {}) {
    const body = JSON.stringify({ ops: times(count, key => ({ op: 'get', key: `k${key}` })) })
    const headers = { 'content-type': 'application/json' }
    return this.send(`POST ${path}`, { body, headers, ...more })
  }

  async beforePut(line: string, more = {}) {
    const waiting = times(CLIENTS, () => this.send(line, more))
    const open = new RegExp(
      `^shardglass_(requests_waiting.*|watches\\{.*"live".*) ${CLIENTS}$`,
      'm',
    )
    await until('all wait', async () => open.test(await this.text('/metrics')))
    await sleep(2_000)
    return () => [this.send('PUT /v1/kv/k0', { body: text(MIB / 2) }), ...waiting]
  }
}

/** Stores `count` values, and then lets `clients` clients send a request. */
const reading = (count, value, clients, send) => async client => {
  await client.fill(count, value)
  return () => times(clients, index => send(client, index))
}
const UNREAD = { bytes: 0 }

/** Each case prepares, and returns the function that starts the measured requests. */
const CASES = {
  pollers: async c => c.beforePut(`GET /v1/changes?prefix=k&wait=60&after=${await c.cursor()}`),
  'late-pollers': async c => {
    const line = `GET /v1/changes?prefix=k&after=${await c.cursor()}`
    await c.fill(1, text(MIB / 2))
    return () => times(CLIENTS, () => c.send(line))
  },
  waits: c => c.beforePut('GET /v1/kv/k0?wait=60', { headers: { 'if-none-match': '"0"' } }),
  watches: c => c.beforePut('GET /v1/watch?prefix=k', { bytes: MIB / 2 }),
  'unread-watches': reading(1, control(MIB), 100, c => c.send('GET /v1/watch?key=k0', UNREAD)),
  gets: reading(40, text(MIB), CLIENTS, (c, index) => c.send(`GET /v1/kv/k${index % 40}`)),
  batch: reading(40, control(MIB), 1, c => c.gets('/v1/batch', 40)),
  batches: reading(40, text(MIB), 20, c => c.gets('/v1/batch', 40)),
  'unread-batches': reading(40, text(MIB), 20, c => c.gets('/v1/batch', 40, UNREAD)),
  transactions: reading(7, text(MIB), 50, c => c.gets('/v1/atomic', 7)),
  pages: reading(40, control(MIB), 50, c => c.send('GET /v1/keys?values=true')),
  names: reading(200, text(1e6), 1, c => c.send('GET /v1/keys?limit=1000')),
}

function megabytesOf(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  return Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1024)
}

async function measure(name: string, cluster: TestCluster, client: Client): Promise<string> {
  const node = cluster.node('kv1-0')
  await until('it serves', async () => (await client.send('PUT /v1/kv/ready')) === 204)
  const start = await CASES[name](client)
  await sleep(1_000)
  writeFileSync(`/proc/${node.pid}/clear_refs`, '5') // resets the peak
  const before = megabytesOf(node.pid, 'VmRSS')
  let [isOver, silentMs] = [false, 0]
  const probes = (async () => {
    for (; !isOver; await sleep(5)) {
      const sentAt = performance.now()
      await client.send('GET /healthz')
      silentMs = Math.max(silentMs, performance.now() - sentAt)
    }
  })()
  const counts = {}
  for (const status of await Promise.all(start())) counts[status] = (counts[status] ?? 0) + 1
  await sleep(1_000)
  isOver = true
  await probes
  const statuses = JSON.stringify(counts)
  if (!node.isRunning) return `the node died; ${statuses}`
  const growth = megabytesOf(node.pid, 'VmHWM') - before
  return `grew by ${growth} MB; slowest probe ${Math.round(silentMs)} ms; ${statuses}`
}

process.env.NODE_OPTIONS = `--max-old-space-size=${values.heap}`
for (const name of positionals.length > 0 ? positionals : Object.keys(CASES)) {
  const groups = times(Number(values.groups), () => 1)
  const cluster = await TestCluster.start({ groups, shardmasters: 1, root: values.against })
  const client = new Client(cluster.node('kv1-0').url)
  try {
    console.log(`${name.padEnd(16)}${await measure(name, cluster, client)}`)
  } finally {
    for (const sent of client.open) sent.destroy()
    await cluster.stop()
  }
}
