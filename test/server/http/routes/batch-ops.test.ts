// The operations of a batch match the schema, in either encoding.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ByteWriter } from '../../../../server/base/bytes.ts'
import { decodeJson } from '../../../../server/http/gate/json.ts'
import {
  BATCH_SCHEMA,
  decodeBatchOps,
  decodeCompactOps,
} from '../../../../server/http/routes/kv-batch.ts'
import { bytesOf } from '../../../../server/shardkv/kv/operation.ts'
import { type BatchOpInput, writeBatchOp } from '../../../../server/shardkv/wire/batch-form.ts'
import { Random } from '../../../support/random.ts'

const test = suite('operations of a batch')

const KEYS: readonly unknown[] = ['a', 'a b', 'é', '\ud800', '', 7, null, 'k'.repeat(1024)]
const LONG: readonly unknown[] = ['k'.repeat(1025), 'é'.repeat(513), '\u{1f600}']
const VALUES: readonly unknown[] = [
  '',
  'v'.repeat(300),
  'ü\u{1f600}',
  '\udc00',
  7,
  null,
  [],
  {},
  { base64: 'AAEC' },
  { base64: '' },
  { base64: 'A' },
  { base64: 'AAE' },
  { base64: 'AAF=' },
  { base64: '_-8=' },
  { base64: 7 },
  { base64: 'AAEC', more: 1 },
]
const SOUND_VALUES = VALUES.filter((_, index) => [0, 1, 2, 8, 9].includes(index))
const OPS: readonly unknown[] = ['get', 'put', 'puthash', 'delete', 'cas', 'drop', 1, null]
const VERSIONS: readonly unknown[] = ['absent', 'absent', 'absent', 0, 1, -1, 1.5, '1']

/** Mostly sound: what is wrong is one thing in ten. */
function randomOp(random: Random): Record<string, unknown> {
  const odd = random.chance(0.1)
  const op = random.pick(odd ? OPS : OPS.slice(0, 4))
  const key = random.pick(odd ? [...KEYS, ...LONG] : KEYS.slice(0, 3))
  const made: Record<string, unknown> = { op, key }
  const needsValue = op !== 'get' && op !== 'delete'
  if (needsValue !== (odd && random.chance(0.3))) {
    made.value = random.pick(odd ? VALUES : SOUND_VALUES)
  }
  const version = random.pick(VERSIONS)
  if (odd && version !== 'absent') made.version = version
  if (odd && random.chance(0.2)) made.more = 'x'
  return made
}

/** As the schema has it: null for what it refuses. */
function bySchema(body: Buffer): readonly unknown[] | null {
  const found = decodeJson(body, BATCH_SCHEMA)
  if ('type' in found) return null
  return found.ops.map(op => {
    const said = 'value' in op ? op.value : null
    const bytes =
      typeof said === 'string' ? Buffer.from(said) : Buffer.from(said?.base64 ?? '', 'base64')
    const version = 'version' in op ? op.version : undefined
    return [op.op === 'cas' ? 'put' : op.op, Buffer.from(op.key), bytes, version]
  })
}

function decoded(body: Buffer): readonly unknown[] | null {
  const found = decodeBatchOps(body)
  if ('type' in found) return null
  return found.map(({ key, write, condition }) => {
    const bytes = Buffer.from(write === null ? '' : bytesOf(write))
    const versions = { none: undefined, ifAbsent: 0, ifPresent: 'present' } as const
    const version = condition.type === 'ifVersion' ? condition.version : versions[condition.type]
    return [write?.op ?? 'get', Buffer.from(key, 'latin1'), bytes, version]
  })
}

test('operations and refusals are those of the schema', () => {
  const random = new Random(1, 'batches')
  let taken = 0
  let refused = 0
  for (let round = 0; round < 4000; round++) {
    const ops = Array.from({ length: random.between(0, 4) }, () => randomOp(random))
    const body = Buffer.from(JSON.stringify(random.chance(0.02) ? { ops, more: 1 } : { ops }))
    const expected = bySchema(body)
    assert.equal(decoded(body), expected, body.toString())
    if (expected === null) refused += 1
    else taken += 1
  }
  assert.ok(taken > 1000 && refused > 500, `${taken} taken, ${refused} refused`)
})

/** What JSON and the compact form can both say. */
function askedOf({ op, key, value, version }: Record<string, unknown>): BatchOpInput {
  const said = value as string | { readonly base64: string } | undefined
  const bytes = typeof said === 'object' ? Buffer.from(said.base64, 'base64') : (said ?? null)
  const name = (op === 'cas' ? 'put' : op) as BatchOpInput['op']
  const place = Buffer.from(key as string).toString('latin1')
  return { op: name, key: place, value: bytes, version: (version as number | undefined) ?? null }
}

