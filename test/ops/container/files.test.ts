import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parse } from 'yaml'
import { dependencyFiles } from '../../../ops/build/release/shipped-files.ts'
import { SERVE_FLAGS } from '../../../ops/machine/agent/served/serve-flags.ts'
import { variableNames } from '../../../server/process/flags.ts'
import { version } from '../../../server/process/version.ts'
import { ROOT } from '../../support/cluster/child.ts'

const test = suite('the files of the image, Compose and the chart')
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
const manifest = JSON.parse(read('package.json'))
const { services } = parse(read('ops/container/compose.yaml'), { merge: true })
const kept = new Set(dependencyFiles(ROOT))

test('the chart and Compose name the release of package.json', () => {
  const chart = parse(read('ops/helm/shardglass/Chart.yaml'))
  assert.equal([chart.version, chart.appVersion], [version, version])
  assert.ok(services.kv1.image.endsWith(`:${version}}`))
})

test("Compose's machines have settings of serve, and not the admin's volume", () => {
  const known = variableNames(SERVE_FLAGS)
  for (const name of services.kv1.environment.SHARDGLASS_JOIN.split(',')) {
    const { hostname, environment, volumes } = services[name]
    assert.is(hostname, name)
    assert.equal(
      Object.keys(environment).filter(one => !known.includes(one)),
      [],
    )
    assert.equal(volumes, [`${name}:/data`, 'secret:/secret:ro'])
  }
})

test("the chart's rules and dashboards are the generated files themselves", () => {
  for (const path of ['ops/alerts.yml', 'ops/recording.yml', 'grafana/dashboards']) {
    const link = join(ROOT, 'ops/helm/shardglass/files', path.split('/')[1])
    assert.is(realpathSync(link), realpathSync(join(ROOT, path)))
  }
})

test("the chart's schema has exactly the keys of its values", () => {
  const compare = (values, { properties, additionalProperties }): void => {
    if (properties === undefined || Object.keys(values).length === 0) return
    assert.is(additionalProperties, false)
    assert.equal(Object.keys(properties), Object.keys(values))
    for (const key of Object.keys(values)) compare(values[key], properties[key])
  }
  const values = { enabled: true, ...parse(read('ops/helm/shardglass/values.yaml')), global: {} }
  compare(values, JSON.parse(read('ops/helm/shardglass/values.schema.json')))
})

test('the image has every dependency, in less than 50 MB', () => {
  const bytes = [...kept].reduce((sum, path) => sum + statSync(join(ROOT, path)).size, 0)
  assert.ok(bytes < 50e6, `${bytes} bytes`)
  for (const name of Object.keys(manifest.dependencies))
    assert.ok(kept.has(`node_modules/${name}/package.json`), name)
})

test('the image has every file that the trimmed packages load', () => {
  const program = `require('lmdb'); require('prom-client'); require('@opentelemetry/sdk-node')
    require('better-sqlite3')(':memory:')
    JSON.stringify(Object.keys(require.cache).map(file => file.slice(file.indexOf('node_modules'))))`
  const { stdout, stderr, status } = spawnSync(process.execPath, ['-p', program], { cwd: ROOT })
  assert.is(status, 0, `${stderr}`)
  assert.equal(
    JSON.parse(`${stdout}`).filter(path => !kept.has(path)),
    [],
  )
})

test('shardadmin takes the token from the first line, and passes on the rest', () => {
  const bin = mkdtempSync(join(tmpdir(), 'shardadmin-'))
  const echo =
    '#!/bin/sh\necho $SHARDGLASS_TOKEN $SHARDGLASS_SHARDMASTERS $SHARDGLASS_TLS_CA "$@"; cat'
  writeFileSync(join(bin, 'shardctl'), echo, { mode: 0o755 })
  const env = { PATH: `${bin}:${process.env.PATH}`, SHARDGLASS_HOST: 'kv', SHARDGLASS_DATA: '/d' }
  const [given, missing] = ['secret\nvalue', ''].map(input =>
    spawnSync(join(ROOT, 'ops/container/shardadmin.sh'), ['put', 'key', '-'], { env, input }),
  )
  rmSync(bin, { recursive: true })
  assert.is(`${given.stdout}`, 'secret https://kv:4200 /d/tls/ca.crt put key -\nvalue')
  assert.equal([missing.status, `${missing.stdout}`], [2, ''])
})

test.run()
