// Rules and dashboards of others name metrics, labels and buckets, so whatever the last release has
// exported stays. side-by-side.test.ts compares what running nodes export.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { CATALOG } from '../../../server/telemetry/metrics/metric-catalog.ts'
import { importRelease, LAST_RELEASE } from '../../support/releases/releases.ts'

const test = suite('metrics of the last release')
const release = LAST_RELEASE

/** One line for each thing that a query can rely on. */
function promisesOf({ name, type, on, labels, buckets }): string[] {
  return [
    ...on.map(kind => `${name}: a ${type} of ${kind}`),
    ...Object.entries(labels).flatMap(([label, values]) => [
      `${name}{${label}}`,
      ...(Array.isArray(values) ? values : []).map(value => `${name}{${label}="${value}"}`),
    ]),
    ...buckets.map(le => `${name}_bucket{le="${le}"}`),
  ]
}

test(`every metric of ${release} keeps its name, type, labels, label values and buckets`, async () => {
  const { CATALOG: released } = await importRelease(
    release,
    'server/telemetry/metrics/metric-catalog.js',
  )
  const kept = new Set(CATALOG.flatMap(promisesOf))
  const promised = released.flatMap(promisesOf)
  assert.ok(promised.includes('shardglass_request_duration_seconds_bucket{le="0.128"}'))
  assert.deepEqual(
    promised.filter(line => !kept.has(line)),
    [],
  )
})

test.run()
