import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parse, parseAllDocuments, stringify } from 'yaml'
import { OIDC_FLAGS } from '../../../dashboard/auth/oidc/settings.ts'
import { tlsDirFiles } from '../../../ops/machine/agent/served/certificate-source.ts'
import { SERVE_FLAGS } from '../../../ops/machine/agent/served/serve-flags.ts'
import { WOULD_STOP_MACHINES } from '../../../ops/machine/deploy/scale-check.ts'
import { SCALE_CHECK_FLAGS } from '../../../ops/machine/provision/deploy-flags.ts'
import { DASHBOARD_URL } from '../../../ops/monitoring/generators/dashboard-url.ts'
import { variableNames } from '../../../server/process/flags.ts'
import { EXIT } from '../../../server/process/lifecycle.ts'
import { ROOT } from '../../support/cluster/child.ts'

const test = suite('the Helm chart')
const hasHelm = spawnSync('helm', ['version']).status === 0
const withHelm = hasHelm ? test : test.skip
if (!hasHelm) console.log('SKIPPED: rendering the chart: helm is not installed')

const CHART = join(ROOT, 'ops/helm/shardglass')
const OPTIONS = [
  'tls.issuerRef.name=ca,tls.aliases={kv.example.com,192.0.2.1}',
  'backup.url=s3://bucket/prod,backup.secretName=backup',
  'monitoring.scrape=true,monitoring.secretName=monitor',
]
const specOf = (objects, kind: string) => objects.find(one => one.kind === kind).spec

const objectsIn = (text: string) => parseAllDocuments(text).map(document => document.toJS())

function helm(args: readonly string[], cwd = ROOT): string {
  return execFileSync('helm', args, { cwd, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 24 })
}

function inFolder(work: (folder: string) => void): void {
  const folder = mkdtempSync(join(tmpdir(), 'chart-'))
  try {
    work(folder)
  } finally {
    rmSync(folder, { recursive: true })
  }
}

function render(...settings: readonly string[]) {
  const flags = ['image.repository=image,secret.value="cas"', ...settings].flatMap(one => [
    '--set',
    one,
  ])
  return objectsIn(helm(['template', 'kv', CHART, '--namespace', 'prod', ...flags]))
}

withHelm('it runs only serve, the backup and the check of replicas, without privileges', () => {
  const objects = render(...OPTIONS)
  const pods = objects.flatMap(one => one.spec?.template?.spec ?? [])
  const containers = pods.flatMap(pod => [...(pod.initContainers ?? []), ...pod.containers])
  assert.equal(containers.map(({ args }) => args.join(' ').split('\n')[0]).sort(), [
    'backup --follow s3://bucket/prod',
    'serve',
    'shardglass check-scale',
  ])
  for (const pod of pods)
    assert.equal(
      [pod.securityContext.runAsNonRoot, pod.automountServiceAccountToken],
      [true, false],
    )
  for (const { securityContext } of containers)
    assert.equal(securityContext, {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ['ALL'] },
    })
})

withHelm("the machines get a bucket's variables from a Secret, or a service account", () => {
  const podOf = (...settings) => specOf(render(...settings), 'StatefulSet').template.spec
  const access = pod => [pod.containers[0].envFrom, pod.serviceAccountName]
  assert.equal(access(podOf()), [undefined, undefined])
  assert.equal(access(podOf('envSecretName=bucket,serviceAccountName=kv')), [
    [{ secretRef: { name: 'bucket' } }],
    'kv',
  ])
})

withHelm('scaling changes neither the pods nor their certificate', () => {
  const [three, five] = [3, 5].map(count => render(...OPTIONS, `replicas=${count}`))
  assert.equal(specOf(five, 'StatefulSet'), { ...specOf(three, 'StatefulSet'), replicas: 5 })
  assert.equal(specOf(five, 'Certificate'), specOf(three, 'Certificate'))
  assert.equal(specOf(five, 'Certificate').ipAddresses, ['192.0.2.1'])
  assert.is(five.find(one => one.kind === 'ConfigMap').data.join.split(',').length, 5)
})

