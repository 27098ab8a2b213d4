// What a registry prints, in both formats, over sources that the test controls.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ALERTS } from '../../../../ops/monitoring/alerts/alert-rules.ts'
import { RECORDINGS } from '../../../../ops/monitoring/alerts/recording-rules.ts'
import { Histogram, LATENCY_SECONDS } from '../../../../server/base/histogram.ts'
import { createPeerCounters } from '../../../../server/network/counters.ts'
import { version } from '../../../../server/process/version.ts'
import type { ShardkvStatus } from '../../../../server/shardkv/status.ts'
import { MemoryStore } from '../../../../server/storage/memory.ts'
import { FAILURE_CODES } from '../../../../server/telemetry/metrics/families-requests.ts'
import { CATALOG } from '../../../../server/telemetry/metrics/metric-catalog.ts'
import {
  createRegistry,
  type MetricRegistry,
} from '../../../../server/telemetry/metrics/metric-registry.ts'
import type { Sources } from '../../../../server/telemetry/metrics/metric-sources.ts'
import { formatFor } from '../../../../server/telemetry/metrics/metrics-route.ts'
import { watchProcess } from '../../../../server/telemetry/metrics/process-metrics.ts'
import { shardkvSources } from '../../../../server/telemetry/metrics/shardkv-metrics.ts'
import { shardmasterSources } from '../../../../server/telemetry/metrics/shardmaster-metrics.ts'
import { NodeTelemetry } from '../../../../server/telemetry/node-telemetry.ts'
import { instanceTraceId } from '../../../../server/telemetry/otlp/span-model.ts'
import { STATUS } from '../../../support/http/kv-backend.ts'
import { familiesIn } from '../../../support/observe/known-series.ts'

const test = suite('metric-registry')

function archive(more: Partial<Sources<'archive'>> = {}): MetricRegistry {
  const sources: Sources<'archive'> = {
    archive_bytes: () => 12,
    archive_oldest_timestamp_seconds: () => 0,
    archive_requests_total: () => [{ labels: { code: '200' }, value: 3 }],
    archive_spans_total: () => [{ labels: { result: 'stored' }, value: 5 }],
    archive_class_bytes: () => [],
    archive_class_reach_seconds: () => [],
    event_loop_frozen_ratio: () => 0,
    recent_crashes: () => 0,
    audit_checks_total: () => [],
    audit_unseen: () => [],
    audit_open_violations: () => [],
    archive_is_full: () => 0,
    archive_stored_spans: () => 4,
    archive_write_duration_seconds: () => new Histogram(LATENCY_SECONDS),
    build_info: () => [{ labels: { version: '1', node_version: 'v"20\\' }, value: 1 }],
    event_loop_lag_seconds: () => new Histogram(LATENCY_SECONDS),
    event_loop_utilization_ratio: () => 0.5,
    tls_expiry_timestamp_seconds: () => [],
    ...more,
  }
  return createRegistry('archive', sources, { isBare: true })
}

/** The lines of one family. */
function linesOf(text: string, name: string): readonly string[] {
  const isOf = new RegExp(`^(?:# (?:HELP|TYPE) )?${name}(?:_bucket|_sum|_count)?[ {]`)
  return text.split('\n').filter(line => isOf.test(line) && !line.startsWith('# HELP'))
}

test('a counter has its name in the text format, and its family name in OpenMetrics', async () => {
  const registry = archive()
  const text = linesOf(await registry.scrape('text'), 'shardglass_archive_requests_total')
  assert.equal(text, [
    '# TYPE shardglass_archive_requests_total counter',
    'shardglass_archive_requests_total{code="200"} 3',
  ])
  const open = await registry.scrape('openMetrics')
  assert.ok(open.includes('# TYPE shardglass_archive_requests counter\n'))
  assert.ok(open.includes('\nshardglass_archive_requests_total{code="200"} 3\n'))
  assert.ok(open.endsWith('\n# EOF\n'))
})

test('a few series of a counter are exported before they have a value', async () => {
  const lines = linesOf(await archive().scrape('text'), 'shardglass_archive_spans_total')
  assert.equal(lines.slice(1).sort(), [
    'shardglass_archive_spans_total{result="duplicate"} 0',
    'shardglass_archive_spans_total{result="expired"} 0',
    'shardglass_archive_spans_total{result="rejected"} 0',
    'shardglass_archive_spans_total{result="stored"} 5',
  ])
})

