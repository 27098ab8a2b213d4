// What a noisy tenant does. `prepare` opens its watchers, and `run` goes on until its process is killed.

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import { gzipSync } from 'node:zlib'
import { Clerk } from '../../../server/client/clerk.ts'
import { Client, type Login, messageOf } from './client.ts'

/** `api` has the machines' API ports, and `token` is a native one. */
export type Tenant = Login & { readonly api: readonly string[]; readonly token: string }
type Noise = {
  readonly what: string
  /** The keyspace, if the noise shares one with another. */
  readonly keyspace?: string
  /** Its tenant is a native token. */
  readonly isNative?: true
  /** It needs small disks, and so a cluster of its own. */
  readonly fillsDisks?: true
  /** Whether it has reached its size, by the count of each outcome. It is measured until then. */
  isFull?(outcomes: Readonly<Record<string, number>>): boolean
  /** Writes its data, once for the cluster. */
  load?(tenant: Tenant): Promise<unknown>
  prepare?(tenant: Tenant): Promise<unknown>
  /** `count` takes each outcome, with '' for a success. */
  run(tenant: Tenant, count: (outcome: string) => void): Promise<unknown>
}

const MB = Buffer.alloc(1_000_000, 'x')
const ALL = { key: 'k', range_end: 'l' }

function times<T>(count: number, work: (index: number) => T): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => work(index)))
}

/** So many callers repeat the work. One that fails pauses, as a program's retry does. */
function loops(callers: number, count, work: (caller: number) => Promise<string>) {
  return times(callers, async caller => {
    for (;;) {
      const outcome = await work(caller)
      count(outcome)
      if (outcome !== '') await sleep(200)
    }
  })
}

/** Does the work for each index, 20 at a time. */
async function each(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0
  await times(20, async () => {
    while (next < count) await work(next++)
  })
}

async function fill(client: Client, keys: number, value: Buffer): Promise<void> {
  const perTxn = Math.min(1_000, Math.floor(1e6 / value.length))
  const putOf = index => ({ request_put: { key: `k${String(index).padStart(7, '0')}`, value } })
  await each(keys / perTxn, txn => {
    const success = Array.from({ length: perTxn }, (_, at) => putOf(txn * perTxn + at))
    return client.call('Txn', { success })
  })
}

async function load(tenant: Tenant, keys: number, value: Buffer): Promise<void> {
  const client = new Client(tenant)
  await fill(client, keys, value).finally(() => client.close())
}

const fillMillion = tenant => load(tenant, 1_000_000, Buffer.alloc(16))
const streams = []

