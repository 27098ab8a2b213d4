// Slowness makes no work: whoever dials, polls or retries a slow node gives it few handshakes.

import '../../support/steady-clock.ts'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { setTlsConnector } from '../../../server/client/connection/connect.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { HANDSHAKES_MAX } from '../../../server/client/connection/dial-budget.ts'
import { Failover } from '../../../server/client/watch/failover.ts'
import { startHttpServer } from '../../../server/http/server.ts'
import { Transport } from '../../../server/network/transport.ts'
import { probeAgent } from '../../../server/runtime/discovery/agent-probe.ts'
import { fetchMembers } from '../../../server/runtime/discovery/fetch-members.ts'
import { startIntroductions } from '../../../server/runtime/discovery/introductions.ts'
import { shardkvCalls } from '../../../server/shardkv/wire/calls.ts'
import { archiveSender } from '../../../server/telemetry/traces/archive-sender.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { KvNode, TOKENS } from '../../support/http/kv-node.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { useVirtualTime } from '../../support/steady-clock.ts'

const test = suite('slow nodes behind TLS')
const folder = mkdtempSync(join(tmpdir(), 'slow-tls-'))
const ca = createCa()
const files = tlsFiles(folder, loopbackCertificate(ca), ca.cert)
const tls = await TlsContext.open(files.options, { isPeer: true, host: '127.0.0.1' })
const caller = { cluster: 'test', peerTokenFile: join(folder, 'peer.token') }
writeFileSync(caller.peerTokenFile, TOKENS.peer, { mode: 0o600 })
const ACCESS = { token: TOKENS.admin, ca: ca.cert, timeoutMs: 20_000 }
const HEALTH = { method: 'GET', path: '/healthz', headers: {} }
const GET = { type: 'get', key: 'k', consistency: 'stale' }
const BEAT = {
  type: 'heartbeat',
  ballot: { round: 1, replica: 0, incarnation: 'aa' },
  ...{ decided: 0, confirm: 0, sentAt: 0 },
}
const open = []

setTlsConnector(tls)
const endVirtualTime = useVirtualTime()
test.after.each(async () => {
  for (const one of open.splice(0).reverse()) await one.close({ graceMs: 1 })
})
test.after(() => {
  endVirtualTime()
  rmSync(folder, { recursive: true })
})

function keep(closable) {
  open.push(closable)
  return closable
}

function transportOf(replica, urls, mode = 'channel') {
  return keep(
    new Transport({
      self: { gid: 1, replica, incarnation: 'aa' },
      ...{ cluster: 'test', peerTokens: () => [TOKENS.peer], mode, calls: shardkvCalls },
      resolve: address => urls[address.replica] ?? null,
      groups: () => [urls],
      onMessage: () => undefined,
      onCall: (_, done) => done({ type: 'overloaded' }),
    }),
  )
}

/** A group of three nodes. `paths` are the requests that have reached one. */
async function group() {
  const [urls, proxies, transports, paths] = [[], [], [], []]
  for (const replica of [0, 1, 2]) {
    const { app } = new KvNode()
    const transport = transportOf(replica, urls)
    const listener = (incoming, outgoing) => {
      paths.push(incoming.url)
      if (incoming.url === '/events') outgoing.write('data: 1\n\n')
      else app.listener(incoming, outgoing)
    }
    const server = await startHttpServer({
      ...{ app: { ...app, listener, router: null }, tls, host: '127.0.0.1', port: 0 },
      onUpgrade: (...args) => transport.handleUpgrade(...args),
      onPeerPost: (...args) => transport.handlePost(...args),
    })
    proxies.push(keep(await FaultyProxy.before(keep(server).port, { scheme: 'https' })))
    urls.push(proxies[replica].url)
    transports.push(transport)
  }
  const connections = () => proxies.reduce((sum, proxy) => sum + proxy.connections, 0)
  return { urls, proxies, transports, paths, connections }
}

/** Repeats a poll, with a pause, until it succeeds. */
async function polled(isAnswered, pauseMs = 500) {
  for (let count = 0; count < 8; count++) {
    if (await isAnswered()) return
    await sleep(pauseMs)
  }
  assert.unreachable('no poll was answered')
}

const hasSeen = (paths, part) => paths.some(path => path.includes(part))