test("a histogram's buckets add up, with sum and count", async () => {
  const tally = new Histogram(LATENCY_SECONDS)
  for (const value of [0.0001, 0.0003, 0.0003, 9]) tally.add(value)
  const registry = archive({ archive_write_duration_seconds: () => tally })
  const lines = linesOf(await registry.scrape('text'), 'shardglass_archive_write_duration_seconds')
  const name = 'shardglass_archive_write_duration_seconds'
  assert.is(lines.length, 1 + LATENCY_SECONDS.length + 1 + 2)
  assert.ok(lines.includes(`${name}_bucket{le="0.00025"} 1`))
  assert.ok(lines.includes(`${name}_bucket{le="0.0005"} 3`))
  assert.ok(lines.includes(`${name}_bucket{le="4.096"} 3`))
  assert.ok(lines.includes(`${name}_bucket{le="+Inf"} 4`))
  assert.ok(lines.includes(`${name}_count 4`))
  assert.ok(lines.includes(`${name}_sum ${0.0001 + 0.0003 + 0.0003 + 9}`))
})

test('a histogram is printed again only when it has changed', async () => {
  const tally = new Histogram(LATENCY_SECONDS)
  let prints = 0
  Object.defineProperty(tally, 'bounds', { get: () => ++prints && LATENCY_SECONDS })
  const registry = archive({ archive_write_duration_seconds: () => tally })
  const scrape = () => registry.scrape('text', 'archive_write_duration_seconds')
  assert.is(await scrape(), await scrape())
  assert.is(prints, 1)
  tally.add(0)
  assert.match(await scrape(), '_count 1\n')
})

test('values of labels are escaped', async () => {
  const lines = linesOf(await archive().scrape('text'), 'shardglass_build_info')
  assert.ok(lines[1]?.includes('node_version="v\\"20\\\\"'), lines[1])
})

test('sources are asked at each scrape, and once for all who scrape at the same time', async () => {
  let asked = 0
  const registry = archive({
    archive_bytes: () => {
      asked += 1
      return asked
    },
  })
  const [one, two] = await Promise.all([registry.scrape('text'), registry.scrape('text')])
  assert.is(one, two)
  assert.is(asked, 1)
  assert.ok((await registry.scrape('text')).includes('shardglass_archive_bytes 2\n'))
})

test('a source that fails fails its scrape, and not the next one', async () => {
  let isBroken = true
  const registry = archive({
    archive_bytes: () => {
      if (isBroken) throw new Error('planted')
      return 1
    },
  })
  const failure = await registry.scrape('text').then(
    () => 'none',
    error => String(error),
  )
  assert.match(failure, /planted/)
  isBroken = false
  assert.ok((await registry.scrape('text')).includes('shardglass_archive_bytes 1\n'))
})

/** A node of either kind, just started. */
function fresh(kind: 'shardkv' | 'shardmaster') {
  const telemetry = new NodeTelemetry(1, watchProcess(version).sources)
  const numbers = {
    name: 'n',
    status: () => ({ ...STATUS, kind, formation: 'f' }),
    waiting: () => 0,
    counters: {
      steps: 0,
      inputs: 0,
      requests: 0,
      records: 0,
      recordBytes: 0,
      storeFlushes: 0,
      stepMicros: 0,
    },
    transport: { counters: createPeerCounters(), peers: () => [] },
    store: new MemoryStore(),
    wal: null,
    traces: () => null,
  }
  const { traffic, nowMicros } = telemetry
  const { shards } = telemetry.events
  const own =
    kind === 'shardmaster'
      ? shardmasterSources({ config: () => null, sessions: () => 0, events: shards })
      : shardkvSources({
          locks: { awaited: () => [] },
          keyspaces: () => [],
          growers: () => [],
          status: () => IDLE,
          shardCount: () => 0,
          expiryBacklog: () => ({ shards: 0, overdueMs: 0 }),
          shards,
          traffic,
          nowMicros,
        })
  return { telemetry, registry: telemetry.registry(numbers, own) }
}

const IDLE: ShardkvStatus = {
  ...{ config: null, shards: [], handoffs: [], sessions: 0 },
  phases: { absent: 0, awaited: 0, serving: 0, leaving: 0, releasing: 0, kept: 0 },
  shardmasterSilentMicros: 0,
  isDataMissing: false,
  isSafeToStop: false,
}