export const NOISES: Readonly<Record<string, Noise>> = {
  'fan-out': {
    what: 'puts of 1 MB to a key with 1,500 watchers, each on a connection of its own',
    prepare: tenant =>
      each(1_500, async () => (await new Client(tenant).watch({ key: 'k' })).resume()),
    run(tenant, count) {
      const client = new Client(tenant)
      const put = () => client.send('Put', { key: 'k', value: MB })
      return loops(1, count, () => put().finally(() => sleep(3_000)))
    },
  },
  gzip: {
    what: '1,000 gzip puts at a time, of 1 kB on the wire and 1 MB expanded',
    run(tenant, count) {
      const client = new Client(tenant)
      const zipped = gzipSync(messageOf('Put', { key: 'k', value: MB }).subarray(5))
      const prefix = Buffer.from([1, 0, 0, zipped.length >> 8, zipped.length])
      const message = Buffer.concat([prefix, zipped])
      return loops(1_000, count, () => client.send('Put', message, { 'grpc-encoding': 'gzip' }))
    },
  },
  lists: {
    what: 'ten lists of 100 MB at a time',
    load: tenant => load(tenant, 1_000, MB.subarray(0, 100_000)),
    async run(tenant, count) {
      const clients = await times(10, () => new Client(tenant))
      return loops(10, count, caller => clients[caller].send('Range', ALL))
    },
  },
  million: {
    what: 'one range of a million small keys',
    load: fillMillion,
    run(tenant, count) {
      const client = new Client(tenant)
      return loops(1, count, () => client.send('Range', ALL))
    },
  },
  'half-sent': {
    what: '500 half-sent stream messages of 4 MB',
    async run(tenant, count) {
      const clients = await times(10, () => new Client(tenant))
      const message = messageOf('Watch', { create_request: { key: 'k'.repeat(4e6) } })
      return loops(500, count, async caller => {
        const stream = clients[caller % 10].open('Watch')
        stream.write(message.subarray(0, 2e6))
        await new Promise(resolve => stream.once('response', resolve).once('close', resolve))
        stream.destroy()
        await sleep(2_000)
        return stream.status?.['grpc-message'] ?? 'reset'
      })
    },
  },
  connections: {
    what: 'a leak of 5,000 logged-in connections',
    isFull: outcomes => Object.values(outcomes).reduce((sum, one) => sum + one, 0) === 5_000,
    run: (tenant, count) =>
      each(5_000, async () => count(await new Client(tenant).send('Range', { key: 'k' }))),
  },
  unread: {
    what: '400 watchers whose clients have stopped reading, and puts of 1 MB',
    prepare: tenant =>
      each(400, async () => streams.push(await new Client(tenant, 65_535).watch({ key: 'k' }))),
    run(tenant, count) {
      for (const stream of streams) stream.pause()
      const client = new Client(tenant)
      const put = () => client.send('Put', { key: 'k', value: MB })
      return loops(1, count, () => put().finally(() => sleep(100)))
    },
  },
  flood: {
    what: '20,000 small gets and puts at a time',
    async run(tenant, count) {
      const clients = await times(20, () => new Client(tenant))
      const messages = {
        Put: messageOf('Put', { key: 'k' }),
        Range: messageOf('Range', { key: 'k' }),
      }
      return loops(20_000, count, caller => {
        const name = caller % 3 === 0 ? 'Put' : 'Range'
        return clients[caller % 20].send(name, messages[name])
      })
    },
  },
  'wide-delete': {
    what: '20,000 keys are written and deleted, under 1,000 watchers of different ranges around them',
    async prepare(tenant) {
      const clients = await times(10, () => new Client(tenant))
      const watch = index => clients[index % 10].watch({ key: 'k', range_end: `l${index}` })
      await each(1_000, async index => (await watch(index)).resume())
    },
    run(tenant, count) {
      const client = new Client(tenant)
      return loops(1, count, async () => {
        await fill(client, 20_000, Buffer.alloc(16))
        return client.send('DeleteRange', ALL)
      })
    },
  },
  scans: {
    what: '32 filtered ranges at a time, each over a million keys',
    keyspace: 'million',
    load: fillMillion,
    run(tenant, count) {
      const client = new Client(tenant)
      return loops(32, count, () => client.send('Range', { ...ALL, min_mod_revision: 1e9 }))
    },
  },
  watchers: {
    what: 'a leak of watchers, as fast as the front creates them',
    run(tenant, count) {
      const client = new Client(tenant)
      const create = () => messageOf('Watch', { create_request: { key: randomBytes(16).toHex() } })
      return loops(1, count, async () => {
        const stream = client.open('Watch').resume()
        stream.write(Buffer.concat(await times(2_000, create)))
        await sleep(100)
        return ''
      })
    },
  },
  'native-bodies': {
    what: '400 half-sent native puts of 1 MB at each machine',
    isNative: true,
    run: ({ api, ca, token }, count) =>
      loops(400 * api.length, count, async caller => {
        const { hostname: host, port } = new URL(api[caller % api.length])
        const socket = connect({ host, port, ca }).on('error', () => {})
        const head = `PUT /v1/kv/k HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${token}`
        socket.write(`${head}\r\nContent-Length: ${MB.length}\r\n\r\n`)
        socket.write(MB.subarray(1))
        const first = await new Promise(done => socket.once('data', done).once('close', done))
        socket.destroy()
        await sleep(2_000)
        return String(first).split('\r')[0]
      }),
  },
  'native-disks': {
    what: 'a native writer fills the disks',
    isNative: true,
    fillsDisks: true,
    isFull: outcomes => outcomes['disk-full'] > 100,
    run({ api, ca, token }, count) {
      const clerk = new Clerk({ endpoints: api, ca, token })
      const value = randomBytes(200_000)
      return loops(8, count, () =>
        clerk.put(`fill/${randomBytes(8).toHex()}`, value).then(
          () => '',
          error => error.code,
        ),
      )
    },
  },
}
