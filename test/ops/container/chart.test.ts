import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parse, parseAllDocuments } from 'yaml'
import { SERVE_FLAGS } from '../../../ops/agent/served/serve-flags.ts'
import { DASHBOARD_URL } from '../../../ops/observe/dashboard-url.ts'
import { variableNames } from '../../../server/process/flags.ts'
import { ROOT } from '../../support/cluster/child.ts'

const test = suite('the Helm chart')
const hasHelm = spawnSync('helm', ['version']).status === 0
const withHelm = hasHelm ? test : test.skip
if (!hasHelm) console.log('SKIPPED: rendering the chart: helm is not installed')

const OPTIONS = [
  'tls.issuerRef.name=ca,tls.aliases={kv.example.com,192.0.2.1}',
  'backup.url=s3://bucket/prod,backup.secretName=backup',
  'monitoring.scrape=true,monitoring.secretName=monitor',
]
const specOf = (objects, kind: string) => objects.find(one => one.kind === kind).spec

function render(...settings: readonly string[]) {
  const flags = ['image.repository=image,secret.value="cas"', ...settings].flatMap(one => [
    '--set',
    one,
  ])
  const args = ['template', 'kv', 'ops/helm/shardglass', '--namespace', 'prod', ...flags]
  const text = execFileSync('helm', args, {
    cwd: ROOT,
    encoding: 'utf8',
    stdio: 'pipe',
    maxBuffer: 2 ** 24,
  })
  return parseAllDocuments(text).map(document => document.toJS())
}

withHelm('it has no hook, and runs only serve and the backup, without privileges', () => {
  const objects = render(...OPTIONS)
  assert.not.match(JSON.stringify(objects), 'helm.sh/hook')
  const pods = objects.flatMap(one => one.spec?.template?.spec ?? [])
  const containers = pods.flatMap(pod => [...(pod.initContainers ?? []), ...pod.containers])
  assert.equal(containers.map(({ args }) => args.join(' ')).sort(), [
    'backup --follow s3://bucket/prod',
    'serve',
  ])
  for (const pod of pods) assert.ok(pod.securityContext.runAsNonRoot)
  for (const { securityContext } of containers)
    assert.equal(securityContext, {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ['ALL'] },
    })
})

withHelm('scaling changes neither the pods nor their certificate', () => {
  const [three, five] = [3, 5].map(count => render(...OPTIONS, `replicas=${count}`))
  assert.equal(specOf(five, 'StatefulSet'), { ...specOf(three, 'StatefulSet'), replicas: 5 })
  assert.equal(specOf(five, 'Certificate'), specOf(three, 'Certificate'))
  assert.equal(specOf(five, 'Certificate').ipAddresses, ['192.0.2.1'])
  assert.is(five.find(one => one.kind === 'ConfigMap').data.join.split(',').length, 5)
})

withHelm('a pod gets settings of serve, whole numbers, and no ids that were unset', () => {
  const objects = render('env.LARGE=10000000,user.runAsUser=null')
  const { containers, securityContext } = specOf(objects, 'StatefulSet').template.spec
  const known = ['POD_NAME', ...variableNames(SERVE_FLAGS)]
  assert.equal(
    containers[0].env.filter(({ name }) => !known.includes(name)),
    [{ name: 'LARGE', value: '10000000' }],
  )
  assert.not.ok('runAsUser' in securityContext)
})

withHelm('the rules and dashboards arrive with links to the public URL', () => {
  const url = 'https://example.org/kv'
  const objects = render(`monitoring.rules=true,monitoring.grafana=true,dashboard.url=${url}`)
  const { env } = specOf(objects, 'StatefulSet').template.spec.containers[0]
  assert.is(env.find(({ name }) => name === 'SHARDGLASS_ADVERTISE').value, url)
  const read = (path: string): string =>
    readFileSync(join(ROOT, path), 'utf8').replaceAll(DASHBOARD_URL, url)
  const groups = ['recording', 'alerts'].flatMap(name => parse(read(`ops/${name}.yml`)).groups)
  assert.equal(specOf(objects, 'PrometheusRule'), { groups })
  const files = Object.assign({}, ...objects.map(one => one.data))
  for (const name of readdirSync(join(ROOT, 'grafana/dashboards')))
    assert.equal(
      JSON.parse(files[`shardglass-${name}`]),
      JSON.parse(read(`grafana/dashboards/${name}`)),
    )
})

withHelm('a mistake in the values is refused by name', () => {
  const mistakes = {
    'replicaCount=5': /Error:.*replicaCount/s,
    'replicas=2': /Error:.*replicas/s,
    'resources.limits.memroy=1Gi': /Error:.*memroy/s,
    'image.repository=': /set image.repository/,
    'secret.value=': /set one of/,
    'secret.value=prod/cluster.secret': /use --set-file/,
    'secret.secretName=both': /set one of/,
    'env.SHARDGLASS_DATA=/tmp': /the chart's own setting/,
    'backup.url=/tmp/backups,backup.secretName=backup': /Error:.*url/s,
    'backup.url=s3://bucket': /needs backup.secretName/,
    'monitoring.scrape=true': /needs monitoring.secretName/,
  }
  for (const [setting, message] of Object.entries(mistakes))
    assert.throws(() => render(setting), message, setting)
})

withHelm('a release whose name is no host name is refused', () => {
  const values = ['--set', 'image.repository=image,secret.secretName=secret']
  for (const name of ['1kv', 'kv.prod', 'k'.repeat(53)]) {
    const args = ['template', name, 'ops/helm/shardglass', ...values]
    assert.match(spawnSync('helm', args, { cwd: ROOT, encoding: 'utf8' }).stderr, 'a host name')
  }
})

test.run()
