import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { changeTokens } from '../../../server/credentials/tokens-file.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { DashboardRig, TOKEN } from '../../support/dashboard/dashboard-rig.ts'
import { prepare } from '../../support/prepare.ts'
import { ArchiveProcess, READER } from '../../support/traces/archive-process.ts'
import {
  handoffSpans,
  instanceSpan,
  nodeResource,
  protobufBody,
  readableSpan,
} from '../../support/traces/archive-spans.ts'
import { rowsOf, runDocumentedQueries } from '../../support/traces/documented-queries.ts'

const test = suite('shardctl trace export')
const START = (Date.now() - 600_000) * 1000
const STARTED_AT = new Date(START / 1000).toISOString().replace('T', ' ').slice(0, -1)
/** More than two pages. */
const INSTANCES = 2_100
const folder = mkdtempSync(join(tmpdir(), 'trace-export-'))
const out = join(folder, 'out')
const file = join(out, 'night.db')
const archive = new ArchiveProcess(folder)

prepare(test, async () => {
  const ofDashboard = { name: 'r', role: 'reader', hash: hashToken(TOKEN.reader) }
  changeTokens(join(folder, 'tokens.json'), tokens => [...tokens, ofDashboard])
  await archive.start()
  const resource = nodeResource(1, 0)
  const instances = Array.from({ length: INSTANCES }, (_, at) =>
    instanceSpan({
      slot: at + 1,
      startMicros: START + at * 1_000,
      stepMicros: at === 6 ? 90_000 : 200,
      resource,
    }),
  )
  const span = (digit, name, attributes, more = {}) =>
    readableSpan({
      ...{ traceId: digit.repeat(32), spanId: digit.repeat(16), name, attributes },
      ...{ startMicros: START, durationMicros: 9_000, resource: nodeResource(1, 2), ...more },
    })
  const body = protobufBody([
    ...instances,
    ...handoffSpans({ config: 3, shard: 17, from: 1, to: 2, startMicros: START }),
    span('1', SPAN.election, { [ATTR.ballot]: '4.10', [ATTR.outcome]: 'won' }),
    span('2', SPAN.election, { [ATTR.outcome]: 'won' }, { startMicros: START - 3 * 86_400e6 }),
    span(
      '3',
      SPAN.request,
      { [ATTR.op]: 'put', [ATTR.outcome]: 'timeout' },
      { status: { code: 2 }, links: [instances[6].spanContext()] },
    ),
    span('4', 'GET /cart', { [ATTR.slot]: ['odd'], user: "O'Hara" }),
  ])
  assert.is((await archive.post(body, { type: 'protobuf' })).status, 200)
})
test.before.each(() => {
  rmSync(out, { recursive: true, force: true })
  mkdirSync(out)
})
test.after(async () => {
  await archive.close()
  rmSync(folder, { recursive: true, force: true })
})

function trace(...words: string[]) {
  const env = {
    SHARDGLASS_TOKEN: READER,
    SHARDGLASS_ARCHIVE: archive.url,
    SHARDGLASS_TIMEOUT: '60',
  }
  return runShardctl(['trace', ...words], env)
}

test('trace status says how far back each class reaches', async () => {
  const text = String((await trace('status')).out)
  assert.match(text, 'of 2.00 GiB used, retention period 7 days')
  assert.match(text, /^rare +3 days /m)
  for (const [name, spans] of Object.entries({ failed: 1, slow: 1, ordinary: INSTANCES })) {
    assert.match(text, new RegExp(`^${name} +\\d+ min(?: \\d+ s)? +\\S+ \\S+ +${spans} `, 'm'))
  }
})

test('the Traces page says the same', async () => {
  const rig = new DashboardRig(undefined, archive.url)
  try {
    const { cookie } = await rig.login(TOKEN.reader)
    let html = ''
    await until('the archive to respond in time', async () => {
      html = await (await rig.get('/traces', { cookie })).text()
      return html.includes('The archive reaches back')
    })
    assert.match(html, /rare spans 3 days · failed spans \d+ min.* · ordinary spans \d+ min/)
  } finally {
    await rig.stop()
  }
})

test('the five documented queries give the right results', async () => {
  const { code, err, out: said } = await trace('export', file)
  assert.is(code, 0, err)
  assert.match(String(said), `wrote ${INSTANCES + 5} spans`)
  assert.equal(readdirSync(out), ['night.db'])
  const [leaders, slowest, disks, failures, moves, ...others] = runDocumentedQueries(file)
  assert.equal(others, [])
  assert.equal(leaders, [{ started_at: STARTED_AT, gid: 1, node: 'kv1c', ballot: '4.10', ms: 9 }])
  const { ms, ...instance } = slowest[0]
  assert.equal(instance, { gid: 1, slot: 7, node: 'kv1a', ballot: '3.0', acceptors: '1,0,2' })
  assert.ok(ms >= 540 && ms < 630)
  assert.equal(
    disks.map(row => [row.acceptor, row.accepts, row.max_us]).sort(),
    [0, 1, 2].map(acceptor => [acceptor, INSTANCES, 579]),
  )
  const minute = STARTED_AT.slice(0, 16)
  assert.equal(failures, [{ minute, node: 'kv1c', op: 'put', outcome: 'timeout', traced: 1 }])
  assert.equal(moves, [{ config: 3, shard: 17, from_gid: 1, to_gid: 2, pause_ms: 21 }])
  assert.equal(rowsOf(file, 'SELECT slot FROM links JOIN spans USING (trace_id, span_id)'), [
    { slot: 7 },
  ])
  assert.equal(rowsOf(file, "SELECT slot, attributes FROM spans WHERE name = 'GET /cart'"), [
    { slot: null, attributes: `{"shardglass.slot":["odd"],"user":"O'Hara"}` },
  ])
})

test('an export is limited by time, group and name', async () => {
  for (const [flags, spans] of [
    [`--since ${START + 100_000} --until ${START + 1_299_000}`, 1_200],
    ['--since 7d --name paxos.election', 2],
    ['--group 2', 1],
  ]) {
    const ran = await trace('export', file, '--force', '--json', ...flags.split(' '))
    assert.is(JSON.parse(ran.out).spans, spans, flags)
  }
})

test('a failed export names the cause and leaves an earlier file as it was', async () => {
  writeFileSync(file, 'earlier')
  const earlierRelease = createServer((_, response) => response.writeHead(404).end())
  await once(earlierRelease.listen(0, '127.0.0.1').unref(), 'listening')
  const url = `http://127.0.0.1:${earlierRelease.address().port}`
  for (const [words, code, cause] of [
    [[file, '--force', '--since', 'lunch'], 2, '--since must be'],
    [[file, '--force', '--until', '2h'], 4, 'ends before it starts'],
    [[file, '--force', '--archive', url], 4, 'upgrade the archive'],
  ]) {
    const ran = await trace('export', ...words)
    assert.is(ran.code, code, ran.err)
    assert.match(ran.err, cause)
  }
  earlierRelease.close()
  assert.equal([readdirSync(out), readFileSync(file, 'utf8')], [['night.db'], 'earlier'])
})

test.run()
