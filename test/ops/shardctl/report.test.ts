// shardctl report on a real cluster. The cases run in order, and take more and more of it down.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { resourceFromAttributes } from '@opentelemetry/resources'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Bundle } from '../../../ops/procedures/report/bundle.ts'
import { addArchive } from '../../../ops/procedures/report/processes.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import {
  event,
  nodeResource,
  protobufBody,
  readableSpan,
} from '../../support/traces/archive-spans.ts'
import { ClusterArchive } from '../../support/traces/cluster-archive.ts'
import { rowsOf, runDocumentedQueries } from '../../support/traces/documented-queries.ts'

const test = suite('shardctl report')
const KEY = 'patients-ada-lovelace'
const VALUE = 'diagnosis-confidential'
const PASSWORD = 'proxy-password-1234'
const archive = await ClusterArchive.plan()
let cluster: TestCluster
let reader = ''

prepare(test, async () => {
  const flags = ['--archive', archive.url, '--trace-sample', '1']
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], flags })
  archive.start(cluster.folder)
  const [clerk, masters] = [cluster.clerk(), cluster.shardmasters()]
  reader = (await masters.tokens.create({ name: 'support', role: 'reader' })).token
  await masters.tokens.create({ name: 'ward', role: 'writer', prefix: KEY })
  await Promise.all(Array.from({ length: 100 }, () => clerk.put(KEY, VALUE)))
  await clerk.get(KEY)
  await clerk.atomic(
    [],
    [1, 2, 3, 4, 5, 6].map(at => ({ op: 'put', key: KEY + at, value: VALUE })),
  )
  const { shards, num } = await masters.query()
  await masters.move(0, 3 - shards[0], { reason: `${KEY} is hot, says ${reader}` })
  for (const [name, count, config] of [
    [SPAN.change, 1, num + 1],
    [SPAN.handoff, 2, num + 1],
    [SPAN.election, 3],
    [SPAN.atomic, 1],
    [SPAN.request, 1],
  ]) {
    await until(
      `${name} spans`,
      async () => (await archive.client.spans({ name, config })).value?.spans.length >= count,
    )
  }
  await sendForeignSpans()
})
test.after(async () => {
  await archive.stop()
  await cluster.stop()
})

/** As an application's HTTP client writes them, and as a collector may enrich a node's span. */
async function sendForeignSpans(): Promise<void> {
  const startMicros = Date.now() * 1000
  const attributes = { 'url.path': `/v1/kv/${KEY}`, authorization: TOKEN }
  const application = resourceFromAttributes({ 'service.name': 'shop' })
  const spans = [
    [`PUT ${KEY}`, application, KEY],
    [SPAN.request, application, KEY],
    [SPAN.request, nodeResource(1, 0), 'attempt'],
  ].map(([name, resource, eventName], at) =>
    readableSpan({
      ...{ name, resource, attributes, startMicros, durationMicros: 5 },
      ...{ traceId: 'f'.repeat(32), spanId: String(at + 1).repeat(16) },
      status: { code: 2, message: VALUE },
      events: [event(eventName, startMicros, attributes)],
    }),
  )
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/x-protobuf' }
  const sent = await fetch(`${archive.url}/v1/traces`, {
    method: 'POST',
    headers,
    body: protobufBody(spans),
  })
  assert.is(sent.status, 200)
}

function shardctl(...words: string[]) {
  return runShardctl(words, { ...cluster.shardctlEnv, SHARDGLASS_ARCHIVE: archive.url })
}

/** The planted secrets that occur in these bytes, in any common encoding. */
function secretsIn(bytes: Buffer): string[] {
  return [
    KEY,
    VALUE,
    TOKEN,
    reader,
    PEER_TOKEN,
    PASSWORD,
    hashToken(TOKEN),
    hashToken(reader),
  ].filter(secret =>
    ['utf8', 'hex', 'base64url'].some(encoding =>
      bytes.includes(Buffer.from(secret).toString(encoding).slice(0, -1)),
    ),
  )
}