/** Who connects → the most connections that it may open, and its work, which must succeed. */
const CALLERS = {
  'a get': [3, ({ urls }) => keep(new Clerk({ endpoints: urls, ...ACCESS })).get('k')],
  'a get at one node': [
    1,
    ({ urls }) => keep(new Clerk({ endpoints: [urls[0]], ...ACCESS })).get('k'),
  ],
  'a put with a CA that may rotate': [
    3,
    ({ urls }) => keep(new Clerk({ endpoints: urls, ...ACCESS, ca: () => ca.cert })).put('k', 'v'),
  ],
  'a call to the shardmasters': [
    3,
    async ({ urls }) => {
      const client = keep(new ShardmasterClient({ shardmasters: urls, ...ACCESS }))
      // These nodes are no shardmasters.
      assert.is((await client.query().catch(error => error)).status, 404)
    },
  ],
  'a watch': [
    3,
    async ({ urls }) => {
      const failover = new Failover(
        keep(new Connections({ perNode: 1 })),
        AbortSignal.timeout(20_000),
      )
      while (failover.eventCount === 0) {
        assert.not(failover.isOver)
        const base = failover.choose(urls)
        const events = failover.events(base, { ...HEALTH, path: '/events' })
        await events.next().catch(() => failover.backOff(base))
      }
    },
  ],
  'a probe of a client': [
    1,
    ({ urls }) => {
      const connections = keep(new Connections({ perNode: 1 }))
      return polled(() => connections.probe(urls[0]))
    },
  ],
  'a status poll or a scrape every 30 s': [
    1,
    ({ urls }) =>
      polled(async () => (await callNode(urls[0], { ...HEALTH, timeoutMs: 2_000 })).status, 30_000),
  ],
  'a poll for addresses': [
    3,
    ({ urls, paths }) =>
      polled(() => fetchMembers(urls, caller).then(() => hasSeen(paths, 'members'))),
  ],
  'a probe of an agent': [
    1,
    ({ urls, paths }) =>
      polled(() => probeAgent(urls[0], caller).then(() => hasSeen(paths, 'agent'))),
  ],
  'an introduction to an agent': [
    1,
    ({ urls, paths }) => {
      keep({ close: startIntroductions({ ...caller, advertise: urls[1] }, () => [urls[0]]).stop })
      return polled(() => hasSeen(paths, 'agent'), 2_000)
    },
  ],
  'a batch of spans': [
    1,
    async ({ urls, proxies, paths }) => {
      proxies[0].acceptMs = () => 4_000
      const receiver = { url: urls[0], peerTokens: () => [TOKENS.peer] }
      const send = archiveSender(receiver, { version: '1' })([])
      await polled(() => send().then(() => hasSeen(paths, 'traces')))
    },
  ],
  'a call by POST': [
    1,
    ({ urls }) => {
      const transport = transportOf(7, urls, 'post')
      return polled(
        async () => (await transport.call({ url: urls[0] }, GET, 1_000)).type === 'overloaded',
      )
    },
  ],
  // The channel, a probe of the peer, and one of each relay, which then probes the peer.
  'a channel and its search for a relay': [
    6,
    ({ urls }) => {
      const transport = transportOf(7, urls)
      return polled(
        async () => (await transport.call({ url: urls[0] }, GET, 1_000)).type === 'overloaded',
      )
    },
  ],
}

for (const [name, [connectionsMax, work]] of Object.entries(CALLERS)) {
  test(`${name} gets through although each handshake begins 2.6 s late`, async () => {
    const nodes = await group()
    for (const proxy of nodes.proxies) proxy.acceptMs = () => 2_600
    await work(nodes)
    assert.ok(nodes.connections() <= connectionsMax, `${nodes.connections()} connections`)
  })
}

test('a Clerk whose only address has a stuck handshake dials a second time', async () => {
  const { urls, proxies, connections } = await group()
  proxies[0].acceptMs = () => (connections() <= 1 ? 60_000 : 0)
  await keep(new Clerk({ endpoints: [urls[0]], ...ACCESS, timeoutMs: 5_000 })).get('k')
  assert.is(connections(), 2)
})

test('a request that times out while it waits for a handshake is never sent', async () => {
  const { urls, proxies, paths } = await group()
  const connections = keep(new Connections({ perNode: 1 }))
  proxies[0].acceptMs = () => 1_000
  const answer = await connections.exchange(
    urls[0],
    { ...HEALTH, path: '/late' },
    { timeoutMs: 500 },
  )
  assert.equal([answer.reason, answer.isDefinite], ['timeout', true])
  await polled(() => paths.length > 0)
  assert.equal(paths, ['/healthz'])
})

test('a handshake that ends after its request has got another connection is not wasted', async () => {
  const { urls, proxies, paths, connections: count } = await group()
  const connections = keep(new Connections({ perNode: 2 }))
  const exchange = () => connections.exchange(urls[0], HEALTH, { timeoutMs: 30_000 })
  proxies[0].acceptMs = () => (count() <= 1 ? 0 : 1_000)
  await Promise.all([exchange(), exchange()])
  await polled(() => paths.length === 3)
  await sleep(500)
  proxies[0].delayMs = () => 100
  await Promise.all([exchange(), exchange()])
  assert.is(count(), 2)
})