withHelm('one hook runs before upgrades and rollbacks, and names the pods that stay', () => {
  for (const tls of ['', ',tls.secretName=own', ',tls.secretName=own,tls.caConfigMapName=cas']) {
    const objects = render(`replicas=4${tls}`)
    const hooks = objects.flatMap(({ metadata }) => metadata.annotations?.['helm.sh/hook'] ?? [])
    assert.equal(hooks, ['pre-upgrade,pre-rollback'])
    const [job, machines] = ['Job', 'StatefulSet'].map(kind => specOf(objects, kind).template.spec)
    const [present, ...settings] = job.containers[0].env
    const list = objects.find(one => one.metadata.name === present.valueFrom.configMapKeyRef.name)
    const given = Object.fromEntries(settings.map(({ name, value }) => [name, value]))
    assert.is(given.SHARDGLASS_KEEP, list.data[present.valueFrom.configMapKeyRef.key])
    assert.ok(given.SHARDGLASS_KEEP.endsWith(`kv-3${given.SHARDGLASS_WITHIN}`))
    assert.equal(
      Object.keys(given),
      variableNames(SCALE_CHECK_FLAGS).filter(name => name in given),
    )
    assert.is('SHARDGLASS_TLS_DIR' in given, tls !== '')
    // It has the machines' credentials, and does not wait for any that this upgrade creates.
    const text = JSON.stringify(job.volumes)
    assert.is(text.match(/"optional":true/g).length, text.match(/"(secret|configMap)":/g).length)
    assert.equal(JSON.parse(text.replaceAll(',"optional":true', '')), machines.volumes.slice(1))
    assert.not.match(JSON.stringify(machines), 'optional')
  }
})

