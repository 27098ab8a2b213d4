import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Archive } from '../../../ops/archive/archive.ts'
import { createArchiveApp } from '../../../ops/archive/archive-app.ts'
import { ArchiveMetrics } from '../../../ops/archive/archive-metrics.ts'
import { ArchiveClient } from '../../../ops/archive/client.ts'
import { redactSpan } from '../../../ops/procedures/report/redaction.ts'
import type { HttpApp } from '../../../server/http/app.ts'
import { createAuth, hashToken } from '../../../server/http/gate/auth.ts'
import { type HttpServer, startHttpServer } from '../../../server/http/server.ts'
import { PROCESS_FAMILIES } from '../../../server/telemetry/metrics/families-process.ts'
import { PREFIX } from '../../../server/telemetry/metrics/metric-family.ts'
import { metricsRoute } from '../../../server/telemetry/metrics/metrics-route.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { ask } from '../../support/http/web-exchange.ts'
import { prepare } from '../../support/prepare.ts'
import {
  handoffSpans,
  instanceSpan,
  jsonBody,
  protobufBody,
} from '../../support/traces/archive-spans.ts'
import { decodeStatus } from '../../support/traces/otlp-definitions.ts'

const test = suite('archive routes')
const MICROS = Date.UTC(2024, 10, 25, 10) * 1000
const NOW_MS = MICROS / 1000 + 60_000
const TOKENS = { reader: 'r'.repeat(32), writer: 'w'.repeat(32), admin: 'a'.repeat(32) } as const
const PEER = 'p'.repeat(32)
const BODY_BYTES_MAX = 8 * 1024 * 1024
let folder = ''
let archive: Archive
let app: HttpApp
let server: HttpServer
let client: ArchiveClient
let stopMetrics = (): void => undefined

prepare(test, async () => {
  folder = mkdtempSync(join(tmpdir(), 'archive-routes-'))
  const fail = (error: unknown): never => {
    throw error
  }
  archive = await Archive.start({
    ...{ folder, sync: 'normal', bytesMax: 64 * 1024 ** 2, version: 'test' },
    ageMsMax: 36_500 * 86_400_000,
    bodyBytesMax: BODY_BYTES_MAX,
    onNote: () => undefined,
    onFatal: fail,
    onWritten: seconds => metrics.onWritten(seconds),
  })
  const metrics = new ArchiveMetrics(archive, 'test')
  stopMetrics = () => metrics.stop()
  const records = (['reader', 'writer', 'admin'] as const).map(role => {
    return { name: role, role, hash: hashToken(TOKENS[role]) }
  })
  app = createArchiveApp({
    archive,
    version: 'test',
    auth: createAuth({ tokens: records, peerTokens: () => [PEER] }),
    onFault: fail,
    nowMs: () => NOW_MS,
    bodyBytesMax: BODY_BYTES_MAX,
    onExport: status => metrics.onExport(status),
    moreRoutes: [metricsRoute(() => metrics.registry)],
  })
  server = await startHttpServer({
    ...{ app, host: '127.0.0.1', port: 0 },
    onPeerPost: async () => ({ status: 404, body: '' }),
    onUpgrade: (_, socket) => socket.destroy(),
  })
  client = new ArchiveClient({ url: `http://127.0.0.1:${server.port}`, token: TOKENS.reader })
  const spans = [
    ...Array.from({ length: 200 }, (_, at) =>
      instanceSpan({ slot: at + 1, startMicros: MICROS + at * 1_000 }),
    ),
    ...handoffSpans({ config: 3, shard: 17, from: 1, to: 2, startMicros: MICROS }),
  ]
  assert.is((await exported(protobufBody(spans), {})).status, 200)
})
test.after(async () => {
  await client.close()
  await server.close({ graceMs: 100 })
  stopMetrics()
  await archive.close()
  rmSync(folder, { recursive: true, force: true })
})

function exported(body: Buffer, headers: Record<string, string>, token: string = PEER) {
  return ask(app, '/v1/traces', {
    method: 'POST',
    headers: {
      authorization: `Bearer ${token}`,
      'content-type': 'application/x-protobuf',
      ...headers,
    },
    body: new Uint8Array(body),
  })
}

function got(path: string, token: string | null = TOKENS.reader) {
  return ask(app, path, {
    headers: token === null ? {} : { authorization: `Bearer ${token}` },
  })
}

