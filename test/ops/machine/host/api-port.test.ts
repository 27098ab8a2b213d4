// A machine's API port, with stand-ins for its replicas and for the nodes that it forwards to.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { VIA } from '../../../../ops/machine/agent/proxy-targets.ts'
import { ApiPort, DETOURED_REQUESTS_MAX } from '../../../../ops/machine/host/api-port.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { Clerk } from '../../../../server/client/clerk.ts'
import { Connections } from '../../../../server/client/connection/connections.ts'
import { Entries } from '../../../../server/http/entries.ts'
import { newShared } from '../../../../server/http/exchange.ts'
import { PlainExchange } from '../../../../server/http/fast/plain-exchange.ts'
import { createAuth, FORWARDED_FOR } from '../../../../server/http/gate/auth.ts'
import { jsonResponse } from '../../../../server/http/route.ts'
import { RouteTable } from '../../../../server/http/route-table.ts'
import { Listener } from '../../../../server/http/server.ts'
import { TlsContext } from '../../../../server/tls/tls-context.ts'
import { HIDINGS, HiddenAddresses } from '../../../support/network/hidden-addresses.ts'
import { loadBalancer } from '../../../support/network/load-balancer.ts'
import { loopbackCertificate, tlsFiles } from '../../../support/network/tls-files.ts'
import { prepare } from '../../../support/prepare.ts'
import { until } from '../../../support/until.ts'

const test = suite("a machine's API port")
const folder = mkdtempSync(join(tmpdir(), 'api-port-'))
const ca = createCa()
const own = loopbackCertificate(ca)
const auth = createAuth({ tokens: [], peerTokens: () => ['p'.repeat(40)] })
const PATIENCE_MS = 60_000
const ORIGIN = 'https://app.test'
const cleanUps = []
let tls: TlsContext

prepare(test, async () => {
  tls = await TlsContext.open(tlsFiles(folder, own, ca.cert).options, { isPeer: true })
})
test.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
})
test.after(() => rmSync(folder, { recursive: true }))

