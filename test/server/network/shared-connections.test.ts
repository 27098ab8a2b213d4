// Hosts with several replicas, each behind a real port. Replica `id` of every group is on host `id`.

import '../../support/steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { HEARTBEAT_MS, PEER_QUEUE_BYTES_MAX } from '../../../server/base/limits.ts'
import { LANE } from '../../../server/network/dial.ts'
import { encodeControl, REQUEST, SHARED_PONG } from '../../../server/network/shared/control.ts'
import { PeerNetwork } from '../../../server/network/transport.ts'
import { monotonicMicros } from '../../../server/process/clock.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { type PeerNode, startPeer, until } from '../../support/network/peer-node.ts'
import { closed, dialRaw, rawFrame } from '../../support/network/raw-peer.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('shared connections')
runInVirtualTime(test)

const BALLOT = { round: 1, replica: 0, incarnation: 'aa' }
const BEAT = { type: 'heartbeat', ballot: BALLOT, decided: 0, confirm: 0, sentAt: 0 }
const GET = { type: 'get', key: 'k', consistency: 'linearizable' }
const REPLY = { type: 'notLeader', leader: 2 }
const LARGE = Buffer.alloc(512 * 1024)
const LARGE_PUT = {
  type: 'write',
  key: 'k',
  write: { op: 'put', value: LARGE },
  condition: { type: 'none' },
  session: { client: 'c', number: 1, acked: 0 },
}
const ENTRIES = {
  type: 'entries',
  from: 1,
  entries: [{ slot: 1, value: LARGE }],
  first: 1,
  decided: 1,
}
const open = []

test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))

async function startHosts({ groups: count = 3, hosts = 2, isMeasured = false, ...common } = {}) {
  const proxy = new FaultyProxy()
  const networks = Array.from({ length: hosts }, () => new PeerNetwork())
  const groups = {}
  const members = () => ({ config: 1, groups })
  const start = async (gid: number, replica: number, options = {}): Promise<PeerNode> => {
    const node = await startPeer({
      ...{ gid, replica, network: networks[replica], isListed: true },
      resolve: to => groups[to.gid]?.[to.replica] ?? null,
      groups: () => (hosts > 2 ? Object.values(groups) : []),
      measuring: isMeasured ? { members, wallMs: () => Date.now(), onClock() {} } : null,
      ...common,
      ...options,
    })
    node.onCall = (_, done) => done(REPLY)
    open.push(node)
    return node
  }
  const nodes: PeerNode[][] = networks.map(() => [])
  for (let gid = 1; gid <= count; gid++) {
    groups[gid] = []
    for (const id of networks.keys()) {
      const node = await start(gid, id)
      nodes[id].push(node)
      groups[gid].push(await proxy.open({ name: `kv${gid}-${id}`, port: node.port }))
    }
  }
  open.push(proxy)
  const [near, far] = nodes
  const reachAll = () => Promise.all(near.map((node, index) => reach(node, far[index])))
  return { proxy, networks, near, far, start, reachAll }
}

/** Resends as the core does. */
async function reach(from: PeerNode, to: PeerNode, message = BEAT): Promise<void> {
  const { length } = to.received
  const timer = setInterval(() => from.transport.send([to.self], message), 50)
  const hasArrived = () => to.received.slice(length).some(one => one.from.gid === from.self.gid)
  await until(hasArrived, 'a message').finally(() => clearInterval(timer))
}

const socketsAt = (nodes: readonly PeerNode[]) => nodes.flatMap(node => [...node.sockets])
const dialsOf = (node: PeerNode) => node.transport.counters.dials

test('each URL is dialled once, and one connection carries the channels of all pairs', async () => {
  const { proxy, near, far } = await startHosts({ groups: 8 })
  for (const node of near)
    node.transport.send(
      far.map(({ self }) => self),
      BEAT,
    )
  await until(() => far.every(node => node.received.length === 8), 'all messages')
  for (const { received } of far)
    assert.equal(received.map(({ from }) => from.gid).sort(), [1, 2, 3, 4, 5, 6, 7, 8])
  await until(() => socketsAt(far).length === 1, 'one connection')
  assert.is(proxy.connections, 8)
})

test('the replicas of one host keep no socket between them', async () => {
  const { near } = await startHosts()
  await reach(near[0], near[1], ENTRIES)
  await until(() => socketsAt(near).length === 0, 'no connection')
  assert.equal(await near[2].transport.call(near[1].self, GET, 1_000), REPLY)
})