/** Makes a report, searches it for secrets, and unpacks it with the system's tar. */
async function report(...flags: string[]) {
  const folder = mkdtempSync(join(cluster.folder, 'report-'))
  const file = join(folder, 'report.tar.gz')
  const { code, out, err } = await shardctl('report', file, '--json', ...flags)
  assert.is(err, '')
  assert.equal(secretsIn(gunzipSync(readFileSync(file))), [])
  execFileSync('tar', ['-xzf', file, '-C', folder, '--strip-components=1'])
  const { files, missing } = JSON.parse(out)
  const read = name => readFileSync(join(folder, name), 'utf8')
  const metrics = files.filter(name => /^nodes.*metrics/.test(name)).map(read)
  return {
    code,
    read,
    metrics,
    missing: missing.map(({ part }) => part).sort(),
    db: join(folder, 'traces.db'),
  }
}

test('the planted secrets are in the archive, and the search finds them in a full export', async () => {
  const file = join(cluster.folder, 'all.db')
  await shardctl('trace', 'export', file, '--timeout', '60')
  assert.equal(secretsIn(readFileSync(file)), [KEY, VALUE, TOKEN, reader])
})

test('a report has status, findings, metrics and traces, but no keys, values or tokens', async () => {
  const { code, read, metrics, missing, db } = await report('--timeout', '60')
  assert.equal([code, missing, metrics.length], [0, [], 3])
  for (const text of [...metrics, read('archive/metrics.txt')]) assert.match(text, /^shardglass_/m)
  for (const { url } of cluster.nodes) assert.match(read('status.txt'), url)
  assert.instance(JSON.parse(read('health.json')).findings, Array)
  assert.ok(JSON.parse(read('clients.json')).clients.some(({ lastUsedAt }) => lastUsedAt > 0))
  assert.is(JSON.parse(read('configurations.json'))[0].cause.op, 'move')
  const [leaders, slowest, disks, , moves] = runDocumentedQueries(db)
  assert.equal(new Set(leaders.map(({ gid }) => gid)), new Set([0, 1, 2]))
  assert.ok(slowest.every(({ ballot, acceptors }) => /^\d+\.0/.test(ballot) && acceptors === '0'))
  assert.is(disks.length, 3)
  assert.ok(moves.some(move => move.shard === 0 && move.pause_ms !== null))
})

test('with one of two archives dead, a report counts the spans that it has', async () => {
  const dead = (await ClusterArchive.plan()).url
  const bundle = new Bundle(join(cluster.folder, 'half'))
  const access = { token: TOKEN, timeoutMs: 60_000 }
  await addArchive(bundle, [dead, archive.url], access, { from: '1h', spansPerClass: 100_000 })
  const { length } = rowsOf(bundle.files.get('traces.db'), 'SELECT id FROM spans')
  assert.ok(length > 100)
  const parts = bundle.missing.map(({ part }) => part).sort()
  const spans = `any spans beyond the ${length} in traces.db`
  assert.equal(parts, [spans, 'archive/audit.json', 'archive/metrics.txt'])
  assert.match(bundle.missing.at(-1).reason, dead)
})

test('with a group dead, a report has the finding, the other nodes, and at most --spans per class', async () => {
  await cluster.kill('kv2-0')
  const { code, read, metrics, missing, db } = await report('--spans', '2', '--timeout', '60')
  assert.equal([code, missing, metrics.length], [0, [`node ${cluster.node('kv2-0').url}`], 2])
  assert.ok(JSON.parse(read('health.json')).findings.some(({ gid }) => gid === 2))
  assert.match(read('README.txt'), `missing: ${missing[0]}`)
  assert.ok(rowsOf(db, 'SELECT id FROM spans').length <= 8)
  assert.is(rowsOf(db, 'SELECT value FROM info')[0].value, 'only the latest 2 rare spans')
})

test('without shardmasters and archive, a reader token and one live node make a report', async () => {
  await Promise.all([cluster.kill('sm0'), archive.kill()])
  const { code, metrics, missing } = await report(
    ...['--endpoints', cluster.node('kv1-0').url, '--token', reader, '--timeout', '6'],
    ...['--archive', archive.url.replace('//', `//user:${PASSWORD}@`)],
  )
  const dead = ['sm0', 'kv2-0'].map(name => `node ${cluster.node(name).url}`).sort()
  const parts = ['archive', 'configurations', 'machines', ...dead]
  assert.equal([code, missing, metrics.length], [0, parts, 1])
})

test('if nothing responds, the report says so and the exit code is 3', async () => {
  const { code, read } = await report('--timeout', '0.2')
  assert.is(code, 3)
  assert.match(read('README.txt'), 'name any live node with --endpoints')
})

test.run()
