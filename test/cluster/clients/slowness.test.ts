// The Clerk, Python and Go against nodes that are slow or frozen. Python and Go have no virtual time,
// so all cells run at once, and only counts are asserted.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { until } from '../../support/cluster/cluster.ts'
import { isInstalled, OFFLINE } from '../../support/languages.ts'
import { loopbackCertificate } from '../../support/network/tls-files.ts'
import { prepare } from '../../support/prepare.ts'
import { type Behaviour, CountingNode } from './counting-node.ts'
import { buildGoDriver, clerkDriver, preparePythonDriver } from './drivers.ts'
import { problem } from './outages.ts'

const test = suite('three clients and slow nodes')
const folder = mkdtempSync(join(tmpdir(), 'slowness-'))
const ca = createCa()
const clients = { Clerk: token => clerkDriver(token, { ca: ca.cert }) }
/** Per address, with the connection of the probes. */
const CONNECTIONS_MAX = { Clerk: 65, Python: 257, Go: 257 }
/** Just over the shortest time after which a client resends. */
const LATE_MS = 2_200
const CALLERS = 50
const rows = []

const never = () => new Promise(() => undefined)

/** Responds in the order of arrival, so that a busy mock makes no node look quicker than another. */
function inOrder(delayMs: () => number): Behaviour {
  let previous: Promise<unknown> = Promise.resolve()
  return () => (previous = Promise.all([previous, sleep(delayMs())]))
}

const late = () => inOrder(() => LATE_MS)

function lateButAlive(): Behaviour {
  const others = late()
  return arrival => arrival.isProbe || others(arrival)
}

/** All nodes respond to nothing for 2.2 s out of every 3. */
function stalls(): Behaviour {
  const beganAt = performance.now()
  return inOrder(() => Math.max(300, LATE_MS - ((performance.now() - beganAt) % 3_000)))
}

/** One client with nodes of its own. */
class Cell {
  nodes = []
  urls = []
  keys = 0

  constructor(client, setting) {
    Object.assign(this, { client, setting, driver: clients[client]('token') })
  }

  async open() {
    const { addresses = 1, isTls = false, wasQuick = false } = this.setting
    while (this.nodes.length < addresses)
      this.nodes.push(await CountingNode.open(isTls ? loopbackCertificate(ca) : null))
    this.urls = this.nodes.map(({ url }) => url)
    if (wasQuick) await until('each caller has a connection', () => this.warmUp())
  }

  /** A busy mock accepts one connection per turn, and would be slower than the idle ones beside it. */
  async warmUp() {
    const haveCalled = () => until('all have called', () => this.total('attempts') >= CALLERS)
    this.begin(({ isProbe }) => isProbe || haveCalled())
    await this.put(CALLERS)
    return this.total('opened') === 0
  }

  begin(behaviour) {
    for (const node of this.nodes) node.begin(behaviour)
  }

  run(command, onEvent) {
    const usual = { urls: this.urls, key: `key/${this.keys++}`, value: 'v', seconds: 30 }
    return this.driver.run({ ...usual, ...command }, onEvent)
  }

  /** Each caller makes its puts one after the other, and all must succeed. */
  async put(callers, each = 1) {
    const caller = async () => {
      for (let made = 0; made < each; made++)
        assert.equal(await this.run({ op: 'put' }), { result: true })
    }
    await Promise.all(Array.from({ length: callers }, caller))
  }

  total(name) {
    return this.nodes.reduce((sum, { counts }) => sum + counts[name], 0)
  }

  get busiest() {
    return this.nodes.toSorted((a, b) => b.counts.attempts - a.counts.attempts)[0]
  }
}

function row(name, setting, check) {
  const declared = { setting, check, cells: [] }
  rows.push(declared)
  test(name, async () => {
    const failures = (await Promise.all(declared.cells)).filter(failure => failure !== null)
    assert.ok(failures.length === 0, failures.join('\n'))
  })
}

async function failureOf(cell, check) {
  try {
    await check(cell)
    return null
  } catch ({ message, actual }) {
    const counts = cell.nodes.map(node => node.counts)
    return `${cell.client}: ${message} ${JSON.stringify({ actual, counts })}`
  } finally {
    await cell.driver.close()
    for (const node of cell.nodes) node.close()
  }
}

prepare(test, async () => {
  OFFLINE.SSL_CERT_FILE = join(folder, 'ca.pem')
  writeFileSync(OFFLINE.SSL_CERT_FILE, ca.cert)
  if (isInstalled('python3')) clients.Python = await preparePythonDriver(folder)
  if (isInstalled('go')) clients.Go = await buildGoDriver(folder)
  const cellsOf = ({ setting }) =>
    Object.keys(clients).flatMap(client =>
      client === setting.skips ? [] : new Cell(client, setting),
    )
  const cells = rows.map(cellsOf)
  // Starting processes would add to the slowness of the cells that have begun.
  await Promise.all(cells.flat().map(cell => cell.run({ op: 'none' })))
  await Promise.all(cells.flat().map(cell => cell.open()))
  const start = (declared, index) => {
    declared.cells = cells[index].map(cell => failureOf(cell, declared.check))
    return Promise.all(declared.cells)
  }
  // Amid the others, a mock could be late enough for a resend, which no refusal has caused. It also
  // accepts only one connection per turn, so it could not fill a pool within a call's deadline.
  for (const [index, one] of rows.entries()) if (one.setting.isPrompt) await start(one, index)
  for (const [index, one] of rows.entries()) if (!one.setting.isPrompt) void start(one, index)
})

