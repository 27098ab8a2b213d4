// A front's link over its channels, to transports whose responses are scripted, and to a real node.

import { createServer } from 'node:http'
import { createServer as createTcpServer } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { FRONT_UNSENT_BYTES_MAX } from '../../../server/base/limits.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { ROUND_ATTEMPTS_MAX, ROUND_MS } from '../../../server/client/keyspaces/leader-searches.ts'
import { KEYSPACE_PATH } from '../../../server/client/keyspaces/link.ts'
import { openFrontLink, REFUSED } from '../../../server/network/front/channels.ts'
import { PeerNetwork, Transport } from '../../../server/network/transport.ts'
import { callsForm } from '../../../server/shardkv/keyspaces/calls.ts'
import { encode } from '../../../server/shardkv/keyspaces/form.ts'
import { resultsForm } from '../../../server/shardkv/keyspaces/results.ts'
import { shardkvCalls } from '../../../server/shardkv/wire/calls.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { listen } from '../../support/network/peer-node.ts'
import { until } from '../../support/until.ts'

const test = suite("a front's channels")
const RESULTS = encode(resultsForm, [])
const OK = { status: 200, config: 0 }
const LARGE = Buffer.alloc(1024 * 1024)
const READ = { id: 1, calls: Buffer.from('small'), session: null, caller: null, isLongPoll: false }
const WRITE = { session: { client: 'ks-a', number: 1, acked: 0 } }
const POLL = { isLongPoll: true }
const closing = []

test.after.each(async () => {
  for (const close of closing.splice(0).reverse()) await close()
})

/** A replica behind a proxy. It responds at once unless `isHolding`; `isOld` refuses channels. */
async function startNode(network = new PeerNetwork()) {
  const node = { batches: [], posts: 0, isHolding: false, isOld: false, refusal: null }
  const transport = new Transport({
    self: { gid: 1, replica: 0, incarnation: 'aa' },
    cluster: 'test',
    peerTokens: () => ['secret'],
    mode: 'channel',
    calls: shardkvCalls,
    network,
    resolve: () => null,
    onMessage() {},
    onCall() {},
    onFrontBatch(frame, channel) {
      node.batches.push({ ...frame, channel })
      const problem = JSON.stringify({ type: `urn:shardglass:${node.refusal}` })
      if (node.refusal) channel.respond(frame.number, { ...OK, status: 503 }, Buffer.from(problem))
      else if (!node.isHolding) channel.respond(frame.number, OK, RESULTS)
    },
  })
  const server = createServer({ shouldUpgradeCallback: () => !node.isOld }, (request, response) => {
    if (request.url.startsWith('/peer/')) return void response.writeHead(405).end()
    if (request.url.startsWith(KEYSPACE_PATH)) node.posts += 1
    request.resume().on('end', () => response.end(RESULTS))
  })
  server.on('upgrade', (...upgrade) => transport.handleUpgrade(...upgrade))
  const proxy = await FaultyProxy.before(await listen(server))
  closing.push(() => {
    proxy.close()
    transport.close({ isAbrupt: true })
    server.close().closeAllConnections()
  })
  return Object.assign(node, { transport, server, proxy, url: proxy.url })
}

function linkTo(where: object, token = 'secret') {
  const clerk = new Clerk({ ...where, token })
  const link = openFrontLink(clerk, () => [token])
  closing.push(() => clerk.close(), link.close)
  const send = (batch = {}) => link({ ...READ, timeoutMs: 60_000, ...batch })
  return { link, send, failure: batch => send(batch).then(assert.unreachable, error => error) }
}

test('the batches and polls of 1,000 keyspaces share two connections', async () => {
  const node = await startNode()
  const { send } = linkTo({ endpoints: [node.url] })
  node.isHolding = true
  const ids = Array.from({ length: 1_000 }, (_, index) => index + 1)
  const sent = ids.flatMap(id => [send({ id, ...POLL }), send({ id })])
  await until('all have arrived', () => node.batches.length === sent.length)
  const channels = new Set(node.batches.map(({ channel }) => channel))
  const sockets = [...channels].flatMap(({ streams }) => [...streams.values()])
  assert.equal([new Set(sockets.map(({ socket }) => socket)).size, node.posts], [2, 0])
  for (const { channel, number } of node.batches) channel.respond(number, OK, RESULTS)
  await Promise.all(sent)
})

test('the replicas of one process share its connections', async () => {
  const network = new PeerNetwork()
  const nodes = [await startNode(network), await startNode(network)]
  const { send, failure } = linkTo({ endpoints: nodes.map(({ url }) => url) })
  await send()
  const socketsOf = ({ batches: [{ channel }] }) =>
    ['main', 'bulk'].map(lane => channel.streams.get(lane).socket)
  const first = socketsOf(nodes[0])
  nodes[0].isHolding = true
  const poll = failure(POLL)
  await until('the poll waits', () => nodes[0].batches.length === 2)
  nodes[0].transport.close()
  assert.is((await poll).code, 'unreachable')
  await send()
  assert.ok(socketsOf(nodes[1]).every((socket, lane) => socket === first[lane]))
})

