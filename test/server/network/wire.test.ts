// Which messages a peer is sent, and what happens to those that only a later release knows.

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../server/base/bytes.ts'
import type { Address, Message } from '../../../server/base/contract.ts'
import * as limits from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { SKIPPED_TYPES_MAX } from '../../../server/network/counters.ts'
import { checkPeer, type Range } from '../../../server/network/identity.ts'
import { encodeFrame } from '../../support/network/message-frames.ts'
import { introduce, type PeerNode, startPeer, until } from '../../support/network/peer-node.ts'
import { dialRaw, rawFrame, startRaw } from '../../support/network/raw-peer.ts'
import { importRelease, LAST_RELEASE } from '../../support/releases/releases.ts'

const test = suite('wire versions')

const TO = [{ gid: 1, replica: 1 }]
const NEW: Message = { type: 'compare', form: 1, slot: 7, after: '', turn: 1 }
/** In JSON, so that its type can be read. */
const OLD: Message = { type: 'fetch', from: 3 }
const BEAT = {
  type: 'heartbeat',
  ballot: { round: 1, replica: 0, incarnation: 'ab' },
  decided: 1,
  confirm: 2,
  sentAt: 3,
} as const
/** A peer at the floor, which lacks the newest cluster version. */
const EARLIER = { 'shardglass-wire': '3-6', 'shardglass-rules': '0-6' }
const LATER = { 'shardglass-wire': '4-7', 'shardglass-rules': '0-12' }

const messagesOf = (node: PeerNode) => node.received.map(({ message }) => message)

test('a session label reaches the peer', async () => {
  const [node, peer] = [await startPeer({ replica: 0 }), await startPeer({ replica: 1 })]
  introduce(node, peer)
  peer.onCall = (_, done) => done({ type: 'overloaded' })
  const session = { client: 'worker', number: 1, acked: 0, label: '#all' }
  const write = {
    type: 'write',
    key: 'k',
    write: { op: 'delete' },
    condition: { type: 'none' },
    session,
  } as const
  await node.transport.call(peer.self, write, 60_000)
  await Promise.all([node.close(), peer.close()])
  assert.equal(peer.requests, [write])
})

test('a peer of this build is sent everything', async () => {
  for (const mode of ['channel', 'post'] as const) {
    const one = await startPeer({ replica: 0, mode })
    const other = await startPeer({ replica: 1, mode, incarnation: 'bb' })
    introduce(one, other)
    one.transport.send(TO, NEW)
    await until(() => other.received.length > 0, 'the message')
    assert.equal(other.received[0]?.message, NEW)
    await one.close()
    await other.close()
  }
})

/** A frame in the compact form with something behind its last field, as a later release may send. */
function longer(message: Message): Buffer {
  const frame = Buffer.concat([encodeFrame(message), Buffer.from([7, 7])])
  frame.writeUInt32LE(frame.length - 4, 0)
  return frame
}

function attached(header: string, bytes: Uint8Array): Buffer {
  const frame = Buffer.concat([rawFrame(header), bytes])
  frame.writeUInt32LE(frame.length - 4, 0)
  return frame
}

test('a message that only a later release knows is skipped and counted; the connection stays', async () => {
  const node = await startPeer({ replica: 0 })
  const peer = await dialRaw(node, undefined, LATER)
  const kind = new ByteWriter()
    .u32(7)
    .u32(0)
    .u8(9)
    .raw(Buffer.from([1, 2]))
    .done()
  const reject = { ...BEAT, type: 'reject', phase: 'accept', slot: 1, reason: 'mood' }
  const accept = { ...BEAT, type: 'accept', slot: 1, later: 2, value: 3 }
  peer.write(
    Buffer.concat([
      rawFrame('{"type":"gossip","words":[1,{"a":2}]}'),
      rawFrame('{"type":"fetch","from":3,"by":{"type":"x"},"__proto__":1}'),
      rawFrame(`{"type":"handOver","ballot":{"round":1,"replica":0,"incarnation":"a","era":9}}`),
      rawFrame(`{"type":"receiveShardReply","config":1,"shard":2,"result":{"type":"postponed"}}`),
      rawFrame(JSON.stringify({ ...reject, promised: BEAT.ballot })),
      attached(JSON.stringify(accept), Buffer.from('abcde')),
      kind,
      longer(BEAT),
      encodeFrame(BEAT),
    ]),
  )
  await until(() => node.received.length === 5, 'what is known')
  const ballot = { round: 1, replica: 0, incarnation: 'a' }
  const value = Buffer.from('abc')
  assert.equal(JSON.parse(JSON.stringify(messagesOf(node))), [
    OLD,
    { type: 'handOver', ballot },
    JSON.parse(JSON.stringify({ ...BEAT, type: 'accept', slot: 1, value })),
    BEAT,
    BEAT,
  ])
  const { skipped, failures } = node.transport.counters
  assert.equal(Object.fromEntries(skipped), {
    gossip: 1,
    fetch: 1,
    handOver: 1,
    receiveShardReply: 1,
    accept: 1,
    other: 1,
    heartbeat: 1,
    reject: 1,
  })
  assert.is(failures.invalid, 0)
  peer.destroy()
  await node.close()
})

