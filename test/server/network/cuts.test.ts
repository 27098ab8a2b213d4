// Connections that are cut without being closed, as by a network that drops packets. Sent data then
// waits for TCP's ever rarer retransmissions.

import '../../support/steady-clock.ts'
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message } from '../../../server/base/contract.ts'
import { PEER_PING_MS, PEER_SUSPECT_BYTES } from '../../../server/base/limits.ts'
import { FailureMonitor } from '../../../server/network/failure-monitor.ts'
import { hasProc } from '../../support/cluster/process-cost.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { introduce, type PeerNode, startPeer, until } from '../../support/network/peer-node.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('transport over a network with cuts')
runInVirtualTime(test)

const CALM_DIAL_MS = new FailureMonitor().dialMs
const BALLOT = { round: 3, replica: 0, incarnation: 'aa' }
const open: { close(): unknown }[] = []

async function closeAll(): Promise<void> {
  for (const each of open.splice(0)) await each.close()
}

test.after.each(closeAll)

const beat = (decided: number): Message => ({
  type: 'heartbeat',
  ballot: BALLOT,
  decided,
  confirm: 0,
  sentAt: 0,
})

const newest = (node: PeerNode): number =>
  node.received.reduce((most, { message }) => {
    return message.type === 'heartbeat' ? Math.max(most, message.decided) : most
  }, 0)

/** The oldest that arrived of those after `decided`. */
function firstAfter(node: PeerNode, decided: number): number | undefined {
  return node.received.flatMap(({ message }) =>
    message.type === 'heartbeat' && message.decided > decided ? [message.decided] : [],
  )[0]
}

/** Two replicas, of which the first reaches the second through the proxy, and has done so. */
async function pair(): Promise<{ a: PeerNode; b: PeerNode; proxy: FaultyProxy }> {
  const [a, b] = [await startPeer({ replica: 0 }), await startPeer({ replica: 1 })]
  const proxy = await FaultyProxy.before(b.port)
  open.push(a, b, proxy)
  introduce(a, b)
  a.urls.set('1/1', proxy.url)
  a.transport.send([b.self], beat(1))
  await until(() => newest(b) === 1, 'the first message')
  return { a, b, proxy }
}

/** Says something every 20 ms until it holds; returns how long that took, in ms. */
async function sayUntil(a: PeerNode, b: PeerNode, isOver: () => boolean): Promise<number> {
  const startedAt = performance.now()
  let count = 1
  const timer = setInterval(() => a.transport.send([b.self], beat(++count)), 20)
  await until(isOver, 'what is waited for').finally(() => clearInterval(timer))
  return performance.now() - startedAt
}

/** As long as it takes until a connection of two others, cut now and spoken over, is replaced. */
async function anotherIsReplaced(): Promise<void> {
  const { a, b, proxy } = await pair()
  proxy.stall()
  await sayUntil(a, b, () => proxy.connections === 2)
}

test('a connection that carries nothing any more is replaced within half a second or so', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  const tookMs = await sayUntil(a, b, () => newest(b) > 1)
  assert.ok(tookMs < 1_500, `${tookMs} ms, which is as long as pings take`)
  assert.is(proxy.connections, 2)
  assert.is(a.transport.counters.failures.silent, 1)
})

test('a message sent while a connection is suspect arrives over the new one', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  let sent = 1
  let sentBefore = 0
  const timer = setInterval(() => {
    if (proxy.connections === 1) sentBefore = sent
    a.transport.send([b.self], beat(++sent))
  }, 20)
  await until(() => newest(b) > 1, 'the fresh one').finally(() => clearInterval(timer))
  const first = firstAfter(b, 1)
  assert.ok(first !== undefined && first <= sentBefore, `${first} of ${sentBefore} sent before`)
})

test('a ping does not carry a waiting message onto a connection that is still suspect', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  proxy.refusesDials = true
  let sent = 1
  const timer = setInterval(() => a.transport.send([b.self], beat(++sent)), 20)
  // Doubted before the first look, at which a ping may ride along; another is due at the third.
  await new Promise(resolve => setTimeout(resolve, 1.5 * PEER_PING_MS))
  const sentBefore = sent
  await new Promise(resolve => setTimeout(resolve, 2 * PEER_PING_MS))
  assert.is(a.transport.counters.failures.silent, 0, 'it is not given up yet')
  proxy.refusesDials = false
  await until(() => newest(b) > 1, 'the fresh one').finally(() => clearInterval(timer))
  const first = firstAfter(b, 1)
  assert.ok(first !== undefined && first <= sentBefore, `${first} of ${sentBefore} sent before`)
})