test('each route admits only its listed roles', async () => {
  for (const { method, path, role } of app.routes) {
    const real = path.replace(/\{traceId\}/, 'a'.repeat(32)).replace(/\{\w+\}/g, '1')
    const ask = (token: string | null) =>
      method === 'POST'
        ? fetch(client.url + real, { method, headers: { authorization: `Bearer ${token ?? ''}` } })
        : got(real, token)
    const may = async (token: string | null) => ![401, 403].includes((await ask(token)).status)
    const name = `${method} ${path}`
    assert.is(await may(null), role === 'public', name)
    assert.is(await may(TOKENS.reader), ['public', 'monitor', 'reader'].includes(role), name)
    assert.is(await may(TOKENS.writer), role !== 'admin', name)
    assert.is(await may(TOKENS.admin), true, name)
    assert.is(
      await may(PEER),
      role === 'public' || ['/v1/traces', '/v1/archive/writes', '/v1/archive/feed'].includes(path),
      name,
    )
  }
})

test('exports are answered in their encoding, plain or gzip', async () => {
  const spans = [instanceSpan({ slot: 9_001, startMicros: MICROS })]
  const json = await exported(gzipSync(jsonBody(spans)), {
    'content-type': 'application/json; charset=utf-8',
    'content-encoding': 'gzip',
  })
  assert.is(json.status, 200)
  assert.match(json.headers.get('content-type') ?? '', /^application\/json/)
  assert.is(await json.text(), '{}')
  const protobuf = await exported(protobufBody(spans), { 'content-encoding': 'identity' })
  assert.is(protobuf.headers.get('content-type'), 'application/x-protobuf')
  assert.is((await protobuf.arrayBuffer()).byteLength, 0)
  assert.is((await exported(Buffer.alloc(0), {})).status, 200, 'no spans at all')
})

test('the rejected spans of a batch are counted in its response, and the rest are stored', async () => {
  const good = JSON.parse(jsonBody([instanceSpan({ slot: 9_100, startMicros: MICROS })]).toString())
  const scope = good.resourceSpans[0].scopeSpans[0]
  scope.spans.push({ ...scope.spans[0], traceId: 'javascript:alert(1)' })
  const future = (Date.now() + 3_600_000) * 1000
  const ahead = JSON.parse(
    jsonBody([instanceSpan({ slot: 9_101, startMicros: future })]).toString(),
  )
  scope.spans.push(ahead.resourceSpans[0].scopeSpans[0].spans[0])
  const answer = await exported(Buffer.from(JSON.stringify(good)), {
    'content-type': 'application/json',
  })
  assert.is(answer.status, 200)
  assert.equal(await answer.json(), {
    partialSuccess: { rejectedSpans: '2', errorMessage: 'a trace id is not valid' },
  })
  assert.is((await client.instance(1, 9_100)).type, 'found')
  assert.is((await client.instance(1, 9_101)).type, 'absent')
})

test('bodies that are bombs, broken, too large or of another kind are refused by name', async () => {
  const bomb = gzipSync(Buffer.alloc(200 * 1024 * 1024))
  assert.ok(bomb.length < 300_000)
  const rows: readonly (readonly [Buffer, Record<string, string>, number, RegExp])[] = [
    [bomb, { 'content-encoding': 'gzip' }, 413, /too-large/],
    [Buffer.alloc(BODY_BYTES_MAX + 1), {}, 413, /too-large/],
    [Buffer.from('not gzip'), { 'content-encoding': 'gzip' }, 400, /bad-request/],
    [Buffer.from('\u0001\u0002'), {}, 400, /bad-request/],
    [Buffer.from('[]'), { 'content-type': 'application/json' }, 400, /bad-request/],
    [Buffer.from('{"resourceSpans":'), { 'content-type': 'application/json' }, 400, /not JSON/],
    [Buffer.from('{}'), { 'content-type': 'text/plain' }, 415, /unsupported-media-type/],
    [Buffer.from('{}'), { 'content-encoding': 'br' }, 415, /unsupported-media-type/],
  ]
  for (const [body, headers, status, text] of rows) {
    const answer = await exported(body, headers)
    assert.is(answer.status, status, JSON.stringify(headers))
    assert.match(await answer.text(), text)
  }
  assert.is((await client.instance(1, 7)).type, 'found', 'it goes on')
})