test('a late response keeps its connection, and a missing one does not block the pool', async () => {
  const { urls, proxies, connections: count } = await group()
  const connections = keep(new Connections({ perNode: 1 }))
  const poll = async delayMs => {
    proxies[0].delayMs = () => delayMs
    const { type } = await connections.exchange(urls[0], HEALTH, { timeoutMs: 500 })
    await sleep(1_000)
    return [type, count()]
  }
  assert.equal(await poll(0), ['answer', 1])
  assert.equal(await poll(400), ['failed', 1])
  assert.equal(await poll(0), ['answer', 1])
  assert.equal(await poll(1e6), ['failed', 1])
  assert.equal(await poll(0), ['answer', 2])
})

test('requests get as many connections as the pool allows, and fail once the node is gone', async () => {
  const { urls, proxies, connections: count } = await group()
  const connections = keep(new Connections({ perNode: 6 }))
  const burst = async () => {
    const exchange = () => connections.exchange(urls[0], HEALTH, { timeoutMs: 30_000 })
    const answers = await Promise.all(Array.from({ length: 100 }, exchange))
    return [...new Set(answers.map(({ status, reason }) => status ?? reason))]
  }
  proxies[0].delayMs = () => 50
  assert.equal([await burst(), count()], [[200], 6])
  proxies[0].close()
  await sleep(100)
  assert.equal(await burst(), ['unreachable'])
})

test('the new Clerks of a process take turns at a node, and stay while it makes progress', async () => {
  const { urls, proxies, connections } = await group()
  proxies[0].acceptMs = () => 300
  const clerks = Array.from({ length: 4 * HANDSHAKES_MAX }, () =>
    keep(new Clerk({ endpoints: urls, ...ACCESS })),
  )
  const gets = Promise.all(clerks.map(clerk => clerk.get('k')))
  await sleep(200)
  const begun = connections()
  await gets
  assert.is(begun, HANDSHAKES_MAX)
  assert.is(connections(), proxies[0].connections)
  assert.ok(connections() <= 2 * HANDSHAKES_MAX, `${connections()} connections`)
})

test('a connection is handed to no Clerk that trusts another CA, and outlives its first Clerk', async () => {
  const { urls, proxies } = await group()
  proxies[0].acceptMs = () => 300
  const clerkWith = more => keep(new Clerk({ endpoints: [urls[0]], ...ACCESS, ...more }))
  const get = clerk =>
    clerk.get('k').then(
      () => 'served',
      error => /certificate/.exec(error.message)?.[0] ?? error.message,
    )
  const stranger = { ca: createCa().cert, timeoutMs: 5_000 }
  const clerks = Array.from({ length: 8 * HANDSHAKES_MAX }, (_, index) =>
    clerkWith(index % 4 === 3 ? stranger : {}),
  )
  assert.equal(
    await Promise.all(clerks.map(clerk => get(clerk).finally(() => clerk.close()))),
    clerks.map((_, index) => (index % 4 === 3 ? 'certificate' : 'served')),
  )
})

test('replicas that stall for 0.8 s in every 2 s rarely dial each other', async () => {
  const { proxies, transports, connections } = await group()
  const others = replica => [1, 2].map(step => ({ gid: 1, replica: (replica + step) % 3 }))
  const beat = () => transports.map((transport, replica) => transport.send(others(replica), BEAT))
  const timer = setInterval(beat, 100)
  keep({ close: () => clearInterval(timer) })
  await sleep(1_000)
  const atRest = connections()
  for (const [index, proxy] of proxies.entries())
    proxy.delayMs = () => 800 - ((performance.now() + index * 667) % 2_000)
  await sleep(30_000)
  // Two a second for nine replicas.
  assert.ok(connections() - atRest <= 20, `${connections() - atRest} connections`)
})

test('the search for a relay to a dead peer keeps its connections to the living', async () => {
  const { proxies, transports } = await group()
  proxies[1].close()
  const timer = setInterval(() => transports[0].send([{ gid: 1, replica: 1 }], BEAT), 100)
  keep({ close: () => clearInterval(timer) })
  await sleep(45_000)
  assert.equal([proxies[2].connections, transports[0].counters.relayedPeers], [1, 0])
})

test('a kept connection does not vouch for a peer that cannot be dialled', async () => {
  const { urls, proxies, transports } = await group()
  // Only the first node knows the peer by a path that will refuse new connections.
  const own = keep(await FaultyProxy.before(Number(new URL(urls[1]).port), { scheme: 'https' }))
  const { relay } = transports[0].channels
  assert.ok(await relay.probe(own.url, null))
  own.stopListening()
  assert.ok(await relay.probe(own.url, null))
  await transports[0].call({ url: own.url }, GET, 1_000)
  // The search that follows the failed dial has probes of its own.
  await sleep(2_000)
  assert.not(await relay.probe(own.url, null))
  assert.equal([await relay.probe(urls[1], urls[2]), proxies[2].connections], [true, 1])
  assert.not(await relay.probe(own.url, urls[2]), 'it is no member')
})

test.run()