test('a peer may name as many types as it wants: few are kept', async () => {
  const node = await startPeer({ replica: 0 })
  const peer = await dialRaw(node, undefined, LATER)
  const letters = [...'abcdefghijklmnopqrstuvwxyz']
  const names = letters.flatMap(first => letters.map(second => first + second))
  for (const name of [...names, 'x'.repeat(1_000), '{}']) {
    peer.write(rawFrame(JSON.stringify({ type: name })))
  }
  const { skipped } = node.transport.counters
  const count = () => [...skipped.values()].reduce((sum, each) => sum + each, 0)
  await until(() => count() === names.length + 2, 'all of them')
  assert.is(skipped.size, SKIPPED_TYPES_MAX)
  peer.destroy()
  await node.close()
})

test('a request that only a later release knows is answered at once, as without effect', async () => {
  const node = await startPeer({ replica: 0 })
  const peer = await dialRaw(node, undefined, LATER)
  const chunks: Buffer[] = []
  peer.on('data', (chunk: Buffer) => chunks.push(chunk))
  peer.write(rawFrame('{"type":"call","id":5,"request":{"type":"scan","from":"a"}}'))
  await until(() => chunks.length > 0, 'the reply')
  assert.match(Buffer.concat(chunks).toString(), '{"type":"callReply","id":5,"reply":null}')
  assert.is(node.requests.length, 0)
  peer.destroy()
  await node.close()
})

test('unknown messages by POST are treated alike', async () => {
  const node = await startPeer({ replica: 0 })
  const from = {
    authorization: 'Bearer secret',
    'shardglass-cluster': 'test',
    'shardglass-gid': '1',
    'shardglass-replica': '1',
    'shardglass-incarnation': 'bb',
  }
  const post = async (type: string, json: string, headers = {}) => {
    const answer = node.transport.handlePost(type, { ...from, ...headers }, Buffer.from(json))
    return (await answer).status
  }
  assert.is(await post('handOver', '{"type":"gossip"}', LATER), 204)
  const further = '{"type":"handOver","ballot":{"round":1,"replica":0,"incarnation":"a"},"by":1}'
  assert.is(await post('handOver', further, LATER), 204)
  assert.is(node.received.length, 1)
  assert.is(await post('request', '{"type":"scan"}', LATER), 400)
  assert.equal(Object.fromEntries(node.transport.counters.skipped), {
    other: 0,
    handOver: 2,
    call: 1,
  })
  await node.close()
})

test("the cluster version that each peer's build supports is known", async () => {
  const told: [Address, Range][] = []
  const node = await startPeer({ replica: 0, onRules: (peer, rules) => told.push([peer, rules]) })
  const peer = { gid: 1, replica: 4 }
  assert.is(node.transport.rulesOf(peer), null)
  const first = await dialRaw(node, peer, EARLIER)
  assert.equal(node.transport.rulesOf(peer), { from: 0, to: 6 })
  first.destroy()
  const second = await dialRaw(node, peer, { ...LATER, 'shardglass-incarnation': 'ff' })
  assert.equal(node.transport.rulesOf(peer), { from: 0, to: 12 })
  second.destroy()
  assert.equal(node.transport.rulesOf(peer), { from: 0, to: 12 }, 'also when it has left')
  assert.equal(
    told.map(([{ replica }, { to }]) => [replica, to]),
    [
      [4, 6],
      [4, 12],
    ],
  )
  await node.close()
})

