// Which way a request takes to its node, and when it may take a second one.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { connectionDefaults, withOwnDefaults } from '../../../server/client/connection/defaults.ts'
import { AS_PEER } from '../../../server/client/keyspaces/link.ts'
import { RELAY_HEADER } from '../../../server/client/relay/protocol.ts'
import { Relays } from '../../../server/client/relay/relays.ts'
import { ROUTED_ACCESS } from '../../../server/client/routing/routed-access.ts'
import { until } from '../../support/until.ts'

const test = suite('relays')
const NODE = 'https://node:4201'
const OFFER = { [RELAY_HEADER]: 'offered' }

const answer = (status: number, mark?: string) => ({
  type: 'answer',
  status,
  headers: { [RELAY_HEADER]: mark },
  body: Buffer.alloc(0),
})
const failed = (isDefinite: boolean) => ({
  type: 'failed',
  isDefinite,
  reason: 'unreachable',
  cause: new Error('no'),
})
const [OK, REFUSED, RESET] = [answer(200, 'passed'), failed(true), failed(false)]

/** `answers` is by host: the entries `a` and `b`, and `node`. The result lists the hosts that were asked. */
function client() {
  const relays = new Relays(['https://a', 'https://b'])
  relays.onResponse('https://a', OFFER)
  return async (answers: object, isRead = false) => {
    const hosts = []
    const send = async (base: string) => {
      hosts.push(new URL(base).hostname)
      return answers[hosts.at(-1)] ?? REFUSED
    }
    const probe = async () => answers.node === OK
    const result = await relays.deliver(NODE, { isRead, send, probe, closeIdle: () => {} })
    return { ...result, hosts: hosts.join() }
  }
}

test('only an address that the client was given may offer to relay', () => {
  const relays = new Relays(['https://a'])
  relays.onResponse('https://a', {})
  relays.onResponse('https://other', OFFER)
  assert.not(relays.covers(NODE))
  relays.onResponse('https://a', OFFER)
  assert.equal(
    [NODE, 'https://a', 'http://node:1'].filter(url => relays.covers(url)),
    [NODE],
  )
})

test('requests begin on the relay, go directly while that works, and then return', async () => {
  const send = client()
  assert.is((await send({ a: OK, node: OK })).hosts, 'a')
  await until('the direct way', async () => (await send({ a: OK, node: OK })).hosts === 'node')
  assert.is((await send({ a: OK })).hosts, 'node,a')
  assert.is((await send({ a: OK })).hosts, 'a')
})

test('a write that may have arrived takes no second way, and a read does', async () => {
  for (const a of [RESET, answer(502), answer(504)]) {
    const { hosts, isDefinite } = await client()({ a, b: OK, node: OK })
    assert.equal([hosts, isDefinite], ['a', false])
    assert.is((await client()({ a, b: OK }, true)).hosts, 'a,b')
  }
  const send = client()
  await send({ node: OK })
  assert.is((await send({ a: OK, node: RESET })).hosts, 'node')
  assert.is((await client()({ node: RESET })).isDefinite, false)
})

test('an entry that is down or too old is passed over, and the node is the last resort', async () => {
  for (const a of [REFUSED, answer(404)]) assert.is((await client()({ a, b: OK })).hosts, 'a,b')
  for (const a of [REFUSED, answer(403, 'refused'), answer(503, 'failed ECONNREFUSED')])
    assert.is((await client()({ a, node: OK })).status, 200)
})

test("a failure says whose fault it is, and a node's own errors pass", async () => {
  const through = (a: object) => client()({ a, b: a })
  assert.is((await through(answer(404))).cause.fault, 'entry')
  assert.is((await through(answer(503, 'failed ECONNREFUSED'))).cause.fault, 'node')
  assert.is((await through(answer(503, 'failed ETIMEDOUT'))).reason, 'timeout')
  assert.is((await through(answer(503, 'failed CERT_HAS_EXPIRED'))).cause.name, 'TlsError')
  for (const status of [404, 503])
    assert.is((await through(answer(status, 'passed'))).status, status)
})

test('a read gets past a frozen machine behind the only address; a write is sent once', async () => {
  const seen = []
  const balancer = createServer(({ url }, response) => {
    if (seen.includes(url)) response.writeHead(200, { [RELAY_HEADER]: 'passed' }).end()
    seen.push(url)
  })
  await once(balancer.listen(0, '127.0.0.1'), 'listening')
  const entry = `http://127.0.0.1:${balancer.address().port}`
  const [own, relayed, write] = await withOwnDefaults(() => {
    connectionDefaults().relays = new Relays([entry])
    connectionDefaults().relays.onResponse(entry, OFFER)
    // The balancer serves no TLS, so the direct way fails.
    const node = entry.replace('http:', 'https:')
    return Promise.all([
      callNode(entry, { path: '/read', timeoutMs: 10_000 }),
      callNode(node, { path: '/read', timeoutMs: 10_000 }),
      callNode(node, { method: 'POST', path: '/write', timeoutMs: 2_000 }),
    ])
  })
  balancer.close()
  assert.equal([own.status, relayed.status, write.reason], [200, 200, 'timeout'])
  assert.match(write.cause.message, `through ${entry}`)
})

test('a peer takes no relay, since its certificate would not arrive', async () => {
  const entry = createServer((_, response) => response.writeHead(200, OFFER).end())
  const node = createServer((_, response) => response.writeHead(204).end())
  await Promise.all([entry, node].map(server => once(server.listen(0, '127.0.0.1'), 'listening')))
  const [entryUrl, nodeUrl] = [entry, node].map(one => `http://127.0.0.1:${one.address().port}`)
  const statusFor = async (options: object) => {
    const clerk = new Clerk({ ...options, endpoints: [entryUrl], token: 'token' })
    const { connections } = clerk[ROUTED_ACCESS]()
    const read = base =>
      connections.exchange(base, { method: 'GET', path: '/', headers: {} }, { timeoutMs: 10_000 })
    await read(entryUrl)
    const { status } = await read(nodeUrl)
    await clerk.close()
    return status
  }
  const statuses = [await statusFor({}), await statusFor(AS_PEER)]
  for (const server of [entry, node]) server.close()
  assert.equal(statuses, [200, 204])
})

test.run()