test('a request forwarded over a cut connection is known to be lost at once', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  const get = { type: 'get', key: 'k', consistency: 'linearizable' } as const
  const asked = a.transport.call(b.self, get, 60_000)
  await sayUntil(a, b, () => newest(b) > 1)
  assert.equal(await asked, { type: 'unreachable', isDefinite: false })
})

test('a connection whose peer is merely quiet is pinged, and kept', async () => {
  const { a, b, proxy } = await pair()
  await sayUntil(a, b, () => (b.transport.counters.sent.pong ?? 0) >= 3)
  assert.is(proxy.connections, 1)
})

test('a replica that hears a peer on another connection checks its own connection to it', async () => {
  const { a, b, proxy } = await pair()
  b.transport.send([a.self], beat(1))
  await until(() => newest(a) === 1 && b.transport.peers()[0]?.isConnected === true, 'the way back')
  proxy.stall()
  a.transport.send([b.self], beat(2))
  await anotherIsReplaced()
  assert.is(proxy.connections, 1, 'nothing is said, nothing is missed')
  b.transport.send([a.self], beat(3))
  await until(() => proxy.connections === 2, 'a fresh connection')
})

test('a connection that carries only responses to earlier pings is replaced too', async () => {
  const { a, b, proxy } = await pair()
  b.urls.delete('1/0')
  proxy.stall('requests')
  const pings = a.transport.counters.sent.ping ?? 0
  const tookMs = await sayUntil(a, b, () => {
    if ((a.transport.counters.sent.ping ?? 0) > pings) b.transport.send([a.self], beat(1))
    return newest(b) > 1
  })
  assert.ok(tookMs < 1_500, `${tookMs} ms`)
  assert.ok(newest(a) > 0, 'the other is heard on it')
  assert.is(proxy.connections, 2)
})

test('a round trip that spanned an outage does not lengthen the next timeout', async () => {
  const { a, b, proxy } = await pair()
  const roundTrip = (): number => a.transport.peers()[0]?.roundTripMicros ?? 0
  await sayUntil(a, b, () => roundTrip() > 0)
  proxy.stall()
  const pings = a.transport.counters.sent.ping ?? 0
  a.transport.send([b.self], beat(1))
  await until(() => (a.transport.counters.sent.ping ?? 0) > pings, 'a ping')
  await new Promise(resolve => setTimeout(resolve, PEER_PING_MS))
  proxy.heal()
  await until(() => roundTrip() > PEER_PING_MS * 900, 'its answer')
  proxy.stall()
  const tookMs = await sayUntil(a, b, () => proxy.connections === 2)
  assert.ok(
    tookMs < 1_000,
    `${tookMs} ms, where ${roundTrip() / 500} would be two such round trips`,
  )
})

test('while the outgoing connection is suspect, a live incoming one is used', async () => {
  const { a, b, proxy } = await pair()
  const way = await FaultyProxy.before(a.port)
  open.push(way)
  b.urls.set('1/0', way.url)
  b.transport.send([a.self], beat(1))
  await until(() => newest(a) === 1 && b.transport.peers()[0]?.isConnected === true, 'the way back')
  way.stall()
  way.refusesDials = true
  await sayUntil(b, a, () => b.transport.counters.dials === 2)
  const tookMs = await sayUntil(b, a, () => {
    a.transport.send([b.self], beat(1))
    return newest(a) > 1
  })
  assert.ok(tookMs < 500, `${tookMs} ms`)
  assert.is(b.transport.counters.failures.silent, 0, 'its own is not given up yet')
  assert.is(proxy.connections, 1)
})

test('an incoming connection that is silent too is not used instead', async () => {
  const { a, b, proxy } = await pair()
  const way = await FaultyProxy.before(a.port)
  open.push(way)
  b.urls.set('1/0', way.url)
  b.transport.send([a.self], beat(1))
  await until(() => newest(a) === 1 && b.transport.peers()[0]?.isConnected === true, 'the way back')
  proxy.stall()
  way.stall()
  let sent = 1
  let sentBefore = 0
  const timer = setInterval(() => {
    if (way.connections === 1) sentBefore = sent
    b.transport.send([a.self], beat(++sent))
  }, 20)
  await until(() => newest(a) > 1, 'the fresh one').finally(() => clearInterval(timer))
  const first = firstAfter(a, 1)
  assert.ok(first !== undefined && first <= sentBefore, `${first} of ${sentBefore} sent before`)
})