test('a dial or a POST exchanges the supported cluster versions in both directions', async () => {
  const numbers = RULES.map(({ number }) => number)
  const own = { from: Math.min(...numbers), to: Math.max(...numbers) }
  for (const mode of ['channel', 'post'] as const) {
    const one = await startPeer({ replica: 0, mode })
    const other = await startPeer({ replica: 1, mode, incarnation: 'bb' })
    one.urls.set('1/1', other.url)
    one.transport.send(TO, OLD)
    await until(() => one.transport.rulesOf(other.self) !== null, 'the answer')
    assert.equal([one.transport.rulesOf(other.self), other.transport.rulesOf(one.self)], [own, own])
    const [state] = one.transport.peers()
    const versions = { wire: 6, wires: { from: 6, to: 6 }, rules: own }
    assert.equal(state?.versions, mode === 'channel' ? versions : undefined)
    await one.close()
    await other.close()
  }
})

test('no message outgrows what the last release takes', async () => {
  const last = await importRelease(LAST_RELEASE, 'server/base/limits.js')
  const schemas = [
    'paxos/message.ts',
    'replica/message.ts',
    'shardkv/wire/message.ts',
    'shardmaster/config/schema.ts',
    'shardkv/wire/calls.ts',
    'shardmaster/calls.ts',
  ]
  /** Others bound what it is not sent. */
  const isKnown = (name: string): boolean => last[name] !== undefined
  const bounds = schemas.flatMap(file => {
    const text = readFileSync(resolve(import.meta.dirname, '../../../server', file), 'utf8')
    const [, names = ''] = /import \{([^}]*)\} from '[./]+base\/limits\.ts'/.exec(text) ?? []
    return names
      .split(',')
      .flatMap(name => name.trim() || [])
      .filter(isKnown)
  })
  assert.ok(bounds.length > 8)
  const today: Readonly<Record<string, unknown>> = { ...limits }
  for (const name of bounds) assert.ok(Number(today[name]) <= last[name], name)
})

test('a peer that lacks the current cluster version is rejected, even if it was admitted before', async () => {
  let least = 0
  const notes = []
  const node = await startPeer({
    replica: 0,
    leastRules: () => least,
    onNote: note => notes.push(note),
  })
  const first = await startRaw('open')
  node.urls.set('1/1', first.url)
  node.transport.send(TO, OLD)
  await until(() => first.chunks.length > 0, 'the message')
  const { length } = first.chunks
  least = RULES.length
  node.transport.send(TO, OLD)
  node.transport.flush()
  const { failures } = node.transport.counters
  assert.is(failures.tooOld, 1)
  await until(() => notes.some(note => note.status === 426), 'the note for the log')
  const refused = await dialRaw(node).then(String, String)
  assert.match(refused, /status 426/)
  assert.equal([failures.tooOld, failures.stranger], [3, 0])
  const later = await dialRaw(node, { gid: 1, replica: 4 }, LATER)
  later.destroy()
  assert.is(first.chunks.length, length)
  await node.close()
  await first.close()
})

test('a peer that was upgraded since it was last seen is reached, whatever became of its connection', async () => {
  for (const mode of ['channel', 'post'] as const) {
    for (const isClosed of [true, false]) {
      let least = 0
      const node = await startPeer({ replica: 0, mode, leastRules: () => least })
      const old = await dialRaw(node, TO[0], EARLIER)
      if (isClosed) old.destroy()
      const upgraded = await startPeer({ replica: 1, incarnation: 'ee' })
      node.urls.set('1/1', upgraded.url)
      least = 7
      try {
        await until(() => {
          node.transport.send(TO, OLD)
          return upgraded.received.length > 0
        }, `a message by ${mode}`)
      } finally {
        old.destroy()
        await Promise.all([node.close(), upgraded.close()])
      }
    }
  }
})

test('a peer without a common wire version is rejected, with both ranges', () => {
  const self = { gid: 1, replica: 0, incarnation: 'aa' }
  const identity = {
    self,
    start: 'ab',
    cluster: 'test',
    peerTokens: (): [string] => ['secret'],
    leastRules: () => 0,
    count: 0,
  }
  const answerTo = (wire: string) =>
    checkPeer(identity, {
      authorization: 'Bearer secret',
      'shardglass-cluster': 'test',
      'shardglass-gid': '1',
      'shardglass-replica': '1',
      'shardglass-incarnation': 'bb',
      ...EARLIER,
      'shardglass-wire': wire,
    })
  for (const wire of ['3-6', '6-6', '4-9']) assert.is(answerTo(wire).type, 'sender', wire)
  for (const wire of ['7-8', '3-5', 'x', '4']) {
    const answer = answerTo(wire)
    assert.is(answer.type === 'refused' && answer.status, 426, wire)
  }
  const refused = answerTo('7-8')
  assert.match(refused.type === 'refused' ? refused.detail : '', /7-8, the receiver 6 to 6/)
})

test.run()