test('counters that alerts use are exported before their first event', async () => {
  const found = new Map<string, string>()
  for (const kind of ['shardkv', 'shardmaster'] as const) {
    const { registry } = fresh(kind)
    found.set(kind, await registry.scrape('text'))
  }
  found.set('archive', await archive().scrape('text'))
  const rules = [...ALERTS, ...RECORDINGS].flatMap(({ expr }) => familiesIn(expr))
  const counters = CATALOG.filter(({ name, type }) => type === 'counter' && rules.includes(name))
  assert.ok(counters.length >= 6)
  // A series by machine begins at 0 with the machine's first report (fleet-metrics.test.ts).
  for (const { name, on } of counters.filter(({ labels }) => !('machine' in labels))) {
    for (const kind of on)
      assert.ok(linesOf(found.get(kind) ?? '', name).length > 1, `${kind} ${name}`)
  }
  for (const code of FAILURE_CODES) {
    const series = (op: string) => `\nshardglass_requests_total{op="${op}",code="${code}"} 0\n`
    for (const op of ['put', 'add', 'touch', 'atomic', 'batch']) {
      assert.ok(found.get('shardkv')?.includes(series(op)), `${op} ${code}`)
    }
    assert.ok(found.get('shardmaster')?.includes(series('config')), code)
  }
  const slow = '\nshardglass_request_duration_seconds_bucket{le="0.256",op="put"} 0\n'
  assert.ok(found.get('shardkv')?.includes(slow))
  const lost = '\nshardglass_trace_spans_total{span="request",result="failed"} 0\n'
  assert.ok(found.get('shardkv')?.includes(lost))
})

test('OpenMetrics carries the trace of a kept instance, and the text format does not', async () => {
  const { telemetry, registry } = fresh('shardmaster')
  telemetry.events.paxos.ownInstances.addMarked(0.003, 42, performance.now())
  const trace = instanceTraceId({ cluster: 'test', gid: 1, formation: 'f' }, 42)
  const open = await registry.scrape('openMetrics')
  const wanted =
    'shardglass_paxos_instance_duration_seconds_bucket{le="0.004",path="accept_only"} 1'
  const line = open.split('\n').find(text => text.startsWith(wanted))
  const [marked, time] = line?.split(/ (?=[\d.]+$)/) ?? []
  assert.is(marked, `${wanted} # {trace_id="${trace}"} 0.003`)
  assert.ok(Math.abs(Number(time) - Date.now() / 1000) < 5)
  const text = await registry.scrape('text')
  assert.ok(text.includes(`${wanted}\n`))
  assert.not.match(text, /trace_id|# EOF/)
})

test('an exemplar has one time, however often it is read, and the next one a later one', async () => {
  const { telemetry, registry } = fresh('shardmaster')
  const times: number[] = []
  const clock = Date.now
  try {
    const { ownInstances } = telemetry.events.paxos
    const read = async (): Promise<void> => {
      const open = await registry.scrape('openMetrics')
      times.push(Number(/# \{trace_id=.* ([\d.]+)$/m.exec(open)?.[1]))
    }
    ownInstances.addMarked(0.003, 42, performance.now())
    for (const aheadMs of [0, 40, -40]) {
      Date.now = () => clock() + aheadMs // clocks are set, and drift
      await read()
    }
    ownInstances.addMarked(0.003, 43, performance.now())
    await read()
  } finally {
    Date.now = clock
  }
  const [first = 0, second, third, next = 0] = times
  assert.equal([second, third], [first, first])
  assert.ok(next > first, times.join(' '))
})

test('OpenMetrics is served only to scrapers that ask for it', () => {
  const prometheus =
    'application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1'
  assert.is(formatFor(prometheus), 'openMetrics')
  assert.is(formatFor('application/openmetrics-text'), 'openMetrics')
  assert.is(formatFor(undefined), 'text')
  assert.is(formatFor('*/*'), 'text')
  assert.is(formatFor('text/plain;version=0.0.4'), 'text')
  assert.is(formatFor('application/openmetrics-text;q=0.2, text/plain;q=0.5'), 'text')
  assert.is(formatFor('application/openmetrics-text;q=0'), 'text')
  assert.is(formatFor('application/openmetrics-text;q=x'), 'text')
})

test.run()
