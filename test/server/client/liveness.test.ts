// Every kind of call waits for a node that is slow, and leaves a node or a connection that is dead.

import '../../support/steady-clock.ts'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { Failover } from '../../../server/client/watch/failover.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('liveness')
runInVirtualTime(test)
const open = []
test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))

const NEVER = Number.POSITIVE_INFINITY
const CONFIG = { num: 1, shards: [0], groups: {}, partitioner: 'hash' }
const BODY = JSON.stringify({ ...CONFIG, keys: [], next: null, count: 0 })
const HEADERS = { etag: '"1"', 'shardglass-shard': '0' }

/** `delayOf` gets whether the request is a probe, and how many others have come before it. */
async function node(delayOf, respond = response => response.writeHead(200, HEADERS).end(BODY)) {
  const seen = { url: '', requests: [], probes: 0, closed: 0 }
  const server = createServer((request, response) => {
    const isProbe = request.url === '/healthz'
    const count = seen.requests.length
    if (isProbe) seen.probes += 1
    else seen.requests.push(request.headers['idempotency-key'])
    const ms = delayOf(isProbe, count)
    request.resume()
    if (ms !== NEVER) setTimeout(() => respond(response, count), ms)
  })
  server.on('connection', socket => socket.on('close', () => seen.closed++))
  await new Promise(done => server.listen(0, '127.0.0.1', done))
  open.push({ close: () => server.close().closeAllConnections() })
  return Object.assign(seen, { url: `http://127.0.0.1:${server.address().port}` })
}

function clientsOf(nodes) {
  const urls = nodes.map(({ url }) => url)
  const clerk = new Clerk({ endpoints: urls, token: 't' })
  const masters = new ShardmasterClient({ shardmasters: urls, token: 't' })
  open.push(clerk, masters)
  return { clerk, masters }
}

/** One call for each place in the client that sends a request. */
const CALLS = {
  get: ({ clerk }) => clerk.get('k'),
  put: ({ clerk }) => clerk.put('k', 'v'),
  atomic: ({ clerk }) => clerk.atomic([], [{ op: 'put', key: 'k', value: 'v' }]),
  count: ({ clerk }) => clerk.count(),
  query: ({ masters }) => masters.query(),
  leave: ({ masters }) => masters.leave(1),
}

const sum = (nodes, of) => nodes.reduce((total, one) => total + of(one), 0)

async function tookMs(work) {
  const startedAt = performance.now()
  await work
  return performance.now() - startedAt
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`${name} waits 6 s for nodes that are all slow, and learns to send no copy`, async () => {
    const nodes = await Promise.all([1, 2, 3].map(() => node(() => 6_000)))
    const clients = clientsOf(nodes)
    const sent = []
    for (let count = 0; count < 3; count++) {
      await call(clients)
      sent.push(sum(nodes, ({ requests }) => requests.splice(0).length))
    }
    assert.ok(sent[0] <= 3 && sent[2] === 1, `${sent} requests`)
    assert.is(
      sum(nodes, ({ closed }) => closed),
      0,
    )
  })

  test(`${name} leaves a frozen node after half a second, and keeps its connection`, async () => {
    // Whichever node gets the first request is the frozen one.
    let frozen = null
    const nodes = await Promise.all(
      [0, 1].map(index =>
        node(() => {
          frozen ??= index
          return index === frozen ? NEVER : 0
        }),
      ),
    )
    const ms = await tookMs(call(clientsOf(nodes)))
    assert.ok(ms >= 500 && ms < 560, `${ms} ms`)
    assert.equal(nodes[0].requests.slice(0, 1), nodes[1].requests.slice(0, 1))
    assert.is(nodes[frozen].closed, 0)
  })

  test(`${name} leaves a released node that is cut off from its peers after 2 s`, async () => {
    let cutOff = null
    const nodes = await Promise.all(
      [0, 1].map(index =>
        node(isProbe => {
          cutOff ??= index
          return index === cutOff && !isProbe ? NEVER : 0
        }),
      ),
    )
    const ms = await tookMs(call(clientsOf(nodes)))
    assert.ok(ms >= 2_000 && ms < 2_100, `${ms} ms`)
  })

  test(`${name} leaves a dead connection to the only address after 2 s`, async () => {
    const balancer = await node((isProbe, count) => (!isProbe && count === 0 ? NEVER : 0))
    const ms = await tookMs(call(clientsOf([balancer])))
    assert.ok(ms >= 2_000 && ms < 2_100, `${ms} ms`)
    assert.is(new Set(balancer.requests).size, 1, 'all under one number')
  })
}