withHelm('the hook refuses to stop a machine, and without a verdict any lower count', () => {
  const [{ command, args }] = specOf(render('replicas=4'), 'Job').template.spec.containers
  const noCommand = 2
  const noVerdict = EXIT.refused
  /** The check's exit code, the present number of pods, and whether Helm may go on. */
  const cases = [
    [0, 5, true],
    [WOULD_STOP_MACHINES, 5, false],
    [WOULD_STOP_MACHINES, 4, false], // after kubectl scale
    [noVerdict, 5, false],
    [noVerdict, 4, true],
    [noVerdict, 3, true],
    [noVerdict, 0, true], // a tool that runs the hook before the first installation
    [noCommand, 5, false],
    [noCommand, 4, true],
  ] as const
  // Kubernetes would replace these in the arguments.
  assert.not.match(args.join(), /\$[($]/)
  inFolder(folder => {
    writeFileSync(join(folder, 'shardglass'), '#!/bin/sh\nexit $CODE', { mode: 0o755 })
    for (const [code, count, passes] of cases) {
      const PRESENT_MACHINES = Array.from({ length: count }, (_, at) => `kv-${at}`).join()
      const env = { PATH: `${folder}:${process.env.PATH}`, CODE: `${code}`, PRESENT_MACHINES }
      const { status } = spawnSync(command[0], [...command.slice(1), ...args], { env })
      assert.is(status, passes ? 0 : 1, `code ${code} with ${count} pods`)
    }
  })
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

withHelm('a sign-in reaches the pods whole, with its secret as a file', () => {
  const settings = [
    'dashboard.url=https://kv.example',
    'dashboard.oidc.issuer=https://id.example/,dashboard.oidc.clientId=kv',
    'dashboard.oidc.secretName=client,dashboard.oidc.caConfigMapName=provider',
    'dashboard.oidc.roles.admin={cn=ops\\,ou=x},dashboard.oidc.roles.reader={dev,Domain Users}',
  ]
  const { containers, volumes } = specOf(render(...settings), 'StatefulSet').template.spec
  const env = Object.fromEntries(containers[0].env.map(({ name, value }) => [name, value]))
  const known = variableNames(OIDC_FLAGS)
  assert.equal(
    Object.keys(env).filter(name => name.includes('OIDC')),
    known.slice(0, 4),
  )
  assert.equal(OIDC_FLAGS.oidcRoles.schema.parse(env.SHARDGLASS_OIDC_ROLES), [
    { role: 'admin', group: 'cn=ops,ou=x' },
    { role: 'reader', group: 'dev' },
    { role: 'reader', group: 'Domain Users' },
  ])
  const { mountPath } = containers[0].volumeMounts.find(({ name }) => name === 'oidc')
  assert.is(env.SHARDGLASS_OIDC_CLIENT_SECRET_FILE, `${mountPath}/client-secret`)
  assert.is(env.NODE_EXTRA_CA_CERTS, `${mountPath}/ca.crt`)
  assert.equal(volumes.find(({ name }) => name === 'oidc').projected.sources, [
    { secret: { name: 'client', optional: true } },
    { configMap: { name: 'provider', optional: true } },
  ])
  for (const at of settings.keys())
    assert.throws(() => render(...settings.toSpliced(at, 1)), /a sign-in needs/)
  assert.throws(() => render(...settings, 'dashboard.oidc.roles.root={x}'), /root/)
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

withHelm('a pod is ready only after probes that span 5 s, whatever the version', () => {
  const [{ readinessProbe }] = specOf(render(), 'StatefulSet').template.spec.containers
  assert.ok((readinessProbe.successThreshold - 1) * readinessProbe.periodSeconds >= 5)
})

withHelm("the trusted CAs can come from a ConfigMap, beside cert-manager's key pair", () => {
  const objects = render(...OPTIONS, 'tls.caConfigMapName=cas')
  const { volumes } = specOf(objects, 'StatefulSet').template.spec
  const files = volumes
    .find(({ name }) => name === 'tls')
    .projected.sources.flatMap(Object.entries)
    .flatMap(([kind, { name, items }]) => items.map(one => [one.path, kind, name, one.key]))
  const { secretName } = specOf(objects, 'Certificate')
  assert.equal(
    files,
    tlsDirFiles('').map(file =>
      file === 'ca.crt' ? [file, 'configMap', 'cas', file] : [file, 'secret', secretName, file],
    ),
  )
})

withHelm('the notes name what this version of Kubernetes lacks', () => {
  const cases = [
    ['v1.27.0', 3, []],
    ['v1.34.9-eks-113cf36', 4, ['its zone']],
    ['v1.35.0-gke.100', 4, ['delete that pod']],
    ['v1.35.3+k3s1', 3, ['delete that pod']],
    ['v1.35.4-eks-113cf36', 4, []],
  ] as const
  inFolder(folder => {
    // Helm prints the notes only with a cluster, so the copy renders them as an object.
    cpSync(CHART, folder, { recursive: true })
    const notes = readFileSync(join(CHART, 'templates/NOTES.txt'), 'utf8')
    const object = `{{ define "notes" }}${notes}{{ end }}notes: {{ include "notes" . | toJson }}`
    writeFileSync(join(folder, 'templates/notes.yaml'), object)
    for (const [version, replicas, expected] of cases) {
      const values = `image.repository=image,secret.secretName=secret,replicas=${replicas}`
      const flags = ['--kube-version', version, '--set', values, '-s', 'templates/notes.yaml']
      const text = helm(['template', 'kv', folder, ...flags])
      assert.equal(text.match(/its zone|delete that pod/g) ?? [], expected, version)
    }
  })
})

withHelm('as a dependency it follows its condition, and takes no name of its parent', () => {
  inFolder(folder => {
    const dependency = { name: 'shardglass', version: '*', repository: `file://${CHART}` }
    const dependencies = [{ ...dependency, condition: 'shardglass.enabled' }]
    const parent = { apiVersion: 'v2', name: 'shop', version: '1.0.0', dependencies }
    writeFileSync(join(folder, 'Chart.yaml'), stringify(parent))
    helm(['package', CHART, '--destination', 'charts'], folder)
    const all = [...OPTIONS, 'monitoring.rules=true,monitoring.grafana=true']
    const own = ['image.repository=image,secret.value="cas",fullnameOverride=kv', ...all].join()
    const withValue = (enabled: boolean): string => {
      const values = `enabled=${enabled},${own}`.replace(/[\w.]+=/g, 'shardglass.$&')
      return helm(['template', 'shop', '.', '-n', 'prod', '--set', `global.a=b,${values}`], folder)
    }
    assert.equal(objectsIn(withValue(true)), render(...all))
    assert.is(withValue(false).trim(), '')
  })
})

withHelm('a name that YAML would read as a boolean or a number stays text', () => {
  const values = [
    'image.repository=image,secret.secretName=1,tls.issuerRef.name=ca,tls.secretName=2',
    'backup.url=s3://bucket,backup.secretName=3',
  ]
  const text = helm(['template', 'true', CHART, '--set-string', values.join()])
  const names = [...text.matchAll(/(?:name|Name): ([^\s,]+)/g)].map(([, name]) => parse(name))
  assert.equal(
    names.filter(name => typeof name !== 'string'),
    [],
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
    'enabled=false': /only as the condition/,
    'fullnameOverride=kv.prod': /a host name/,
    'tls.caConfigMapName=cas': /needs tls.secretName or/,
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
