// Measures what many keyspaces cost three machines when each is watched at every front: connections,
// idle CPU, and the time from a leader's failure until every keyspace has taken a put.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type ClientHttp2Session, connect } from 'node:http2'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { TOKEN_KEYSPACES_MAX } from '../../../server/base/tokens.ts'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { costOf } from '../../support/cluster/process-cost.ts'
import { until } from '../../support/until.ts'
import { Deployed } from '../compare/deployed.ts'

const { values } = parseArgs({
  options: {
    keyspaces: { type: 'string', default: '1000' },
    /** A whole round of the long polls. */
    seconds: { type: 'string', default: '50' },
    /** Before each idle measurement: new processes still compile, and collect their start's garbage. */
    'settle-seconds': { type: 'string', default: '30' },
    'empty-seconds': { type: 'string', default: '15' },
    failovers: { type: 'string', default: '1' },
    root: { type: 'string', default: ROOT },
  },
})
/** The messages that watch and put the key `k`, each with gRPC's prefix. */
const WATCH = Buffer.from('00000000050a030a016b', 'hex')
const PUT = Buffer.from('00000000060a016b120176', 'hex')
const BETWEEN_FAILOVERS_MS = 5_000
const PATIENCE_MS = 120_000

const keyspaces = Array.from({ length: Number(values.keyspaces) }, (_, index) => ({
  id: index + 2,
  name: `space${index}`,
  password: `password-${Math.floor(index / TOKEN_KEYSPACES_MAX)}`,
}))
type Keyspace = (typeof keyspaces)[number]

const system = await Deployed.startKeyspace({ root: values.root })
const { cluster } = system
const fronts = system.nodeUrls.map(url => connect(url, { ca: cluster.ca }))
/** The responses that each watch has had. */
const watches: { responses: number }[] = []

/** The host name selects among the keyspaces of a token. */
function request(front: ClientHttp2Session, { name, password }: Keyspace, method: string) {
  return front.request({
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    ':authority': `${name}.lab`,
    'content-type': 'application/grpc',
    te: 'trailers',
    token: password,
  })
}

/** Repeats it after an error, as a program would. */
async function put(keyspace: Keyspace): Promise<void> {
  for (let status: unknown; status !== '0';) {
    const call = request(fronts[keyspace.id % fronts.length], keyspace, 'KV/Put')
    for (const event of ['response', 'trailers'])
      call.on(event, fields => (status = fields['grpc-status']))
    await once(call.end(PUT).resume(), 'close')
    if (status !== '0') await sleep(100)
  }
}

async function createAndWatch(): Promise<void> {
  const link = linkOf(cluster.routingClerk())
  const batches = Map.groupBy(keyspaces, ({ password }) => password)
  const delivered = []
  for (const [password, batch] of batches) {
    const created = batch.map(({ id, name }) => {
      const client = new KeyspaceClient({ id, caller: null, link, environment: REAL_ENVIRONMENT })
      return client.call({ type: 'configure', creates: true, name, quota: null, retentionMs: null })
    })
    await Promise.all(created)
    const reached = batch.map(({ id, name }) => ({ id, name }))
    const token = { name: `user-${batch[0].id}`, keyspaces: reached, hash: hashToken(password) }
    delivered.push(cluster.shardmasters.tokens.createForKeyspaces(token))
  }
  await Promise.all(delivered)
  for (const keyspace of keyspaces) {
    for (const front of fronts) {
      const watch = { responses: 0 }
      const call = request(front, keyspace, 'Watch/Watch').on('error', () => undefined)
      call.on('data', () => (watch.responses += 1)).write(WATCH)
      watches.push(watch)
    }
  }
  await until('all watch', () => watches.every(({ responses }) => responses > 0), PATIENCE_MS)
}

/** The established connections to the machines, apart from the clients of their fronts. */
function connections(): number {
  const hex = (host: string) => Buffer.from(host.split('.').map(Number).reverse()).toString('hex')
  const hosts = [1, 2, 3].map(number => hex(cluster.host(number)).toUpperCase())
  const rows = readFileSync('/proc/net/tcp', 'utf8').split('\n')
  const isCounted = ([, , remote = '', state]: string[]) =>
    state === '01' && hosts.includes(remote.split(':')[0])
  return rows.filter(row => isCounted(row.trim().split(/\s+/))).length - fronts.length
}

async function idleRow(seconds: number) {
  await sleep(1000 * Number(values['settle-seconds']))
  const before = system.pids.map(costOf)
  await sleep(1000 * seconds)
  const percent = (program: string): number => {
    const own = before.filter(({ command }) => command.includes(program))
    const ticks = own.reduce((sum, { pid, ticks }) => sum + costOf(pid).ticks - ticks, 0)
    return Number((ticks / seconds).toFixed(1))
  }
  return {
    watches: watches.length,
    connections: connections(),
    '% of a core': percent(''),
    fronts: percent('start-front'),
    hosts: percent('start-host'),
  }
}

async function printFailover(signal: 'SIGSTOP' | 'SIGKILL'): Promise<void> {
  const leader = await system.leaderUrl()
  const number = [1, 2, 3].find(one => cluster.url(one, 1) === leader)
  const host = cluster.children(number).find(pid => costOf(pid).command.includes('start-host'))
  const seen = watches.map(({ responses }) => responses)
  const start = performance.now()
  const seconds = (): number => Number(((performance.now() - start) / 1000).toFixed(2))
  process.kill(host, signal)
  await Promise.all(keyspaces.map(put))
  const written = seconds()
  const isHeard = () => watches.every(({ responses }, index) => responses > seen[index])
  await until('all watchers have the event', isHeard, PATIENCE_MS)
  const row = { signal, 'all written, s': written, 'all watchers told, s': seconds() }
  if (signal === 'SIGSTOP') process.kill(host, 'SIGCONT')
  console.log(row)
  await system.untilReady()
  await sleep(BETWEEN_FAILOVERS_MS)
}

try {
  if (Number(values['empty-seconds']) > 0)
    console.log(await idleRow(Number(values['empty-seconds'])))
  await createAndWatch()
  if (Number(values.seconds) > 0) console.log(await idleRow(Number(values.seconds)))
  for (let round = 0; round < Number(values.failovers); round++)
    for (const signal of ['SIGSTOP', 'SIGKILL'] as const) await printFailover(signal)
} finally {
  for (const front of fronts) front.destroy()
  await system.stop()
}
