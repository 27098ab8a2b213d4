// The encodings of etcd's messages, on bytes that are written out here.

import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WireError } from '../../../server/etcd/wire/descriptor.ts'
import { decodeJson, encodeJson, PIECE_CHARS } from '../../../server/etcd/wire/json.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import {
  decodeProtobuf,
  encodeGrpcMessage,
  encodeProtobuf,
} from '../../../server/etcd/wire/protobuf.ts'

const test = suite("etcd's encodings")
const decode = (descriptor, hex: string) =>
  decodeProtobuf(descriptor, Buffer.from(hex, 'hex'), wire.REQUEST_BOUNDS)

test('an id keeps all 64 bits, and any other number is clamped', () => {
  const cases = [
    ['8080808008', 2n ** 31n, 2 ** 31],
    ['ffffffffffffff0f', 2n ** 53n - 1n, Number.MAX_SAFE_INTEGER],
    ['ffffffffffffffff7f', 2n ** 63n - 1n, Number.MAX_SAFE_INTEGER],
    ['ffffffffffffffffff01', -1n, -1],
    ['80808080808080808001', -(2n ** 63n), -Number.MAX_SAFE_INTEGER],
  ]
  for (const [hex, ID, TTL] of cases) {
    assert.equal(decode(wire.GRANT_REQUEST, `08${hex}10${hex}`), { TTL, ID })
    assert.is(encodeProtobuf(wire.GRANT_REQUEST, { ID }).toString('hex'), `10${hex}`)
  }
})

test('a number of any length is written as it is read', () => {
  for (let bits = 0; bits < 53; bits++) {
    for (const TTL of [2 ** bits - 1, 2 ** bits, -(2 ** bits), -(2 ** bits) - 1]) {
      const message = { TTL, ID: BigInt(TTL) << 10n }
      const hex = encodeProtobuf(wire.GRANT_REQUEST, message).toString('hex')
      assert.equal(decode(wire.GRANT_REQUEST, hex), message)
    }
  }
})

test('keys and values of any size survive, and a later message changes no earlier one', () => {
  const sizes = [1, 32, 33, 127, 128, 4_095, 4_096, 8_192, 16_384, 300_000]
  const kvs = sizes.flatMap(keyBytes =>
    sizes.map(valueBytes => ({
      ...wire.KEY_VALUE.create(),
      key: 'k\xff'.repeat(keyBytes).slice(0, keyBytes),
      value: Buffer.alloc(valueBytes, keyBytes),
    })),
  )
  const lists = [...kvs.map(kv => [kv]), kvs]
  const encoded = lists.map(list => encodeGrpcMessage(wire.RANGE_RESPONSE, { kvs: list }))
  for (const [index, pieces] of encoded.entries()) {
    const bytes = Buffer.concat(pieces)
    assert.equal([bytes[0], bytes.readUInt32BE(1)], [0, bytes.length - 5])
    const read = decodeProtobuf(wire.RANGE_RESPONSE, bytes.subarray(5), wire.UNBOUNDED)
    assert.ok(isDeepStrictEqual(read.kvs, lists[index]), `list ${index}`)
  }
})

test('the responses that carry a large event share its bytes', () => {
  const events = [{ kv: { key: 'a', value: Buffer.alloc(100_000) } }]
  const [one, other] = [1n, 2n].map(watch_id =>
    encodeGrpcMessage(wire.WATCH_RESPONSE, { watch_id, events }).find(({ length }) => length > 100),
  )
  assert.is(one, other)
})

test('a packed list is read, and an unknown field is skipped', () => {
  const { filters, prev_kv } = decode(wire.WATCH_CREATE, '2a020001a2060268693001')
  assert.equal({ filters, prev_kv }, { filters: [0, 1], prev_kv: true })
})

test('malformed input is refused with its cause', () => {
  const cases = [
    [wire.AUTHENTICATE_REQUEST, '0a0561', 'a field is cut short'],
    [wire.WATCH_REQUEST, '0a020a02616161', 'a field is cut short'], // ends after its message
    [wire.PUT_REQUEST, '0801', 'the field key has the wrong wire type'],
    [wire.PUT_REQUEST, '0001', 'a field has no valid number'],
    [wire.TXN_REQUEST, '1200'.repeat(50_001), 'it has too many items'],
  ]
  for (const [descriptor, hex, text] of cases)
    assert.throws(
      () => decode(descriptor, hex),
      error => error instanceof WireError && error.message === text,
      text,
    )
})

test('JSON comes in pieces of a bounded length, also from within a transaction', () => {
  const kvs = Array.from({ length: 3_000 }, (_, at) => ({ key: `\xff${at}`, version: at }))
  const responses = [{ response_txn: { responses: [{ response_range: { header: {}, kvs } }] } }]
  const pieces = [...encodeJson(wire.TXN_RESPONSE, { responses })]
  assert.ok(pieces.length > 1 && pieces.every(({ length }) => length < PIECE_CHARS + 100))
  const [inner] = JSON.parse(pieces.join('')).responses[0].response_txn.responses
  const expected = kvs.map(({ key, version }) => ({
    key: btoa(key),
    ...(version > 0 && { version: String(version) }),
  }))
  assert.equal(inner, { response_range: { header: {}, kvs: expected } })
})

test('JSON is ASCII, whatever its strings are', () => {
  const version = 'é "€" 😀'
  const [text] = encodeJson(wire.STATUS_RESPONSE, { version })
  assert.equal([Buffer.byteLength(text), JSON.parse(text)], [text.length, { version }])
})

test('base64 may have line breaks or the alphabet of URLs, and needs its padding', () => {
  const keyOf = key => decodeJson(wire.PUT_REQUEST, JSON.stringify({ key }), wire.UNBOUNDED).key
  assert.equal(['+/8=', '-_8=', '+/\n8=', ''].map(keyOf), [...Array(3).fill('\xfb\xff'), ''])
  for (const key of ['foo', '+/ 8', 'YQ==YQ==', 5]) assert.throws(() => keyOf(key), /base64/)
})

test.run()