test('errors are a Status in the encoding of the request, those of the gate too', async () => {
  for (const [type, read] of [
    ['application/json', (body: Buffer) => JSON.parse(body.toString())],
    ['application/x-protobuf', decodeStatus],
  ] as const) {
    for (const [body, headers, status, text, token] of [
      [Buffer.from('{{'), {}, 400, 'bad-request: ', PEER],
      [Buffer.alloc(BODY_BYTES_MAX + 1), {}, 413, 'too-large: ', PEER],
      [Buffer.alloc(0), {}, 401, 'unauthorized: ', 'x'],
      [Buffer.alloc(0), {}, 403, 'forbidden: ', TOKENS.reader],
      [Buffer.alloc(0), { 'content-encoding': 'br' }, 415, 'unsupported-media-type: ', PEER],
    ] as const) {
      const answer = await exported(body, { 'content-type': type, ...headers }, token)
      assert.is(answer.status, status)
      assert.is(answer.headers.get('content-type'), type)
      const { message } = read(Buffer.from(await answer.arrayBuffer())) as { message: string }
      assert.match(message, text)
    }
  }
})

test('a batch with hostile times, ids, nesting and texts is bounded, and comes back as text', async () => {
  const span = {
    traceId: 'c'.repeat(32),
    spanId: 'd'.repeat(16),
    parentSpanId: 'd'.repeat(16), // its own parent
    name: '<script>alert(1)</script>',
    startTimeUnixNano: String(MICROS * 1000),
    endTimeUnixNano: String(MICROS * 1000 + 5_000),
    attributes: [
      { key: 'constructor', value: { stringValue: 'x'.repeat(1_000_000) } },
      { key: '__proto__', value: { boolValue: true } },
      { key: 'shardglass.slot', value: { intValue: '-1' } },
      { key: 'nan', value: { doubleValue: 'NaN' } },
    ],
    events: [{ name: 'e', timeUnixNano: '99999999999999999999' }],
    links: [{ traceId: 'nothing', spanId: '<b>' }],
  }
  const body = Buffer.from(JSON.stringify({ resourceSpans: [{ scopeSpans: [{ spans: [span] }] }] }))
  assert.is((await exported(body, { 'content-type': 'application/json' })).status, 200)
  const answer = await got(`/v1/traces/${'C'.repeat(32)}`)
  assert.match(answer.headers.get('content-type') ?? '', /^application\/json/)
  assert.is(answer.headers.get('x-content-type-options'), 'nosniff')
  assert.match(await answer.text(), /"__proto__":true/)
  const found = await client.trace('c'.repeat(32))
  assert.ok(found.type === 'found')
  const [stored] = found.value.spans
  assert.is(stored?.name, span.name)
  assert.is(String(stored?.attributes.constructor).length, 2_048)
  assert.is(stored?.attributes.nan, 'NaN')
  assert.equal(stored?.links, [])
  assert.is(stored?.events[0]?.atMicros, MICROS)
})

test('malformed queries are refused', async () => {
  const bad = [
    '/v1/instances?gid=x',
    '/v1/instances?gid=-1',
    '/v1/instances?limit=0',
    '/v1/instances?limit=1001',
    '/v1/instances?order=fastest',
    '/v1/instances?before=x',
    '/v1/instances?from=yesterday',
    '/v1/instances?shard=1',
    "/v1/spans?name=x'%3B%20DROP%20TABLE%20spans",
    '/v1/instances/1',
    '/v1/instances/1/2/3',
    '/v1/instances/one/2',
    '/v1/traces/xyz',
    '/v1/handoffs/1.5/2',
  ]
  for (const path of bad) assert.is((await got(path)).status, 400, path)
  for (const path of ['/v1/traces', '/v1/requests', '/v1/nothing']) {
    assert.is((await got(path)).status, 404, path)
  }
  assert.is((await got(`/v1/traces/${'9'.repeat(32)}`)).status, 404)
})

test('the client checks what it gets, and says why it got nothing', async () => {
  const lines = await client.instances({ from: '70s', to: NOW_MS, limit: 5, order: 'slowest' })
  assert.ok(lines.type === 'found' && lines.value.instances.length === 5)
  const moved = await client.handoff(3, 17)
  assert.ok(moved.type === 'found' && moved.value.spans.length === 2)
  assert.ok((await client.handoffs({ shard: 17 })).type === 'found')
  assert.ok((await client.timeline()).type === 'found')
  assert.ok((await client.spans({ name: 'shardkv.handoff' })).type === 'found')
  const wrong = new ArchiveClient({ url: client.url, token: 'x'.repeat(32) })
  const refused = await wrong.status()
  assert.ok(refused.type === 'failed' && refused.code === 'refused', JSON.stringify(refused))
  const nobody = new ArchiveClient({ url: 'http://127.0.0.1:1', token: 'x' })
  const away = await nobody.status()
  assert.ok(away.type === 'failed' && away.code === 'unreachable')
  await Promise.all([wrong.close(), nobody.close()])
})