/** A node on another machine. `state` is `ready`, `unready`, `frozen` or `dying`. */
async function remote(name: string, state = 'ready') {
  const [port] = await freePorts(1)
  const node = { state, port, url: `https://127.0.0.1:${port}`, requests: 0, listed: [], pages: {} }
  const options = { ...own, ca: ca.cert, requestCert: true, rejectUnauthorized: false }
  const server = createServer(options, ({ url, headers, socket }, response) => {
    if (url !== '/readyz') node.requests += 1
    if (node.state === 'frozen') return
    if (url === '/readyz') response.writeHead(node.state === 'unready' ? 503 : 200).end()
    else if (node.state === 'dying') socket.destroy()
    else if (node.pages[url]) node.pages[url](response)
    else if (url === '/v1/targets') response.end(JSON.stringify(node.listed))
    else if (url.startsWith('/echo'))
      response.end(
        JSON.stringify({
          seen: [url, headers.authorization, socket.getPeerCertificate().raw !== undefined],
        }),
      )
    else if (url === '/v1/watch') response.writeHead(200).write('first')
    else
      response.end(
        JSON.stringify({ by: name, address: auth.signedAddress(headers[FORWARDED_FOR] ?? '') }),
      )
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  const close = () => server.close().closeAllConnections()
  cleanUps.push(close)
  return Object.assign(node, { close })
}

async function machine({
  keys = [],
  shardmasters = [],
  times = {},
  port = 0,
  certificate = {},
} = {}) {
  const address = { host: '127.0.0.1', port: port || (await freePorts(1))[0] }
  const entries = new Entries()
  const host = { entries, table: new RouteTable(ROUTES), listener: new Listener({ tls }) }
  const lines = []
  const urls = nodes => nodes.map(({ url }) => url)
  const api = new ApiPort({
    ...{ address, tls, auth, host, corsOrigins: [ORIGIN], log: (_, text) => lines.push(text) },
    times: { freshMs: 0, hedgeMs: PATIENCE_MS, silenceMs: PATIENCE_MS, ...times },
    readerToken: () => 'of the machine',
    targets: () => ({
      keys: urls(keys),
      shardmasters: urls(shardmasters),
      any: urls(shardmasters),
      planned: urls(keys),
      agent: ['https://m1.invalid:4100'],
      ownPorts: ['kv1 on 4201'],
    }),
  })
  const client = new Connections({ perNode: 8, tls: { ca: ca.cert, ...certificate } })
  cleanUps.push(
    () => api.stop(),
    () => client.close(),
  )
  await until('the first attempt to listen', () => lines.length > 0)
  const url = `https://127.0.0.1:${address.port}`
  const ask = async (path: string, method = 'GET', headers = {}) => {
    const answer = await client.exchange(
      url,
      { method, path, headers },
      { timeoutMs: 2 * PATIENCE_MS },
    )
    return answer.type === 'failed' ? answer : { ...JSON.parse(answer.body), ...answer }
  }
  /** Resolves once the stream has begun. */
  const watch = async () => {
    const request = { method: 'GET', path: '/v1/watch', headers: {} }
    const stream = await client.stream(url, request, new AbortController().signal)
    const state = { isOpen: true }
    const read = async () => {
      for await (const chunk of stream) assert.is(chunk, 'first')
    }
    void Promise.allSettled([read()]).then(() => Object.assign(state, { isOpen: false }))
    return state
  }
  return {
    api,
    ask,
    watch,
    lines,
    url,
    stop: () => api.stop(),
    port: address.port,
    add: gid => local(entries, gid),
  }
}

/** Requests for a key that ends in `held` get no response. */
function handle(exchange, { gid, held }) {
  const isFast = exchange instanceof PlainExchange
  if (!exchange.path.endsWith('held'))
    return jsonResponse({ by: gid, isFast, address: exchange.remoteAddress })
  held.push(exchange)
  return null
}

async function* events(signal) {
  yield 'first'
  await once(signal, 'abort')
}

const HOT = { method: 'GET', role: 'public', isHot: true, doc: { summary: 'of a replica' }, handle }
const ROUTES = [
  { ...HOT, path: '/v1/kv/{key}' },
  { ...HOT, path: '/v1/kv/{key}', method: 'DELETE' },
  { ...HOT, path: '/metrics' },
  {
    ...HOT,
    path: '/v1/watch',
    isHot: false,
    handle: () => ({ status: 200, headers: [], body: { events } }),
  },
]

/** A key begins with its gid. */
function local(entries: Entries, gid: number) {
  const shared = newShared({ auth, onFault: error => assert.unreachable(String(error)) })
  const entry = {
    gid,
    shared,
    held: [],
    isReady: () => replica.isReady,
    describe: key => ({ group: Number(key[0]) }),
    cluster: () => ({}),
  }
  const replica = {
    isReady: true,
    held: entry.held,
    traffic: shared.traffic,
    leave: () => entries.withdraw(entry),
    abort: () => entries.remove(entry),
  }
  entries.add(entry)
  return replica
}

test("a key is served and counted by its group's replica in the process, or else by any", async () => {
  const { ask, add } = await machine()
  const replicas = [add(1), add(2)]
  for (const [key, gid] of Object.entries({ '1a': 1, '2a': 2, '%32/b': 2, '3a': 1, '%': 1 }))
    assert.is((await ask(`/v1/kv/${key}`)).by, gid, key)
  assert.equal(
    replicas.map(({ traffic }) => traffic.begun),
    [3, 2],
  )
})

test("an abort ends its replica's requests and watches, and no others", async () => {
  const { ask, add, watch } = await machine()
  const [first, second] = [add(1), add(2)]
  const stream = await watch()
  const [lost, kept] = [ask('/v1/kv/1held', 'DELETE'), ask('/v1/kv/2held', 'DELETE')]
  await until('both have arrived', () => first.held.length + second.held.length === 2)
  first.abort()
  assert.is((await lost).outcome, 'unknown')
  await until('the watch has ended', () => !stream.isOpen)
  second.held[0].respond(jsonResponse({ by: 2 }))
  assert.equal([(await kept).by, (await ask('/v1/kv/1a')).by], [2, 2])
  add(1)
  assert.is((await ask('/v1/kv/1a')).by, 1)
})

test('a replica that stops in order takes no new request, and finishes those that it has', async () => {
  const { ask, add } = await machine({ keys: [await remote('other')] })
  const replica = add(1)
  const answer = ask('/v1/kv/1held')
  await until('it has arrived', () => replica.held.length === 1)
  setImmediate(() => replica.held[0].respond(jsonResponse({ by: 1 })))
  await replica.leave()
  replica.abort()
  assert.equal([(await answer).by, (await ask('/v1/kv/1a')).by], [1, 'other'])
})

test('a draining port answers on busy and idle connections, and says that each one ends', async () => {
  const { api, ask, add } = await machine()
  const replica = add(1)
  const open = ask('/v1/kv/1held')
  await until('it has arrived', () => replica.held.length === 1)
  await ask('/v1/kv/1a')
  const drained = api.drain({ quietMs: PATIENCE_MS, maxMs: PATIENCE_MS })
  const late = await ask('/v1/kv/1a')
  replica.held[0].respond(jsonResponse({ by: 1 }))
  for (const { by, headers } of [late, await open])
    assert.equal([by, headers?.connection], [1, 'close'])
  await drained
  assert.ok((await ask('/v1/kv/1a')).isDefinite)
})

/** A port with a client that has this many idle connections. */
async function pooled(count: number) {
  const it = await machine()
  const { held } = it.add(1)
  const answers = Array.from({ length: count }, () => it.ask('/v1/kv/1held'))
  await until('all have arrived', () => held.length === count)
  for (const exchange of held) exchange.respond(jsonResponse({ by: 1 }))
  await Promise.all(answers)
  return it
}

test('a drain lasts while a client uses up its pool of connections', async () => {
  const { api, ask } = await pooled(8)
  // Its drains count the same idle checks, so a stall cannot stretch the gaps between requests.
  const unused = await pooled(1)
  const stopped = api.drain({ quietMs: 500, maxMs: PATIENCE_MS }).then(() => api.stop())
  for (let left = 8; left > 0; left--) {
    await unused.api.drain({ quietMs: 100, maxMs: PATIENCE_MS })
    assert.is((await ask('/v1/kv/1a')).by, 1, `with ${left} connections left`)
  }
  await stopped
})

test('either limit ends the drain of a connection that stays unused', async () => {
  const NEVER = Number.POSITIVE_INFINITY
  for (const limit of [{ quietMs: 50 }, { maxMs: 50 }]) {
    const { api, ask } = await pooled(1)
    let isDrained = false
    void api.drain({ quietMs: NEVER, maxMs: NEVER, ...limit }).then(() => (isDrained = true))
    await until('the drain has ended', () => isDrained)
    assert.is((await ask('/v1/kv/1a')).by, 1)
  }
})

test('an unready replica serves as the last resort, and its clients return to the fast path', async () => {
  const other = await remote('other')
  const { ask, add } = await machine({ keys: [other] })
  const replica = Object.assign(add(1), { isReady: false })
  const seen = async () => [(await ask('/v1/kv/1a')).by, (await ask('/readyz')).status]
  assert.equal(await seen(), ['other', 200])
  other.state = 'unready'
  assert.equal(await seen(), [1, 503])
  assert.is((await ask('/healthz')).status, 200)
  replica.isReady = true
  for (let count = 0; count <= DETOURED_REQUESTS_MAX; count++) await ask('/v1/kv/1a')
  assert.ok((await ask('/v1/kv/1a')).isFast)
})

test('a replica whose readiness flaps closes no connection', async () => {
  const { ask, add } = await machine({ keys: [await remote('other')] })
  const replica = add(1)
  for (const isReady of [false, true, true, false, true]) {
    replica.isReady = isReady
    const { by, headers } = await ask('/v1/kv/1a')
    assert.equal([by, headers.connection], [isReady ? 1 : 'other', 'keep-alive'])
  }
})

test('a write is not sent to a target that has died, frozen or become unready', async () => {
  const nodes = await Promise.all(['a', 'b', 'c', 'd'].map(name => remote(name)))
  const { ask } = await machine({ shardmasters: nodes, times: { hedgeMs: 20 } })
  const write = async () => (await ask('/v1/config/move', 'POST')).by
  await until('the first target serves', async () => (await write()) === 'a')
  nodes[0].state = 'frozen'
  nodes[1].close()
  nodes[2].state = 'unready'
  assert.is(await write(), 'd')
  nodes[2].state = 'ready'
  await until('the better target is back', async () => (await write()) === 'c')
})

test('a read whose target dies goes to the next', async () => {
  const keys = [await remote('a', 'dying'), await remote('b')]
  const { ask } = await machine({ keys })
  assert.equal([(await ask('/v1/kv/a')).by, keys[0].requests], ['b', 1])
})

test('a forwarded watch ends when its target freezes', async () => {
  const keys = [await remote('a'), await remote('b')]
  const times = { freshMs: PATIENCE_MS, watchMs: 20, silenceMs: 500 }
  const { watch } = await machine({ keys, times })
  let stream = null
  await until('a watch is open', async () => {
    stream = await watch().catch(() => null)
    return stream !== null && keys.some(({ requests }) => requests > 0)
  })
  for (const node of keys) node.state = 'frozen'
  await until('the watch has ended', () => !stream.isOpen)
})

test("a node learns the client's address only from a signed header", async () => {
  const { ask, add } = await machine({ shardmasters: [await remote('a')] })
  add(1)
  const addressAt = async (path, value) =>
    (await ask(path, 'GET', { [FORWARDED_FOR]: value })).address
  const signed = auth.signAddress('192.0.2.1')
  assert.is(await addressAt('/v1/kv/1', signed), '192.0.2.1')
  assert.is(await addressAt('/v1/kv/1', signed.replace('192', '193')), '127.0.0.1')
  assert.is(await addressAt('/v1/config', signed), '127.0.0.1')
})

test("the port's own refusals name the cause, and have the CORS headers", async () => {
  const { ask, add } = await machine()
  add(1)
  for (const path of ['/metrics', '/v1/status', '/v1/kvx']) {
    const { status, detail } = await ask(path)
    assert.is(status, 404)
    assert.match(detail, 'own port: kv1 on 4201')
  }
  assert.match((await ask('/api/v1/config')).detail, 'an address without a path')
  assert.match((await ask('/v3/kv/range')).detail, 'the base port + 279')
  const { status, outcome, headers } = await ask('/v1/config/move', 'POST', { origin: ORIGIN })
  assert.equal(
    [status, outcome, headers['access-control-allow-origin']],
    [503, 'not_applied', ORIGIN],
  )
})

test('the port describes what it serves and forwards, also while no node runs', async () => {
  const { paths } = await (await machine()).ask('/openapi.json')
  const some = ['/v1/kv/{key}', '/v1/config', '/v1/tokens', '/readyz', '/metrics', '/v1/status']
  assert.equal(
    some.filter(path => path in paths),
    some.slice(0, 4),
  )
})

const relayed = ({ port }, path: string) => `/v1/relay/127.0.0.1:${port}${path}`

test("a relayed request reaches an unready node with the caller's token, and no certificate", async () => {
  const node = await remote('node', 'unready')
  const { ask } = await machine({ keys: [node], certificate: own })
  assert.is((await ask('/healthz')).headers['shardglass-relay'], 'offered')
  const path = '/echo/../%2F?a=/b'
  const { seen, headers } = await ask(relayed(node, path), 'GET', { authorization: 'mine' })
  assert.equal([...seen, headers['shardglass-relay']], [path, 'mine', false, 'passed'])
  assert.equal((await ask(relayed(node, '/echo'))).seen, ['/echo', null, false])
})

test('a replica counts a wrong path at the port for its token', async () => {
  const { ask, add } = await machine()
  const { clients } = add(1).traffic
  clients.tokens = { entryOf: () => ({ name: 'web' }) }
  await ask('/kv/a', 'PUT')
  await ask('/v1/status')
  assert.equal([...clients.failures], [['not-found', 1]])
})

test("the probe for rollouts is referred to the agent's port", async () => {
  const { status, detail } = await (await machine()).ask('/readyz/rollout')
  assert.is(status, 404)
  assert.match(detail, "agent's port: https://m1.invalid:4100/readyz/rollout")
})

test('the relay is described, and counts its results', async () => {
  const [node, dead] = [await remote('node'), await remote('dead')]
  const { api, ask } = await machine({ keys: [node, dead], shardmasters: [node] })
  dead.close()
  const { get } = (await ask('/openapi.json')).paths['/v1/relay/{node}/{target}']
  assert.match(get['x-codeSamples'][0].source, '/v1/relay/m1:4101/v1/status"')
  for (const path of [relayed(node, '/echo'), relayed(dead, '/echo'), '/v1/relay/']) await ask(path)
  await until('the relayed request ends', () => api.relayed.passed > 0)
  assert.equal(api.relayed, { passed: 1, refused: 1, failed: 1 })
})

test('only addresses that the cluster lists are relayed to', async () => {
  const [master, archive, dashboard, stranger] = [
    await remote('master'),
    await remote('archive'),
    await remote('dashboard'),
    await remote('stranger'),
  ]
  master.listed = Object.entries({ archive, dashboard }).map(([role, { port }]) => ({
    targets: [`127.0.0.1:${port}`],
    labels: { role, __scheme__: 'https', __metrics_path__: '/metrics' },
  }))
  const { ask } = await machine({ shardmasters: [master] })
  assert.is((await ask(relayed(archive, '/metrics'))).by, 'archive')
  for (const other of [dashboard, stranger, { port: `${archive.port}@127.0.0.1:${stranger.port}` }])
    assert.is((await ask(relayed(other, '/metrics'))).status, 403)
  assert.is((await ask(relayed(stranger, '/changes'))).status, 403)
  assert.is(dashboard.requests + stranger.requests, 0)
  assert.is((await ask(relayed(dashboard, '/changes'))).by, 'dashboard')
})

test("neither a peer's route nor a second hop is relayed", async () => {
  const node = await remote('node')
  const { ask } = await machine({ keys: [node] })
  for (const path of ['/peer/v1', relayed(node, '/metrics')])
    assert.is((await ask(relayed(node, path), 'POST')).status, 403)
  assert.is((await ask(relayed(node, '/metrics'), 'GET', { via: VIA })).status, 403)
  assert.equal([(await ask(relayed(node, ''))).status, node.requests], [400, 0])
})

test('a relayed write is sent once, and is said to have failed only if it was not sent', async () => {
  const node = await remote('node', 'dying')
  const { ask } = await machine({ keys: [node] })
  const write = () => ask(relayed(node, '/v1/drain'), 'POST')
  assert.equal([(await write()).isDefinite, node.requests], [false, 1])
  node.close()
  const { outcome, headers } = await write()
  assert.equal([outcome, headers['shardglass-relay']], ['not_applied', 'failed ECONNREFUSED'])
})

test('a Clerk with only a load balancer reaches a hidden node while the ports restart in turn', async () => {
  const node = await remote('node')
  const config = {
    num: 1,
    shards: [1],
    groups: { 1: [node.url] },
    partitioner: 'hash',
    cause: { op: 'init' },
    at: 0,
  }
  node.pages = {
    '/v1/config': response => response.end(JSON.stringify(config)),
    '/v1/kv/k': response => response.writeHead(204, { etag: '"7"' }).end(),
  }
  node.pages['/v1/kv?key=k'] = node.pages['/v1/kv/k']
  const targets = { keys: [node], shardmasters: [node] }
  const machines = [await machine(targets), await machine(targets), await machine(targets)]
  const balancer = await loadBalancer(machines.map(({ url }) => url))
  // The ports run in this process too. Only their TLS settings have a field for a certificate.
  const hidden = new HiddenAddresses(options => options.port === node.port && !('cert' in options))
  const access = { token: 't', ca: ca.cert, timeoutMs: PATIENCE_MS }
  const clerk = new Clerk({ shardmasters: [balancer.url], ...access })
  cleanUps.push(
    balancer.close,
    () => hidden.close(),
    () => clerk.close(),
  )
  await clerk.config()
  for (const [at, { port, stop }] of machines.entries()) {
    hidden.how = HIDINGS[at]
    const [during] = await Promise.all([clerk.put('k', 'v'), stop()])
    assert.equal([during, await clerk.put('k', 'v')], [{ version: 7 }, { version: 7 }])
    await machine({ ...targets, port })
  }
  const direct = new Connections({ perNode: 1, tls: { ca: ca.cert } })
  cleanUps.push(() => direct.close())
  hidden.how = 'ECONNREFUSED'
  assert.not(await direct.probe(node.url, PATIENCE_MS))
})

test('a port that is in use is reported, and opened once it is free', async () => {
  const holder = await remote('holder')
  const { ask, lines } = await machine({ port: holder.port })
  assert.match(lines[0], 'cannot open the API port')
  holder.close()
  await until('the port is open', () => lines[1] === 'serving the API')
  assert.is((await ask('/healthz')).status, 200)
})

test.run()