test('a high-latency connection is given two round trips', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  proxy.delayMs = () => 250
  await sayUntil(a, b, () => (a.transport.peers()[0]?.roundTripMicros ?? 0) > 400_000)
  const pings = a.transport.counters.sent.ping ?? 0
  const arePongs = (more: number) => () => (a.transport.counters.received.pong ?? 0) >= pings + more
  // A ping from before the first round trip may have a fresh connection dialled beside it.
  await sayUntil(a, b, arePongs(0))
  const { connections } = proxy
  await sayUntil(a, b, arePongs(4))
  assert.is(proxy.connections, connections)
})

test('a dial that was connected and is not answered is not waited for', async () => {
  const [a, b] = [await startPeer({ replica: 0 }), await startPeer({ replica: 1 })]
  const proxy = await FaultyProxy.before(b.port)
  open.push(a, b, proxy)
  introduce(a, b)
  a.urls.set('1/1', proxy.url)
  proxy.blocksDial = () => true
  a.transport.send([b.self], beat(1))
  await until(() => proxy.connections === 1, 'the dial')
  proxy.blocksDial = () => false
  const startedAt = performance.now()
  await until(() => newest(b) === 1, 'the message')
  const tookMs = performance.now() - startedAt
  assert.ok(tookMs < CALM_DIAL_MS / 2, `${tookMs} ms`)
})

test('dials do not keep the accept queue of a busy peer full', async () => {
  const [a, b] = [await startPeer({ replica: 0 }), await startPeer({ replica: 1 })]
  const proxy = await FaultyProxy.before(b.port)
  // Others have connected before, and each connection takes one slow turn of the event loop.
  const turnMs = CALM_DIAL_MS / 4
  let lastAt = performance.now() + 6 * turnMs
  proxy.acceptMs = () => {
    lastAt = Math.max(lastAt, performance.now()) + turnMs
    return lastAt - performance.now()
  }
  open.push(a, b, proxy)
  introduce(a, b)
  a.urls.set('1/1', proxy.url)
  const { failures } = a.transport.counters
  await sayUntil(a, b, () => newest(b) > 0 || failures.timeout > 3)
  assert.ok(newest(b) > 0, `after ${proxy.connections} dials`)
})

test('a large amount of data in flight is given the time that it needs', async () => {
  const { a, b, proxy } = await pair()
  proxy.stall()
  const value = Buffer.alloc(PEER_SUSPECT_BYTES + 1)
  a.transport.send([b.self], { ...beat(1), type: 'accept', slot: 1, value } as Message)
  let isReplaced = false
  void anotherIsReplaced().then(() => {
    isReplaced = true
  })
  await sayUntil(a, b, () => isReplaced)
  assert.is(proxy.connections, 1)
})

/** A process that listens and accepts nobody, until it is woken up: its kernel drops connects. */
async function startSleeper(): Promise<{ child: ChildProcess; port: number }> {
  const source =
    "const s = require('net').createServer(c => c.destroy());" +
    "s.listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => console.log(s.address().port))"
  const child = spawn(process.execPath, ['-e', source], { stdio: ['ignore', 'pipe', 'inherit'] })
  open.push({ close: () => void child.kill('SIGKILL') })
  let text = ''
  child.stdout?.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk
  })
  await until(() => text.includes('\n'), 'a port')
  child.kill('SIGSTOP')
  const port = Number(text)
  for (let count = 0; count < 4; count++) {
    const socket = connect(port, '127.0.0.1')
    socket.on('error', () => socket.destroy())
    open.push({ close: () => void socket.destroy() })
  }
  return { child, port }
}

/** Connects to a port of this machine whose first packet was not answered yet (SYN_SENT). */
function unanswered(port: number): number {
  const remote = `:${port.toString(16).toUpperCase().padStart(4, '0')}`
  return readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map(line => line.trim().split(/\s+/))
    .filter(([, , peer = '', state]) => peer.endsWith(remote) && state === '02').length
}

test.run()

// Not in virtual time: it waits for another process.
const kernel = suite('transport to a full accept queue')
kernel.after.each(closeAll)

kernel('a dial whose first packet was lost does not wait for TCP to send another', async () => {
  if (!hasProc('a lost first packet')) return
  const { child, port } = await startSleeper()
  const a = await startPeer({ replica: 0 })
  open.push(a)
  a.urls.set('1/1', `http://127.0.0.1:${port}`)
  await until(() => unanswered(port) > 0, 'no room for another')
  const others = unanswered(port)
  a.transport.send([{ gid: 1, replica: 1 }], beat(1))
  const { failures } = a.transport.counters
  await until(() => failures.timeout > 0 || unanswered(port) >= others + 2, 'a second attempt')
  assert.is(failures.refused, 0, 'nobody is there')
  assert.is(failures.timeout, 0, 'the first attempt is still under way')
  child.kill('SIGCONT')
  await until(() => failures.refused > 0, 'it ends what it accepts')
})

kernel.run()
