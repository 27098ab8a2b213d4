import '../../../support/steady-clock.ts'
import { request } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message } from '../../../../server/base/contract.ts'
import { PEER_CONNECT_MS, PEER_POST_ANSWER_MS } from '../../../../server/base/limits.ts'
import { POST_BODY_BYTES_MAX } from '../../../../server/network/post/posts.ts'
import {
  introduce,
  type PeerNode,
  type PeerNodeOptions,
  startPeer,
  until,
} from '../../../support/network/peer-node.ts'

const test = suite('transport by posts')

const BALLOT = { round: 3, replica: 0, incarnation: 'aa' }
const GET = { type: 'get', key: 'k\u00ff', consistency: 'linearizable' } as const
const PREPARE: Message = { type: 'prepare', ballot: BALLOT, from: 1 }
const PROMISE: Message = { type: 'promise', ballot: BALLOT, from: 1, accepted: [], decided: 0 }
const HAND_OVER: Message = { type: 'handOver', ballot: BALLOT }
const open: { close(): Promise<void> }[] = []

test.after.each(async () => {
  for (const each of open.splice(0)) await each.close()
})

async function start(options: PeerNodeOptions): Promise<PeerNode> {
  const node = await startPeer({ callsBy: 'post', ...options })
  open.push(node)
  return node
}

async function startPair(): Promise<readonly [PeerNode, PeerNode]> {
  const nodes = [
    await start({ replica: 0 }),
    await start({ replica: 1, incarnation: 'b1' }),
  ] as const
  introduce(...nodes)
  return nodes
}

const accept = (slot: number): Message => ({
  type: 'accept',
  ballot: BALLOT,
  slot,
  value: Buffer.from([0, 255, slot]),
  decided: 0,
  confirm: 0,
  sentAt: 0,
})
const accepted = (slot: number): Message => ({
  type: 'accepted',
  ballot: BALLOT,
  slot,
  confirm: 0,
  sentAt: 0,
  applied: 0,
  durableMicros: 1,
  answeredMicros: 1,
})

test('a response may come later, as long as it matches the request', async () => {
  const b = await start({ replica: 1 })
  const response = curl(b, 'accept', { ...accept(1), value: 'v' })
  await until(() => b.received.length === 1, 'the accept')
  const [{ from }] = b.received
  b.transport.send([from], PROMISE)
  assert.is(b.transport.counters.failures.noRoute, 1, 'a promise answers no accept')
  b.transport.send([from], accepted(1))
  b.transport.send([from], accepted(2))
  assert.equal(JSON.parse((await response).text).message, accepted(1))
  assert.is(b.transport.counters.failures.noRoute, 2, 'the POST was answered already')
})

test('several POSTs each get a response', async () => {
  const b = await start({ replica: 1 })
  const responses = [1, 2, 3].map(slot => curl(b, 'accept', { ...accept(slot), value: 'v' }))
  await until(() => b.received.length === 3, 'the accepts')
  for (const { from, message } of b.received) b.transport.send([from], accepted(message.slot))
  const slots = (await Promise.all(responses)).map(({ text }) => JSON.parse(text).message.slot)
  assert.equal(slots.sort(), [1, 2, 3])
})

test('a message that has no answer is acknowledged at once', async () => {
  const b = await start({ replica: 1 })
  const startedAt = performance.now()
  assert.equal((await curl(b, 'handOver', HAND_OVER)).status, 204)
  assert.ok(performance.now() - startedAt < PEER_POST_ANSWER_MS / 2)
  assert.is(b.received.length, 1)
})

test('a core that says nothing leaves the POST without content, in time', async () => {
  const b = await start({ replica: 1 })
  const startedAt = performance.now()
  assert.equal((await curl(b, 'prepare', PREPARE)).status, 204)
  const took = performance.now() - startedAt
  assert.ok(took >= PEER_POST_ANSWER_MS - 5 && took < PEER_CONNECT_MS, `${took} ms`)
})

test('a person can send a message and read the answer', async () => {
  const b = await start({ replica: 1 })
  b.onMessage = from => b.transport.send([from], accepted(7))
  const body = JSON.stringify({ ...accept(7), value: 'text' })
  const { status, text } = await curl(b, 'accept', body)
  assert.is(status, 200)
  assert.equal(JSON.parse(text), { from: b.self, message: accepted(7) })
  const message = b.received[0]?.message
  assert.is(message?.type === 'accept' ? Buffer.from(message.value).toString() : '', 'text')
})

test('a request is passed on and answered', async () => {
  const [a, b] = await startPair()
  b.onCall = (_, done) => done({ type: 'ok', version: 1, value: Buffer.from([0, 255]), slot: 9 })
  for (const target of [b.self, { url: b.url }]) {
    const reply = await a.transport.call(target, GET, 1_000)
    assert.equal(reply.type === 'ok' ? [...reply.value] : [], [0, 255])
  }
  assert.equal(b.requests, [GET, GET])
})