test('a node that answers probes is not left, and is probed ever more rarely', async () => {
  const busy = await node(isProbe => (isProbe ? 0 : 1_900))
  const other = await node(() => 0)
  await clientsOf([busy, other]).clerk.put('k', 'v')
  assert.equal([busy.requests.length, busy.probes, other.requests.length], [1, 3, 0])
})

test('a slow node beside quick ones is mistaken for a dead one only a few times', async () => {
  const slow = await node(() => 1_500)
  const quick = await node(() => 0)
  const left = []
  for (let count = 0; count < 6; count++) {
    await clientsOf([slow, quick]).clerk.put('k', 'v')
    left.push(quick.requests.splice(0).length)
    await sleep(1_500)
  }
  assert.equal(left.slice(0, 1).concat(left.slice(3)), [1, 0, 0, 0])
})

test('a write whose copy is on its way is unknown, although the original was refused', async () => {
  const refusal = JSON.stringify({ type: 'urn:shardglass:forbidden', outcome: 'not_applied' })
  for (const call of [CALLS.put, CALLS.atomic, CALLS.leave]) {
    const late = await node(
      (_, count) => (count === 0 ? 2_500 : NEVER),
      response => response.writeHead(403).end(refusal),
    )
    const error = await call(clientsOf([late])).catch(thrown => thrown)
    assert.equal([error.code, error.outcome, late.requests.length], ['forbidden', 'unknown', 2])
  }
})

test('a copy that is refused for overload does not end its original', async () => {
  const busy = await node(
    (_, count) => (count === 0 ? 3_000 : 0),
    (response, count) => response.writeHead(count === 0 ? 200 : 503, HEADERS).end(BODY),
  )
  await clientsOf([busy]).clerk.put('k', 'v')
  assert.is(busy.requests.length, 2)
})

test('attemptTimeoutMs cuts no call short that waits for other nodes', async () => {
  const master = await node(() => 1_500)
  const client = new ShardmasterClient({
    shardmasters: [master.url],
    token: 't',
    attemptTimeoutMs: 500,
  })
  open.push(client)
  await client.recovery.rebuild([])
  await client.tokens.revoke('app').catch(error => assert.is(error.code, 'bad-answer'))
  assert.is(master.requests.length, 2)
})

test('a watch whose pings come later and later keeps its stream', async () => {
  const stream = async response => {
    response.writeHead(200).write(': ping\n\n')
    for (const gapMs of [2_000, 2_700, 3_500]) {
      await sleep(gapMs)
      response.write(': ping\n\n')
    }
    response.write('data: 1\n\n')
  }
  const slow = await node(() => 0, stream)
  const connections = new Connections({ perNode: 1 })
  open.push(connections)
  const failover = new Failover(connections, new AbortController().signal)
  const events = failover.events(slow.url, { method: 'GET', path: '/', headers: {} })
  assert.is((await events.next()).value.data, '1')
})

test('the reads of a lock leave a frozen node within the second that a single try has', async () => {
  const frozen = await node(() => NEVER)
  const other = await node(() => 0)
  const { clerk } = clientsOf([frozen, other])
  const taking = clerk.lock('job', { timeoutMs: 0 }).catch(() => null)
  await sleep(600)
  assert.ok(other.requests.length > 0)
  await clerk.close()
  await taking
})

test.run()
