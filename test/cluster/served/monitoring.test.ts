// A real Prometheus with the configuration of docs/on-call/observe.md, before served machines.

import assert from 'node:assert/strict'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import { ROOT } from '../../support/cluster/child.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { hasPrometheus, Prometheus } from '../../support/observe/prometheus.ts'
import { until } from '../../support/until.ts'

const test = suite('monitoring served machines')
const PAGE = readFileSync(join(ROOT, 'docs/on-call/observe.md'), 'utf8')
/** Six replicas, two archives and two dashboards. */
const TARGETS = 10
let cluster: ServedCluster
let prometheus: Prometheus

test.after(() => Promise.all([prometheus?.stop(), cluster?.stop()]))

async function startPrometheus(): Promise<Prometheus> {
  const { admin, shardmasters } = cluster
  const { token } = await shardmasters.tokens.create({ name: 'prometheus', role: 'monitor' })
  writeFileSync(join(admin, 'monitor.token'), token)
  for (const file of ['alerts.yml', 'recording.yml'])
    copyFileSync(join(ROOT, 'ops', file), join(admin, file))
  const config = /```yaml\n(global:.*?)```/s
    .exec(PAGE)[1]
    .replace(/^alerting:\n( .*\n)+/m, '')
    .replace('https://10.0.0.1:4200', cluster.url(1, 'api'))
  return Prometheus.start(admin, config)
}

function untilSeen(expression: string): Promise<void> {
  return until(expression, async () => (await prometheus.query(expression)).length > 0, PATIENCE_MS)
}

test('Prometheus finds and scrapes every process over TLS, and keeps exemplars', async () => {
  if (!hasPrometheus) return console.log('SKIPPED: prometheus is not installed')
  cluster = await ServedCluster.start()
  prometheus = await startPrometheus()
  await untilSeen(`count(up == 1) == ${TARGETS}`)
  const schemes = (await prometheus.targets()).map(({ url }) => new URL(url).protocol)
  assert.deepEqual(schemes, Array(TARGETS).fill('https:'))
  await untilSeen('shardglass_archive_stored_spans > 0')
  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
  const hasExemplar = async (): Promise<boolean> => {
    await cluster.shardctl('--traceparent', traceparent, 'put', 'traced', 'x')
    return (await prometheus.exemplars('{__name__=~"shardglass_.*_bucket"}')).length > 0
  }
  await until('an exemplar', hasExemplar, PATIENCE_MS)
  assert.deepEqual(await prometheus.ruleErrors(), [])
})

test.run()