test('a restart closes only its own streams, also if the connection came through its port', async () => {
  const { near, far, start, reachAll } = await startHosts()
  await reach(near[0], far[0])
  await reachAll()
  const replies = []
  for (const node of far) node.onCall = (_, done) => replies.push(done)
  const calls = near.map((node, index) => node.transport.call(far[index].self, GET, 4_000))
  await until(() => replies.length === 3, 'the calls')
  far[0].abort()
  assert.equal(await calls[0], { type: 'unreachable', isDefinite: false })
  await reach(near[0], await start(1, 1, { port: far[0].port, start: 'b2' }))
  near[0].abort()
  for (const reply of replies) reply(REPLY)
  assert.equal(await Promise.all(calls.slice(1)), [REPLY, REPLY])
})

test('a replica that moves to another process is followed, and not confused with a stray', async () => {
  const { near, far, start, reachAll } = await startHosts()
  await reachAll()
  far[0].abort()
  const stray = await start(1, 1, { incarnation: 'bb' })
  await reach(stray, near[0])
  near[0].transport.meet([stray.self])
  await sleep(500)
  assert.ok(near[0].transport.strayOf(stray.self))
  const moved = await start(1, 1, { port: far[0].port, network: new PeerNetwork() })
  await reach(near[1], moved)
  assert.equal(stray.received, [])
})

test('a duplicate and a rolled-back replica are rejected, and their neighbour is not', async () => {
  const known = { incarnation: 'cc', start: 'ff', count: 5 }
  const startCounts = { count: 3, recall: () => known, remember() {} }
  const { near, far, start, reachAll } = await startHosts({ startCounts })
  await reachAll()
  const told = new Set()
  const duplicate = await start(1, 0, { start: 'b2', onDuplicate: () => told.add('duplicate') })
  const restored = await start(2, 0, { incarnation: 'cc', onRolledBack: () => told.add('old') })
  const counts = far.map(({ received }) => received.length)
  duplicate.transport.send([far[0].self], BEAT)
  restored.transport.send([far[1].self], BEAT)
  await until(() => told.size === 2, 'both rejections')
  assert.equal(
    far.map(({ received }) => received.length),
    counts,
  )
  await reach(near[2], far[2])
  assert.is(dialsOf(near[2]), 1)
})

test('a peer that returns as an earlier release gets a connection per channel', async () => {
  const { near, far, start, reachAll } = await startHosts()
  await reachAll()
  for (const node of far) await node.kill()
  const old = await start(1, 1, { port: far[0].port, isSharing: false })
  await Promise.all(near.map(node => reach(node, old, ENTRIES)))
  assert.is(old.sockets.size, 3)
})

test('one dial replaces a silent connection for all its streams', async () => {
  const { proxy, reachAll } = await startHosts({ groups: 8 })
  await reachAll()
  proxy.stall()
  await reachAll()
  assert.is(proxy.connections, 8 + 1)
})

test('a new channel does not wait for a connection that has died unnoticed', async () => {
  const { proxy, near, far } = await startHosts()
  await reach(near[0], far[0])
  proxy.stall()
  assert.equal(await near[1].transport.call(far[0].self, GET, 1_000), REPLY)
})

test('all groups get around a cut between two hosts, and return to one connection', async () => {
  const { proxy, near, far, reachAll } = await startHosts({ hosts: 3 })
  await reachAll()
  for (const one of [1, 2, 3])
    for (const other of [1, 2, 3]) proxy.cut({ from: `kv${one}-0`, to: `kv${other}-1` })
  await reachAll()
  const relayed = () => near.map(node => node.transport.counters.relayedPeers).join()
  assert.is(relayed(), '1,1,1')
  proxy.heal()
  await until(() => relayed() === '0,0,0', 'the direct path')
  await sleep(3_000)
  await reachAll()
  const links = near.map(({ transport }) => [...transport.channels.dialled.values()][0].link)
  assert.is(new Set(links.map(link => link.carrier.socket)).size, 1)
  assert.equal(far[0].received.at(-1).from, near[0].self)
})

test('one replica searches for a relay to a host that was never reached, and the others follow', async () => {
  const { proxy, near, reachAll } = await startHosts({ hosts: 3 })
  proxy.blocksDial = (from, to) => from.endsWith('-0') && to.endsWith('-1')
  const reached = reachAll()
  const relayed = () => near.filter(node => node.transport.counters.relayedPeers > 0)
  await until(() => relayed().length > 0, 'the first relay')
  await sleep(100)
  assert.is(relayed().length, 1)
  await reached
})

/** Holds all bytes for `stallMs` in every `periodMs`, as if the hosts were stopped. */
function throttle(proxy: FaultyProxy, stallMs: number, periodMs: number): void {
  const startedAt = performance.now()
  proxy.delayMs = () => stallMs - ((performance.now() - startedAt) % periodMs)
}

