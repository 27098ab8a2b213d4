// A collector on loopback that answers as collectors do, and the variables that name it: what the
// specifications of OTLP and of its exporter say is to happen.

import '../../support/steady-clock.ts'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { retryAfterMs } from '../../../server/telemetry/otlp/otlp-post.ts'
import { SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { openExports, receiversOf } from '../../../server/telemetry/traces/receivers.ts'
import { made } from '../../../server/telemetry/traces/span.ts'
import type { SpanExport } from '../../../server/telemetry/traces/span-export.ts'
import { selfSigned } from '../../support/network/tls-files.ts'
import { answers, closes, hangs, MockCollector } from '../../support/traces/mock-collector.ts'
import { decodeRequest } from '../../support/traces/otlp-definitions.ts'
import { until } from '../../support/until.ts'

const test = suite('a collector')
const NAMED = { cluster: 'c', kind: 'shardkv', name: 'kv1a' } as const
const RESOURCE = { ...NAMED, gid: 1, replica: 2, version: '1' }
const JSON_TYPE = { 'Content-Type': 'application/json' }

let collector: MockCollector
let exports: readonly SpanExport[] = []
let lines: string[] = []
/** What is called at SIGHUP. */
let readers: (() => void)[] = []

test.before.each(async () => {
  collector = await MockCollector.start()
  lines = []
  readers = []
})

test.after.each(async () => {
  await Promise.all(exports.map(one => one.stop(0)))
  await collector.stop()
  for (const name of Object.keys(process.env))
    if (name.startsWith('OTEL_')) delete process.env[name]
})

/** A node that sends to what these variables name. */
async function node(variables: Readonly<Record<string, string>> = {}): Promise<SpanExport> {
  Object.assign(process.env, { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, ...variables })
  const log = (_level: string, text: string, fields = {}): void => {
    lines.push([text, ...Object.values(fields)].join(' '))
  }
  const waits = { delayMs: 1, retryMsMin: 10, quietMs: 0 }
  exports = await openExports({
    archive: null,
    peerTokens: () => ['p'],
    log,
    resource: RESOURCE,
    waits,
    onReload: read => void readers.push(read),
  })
  assert.is(exports.length, 1)
  return exports[0]!
}

let nextId = 1

/** One batch of so many spans. */
function end(out: SpanExport, count = 1): void {
  for (let left = count; left > 0; left--) {
    const spanId = String(nextId++).padStart(16, '0')
    const ids = { traceId: 'ab'.repeat(16), spanId, parentSpanId: null }
    const times = { start: 1_790_000_000_123_456, end: 1_790_000_000_123_999 }
    const plain = { kind: 'internal', status: 'ok', attributes: {}, events: [], links: [] } as const
    out.add(made({ name: SPAN.election, ...ids, ...times, ...plain }))
  }
}

/** What became of the spans: exported and failed. */
function fates(out: SpanExport): readonly number[] {
  const { exported, failed } = out.queue.counters[SPAN.election]
  return [exported, failed]
}

async function ended(out: SpanExport, count: number): Promise<void> {
  const sum = (): number => fates(out).reduce((all, one) => all + one)
  await until(`${count} spans sent or failed`, () => sum() === count)
}

for (const status of [301, 307, 400, 401, 403, 404, 408, 413, 500, 501]) {
  test(`a batch answered with ${status} is not resent, and the next batch goes on`, async () => {
    const out = await node()
    collector.replies.push(answers(status, JSON_TYPE, '{"message":"no such tenant"}'))
    end(out, 2)
    await ended(out, 2)
    end(out)
    await ended(out, 3)
    assert.equal(fates(out), [1, 2])
    assert.is(collector.asked.length, 2)
    assert.is(lines.length, 1, lines.join('\n'))
    assert.match(lines[0] ?? '', `trace export was rejected: dropping spans`)
    assert.match(lines[0] ?? '', `${status} no such tenant`)
  })
}

test('a collector that refuses everything is named once', async () => {
  const out = await node()
  for (const count of [1, 2, 3]) {
    collector.replies.push(answers(401))
    end(out)
    await ended(out, count)
  }
  assert.equal(fates(out), [0, 3])
  assert.is(lines.length, 1)
})

for (const [name, reply] of [
  ...[429, 502, 503, 504].map(status => [`answers ${status}`, answers(status)] as const),
  ['closes the connection', closes],
  ['hangs', hangs],
] as const) {
  test(`a collector that ${name} gets the same batch again`, async () => {
    const out = await node({ OTEL_EXPORTER_OTLP_TIMEOUT: '300' })
    collector.replies.push(reply)
    end(out, 2)
    await ended(out, 2)
    assert.equal(fates(out), [2, 0])
    const [first, second] = collector.asked
    assert.equal(second?.body, first?.body)
    assert.match(lines.join('\n'), /trace export failed.*\n.*export resumed/)
  })
}

test('certificates are read again; one that cannot be used leaves the former', async () => {
  const [first, second] = [selfSigned(), selfSigned()]
  const taken: string[] = []
  const server = createServer(first, (request, response) => {
    taken.push(request.url ?? '')
    request.resume().on('end', () => response.end())
  })
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  const folder = mkdtempSync(join(tmpdir(), 'collector-'))
  const file = join(folder, 'ca.pem')
  writeFileSync(file, first.cert)
  const { port } = server.address() as AddressInfo
  const out = await node({
    OTEL_EXPORTER_OTLP_ENDPOINT: `https://127.0.0.1:${port}`,
    OTEL_EXPORTER_OTLP_CERTIFICATE: file,
  })
  const reread = async (text: string, signalled = readers): Promise<void> => {
    writeFileSync(file, text)
    lines = []
    for (const read of signalled) read()
    await until('a line', () => lines.length > 0)
  }
  try {
    end(out)
    await until('the first batch', () => taken.length === 1)
    await reread('no certificate')
    assert.match(
      lines.join('\n'),
      /^failed to reload the collector's certificates: keeping the previous ones/,
    )
    end(out)
    await until('the second batch', () => taken.length === 2)
    server.setSecureContext(second)
    server.closeAllConnections()
    await reread(second.cert, []) // a change is also noticed without a signal
    assert.equal(lines, ["reloaded the collector's certificates certificatesRead"])
    end(out)
    await until('the third batch', () => taken.length === 3)
  } finally {
    server.close()
    server.closeAllConnections()
    rmSync(folder, { recursive: true })
  }
})

test('Retry-After is honoured, in seconds and as a date', async () => {
  const out = await node()
  const inTwoSeconds = new Date(Date.now() + 2_900).toUTCString()
  collector.replies.push(answers(429, { 'Retry-After': '2' }))
  collector.replies.push(answers(503, { 'Retry-After': inTwoSeconds }))
  end(out)
  await ended(out, 1)
  const [first = 0, second = 0] = collector.asked.map(({ at }) => at)
  assert.ok(second - first >= 1_950, `${second - first} ms`)
  const now = Date.parse('Sun, 06 Nov 1994 08:49:37 GMT')
  assert.is(retryAfterMs('Sun, 06 Nov 1994 08:49:39 GMT', now), 2_000)
  assert.is(retryAfterMs('Sun, 06 Nov 1994 08:49:30 GMT', now), 0)
  assert.is(retryAfterMs('soon', now), null)
  assert.is(retryAfterMs('99999999999', now), 3_600_000)
})

test('a batch of which a part is refused is not sent again, and counted in parts', async () => {
  const out = await node()
  const partialSuccess = { rejectedSpans: '2', errorMessage: 'too old' }
  collector.replies.push(answers(200, JSON_TYPE, JSON.stringify({ partialSuccess })))
  end(out, 5)
  await ended(out, 5)
  assert.equal(fates(out), [3, 2])
  // rejected_spans = 1, error_message = "late"
  const inner = Buffer.from([0x08, 1, 0x12, 4, ...Buffer.from('late')])
  const body = gzipSync(Buffer.from([0x0a, inner.length, ...inner]))
  const headers = { 'Content-Type': 'application/x-protobuf', 'Content-Encoding': 'gzip' }
  collector.replies.push(answers(200, headers, body))
  end(out, 5)
  await ended(out, 10)
  assert.equal(fates(out), [7, 3])
  assert.is(collector.asked.length, 2)
  assert.match(lines[0] ?? '', 'too old 2')
})

test('a collector that answers 200 with a web page is believed, and named', async () => {
  const out = await node()
  collector.replies.push(answers(200, { 'Content-Type': 'text/html' }, '<h1>Log in</h1>'))
  end(out)
  await ended(out, 1)
  assert.match(lines.join(), 'is it a collector?')
})

test('protocol, path, headers, compression and resource are those of the environment', async () => {
  const out = await node({
    OTEL_EXPORTER_OTLP_ENDPOINT: `${collector.url}/base/`,
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: '',
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=Basic%20YTpi%3D, x-a=1,broken,bad=%zz',
    OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'x-a=2',
    OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip',
    OTEL_EXPORTER_OTLP_TIMEOUT: 'soon',
    OTEL_RESOURCE_ATTRIBUTES: 'deployment.environment=a%2Cb',
    OTEL_SERVICE_NAME: 'keys',
  })
  end(out)
  await ended(out, 1)
  const { path, headers, body } = collector.asked[0]!
  assert.is(path, '/base/v1/traces')
  assert.is(headers['content-type'], 'application/x-protobuf')
  assert.is(headers['content-encoding'], 'gzip')
  assert.is(headers.authorization, 'Basic YTpi=')
  assert.is(headers['x-a'], '2')
  assert.is(headers['user-agent'], 'Shardglass-OTLP-Exporter-JavaScript/1')
  const text = JSON.stringify(decodeRequest(body))
  for (const word of ['deployment.environment', '"a,b"', '"keys"', 'kv1a']) assert.match(text, word)
  const warnings = lines.join('\n')
  assert.match(warnings, 'entry 3')
  assert.match(warnings, 'entry 4')
  assert.match(warnings, 'OTEL_EXPORTER_OTLP_TIMEOUT')
  assert.not.match(warnings, 'YTpi')
})

test('an address for traces alone is used as it is; JSON goes where it is asked for', async () => {
  const out = await node({
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json',
  })
  end(out)
  await ended(out, 1)
  const { path, headers, body } = collector.asked[0]!
  assert.is(path, '/')
  assert.is(headers['content-type'], 'application/json')
  assert.ok(JSON.parse(body.toString()).resourceSpans)
})

/** Variables → who gets traces, and what is said about them. */
function chosen(env: NodeJS.ProcessEnv, archive: string | null = 'http://a') {
  const said: string[] = []
  const log = (_level: string, text: string): number => said.push(text)
  const found = receiversOf({ archive, peerTokens: () => ['p'], env, log })
  const to = found.map(one => (one.type === 'archive' ? 'archive' : one.encoding)).join(' ')
  return { to, said: said.join('; ') }
}

test('the environment names a collector besides the archive, or switches all off', () => {
  const OTEL_EXPORTER_OTLP_ENDPOINT = 'http://jaeger:4318'
  const to = (env: NodeJS.ProcessEnv): string => {
    const { to, said } = chosen({ OTEL_EXPORTER_OTLP_ENDPOINT, ...env })
    assert.is(said, '')
    return to
  }
  assert.equal(chosen({}), { to: 'archive', said: '' })
  assert.equal(chosen({}, null), { to: '', said: '' })
  assert.is(to({}), 'archive protobuf')
  assert.is(to({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: '' }), 'archive protobuf')
  assert.is(to({ OTEL_EXPORTER_OTLP_ENDPOINT: ' ' }), 'archive')
  assert.is(
    to({ OTEL_EXPORTER_OTLP_ENDPOINT: '', OTEL_TRACES_EXPORTER: 'otlp' }),
    'archive protobuf',
  )
  assert.is(to({ OTEL_TRACES_EXPORTER: 'none' }), 'archive')
  assert.is(to({ OTEL_TRACES_EXPORTER: '' }), 'archive protobuf')
  assert.is(to({ OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json' }), 'archive json')
  const both = { OTEL_EXPORTER_OTLP_PROTOCOL: 'http/json' }
  assert.is(
    to({ ...both, OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: 'http/protobuf' }),
    'archive protobuf',
  )
  for (const value of ['true', 'TRUE', ' True ']) assert.is(to({ OTEL_SDK_DISABLED: value }), '')
  for (const value of ['false', 'False', '']) {
    assert.is(to({ OTEL_SDK_DISABLED: value }), 'archive protobuf')
  }
})

test('a value that is not known is named, and left out', () => {
  const OTEL_EXPORTER_OTLP_ENDPOINT = 'http://jaeger:4317'
  for (const [env, to, said] of [
    [{ OTEL_SDK_DISABLED: '1' }, 'archive protobuf', 'OTEL_SDK_DISABLED'],
    [{ OTEL_TRACES_EXPORTER: 'zipkin' }, 'archive protobuf', 'OTEL_TRACES_EXPORTER'],
    [{ OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' }, 'archive protobuf', 'gRPC is not supported'],
    [{ OTEL_EXPORTER_OTLP_PROTOCOL: 'udp' }, 'archive protobuf', 'OTEL_EXPORTER_OTLP_PROTOCOL'],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: 'jaeger:4318' }, 'archive', 'OTEL_EXPORTER_OTLP_ENDPOINT'],
  ] as const) {
    const found = chosen({ OTEL_EXPORTER_OTLP_ENDPOINT, ...env })
    assert.is(found.to, to)
    assert.match(found.said, said)
  }
})

test.run()