test('a request that never left is definite, one that did is not', async () => {
  const [a, b] = await startPair()
  const definite = { type: 'unreachable', isDefinite: true }
  const indefinite = { type: 'unreachable', isDefinite: false }
  assert.equal(await a.transport.call({ url: 'http://127.0.0.1:1' }, GET, 500), definite)
  assert.equal(await a.transport.call({ gid: 8, replica: 8 }, GET, 500), definite)
  assert.equal(await a.transport.call(b.self, GET, 60), indefinite)
  const waiting = a.transport.call(b.self, GET, 5_000)
  await until(() => b.requests.length === 2, 'the request')
  await b.kill()
  assert.equal(await waiting, indefinite)
})

const BAD: readonly (readonly [string, number, string, string, Record<string, string>])[] = [
  ['an unknown type', 400, 'gossip', '{"type":"gossip"}', {}],
  ['a type that is not that of its route', 400, 'prepare', JSON.stringify(HAND_OVER), {}],
  ['no JSON', 400, 'prepare', '{', {}],
  ['no body', 400, 'prepare', '', {}],
  ['a field too many', 400, 'fetch', '{"type":"fetch","from":1,"x":1}', {}],
  ['a request of another kind of replica', 400, 'request', '{"type":"query","num":1}', {}],
  ['no token', 401, 'fetch', '{"type":"fetch","from":1}', { authorization: '' }],
  ['a wrong token', 401, 'fetch', '{"type":"fetch","from":1}', { authorization: 'Bearer x' }],
  ['another cluster', 403, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-cluster': 'x' }],
  [
    'a gid that is no number',
    400,
    'fetch',
    '{"type":"fetch","from":1}',
    { 'shardglass-gid': '1x' },
  ],
  ['a negative replica', 400, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-replica': '-1' }],
  ['a large replica', 400, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-replica': '65536' }],
  ['no hex', 400, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-incarnation': 'zz' }],
  ['our own address', 409, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-replica': '1' }],
  ['another receiver', 421, 'fetch', '{"type":"fetch","from":1}', { 'shardglass-to': '1/2' }],
]

for (const [what, status, type, body, headers] of BAD) {
  test(`a POST with ${what} is refused with a problem`, async () => {
    const b = await start({ replica: 1 })
    const answer = await curl(b, type, body, headers)
    assert.is(answer.status, status)
    assert.is(answer.contentType, 'application/problem+json')
    const problem = JSON.parse(answer.text)
    assert.equal([problem.status, problem.outcome], [status, 'not_applied'])
    assert.equal([b.received.length, b.requests.length], [0, 0])
    const { invalid, stranger } = b.transport.counters.failures
    assert.is(invalid + stranger, 1)
  })
}

test('a POST that is too large is refused', async () => {
  const b = await start({ replica: 1 })
  const headers = {
    authorization: 'Bearer secret',
    'shardglass-cluster': 'test',
    'shardglass-gid': '1',
    'shardglass-replica': '0',
    'shardglass-incarnation': 'aa',
  }
  const answer = await b.transport.handlePost(
    'fetch',
    headers,
    Buffer.alloc(POST_BODY_BYTES_MAX + 1),
  )
  assert.equal([answer.status, b.transport.counters.failures.tooLarge], [413, 1])
})

test('a request without a reply in time may have taken effect', async () => {
  const b = await start({ replica: 1 })
  const answer = await curl(b, 'request', GET, { 'shardglass-timeout': '50' })
  assert.is(answer.status, 504)
  assert.is(JSON.parse(answer.text).outcome, 'unknown')
})

test('closing answers the POSTs that wait, and accepts no more', async () => {
  const b = await start({ replica: 1 })
  const waiting = curl(b, 'prepare', PREPARE)
  await until(() => b.received.length === 1, 'the message')
  b.transport.close()
  assert.is((await waiting).status, 204)
  assert.is((await curl(b, 'prepare', PREPARE)).status, 503)
  assert.is(b.received.length, 1)
})

type Answer = { readonly status: number; readonly text: string; readonly contentType: string }

function curl(
  node: PeerNode,
  type: string,
  body: unknown,
  headers: Record<string, string> = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const post = request(`${node.url}/peer/${type}`, {
      method: 'POST',
      agent: false,
      headers: {
        authorization: 'Bearer secret',
        'shardglass-cluster': 'test',
        'shardglass-gid': '1',
        'shardglass-replica': '0',
        'shardglass-incarnation': 'aa',
        ...headers,
      },
    })
    post.on('error', reject)
    post.on('response', response => {
      let text = ''
      response.on('data', (chunk: Buffer) => {
        text += chunk.toString()
      })
      response.on('end', () => {
        const contentType = response.headers['content-type'] ?? ''
        resolve({ status: response.statusCode ?? 0, text, contentType })
      })
    })
    post.end(typeof body === 'string' ? body : JSON.stringify(body))
  })
}

test.run()