test.after(() => rmSync(folder, { recursive: true, force: true }))

for (const [slowness, behaviour, setting] of [
  ['is late from the start', late, {}],
  ['turns late at three addresses', late, { wasQuick: true, addresses: 3 }],
  ['turns late, with TLS', late, { wasQuick: true, isTls: true }],
  ['is late except for probes', lateButAlive, {}],
  [
    'turns late except for probes, at three addresses with TLS',
    lateButAlive,
    { wasQuick: true, addresses: 3, isTls: true },
  ],
  ['stalls', stalls, { wasQuick: true, each: 5 }],
  ['stalls at three addresses', stalls, { wasQuick: true, addresses: 3, each: 5 }],
  ['is late for more calls than a pool holds', late, { callers: 300, each: 1, isPrompt: true }],
]) {
  const { callers = CALLERS, each = 3 } = setting
  row(
    `a server that ${slowness} gets 1.1 attempts a call, and loses no connection`,
    setting,
    async cell => {
      cell.begin(behaviour())
      await cell.put(callers, each)
      assert.ok(cell.total('attempts') <= 1.1 * callers * each, 'too many attempts')
      assert.is(cell.total('closed'), 0, 'closed connections')
      for (const { counts } of cell.nodes)
        assert.ok(counts.openMax <= CONNECTIONS_MAX[cell.client], 'too many connections')
    },
  )
}

for (const [name, behaviour] of [
  ['a frozen node', never],
  ['a cut-off node that ignores Shardglass-Retry-Ms', ({ isProbe }) => isProbe || never()],
]) {
  const setting = { wasQuick: true, addresses: 3 }
  row(`${name} is left, and new calls avoid it`, setting, async cell => {
    const failing = cell.busiest
    failing.begin(behaviour)
    await cell.put(CALLERS)
    await until('calls that avoid the node', async () => {
      failing.begin(behaviour)
      await cell.put(CALLERS)
      return failing.counts.attempts === 0
    })
  })
}

row('a frozen machine behind one address is left', { wasQuick: true, isTls: true }, async cell => {
  cell.begin(({ isOld }) => isOld && never())
  await cell.put(CALLERS / 2)
  await cell.put(CALLERS)
})

row('a retry is marked, so that the call counts once', { isPrompt: true }, async cell => {
  const marks = []
  cell.begin(({ request, response, isProbe }) => {
    if (isProbe) return true
    marks.push(request.headers['shardglass-retried']?.replace(/^\d+/, 'MS'))
    return marks.length > 2 || problem(503, 'no-leader')({ request, response })
  })
  await cell.put(1)
  assert.equal(marks, [undefined, 'MS; no-leader', 'MS; no-leader'])
})

row('a node gets the whole deadline, and a shorter time for its retries', {}, async cell => {
  const seen = []
  cell.begin(({ request, isProbe }) => isProbe || seen.push(request.headers))
  await cell.put(1)
  assert.ok(seen[0]['shardglass-timeout-ms'] > 15_000 && seen[0]['shardglass-retry-ms'] <= 2_000)
})

row('a node that finishes no handshake is given only a few', {}, async cell => {
  const sockets = []
  const server = createServer(socket => sockets.push(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address()
  const put = { op: 'put', urls: [`https://127.0.0.1:${port}`] }
  for (let count = 0; count < CALLERS; count++) void cell.run(put)
  await cell.run({ ...put, seconds: 1.5 })
  // Connections are accepted in order, so all of the client's come before this one.
  const last = connect(port, '127.0.0.1').on('error', () => undefined)
  await once(last, 'connect')
  await until('it is accepted', () => sockets.some(one => one.remotePort === last.localPort))
  const opened = sockets.length
  last.destroy()
  server.close()
  for (const socket of sockets) socket.destroy()
  assert.ok(opened <= CALLERS / 2, `${opened} connections`)
})

// The Clerk's own tests cover the following, with its batches and its protocol for locks.
const PACKAGES = { skips: 'Clerk' }

row('calls that are refused for overload share one budget of retries', PACKAGES, async cell => {
  let endsAt = null
  cell.begin(arrival => {
    endsAt ??= performance.now() + 2_000
    if (performance.now() < endsAt) problem(503, 'overloaded', { retryAfterMs: 20 })(arrival)
  })
  await cell.put(CALLERS)
  assert.ok(cell.total('attempts') <= 3 * CALLERS, 'too many attempts')
})

row('watches do not fill the pool, and a full pool holds up no renewal', PACKAGES, async cell => {
  const seen = { watches: 0, puts: 0, renewals: 0 }
  cell.begin(({ request: { method, url } }) => {
    if (method === 'GET' && url.includes('wait=')) return never(seen.watches++)
    if (method === 'PUT' && url.startsWith('/v1/kv')) return never(seen.puts++)
    if (method === 'PUT' && seen.puts >= 128) seen.renewals++
  })
  const start = (count, command) => Array.from({ length: count }, () => cell.run(command))
  start(130, { op: 'watch', seconds: 120 })
  await until('all watches wait', () => seen.watches >= 130)
  await new Promise(held => cell.run({ op: 'lock', ttl: 12 }, held))
  start(260, { op: 'put' })
  await until('a renewal while the pool is full', () => seen.renewals > 0)
})

test.run()