test('hosts that keep stalling are soon awaited without a dial or a lost call, and a cut is still relayed', async () => {
  const { proxy, near, far, reachAll } = await startHosts({ groups: 2, hosts: 3 })
  await reachAll()
  const replies = []
  const timer = setInterval(() => {
    for (const [index, node] of near.entries())
      void node.transport.call(far[index].self, GET, 10_000).then(({ type }) => replies.push(type))
  }, 200)
  open.push({ close: () => clearInterval(timer) })
  throttle(proxy, 1_500, 2_000)
  await sleep(9_900)
  const { connections } = proxy
  replies.length = 0
  await sleep(12_000)
  assert.equal([proxy.connections, [...new Set(replies)]], [connections, [REPLY.type]])
  proxy.delayMs = () => 0
  for (const one of [1, 2])
    for (const other of [1, 2]) proxy.cut({ from: `kv${one}-0`, to: `kv${other}-1` })
  await sleep(8_000)
  await reachAll()
})

for (const [name, mode, request] of [
  ['a call', 'channel', GET],
  ['a large call', 'channel', LARGE_PUT],
  ['a call by POST', 'post', GET],
]) {
  test(`${name} is awaited while its peer lives, and ends within a second once that freezes`, async () => {
    const { proxy, near, far } = await startHosts({ groups: 1, mode })
    const call = () => near[0].transport.call(far[0].self, request, 60_000)
    far[0].onCall = (_, done) => setTimeout(done, 2_500, REPLY)
    assert.equal(await call(), REPLY)
    far[0].onCall = (_, done) => done(REPLY)
    const thawsAt = performance.now() + 1_500
    proxy.delayMs = () => thawsAt - performance.now()
    assert.equal(await call(), { type: 'unreachable', isDefinite: false })
    assert.ok(thawsAt - performance.now() > 500)
    assert.equal(await call(), { type: 'unreachable', isDefinite: true })
    assert.ok(thawsAt - performance.now() > 450)
    await sleep(1_200)
    assert.equal(await call(), REPLY)
  })
}

test('a call whose large reply does not fit into the queue still gets a reply', async () => {
  const { near, far } = await startHosts({ groups: 1 })
  const value = Buffer.alloc(PEER_QUEUE_BYTES_MAX / 32)
  const waiting = []
  far[0].onCall = (_, done) => waiting.push(done)
  const calls = Array.from({ length: 36 }, () => near[0].transport.call(far[0].self, GET, 5_000))
  await until(() => waiting.length === calls.length, 'the calls')
  for (const done of waiting) done({ type: 'ok', version: 1, slot: 1, value })
  const types = new Set((await Promise.all(calls)).map(({ type }) => type))
  assert.equal([...types].sort(), ['ok', 'unknown'])
})

test('a vote does not wait behind the copies, which share a second connection', async () => {
  const { proxy, near, far, reachAll } = await startHosts()
  await reachAll()
  proxy.delayMs = (_from, _to, bytes) => (bytes > 10_000 ? 1_000 : 0)
  for (const [index, node] of near.entries()) node.transport.send([far[index].self], ENTRIES)
  const hasCopy = ({ received }) => received.some(({ message }) => message.type === 'entries')
  await reachAll()
  assert.not.ok(far.some(hasCopy))
  await until(() => far.every(hasCopy), 'the copies')
  assert.is(socketsAt(far).length, 2)
})

test('a copy takes the main connection if no other can be opened', async () => {
  const { proxy, near, far } = await startHosts()
  await reach(near[0], far[0])
  proxy.refusesDials = true
  await reach(near[0], far[0], ENTRIES)
  assert.is(far[0].received.at(-1).message.type, 'entries')
})

test("a stream's backlog is bounded, and its neighbours pass it", async () => {
  const { near, far, reachAll } = await startHosts()
  await reachAll()
  const [{ transport }, order] = [near[0], []]
  for (const node of far) node.onMessage = (_, message) => order.push(message.slot ?? 'beat')
  for (let slot = 1; slot <= 80; slot++)
    transport.send([far[0].self], { ...BEAT, type: 'accept', slot, value: LARGE })
  near[1].transport.send([far[1].self], BEAT)
  assert.ok(transport.peers()[0].queuedBytes <= PEER_QUEUE_BYTES_MAX)
  await until(() => order.includes(80), 'the backlog')
  assert.is(order.indexOf('beat'), 1)
})

test('measuring the links of four groups takes no more writes than those of one', async () => {
  const writesOf = async (groups: number): Promise<number> => {
    const { proxy, near } = await startHosts({ groups, isMeasured: true })
    await sleep(15_000)
    let writes = 0
    proxy.delayMs = () => 0 * writes++
    await sleep(12_000)
    const links = near.flatMap(node => node.transport.links.report().links)
    assert.is(links.length, groups * (2 * groups - 1))
    assert.ok(links.every(link => link.state === 'ok' && link.clock && link.roundTripMicros))
    return writes
  }
  assert.equal(await Promise.all([writesOf(1), writesOf(4)]), [16, 16])
})