test('a large batch delays no small one', async () => {
  const node = await startNode()
  const { send } = linkTo({ endpoints: [node.url] })
  await send()
  const { raw } = node.batches[0].channel.streams.get('bulk').socket
  raw.pause()
  const large = send({ calls: LARGE })
  await send()
  assert.is(String(node.batches[1].body), 'small')
  raw.resume()
  await large
})

test('a write that was written may have run, and one behind a full window has not', async () => {
  const node = await startNode()
  const { link, send, failure } = linkTo({ endpoints: [node.url] })
  await send()
  const errors = [1, 2].map(() => failure({ ...WRITE, calls: LARGE }))
  link.close()
  const outcomes = (await Promise.all(errors)).map(({ outcome }) => outcome)
  assert.equal(outcomes, ['unknown', 'not_applied'])
})

test('a host holds a bounded amount of responses for a front that reads none', async () => {
  const node = await startNode()
  await linkTo({ endpoints: [node.url] }).send()
  const [{ channel }] = node.batches
  let bytes = 0
  for (; channel.hasRoomFor(LARGE) && bytes <= FRONT_UNSENT_BYTES_MAX; bytes += LARGE.length)
    channel.respond(0, OK, LARGE)
  assert.equal([bytes, channel.hasRoomFor(RESULTS)], [FRONT_UNSENT_BYTES_MAX, true])
  channel.respond(0, OK, LARGE)
  assert.not.ok(channel.isOpen)
})

test('a host of an earlier release gets HTTP, and frames once it is upgraded', async () => {
  const node = await startNode()
  const { link, send } = linkTo({ endpoints: [node.url] })
  node.isOld = true
  await Promise.all([send(), send(WRITE)])
  assert.equal([node.posts, link.watchesPolls(1)], [2, false])
  const { retryMs } = REFUSED
  closing.push(() => (REFUSED.retryMs = retryMs))
  REFUSED.retryMs = 0
  node.isOld = false
  await until('a frame arrives', () => send().then(() => node.batches.length > 0))
  assert.ok(link.watchesPolls(1))
})

test('a port that drops upgrades gets HTTP, and so does a balancer over two replicas', async () => {
  const dropping = await startNode()
  const balanced = [await startNode(), await startNode()]
  dropping.server.removeAllListeners('upgrade').on('upgrade', (_, socket) => socket.destroy())
  await linkTo({ endpoints: [dropping.url] }).send()
  assert.is(dropping.posts, 1)
  let turn = 0
  const balancer = createTcpServer(socket => balanced[turn++ % 2].server.emit('connection', socket))
  closing.push(() => balancer.close())
  await linkTo({ endpoints: [`http://127.0.0.1:${await listen(balancer)}`] }).send()
  assert.is(balanced[0].posts + balanced[1].posts, 1)
})

test('a frozen node ends its long polls, and its write goes to another', async () => {
  const frozen = await startNode()
  const other = await startNode()
  const { send, failure } = linkTo({ endpoints: [frozen.url, other.url] })
  await send()
  frozen.isHolding = true
  const poll = failure({ ...POLL, timeoutMs: 3_600_000 })
  await until('the poll waits', () => frozen.batches.length === 2)
  frozen.proxy.delayMs = () => Number.POSITIVE_INFINITY
  let error = null
  void poll.then(ended => (error = ended))
  await until('the poll ends', () => error !== null)
  assert.is(error.code, 'timeout')
  await send(WRITE)
  assert.equal(other.batches.at(-1).head.session, WRITE.session)
})

test('a connection that has died in silence is replaced', async () => {
  const node = await startNode()
  const { send } = linkTo({ endpoints: [node.url] })
  await send()
  node.proxy.stall()
  await send(WRITE)
  assert.is.not(node.batches.at(-1).channel, node.batches[0].channel)
})

test('few of 1,000 batches look for a lost leader, and all follow once it is found', async () => {
  const node = await startNode()
  const { link, send } = linkTo({ endpoints: [node.url] })
  node.refusal = 'no-leader'
  const startedAt = performance.now()
  const sent = Array.from({ length: 1_000 }, (_, index) => send({ id: index + 1 }))
  await until('the last keyspace has an outage', () => link.outageMs(1_000) > 500)
  const rounds = 2 + (performance.now() - startedAt) / ROUND_MS
  const retries = node.batches.length - sent.length
  assert.ok(retries <= rounds * ROUND_ATTEMPTS_MAX, `${retries} retries`)
  node.refusal = null
  await Promise.all(sent)
})

test('a real node takes frames with the peer token, and with no other', async () => {
  const cluster = await DevCluster.start({ groups: 1 })
  closing.push(() => cluster.stop())
  const { shardmasters, token } = cluster.access
  const calls = encode(callsForm, [{ type: 'status' }])
  for (const presented of [cluster.credentials.peerToken, token]) {
    const { link, send } = linkTo({ shardmasters }, presented)
    assert.is((await send({ calls }))[0].type, 'status')
    assert.is(link.watchesPolls(1), presented !== token)
  }
})

test.run()