test('the compact form says the same as JSON', () => {
  const random = new Random(2, 'compact')
  let taken = 0
  while (taken < 1000) {
    const ops = Array.from({ length: random.between(1, 4) }, () => randomOp(random))
    const expected = decodeBatchOps(Buffer.from(JSON.stringify({ ops })))
    if ('type' in expected) continue
    // The compact form has no conditions on puthash.
    if (ops.some(one => one.op === 'puthash' && 'version' in one)) continue
    taken += 1
    const writer = new ByteWriter().uint(ops.length)
    for (const op of ops) writeBatchOp(writer, askedOf(op))
    const found = decodeCompactOps(Buffer.from(writer.done()))
    const named = expected.map(op => ({ ...op, name: op.name === 'cas' ? 'put' : op.name }))
    assert.equal(found, named)
  }
})

test('TTLs and adds are the same in both encodings', () => {
  const ops = [
    { op: 'put', key: 'a', value: 'x', ttl: 1.5 },
    { op: 'touch', key: 'b', version: 7, ttl: 60 },
    { op: 'add', key: 'c', amount: -5 },
    { op: 'add', key: 'd' },
  ]
  const asked: readonly BatchOpInput[] = [
    { op: 'put', key: 'a', value: 'x', version: null, ttlMs: 1_500 },
    { op: 'touch', key: 'b', value: null, version: 7, ttlMs: 60_000 },
    { op: 'add', key: 'c', value: '-5', version: null },
    { op: 'add', key: 'd', value: '1', version: null },
  ]
  const writer = new ByteWriter().uint(asked.length)
  for (const op of asked) writeBatchOp(writer, op)
  const expected = decodeBatchOps(Buffer.from(JSON.stringify({ ops })))
  assert.equal(decodeCompactOps(Buffer.from(writer.done())), expected)
  for (const wrong of [
    { op: 'touch', key: 'b' },
    { op: 'put', key: 'a', value: 'x', ttl: 0 },
    { op: 'get', key: 'a', ttl: 1 },
    { op: 'add', key: 'c', amount: 1.5 },
  ]) {
    assert.ok('type' in decodeBatchOps(Buffer.from(JSON.stringify({ ops: [wrong] }))))
  }
})

test('any bytes that are not a batch are refused', () => {
  const random = new Random(3, 'hostile')
  const writer = new ByteWriter().uint(3)
  writeBatchOp(writer, { op: 'put', key: 'key', value: 'value', version: 300 })
  writeBatchOp(writer, { op: 'get', key: 'é', value: null, version: null })
  writeBatchOp(writer, { op: 'delete', key: 'k', value: null, version: 1 })
  const sound = Buffer.from(writer.done())
  const refused = (body: Buffer): boolean => 'type' in decodeCompactOps(body)
  for (let end = 0; end < sound.length; end++) assert.ok(refused(sound.subarray(0, end)), `${end}`)
  assert.ok(refused(Buffer.concat([sound, Buffer.of(0)])), 'something follows')
  for (let round = 0; round < 20_000; round++) {
    const changed = Buffer.from(sound)
    for (let left = random.between(1, 3); left > 0; left--) {
      changed[random.between(0, sound.length - 1)] = random.between(0, 255)
    }
    refused(changed) // never throws
  }
  const one = (bytes: readonly number[]): Buffer => Buffer.from([1, ...bytes])
  assert.ok(refused(Buffer.of(0)), 'no operation')
  assert.ok(refused(one([0, 0])), 'an empty key')
  assert.ok(refused(one([0, 1, 0xff])), 'a key that is not UTF-8')
  assert.ok(refused(one([4, 1, 97])), 'an unknown operation')
  assert.ok(refused(one([8, 1, 97, 1])), 'a get that expects a version')
  assert.ok(refused(one([16, 1, 97])), 'an unknown flag')
  const many = new ByteWriter().uint(1001)
  for (let left = 1001; left > 0; left--) many.u8(0).byteString('a')
  assert.ok(refused(Buffer.from(many.done())), 'more than a thousand')
})

test('a duplicate member name is detected at any position', () => {
  for (const text of [
    '{"ops":[{"op":"get","key":"a"}],"ops":[{"op":"get","key":"a"}]}',
    '{"ops":[{"op":"get","key":"a","key":"a"}]}',
    '{"ops":[{"op":"put","key":"a","value":"1","value":"2"}]}',
    '{"ops":[{"op":"put","key":"a","value":{"base64":"AA==","base64":"AA=="}}]}',
    '{"ops":[{"op":"put","key":"a","value":"1","__proto__":"2","__proto__":"3"}]}',
  ]) {
    const found = decodeBatchOps(Buffer.from(text))
    assert.ok('type' in found && found.type === 'problem', text)
  }
})

test.run()
