// Three idle transports on real sockets, in virtual time. Faults hit the first two.

import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { EXAMINING_PING, PADDED_PING } from '../../../../server/network/messages.ts'
import { CONTROL_BYTES } from '../../../../server/network/shared/control.ts'
import { FaultyProxy } from '../../../support/network/faulty-proxy.ts'
import { startPeer } from '../../../support/network/peer-node.ts'
import { useVirtualTime } from '../../../support/steady-clock.ts'

const test = suite('measured links')
const ALL_OK = 'ok ok, ok ok, ok ok'
const open = []
let endVirtualTime: () => void

test.before(() => {
  endVirtualTime = useVirtualTime()
})
test.after(() => endVirtualTime())
test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))

/** The nodes form one group, or with `isApart` a group each. */
async function triangle({ isApart = false } = {}) {
  const links = new FaultyProxy()
  const [nodes, groups, aheadMs, offsets] = [[], {}, [0, 0, 0], []]
  for (const index of [0, 1, 2]) {
    const [gid, replica] = isApart ? [index + 1, 0] : [1, index]
    const measuring = {
      members: () => ({ config: 1, groups }),
      wallMs: () => Date.now() + aheadMs[index],
      onClock: offset => Object.assign(offsets, { [index]: offset }),
    }
    const resolve = to => groups[to.gid][to.replica]
    const node = await startPeer({
      gid,
      replica,
      measuring,
      resolve,
      groups: () => Object.values(groups),
    })
    nodes.push(node)
    groups[gid] = [
      ...(groups[gid] ?? []),
      await links.open({ name: `kv${gid}-${replica}`, port: node.port }),
    ]
  }
  open.push(links, ...nodes)
  const linksOf = node => node.transport.links.report().links
  const states = () =>
    nodes
      .map(node =>
        linksOf(node)
          .map(({ state }) => state)
          .join(' '),
      )
      .join(', ')
  const reach = async (wanted: string, seconds: number) => {
    for (let ms = 0; ms < seconds * 1000 && states() !== wanted; ms += 250) await sleep(250)
    assert.is(states(), wanted)
  }
  await reach(ALL_OK, 10)
  await sleep(1_000)
  return { links, nodes, aheadMs, offsets, states, reach, first: () => linksOf(nodes[0])[0] }
}

const isHit = (from: string, to: string) => from !== 'kv1-2' && to !== 'kv1-2'

/** True for 3 calls in 10. */
function sometimes() {
  let calls = 0
  return () => [0, 3, 4].includes(calls++ % 10)
}

test('a cut between two followers is noticed in 5 s, confirmed in 15 s, and forgotten when it heals', async () => {
  const { links, reach, first } = await triangle()
  links.cut({ from: 'kv1-0', to: 'kv1-1' })
  await reach('silent ok, silent ok, ok ok', 5)
  await reach('relayed ok, relayed ok, ok ok', 10)
  assert.equal([first().roundTripMicros, typeof first().relay], [null, 'string'])
  links.heal()
  await reach(ALL_OK, 8)
})

test('a cut between idle nodes of two groups is confirmed in 24 s', async () => {
  const { links, reach } = await triangle({ isApart: true })
  links.cut({ from: 'kv1-0', to: 'kv2-0' })
  await reach('relayed ok, relayed ok, ok ok', 24)
})

test('a firewall that blocks the connections of one side makes a one-way link', async () => {
  const { links, nodes, reach } = await triangle()
  links.blocksDial = (from, to) => from === 'kv1-0' && to === 'kv1-1'
  for (const link of nodes[0].transport.context.starts.presenceOf(nodes[1].self).links)
    link.carrier.socket.end(0)
  await reach('oneWay ok, ok ok, ok ok', 20)
})

test('a link that drops only large packets is broken', async () => {
  const { links, reach } = await triangle()
  links.delayMs = (from, to, bytes) => (isHit(from, to) && bytes > 1_400 ? Infinity : 0)
  await reach('unreachable ok, unreachable ok, ok ok', 15)
})

test('a dead peer is unreachable, and soon costs only one connection per interval', async () => {
  const { links, nodes, first } = await triangle()
  await nodes[1].kill()
  await sleep(20_000)
  assert.equal([first().state, first().clock], ['unreachable', null])
  let connections = 0
  links.blocksDial = () => ++connections < 0
  await sleep(12_000)
  assert.ok(connections > 0 && connections <= 2 * 5, String(connections))
})

test('retransmission delays make a link lossy until they end', async () => {
  const { links, reach, first } = await triangle()
  // Each end loses its own share of pings, however the pings of the two interleave.
  const isLost = { 'kv1-0': sometimes(), 'kv1-1': sometimes() }
  const isPing = (bytes: number) =>
    [PADDED_PING.size, EXAMINING_PING.size].includes(bytes - CONTROL_BYTES)
  links.delayMs = (from, to, bytes) =>
    isHit(from, to) && isPing(bytes) && isLost[from]() ? 200 : 0
  await reach('lossy ok, lossy ok, ok ok', 25)
  assert.ok(first().lossRatio > 0.2 && first().roundTripMicros < 20_000)
  links.delayMs = () => 0
  await reach(ALL_OK, 15)
})

test('the same delays are no loss if the process stalls', async () => {
  const { links, states, first } = await triangle()
  const isStalling = sometimes()
  links.delayMs = (from, to) => {
    const until = performance.now() + (isHit(from, to) && isStalling() ? 200 : 0)
    while (performance.now() < until);
    return 0
  }
  for (let second = 0; second < 20; second++) {
    await sleep(1_000)
    assert.not.match(states(), /lossy|slow/)
    assert.not.ok(first().lossRatio)
  }
})

test('a constant delay makes a link slow, and not lossy', async () => {
  const { links, reach, first } = await triangle()
  links.delayMs = (from, to) => (isHit(from, to) ? 125 : 0)
  await reach('slow ok, slow ok, ok ok', 15)
  assert.ok(first().roundTripMicros >= 250_000)
})

test('only the node whose clock was set finds itself off, within its uncertainty', async () => {
  const { aheadMs, offsets } = await triangle()
  for (const ms of [600_000, -5_000, 0]) {
    aheadMs[1] = ms
    await sleep(4_000)
    for (const [index, ahead] of aheadMs.entries()) {
      const { offsetMs, uncertaintyMs } = offsets[index]
      assert.ok(
        Math.abs(offsetMs - ahead) <= uncertaintyMs && uncertaintyMs < 20,
        `${index} at ${ms}`,
      )
    }
  }
})

test('a healthy idle link to another group costs one ping in 12 s, and no new connection', async () => {
  const { counters } = (await triangle({ isApart: true })).nodes[0].transport
  const before = counters.sent.ping
  await sleep(24_000)
  assert.ok(counters.sent.ping - before <= 4, String(counters.sent.ping - before))
  assert.is(counters.dials, 2)
})

test.run()
