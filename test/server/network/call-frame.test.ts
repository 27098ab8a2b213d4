// Forwarded gets and writes as binary frames: the same meaning and the same checks as their JSON.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DecodeError } from '../../../server/base/bytes.ts'
import { decodeCallFrame, encodeCallFrame } from '../../../server/network/call-frame.ts'
import { decodeFrameOf, encodeFrameOf } from '../../../server/network/frame.ts'
import { peerFrameSchema } from '../../../server/network/messages.ts'
import { shardkvCallForm } from '../../../server/shardkv/wire/call-form.ts'
import { shardkvCalls } from '../../../server/shardkv/wire/calls.ts'
import { introduce, startPeer, until } from '../../support/network/peer-node.ts'
import * as fc from '../../support/property.ts'

const test = suite('binary call frames')

const schema = peerFrameSchema(shardkvCalls)
const encode = frame => encodeCallFrame(shardkvCallForm, frame)
const decode = bytes => decodeCallFrame(shardkvCallForm, bytes.subarray(4), null)
const GET = { type: 'get', key: 'k', consistency: 'linearizable' }
const session = { client: 'c', number: 1, acked: 0 }
const put = (value, more = {}) => {
  const write = { op: 'put', value: Buffer.from(value) }
  return { type: 'write', key: 'k', write, condition: { type: 'none' }, session, ...more }
}

const uint = fc.oneof(fc.nat(300), fc.maxSafeNat())
const value = fc.uint8Array({ maxLength: 300 }).map(bytes => Buffer.from(bytes))
const key = value.map(bytes => bytes.toString('latin1'))
const record = (fields, optional = {}) =>
  fc
    .record({ ...fields, ...optional }, { requiredKeys: Object.keys(fields) })
    .map(made => ({ ...made }))
const { constant, constantFrom, oneof } = fc
const requests = oneof(
  record({ type: constant('get'), key, consistency: constantFrom('linearizable', 'stale') }),
  record({
    type: constant('write'),
    key,
    write: oneof(
      record({ op: constant('put'), value }, { ttlMs: uint, keepTtl: fc.boolean() }),
      record({ op: constant('delete') }),
      record({ op: constantFrom('add', 'puthash'), value }),
    ),
    condition: oneof(
      record({ type: constantFrom('none', 'ifAbsent', 'ifPresent') }),
      record({ type: constant('ifVersion'), version: uint }),
    ),
    session: record(
      { client: constantFrom('c', 'a.b-c_9'), number: uint.map(n => n || 1), acked: uint },
      { label: constantFrom('#all', '#a#b') },
    ),
  }),
)
const replies = oneof(
  record(
    { type: constant('ok'), version: uint, value, slot: uint },
    { ttlMs: uint, staleMicros: uint },
  ),
  record({ type: constant('noSuchKey'), slot: uint }, { staleMicros: uint }),
  record({ type: constant('conditionFailed'), version: uint, slot: uint }),
)
const frames = oneof(
  record({ type: constant('call'), id: uint, request: requests }),
  record({ type: constant('callReply'), id: uint, reply: replies }),
)

test('a binary call decodes as its JSON form does, and retains none of the frame', async () => {
  let count = 0
  const check = frame => {
    const bytes = encode(frame)
    if (bytes === null) return
    count += 1
    const decoded = decode(bytes)
    bytes.fill(0xff)
    assert.equal(decoded, decodeFrameOf(schema, encodeFrameOf(schema, frame).subarray(4)))
  }
  await fc.assert(fc.property(frames, check), { numRuns: 1_000 })
  assert.ok(count > 200, `${count} had a binary form`)
})

test('a frame that is cut short or too long is refused, as is all that the schema refuses', () => {
  const isRefused = bytes =>
    assert.throws(
      () => decode(bytes),
      error => error instanceof DecodeError,
    )
  const call = request => encode({ type: 'call', id: 1, request })
  const whole = call(put('value'))
  for (let length = 9; length < whole.length; length++) isRefused(whole.subarray(0, length))
  isRefused(Buffer.concat([whole, Buffer.of(0)]))
  isRefused(call({ ...GET, key: 'k'.repeat(1025) }))
  for (const bad of [{ client: '' }, { client: 'a#b' }, { number: 0 }, { label: 'x' }]) {
    isRefused(call(put('v', { session: { ...session, ...bad } })))
  }
})

test('the calls of one turn leave together, and small and large values arrive whole', async () => {
  const [a, b] = [await startPeer({ replica: 0 }), await startPeer({ replica: 1 })]
  try {
    introduce(a, b)
    b.onCall = ({ write }, done) =>
      done({ type: 'ok', version: 1, slot: 1, value: write?.value ?? Buffer.alloc(0) })
    await a.transport.call(b.self, GET, 60_000)
    const values = [0, 1, 300, 5_000, 70_000, 1024 * 1024].map(size => Buffer.alloc(size, size))
    const calls = []
    for (const value of values) {
      calls.push(a.transport.call(b.self, put(value), 60_000))
      await new Promise(resolve => process.nextTick(resolve))
    }
    assert.is(a.transport.counters.sent.call, 1, 'none has left before the end of the turn')
    await until(() => b.requests.length === 1 + values.length, 'the calls')
    for (const [index, reply] of (await Promise.all(calls)).entries()) {
      assert.ok(values[index].equals(reply.value), `value ${index}`)
    }
  } finally {
    await Promise.all([a.close(), b.close()])
  }
})

test.run()
