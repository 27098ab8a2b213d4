import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as z from 'zod'
import {
  encodingProblem,
  routingOf,
  traceParentOf,
  traceStateOf,
} from '../../../../server/http/gate/headers.ts'
import { decodeJson, readJson } from '../../../../server/http/gate/json.ts'
import { WebExchange } from '../../../support/http/web-exchange.ts'

const test = suite('decode')

function exchange(headers: Record<string, string>, body?: string | Uint8Array) {
  const more = body === undefined ? {} : { body }
  const request = new Request('http://localhost/', { method: 'POST', headers, ...more })
  return new WebExchange(request)
}

const codeOf = (found: unknown) => (found as { code?: string } | null)?.code ?? null

test('other headers are exact too', () => {
  const none = { isDirect: false, deadlineMs: 10_000, retryMs: undefined }
  assert.equal(routingOf(exchange({})), none)
  const headers = {
    'shardglass-direct': '1',
    'shardglass-timeout-ms': '250',
    'shardglass-retry-ms': '0',
  }
  assert.equal(routingOf(exchange(headers)), {
    ...none,
    isDirect: true,
    deadlineMs: 250,
    retryMs: 0,
  })
  for (const value of ['', '-1', '01', '1.5', '60001'])
    assert.is(routingOf(exchange({ 'shardglass-retry-ms': value })).code, 'bad-request')
  assert.is(codeOf(routingOf(exchange({ 'shardglass-direct': 'yes' }))), 'bad-request')
  for (const value of ['0', '60001', '1e3', '-5', 'x']) {
    const found = routingOf(exchange({ 'shardglass-timeout-ms': value }))
    assert.is(codeOf(found), 'bad-request', value)
  }
  const trace = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
  assert.is(traceParentOf(exchange({ traceparent: trace })), trace)
  const later = (version: string, end: string) => {
    const header = `${version}-${'a'.repeat(32)}-${'b'.repeat(16)}-${end}`
    return traceParentOf(exchange({ traceparent: header }))
  }
  assert.is(later('01', '01'), trace)
  assert.is(later('cc', '03-what-the-future-will-be-like'), trace)
  assert.is(later('01', '02'), trace.replace(/1$/, '0'), 'of the flags one is known')
  for (const bad of [
    later('ff', '01'),
    later('01', '01.x'),
    later('00', '01-x'),
    later('0', '01'),
  ]) {
    assert.is(bad, null)
  }
  assert.is(traceStateOf(exchange({ tracestate: 'a=1, b=2' })), 'a=1, b=2')
  assert.is(traceStateOf(exchange({})), null)
  for (const bad of [`00-${'0'.repeat(32)}-${'b'.repeat(16)}-01`, trace.toUpperCase(), 'x']) {
    assert.is(traceParentOf(exchange({ traceparent: bad })), null, bad)
  }
  assert.is(encodingProblem(exchange({ 'content-encoding': 'identity' })), null)
  assert.is(codeOf(encodingProblem(exchange({ 'content-encoding': 'gzip' }))), MEDIA)
})

const MEDIA = 'unsupported-media-type'
const SCHEMA = z.strictObject({ name: z.string(), list: z.array(z.int()).optional() })

test('JSON of another shape is refused, and no value of it is repeated', () => {
  const refused = [
    '',
    'null',
    '[]',
    '"x"',
    '{',
    '{"name":1}',
    '{"name":NaN}',
    '{"name":"a","name":"b"}',
    '{"name":"a","more":"SECRET"}',
    '{"name":"a","list":[1.5]}',
    '{"name":"a","__proto__":{}}',
    '\ufeff{"name":"a"}',
    '{"name":"a"} x',
    "{'name':'a'}",
  ]
  for (const text of refused) {
    const found = decodeJson(Buffer.from(text), SCHEMA)
    assert.is(codeOf(found), 'bad-request', text)
    assert.not.match(JSON.stringify(found), 'SECRET')
  }
  assert.equal(decodeJson(Buffer.from('{"name":"a:,{\\"b\\\\"}'), SCHEMA), { name: 'a:,{"b\\' })
  assert.equal(decodeJson(Buffer.from('{"name":"a\\":b"}'), SCHEMA), { name: 'a":b' })
  assert.is(codeOf(decodeJson(Buffer.from([0x7b, 0xff, 0x7d]), SCHEMA)), 'bad-request')
  const nested = (depth: number) => Buffer.from('['.repeat(depth) + ']'.repeat(depth))
  assert.is(codeOf(decodeJson(nested(33), z.unknown())), 'bad-request')
  assert.ok(Array.isArray(decodeJson(nested(32), z.unknown())))
})

test('a megabyte of tiny members is refused before it is parsed', () => {
  const members = Array.from({ length: 100_000 }, (_, index) => `"k${index}":1`).join(',')
  const found = decodeJson(Buffer.from(`{${members}}`), SCHEMA)
  assert.ok('code' in found && found.code === 'bad-request')
  assert.match(found.detail, 'too many members', 'the scan refused it, not the schema')
})

test('a JSON body needs its content type, no encoding and a length within bounds', async () => {
  const json = { 'content-type': 'application/json' }
  const read = (headers: Record<string, string>, body: string) =>
    readJson(exchange(headers, body), SCHEMA, 64)
  assert.equal(await read(json, '{"name":"a"}'), { name: 'a' })
  const charset = { 'content-type': 'application/json; charset=UTF-8' }
  assert.equal(await read(charset, '{"name":"a"}'), { name: 'a' })
  for (const type of ['text/plain', 'application/x-www-form-urlencoded', 'application/jsonp']) {
    assert.is(codeOf(await read({ 'content-type': type }, '{"name":"a"}')), MEDIA, type)
  }
  const latin = { 'content-type': 'application/json; charset=latin1' }
  assert.is(codeOf(await read(latin, '{"name":"a"}')), MEDIA)
  assert.is(codeOf(await read({ ...json, 'content-encoding': 'gzip' }, '{"name":"a"}')), MEDIA)
  assert.is(codeOf(await read(json, `{"name":"${'a'.repeat(64)}"}`)), 'too-large')
})

test.run()