test('metrics have every family that the catalog gives to the archive', async () => {
  const text = await (await got('/metrics')).text()
  for (const [name, { on }] of Object.entries(PROCESS_FAMILIES)) {
    const isOurs = [...on].some(kind => kind === 'archive')
    assert.is(text.includes(`# TYPE ${PREFIX}${name} `), isOurs, name)
  }
  assert.match(text, /shardglass_archive_spans_total\{result="stored"\} \d{3}/)
  assert.match(text, /shardglass_archive_requests_total\{code="413"\} 4/)
})

type Document = {
  readonly paths: Record<string, { get: { parameters: readonly { name: string }[] } }>
}

test('the description names every route, and the page shows it', async () => {
  const document: Document = JSON.parse(await (await got('/openapi.json', null)).text())
  for (const { path } of app.routes) assert.ok(document.paths[path] !== undefined, path)
  const parameters = document.paths['/v1/instances/{gid}/{slot}']?.get.parameters ?? []
  assert.equal(
    parameters.map(({ name }) => name),
    ['gid', 'slot'],
  )
  assert.match(await (await got('/docs', null)).text(), /trace archive/)
})

test('an answered batch leaves the queue, so any number of large batches is accepted in sequence', async () => {
  const body = Buffer.alloc(8 * 1024 * 1024, ' ')
  for (let count = 0; count < 10; count++) {
    const { type } = await archive.store({ encoding: 'json', isGzip: false, body })
    assert.is(type, 'bad', `batch ${count}`)
  }
})

test('slow requests and scans name the parameter that they cannot read', async () => {
  for (const [found, reason] of [
    [await client.slowRequests({ only: 'sad' }), 'only must be slow or failed'],
    [await client.slowRequests({ keyHash: 'users/ada' }), 'keyHash must be'],
    [await client.scan({ class: 'rarest' }), 'class must be one of rare, '],
    [await client.scan({ reverse: 'yes' }), 'reverse must be'],
    [await client.scan({ from: '1h', to: '2h' }), 'ends before it starts'],
  ]) {
    assert.match(found.reason, reason)
  }
  assert.equal((await client.slowRequests()).value.requests, [])
  assert.is((await client.scan({ class: 'rare' })).value.spans.length, 2)
})

test("no span from a writer token passes for a node's, whatever its name", async () => {
  const startMicros = MICROS + 30e6
  const spans = Object.values(SPAN).map((name, at) => {
    const span = instanceSpan({ slot: 70_000 + at, startMicros })
    return { ...span, name, attributes: { ...span.attributes, [ATTR.sender]: 'someone else' } }
  })
  assert.is((await exported(protobufBody(spans), {}, TOKENS.writer)).status, 200)
  const sent = spans.map(({ name, spanContext }) => ({ name, traceId: spanContext().traceId }))
  for (const { traceId, name } of sent) {
    const [stored] = (await (await got(`/v1/traces/${traceId}`)).json()).spans
    assert.equal([stored.name, stored.attributes[ATTR.sender]], [`external:${name}`, 'writer'])
    assert.is(redactSpan(stored), null)
  }
  for (const list of ['instances', 'handoffs', 'timeline', 'slow-requests']) {
    const response = await got(`/v1/${list}`)
    const text = await response.text()
    assert.is(response.status, 200, text)
    for (const { traceId } of sent) assert.not.match(text, traceId, list)
  }
  assert.is((await got('/v1/instances/1/70000')).status, 404)
})

test("a collector with an admin token forwards a node's span under its name", async () => {
  const span = instanceSpan({ slot: 71_000, startMicros: MICROS })
  await exported(protobufBody([span]), {}, TOKENS.admin)
  const [stored] = (await (await got('/v1/instances/1/71000')).json()).spans
  assert.equal([stored.name, stored.attributes[ATTR.sender]], [SPAN.instance, 'admin'])
})

test.run()