/** Makes `leader` send heartbeats, which `follower` answers. */
function lead(leader: PeerNode, follower: PeerNode): void {
  follower.onMessage = (from, { ballot, sentAt }) => {
    const reply = { type: 'heartbeatReply', ballot, confirm: 0, sentAt, decided: 0, applied: 0 }
    follower.transport.send([from], reply)
  }
  const beat = () => leader.transport.send([follower.self], { ...BEAT, sentAt: monotonicMicros() })
  const timer = setInterval(beat, HEARTBEAT_MS)
  open.push({ close: () => clearInterval(timer) })
}

const pingsOf = (nodes: readonly PeerNode[]) =>
  nodes.reduce((sum, { transport }) => sum + (transport.counters.sent.ping ?? 0), 0)

test('answered heartbeats replace the pings of all groups on their connection', async () => {
  const { near, far } = await startHosts({ groups: 2 })
  lead(near[0], far[0])
  lead(far[1], near[1])
  await sleep(3_000)
  const before = pingsOf([...near, ...far])
  await sleep(3_000)
  assert.is(pingsOf([...near, ...far]), before)
})

test('the replies to earlier heartbeats do not keep a dead connection open', async () => {
  const { near, far } = await startHosts({ groups: 1 })
  lead(near[0], far[0])
  await sleep(3_000)
  // The peer is heard on its own connection too often for a suspicion.
  const timer = setInterval(() => far[0].transport.send([near[0].self], BEAT), 50)
  open.push({ close: () => clearInterval(timer) })
  for (const socket of socketsAt(far)) socket.pause()
  await until(() => near[0].transport.counters.failures.silent > 0, 'a silent connection')
})

test('a repeated message is decoded once, and a changed one arrives changed', async () => {
  const { near, far } = await startHosts({ groups: 1 })
  const formation = { id: 'a', members: [{ replica: 0, incarnation: 'aa' }] }
  const hellos = [
    { formation },
    { formation },
    { formation, isLearner: true },
    { formation },
    { formation: { ...formation, id: 'b' } },
  ].map(fields => ({ type: 'hello', ...fields }))
  for (const hello of hellos) near[0].transport.send([far[0].self], hello)
  await until(() => far[0].received.length === hellos.length, 'all messages')
  const received = far[0].received.map(({ message }) => message)
  assert.equal(received, hellos)
  assert.is(received[1], received[0])
})

test('a removed token closes a connection whose port is gone', async () => {
  let tokens = ['secret', 'new']
  const { far } = await startHosts({ peerTokens: () => tokens })
  const socket = (await dialRaw(far[0], undefined, { [LANE]: 'main' })).resume()
  far[0].abort()
  await sleep(1_000)
  assert.not.ok(socket.readableEnded)
  tokens = ['new']
  await until(() => socket.readableEnded, 'the end of the connection')
})

test('a stream needs the token although its connection had it', async () => {
  const { far, start, reachAll } = await startHosts()
  await reachAll()
  const stranger = await start(9, 0, { token: 'guess' })
  const reply = await stranger.transport.call(far[0].self, GET, 1_000)
  assert.equal([reply.type, far[0].transport.counters.failures.stranger], ['unreachable', 1])
})

test('an invalid message closes its stream, and an invalid control frame its connection', async () => {
  const { near, far, reachAll } = await startHosts()
  await reachAll()
  const item = { frame: rawFrame('no JSON'), size: 15, type: 'hello', call: null }
  const { channels, flush } = near[0].transport
  channels.send(channels.readyTo(far[0].self), item)
  flush()
  await until(() => far[0].transport.counters.failures.invalid === 1, 'the invalid frame')
  await reachAll()
  assert.equal(near.map(dialsOf), [2, 1, 1])
  for (const kind of [REQUEST, SHARED_PONG]) {
    const socket = await dialRaw(far[0], undefined, { [LANE]: 'main' })
    socket.write(encodeControl(kind, 1, Buffer.from('{}')))
    await closed(socket)
  }
})

test('single requests share the connection, and reach an earlier release by POST', async () => {
  const { proxy, far, start } = await startHosts()
  const old = await start(7, 1, { isSharing: false })
  const options = { mode: 'post', sharesPosts: true }
  const callers = [await start(1, 0, options), await start(2, 0, options)]
  for (const to of [far[0].self, { url: old.url }]) {
    const calls = callers.map(({ transport }) => transport.call(to, GET, 1_000))
    assert.equal(await Promise.all(calls), [REPLY, REPLY])
  }
  assert.is(proxy.connections, 1)
})

test.run()
