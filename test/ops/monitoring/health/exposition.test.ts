// The parser of `/metrics` that the health check and the dashboard share.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DRAWN_SAMPLES } from '../../../../dashboard/model/scrape.ts'
import { parseLabels, sampleParser } from '../../../../ops/monitoring/alerts/exposition.ts'
import { selecting } from '../../../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor } from '../../../../ops/monitoring/health/monitor.ts'
import { Histogram } from '../../../../server/base/histogram.ts'
import { FAMILIES } from '../../../../server/telemetry/metrics/metric-catalog.ts'
import { createRegistry } from '../../../../server/telemetry/metrics/metric-registry.ts'

const test = suite('metrics text')

test('the samples of the named metrics are read, and every other line is skipped', () => {
  const lines = [
    ['# TYPE a counter', null],
    ['a 1', [{}, 1]],
    ['a{} 2e3', [{}, 2000]],
    ['a{op="get",le="+Inf"} 3', [{ op: 'get', le: '+Inf' }, 3]],
    ['a{op="get"} 4 # {trace_id="ab"} 0.5 1700000000', [{ op: 'get' }, 4]],
    ['a{path="x} 9 \\"y"} 5', [{ path: 'x} 9 \\"y' }, 5]],
    ['a_total 6', null],
    ['a NaN', null],
    ['a{op="get 7', null],
  ]
  const samples = [...sampleParser(['a'])(lines.map(([line]) => line).join('\n'))]
  assert.equal(
    samples.map(({ labelText, value }) => [parseLabels(labelText), value]),
    lines.map(([, expected]) => expected).filter(Boolean),
  )
})

test('a selective scrape is shorter, and has every sample that rules and pages read', async () => {
  const wanted = [...new HealthMonitor().samples, ...DRAWN_SAMPLES]
  const [only] = Object.values(selecting(wanted))
  const sources = Object.entries(FAMILIES).map(([name, { type, buckets }]) => [
    name,
    () => (type === 'histogram' ? new Histogram(buckets) : 1),
  ])
  const read = (text: string) =>
    [...sampleParser(wanted)(text)].map(one => one.name + one.labelText)
  for (const kind of ['shardkv', 'shardmaster', 'archive']) {
    const registry = createRegistry(kind, Object.fromEntries(sources))
    const [all, some] = await Promise.all([registry.scrape('text'), registry.scrape('text', only)])
    assert.equal(read(some), read(all))
    assert.ok(some.length < all.length)
  }
})

test.run()
