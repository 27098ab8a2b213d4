// Three transports. Nothing passes between the first and the second, and the third reaches both.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Connections } from '../../../server/client/connection/connections.ts'
import { RELAY_PATH, RELAY_TO } from '../../../server/network/dial.ts'
import { peerHeaders } from '../../../server/network/identity.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { startPeer, until } from '../../support/network/peer-node.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('relayed channels')
runInVirtualTime(test)
const CUT = { from: 'kv1-0', to: 'kv1-1' }
const GET = { type: 'get', key: 'k', consistency: 'linearizable' }
const REPLY = { type: 'notLeader', leader: 2 }
const BALLOT = { round: 1, replica: 0, incarnation: 'aa' }
const open = []

test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))

function accept(bytes = 1) {
  const value = Buffer.alloc(bytes)
  return { type: 'accept', ballot: BALLOT, slot: 1, decided: 0, confirm: 0, sentAt: 0, value }
}

async function triangle(...options) {
  const links = new FaultyProxy()
  const [nodes, urls] = [[], []]
  for (const replica of [0, 1, 2]) {
    const node = await startPeer({ replica, groups: () => [urls], ...options[replica] })
    nodes.push(node)
    urls.push(await links.open({ name: `kv1-${replica}`, port: node.port }))
  }
  for (const node of nodes) for (const [id, url] of urls.entries()) node.urls.set(`1/${id}`, url)
  open.push(links, ...nodes)
  const [first, second, relay] = nodes
  /** Resends as the core does. */
  const sendUntil = async (what, condition, message = accept()) => {
    const timer = setInterval(() => first.transport.send([second.self], message), 50)
    await until(condition, what).finally(() => clearInterval(timer))
  }
  return { links, urls, first, second, relay, sendUntil }
}

for (const bytes of [1, 512 * 1024]) {
  test(`messages of ${bytes} bytes arrive from their true sender within 1.5 s of a cut`, async () => {
    const { links, first, second, relay, sendUntil } = await triangle()
    await sendUntil('a direct message', () => second.received.length > 0)
    assert.is(relay.transport.counters.relayedBytes, 0)
    links.cut(CUT)
    const cutAt = performance.now()
    await sendUntil('a relayed message', () => second.received.length > 2, accept(bytes))
    assert.ok(performance.now() - cutAt < 1_500)
    assert.equal(second.received.at(-1).from, first.self)
    assert.equal([relay.received, first.transport.counters.relayedPeers], [[], 1])
    assert.ok(relay.transport.counters.relayedBytes > bytes)
  })
}

test('a relayed call gets its reply although the channel has become direct meanwhile', async () => {
  const { links, first, second, relay, sendUntil } = await triangle()
  links.cut(CUT)
  await sendUntil('a relayed message', () => second.received.length > 0)
  const replies = []
  second.onCall = (_, done) => replies.push(done)
  const call = first.transport.call(second.self, GET, 10_000)
  links.heal()
  await until(() => first.transport.counters.relayedPeers === 0, 'the direct path')
  const [{ length }, { relayedBytes }] = [second.received, relay.transport.counters]
  await sendUntil('direct messages', () => second.received.length > length + 2, accept(1_000))
  assert.ok(relay.transport.counters.relayedBytes < relayedBytes + 1_000)
  replies[0](REPLY)
  assert.equal(await call, REPLY)
})

test('a call that a dying relay has carried is unknown, and a later one had no effect', async () => {
  const { links, first, second, relay, sendUntil } = await triangle()
  links.cut(CUT)
  await sendUntil('a relayed message', () => second.received.length > 0)
  second.onCall = () => relay.kill()
  for (const isDefinite of [false, true]) {
    const reply = await first.transport.call(second.self, GET, 500)
    assert.equal(reply, { type: 'unreachable', isDefinite })
  }
  assert.is(second.requests.length, 1)
})

test('a rolled-back directory is rejected through a relay, and learns of it', async () => {
  const counts = recalled => ({ count: 3, recall: () => recalled, remember() {} })
  const told = []
  const { links, second, sendUntil } = await triangle(
    { startCounts: counts(null), onRolledBack: () => told.push('dialler') },
    { startCounts: counts({ incarnation: 'aa', start: 'ff', count: 5 }) },
    { onRolledBack: () => told.push('relay') },
  )
  links.cut(CUT)
  await sendUntil('the rejection', () => told.length > 0)
  assert.equal([told, second.received], [['dialler'], []])
})

test('a duplicate process is rejected through a relay', async () => {
  const told = []
  const { links, second, sendUntil } = await triangle({ onDuplicate: peer => told.push(peer) })
  const original = await startPeer({ replica: 0, start: 'ff' })
  open.push(original)
  original.urls.set('1/1', second.url)
  original.transport.send([second.self], accept())
  await until(() => second.received.length === 1, 'the original')
  links.cut(CUT)
  await sendUntil('the rejection', () => told.length > 0)
  assert.equal([told, second.received.length], [[null], 1])
})

test('a relay serves only peers, and connects only to nodes of its cluster', async () => {
  const { urls, first, relay } = await triangle()
  const outsider = await startPeer({ replica: 7 })
  const connections = new Connections({ perNode: 1 })
  open.push(outsider, connections)
  const probe = async (url, token) => {
    const own = {
      self: first.self,
      start: 'aa',
      cluster: 'test',
      count: 0,
      peerTokens: () => [token],
    }
    const headers = { ...peerHeaders(own, null), [RELAY_TO]: url }
    const request = { method: 'POST', path: RELAY_PATH, headers }
    return (await connections.exchange(relay.url, request, { timeoutMs: 2_000 })).status
  }
  assert.is(await probe(urls[1], 'secret'), 200)
  assert.is.not(await probe(urls[1], 'wrong'), 200)
  for (const url of [outsider.url, '', '%']) assert.is(await probe(url, 'secret'), 404)
})

test.run()
