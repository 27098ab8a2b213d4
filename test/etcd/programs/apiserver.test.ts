// kube-apiserver alone, without a controller or a kubelet. It reaches the fronts over TLS with a
// self-signed certificate, and keeps its events in a second keyspace. The tests build on each other.

import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { assertListed, eventually, ProgramRig } from '../../support/etcd/program-rig.ts'
import { etcdctl, startRealEtcd } from '../../support/etcd/real-etcd.ts'
import { isInstalled } from '../../support/languages.ts'
import { selfSigned } from '../../support/network/tls-files.ts'
import { until } from '../../support/until.ts'

const test = suite('kube-apiserver')
/** The first label of the server name picks the keyspace, and only this name needs no DNS. */
const EVENTS_KEYSPACE = 'localhost'
const MAPS = '/api/v1/namespaces/default/configmaps'
const EVENTS = '/api/v1/namespaces/default/events'
const NAMES = Array.from({ length: 50 }, (_, at) => `m${String(at).padStart(2, '0')}`)
const TOKEN = randomUUID()

const versions = []
let rig = null
let keyspaces = null
let agent = null
let port = 0
let watched = ''
let secondPage = ''
let apiserver = null
let flags = []
let etcd = null

function open(method: string, path: string, body?: object) {
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, path, method, agent, headers }, resolve)
      .on('error', reject)
      .end(body && JSON.stringify(body))
  })
}

async function api(method: string, path: string, body?: object) {
  const response = await open(method, path, body)
  const text = await textOf(response)
  return { http: response.statusCode, text, ...(text.startsWith('{') && JSON.parse(text)) }
}

async function create(path: string, object: object) {
  const created = await api('POST', path, object)
  assert.is(created.http, 201, created.text)
  return created
}

function configMap(name: string, value: string, resourceVersion?: string) {
  return { metadata: { name, resourceVersion }, data: { value } }
}

async function sumOfMetric(pattern: RegExp): Promise<number> {
  const lines = (await api('GET', '/metrics')).text.split('\n').filter(line => pattern.test(line))
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

function flagsOf(serving): readonly string[] {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const accountsKey = rig.write('accounts.key', privateKey.export({ type: 'pkcs1', format: 'pem' }))
  return Object.entries({
    'etcd-servers': rig.endpoints.join(),
    'etcd-servers-overrides': `/events#${rig.endpoints[0].replace('127.0.0.1', EVENTS_KEYSPACE)}`,
    'etcd-cafile': rig.ca,
    'etcd-certfile': keyspaces.objects.cert,
    'etcd-keyfile': keyspaces.objects.key,
    'etcd-compaction-interval': '10s',
    'event-ttl': '10s',
    'lease-reuse-duration-seconds': 1,
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': port,
    'endpoint-reconciler-type': 'none',
    'tls-cert-file': rig.write('serving.crt', serving.cert),
    'tls-private-key-file': rig.write('serving.key', serving.key),
    'token-auth-file': rig.write('tokens.csv', `${TOKEN},admin,1,system:masters\n`),
    'authorization-mode': 'RBAC',
    'disable-admission-plugins': 'ServiceAccount',
    'service-cluster-ip-range': '10.96.0.0/24',
    'service-account-key-file': accountsKey,
    'service-account-signing-key-file': accountsKey,
    'service-account-issuer': 'issuer',
  }).map(([name, value]) => `--${name}=${value}`)
}

async function startApiServer(): Promise<void> {
  apiserver = rig.run('kube-apiserver', ['kube-apiserver', ...flags])
  for (const path of ['/readyz', '/api/v1/namespaces/default']) {
    await until(path, async () => {
      assert.ok(apiserver.isRunning, apiserver.output)
      return (await api('GET', path).catch(() => null))?.http === 200
    })
  }
}

const step = isInstalled('kube-apiserver') ? test : test.skip

step('it becomes ready, in the version that the manual lists', async () => {
  rig = await ProgramRig.start(2)
  assertListed({ name: 'kube-apiserver' }, await rig.shell('kube-apiserver --version'))
  const events = await rig.keyspace(EVENTS_KEYSPACE)
  keyspaces = { events, objects: await rig.keyspace('kube', EVENTS_KEYSPACE) }
  const serving = selfSigned()
  agent = new Agent({ keepAlive: true, ca: serving.cert })
  port = (await freePorts(1))[0]
  flags = flagsOf(serving)
  await startApiServer()
})

step(
  'creates succeed while the shard moves there and back, and a second one conflicts',
  async () => {
    const from = (await api('GET', MAPS)).metadata.resourceVersion
    const watch = await open('GET', `${MAPS}?watch=1&resourceVersion=${from}`)
    // The end of kube-apiserver resets the connection.
    watch.on('error', () => undefined)
    watch.on('data', chunk => {
      watched += chunk
    })
    for (const half of [NAMES.slice(0, 25), NAMES.slice(25)]) {
      const moving = rig.move('kube')
      for (const name of half)
        versions.push((await create(MAPS, configMap(name, 'a'))).metadata.resourceVersion)
      await moving
    }
    assert.is((await api('POST', MAPS, configMap('m00', 'a'))).http, 409)
  },
)

step('an update passes, and a stale one conflicts', async () => {
  assert.is((await api('PUT', `${MAPS}/m00`, configMap('m00', 'b', versions[0]))).http, 200)
  assert.is((await api('PUT', `${MAPS}/m00`, configMap('m00', 'c', versions[0]))).http, 409)
})

step('a paged list ignores a later delete, also across a move', async () => {
  let page = await api('GET', `${MAPS}?limit=20`)
  const { items } = page
  secondPage = `${MAPS}?limit=20&continue=${page.metadata.continue}`
  assert.is((await api('DELETE', `${MAPS}/m49`)).http, 200)
  await rig.move('kube')
  while (page.metadata.continue && items.length <= NAMES.length) {
    page = await api('GET', `${MAPS}?limit=20&continue=${page.metadata.continue}`)
    assert.is(page.http, 200, page.text)
    items.push(...page.items)
  }
  assert.equal(
    items.map(item => item.metadata.name),
    NAMES,
  )
})

step('a value of 1 MB comes back unchanged', async () => {
  const value = 'x'.repeat(1_040_000)
  await create(MAPS, configMap('big', value))
  assert.ok((await api('GET', `${MAPS}/big`)).data.value === value)
})

step('a watch has seen each change once, in order', async () => {
  const expected = [
    ...NAMES.map(name => `ADDED ${name}`),
    'MODIFIED m00',
    'DELETED m49',
    'ADDED big',
  ]
  const lines = () => watched.split('\n').slice(0, -1)
  await until('all events', () => lines().length >= expected.length)
  const events = lines().map(line => JSON.parse(line))
  assert.equal(
    events.map(({ type, object }) => `${type} ${object.metadata.name}`),
    expected,
  )
})

step('a progress report lets the cache serve a consistent list of a quiet resource', async () => {
  const fromCache =
    /^apiserver_watch_cache_consistent_read_total\{fallback="false",.*"podtemplates",success="true"/
  // One round could pass on a periodic report.
  for (const name of ['s1', 's2', 's3', 's4']) {
    const before = await sumOfMetric(fromCache)
    await create('/api/v1/namespaces/default/secrets', { metadata: { name } })
    assert.is((await api('GET', '/api/v1/podtemplates')).http, 200)
    assert.ok((await sumOfMetric(fromCache)) > before, 'the list fell back to the store')
  }
})

step('an event goes to the second keyspace, and expires there after a move', async () => {
  const event = { metadata: { name: 'e' }, involvedObject: { namespace: 'default' } }
  const { resourceVersion } = (await create(EVENTS, event)).metadata
  const key = /^\/registry\/events\/default\/e$/
  assert.is((await keyspaces.events.find(key)).length, 1)
  assert.is((await keyspaces.objects.find(key)).length, 0)
  assert.ok(Number(resourceVersion) < Number(versions[0]))
  await rig.move(EVENTS_KEYSPACE)
  await until('the end of the lease', async () => (await api('GET', `${EVENTS}/e`)).http === 404)
})

step('a custom resource can be defined and created', async () => {
  const schema = { openAPIV3Schema: { type: 'object' } }
  await create('/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: 'things.a.test' },
    spec: {
      group: 'a.test',
      scope: 'Cluster',
      names: { plural: 'things', kind: 'Thing' },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  })
  const path = '/apis/a.test/v1/things'
  await until('the new route', async () => (await api('GET', path)).http === 200)
  await create(path, { apiVersion: 'a.test/v1', kind: 'Thing', metadata: { name: 't' } })
})

step('a page from before a compaction is gone', async () => {
  await until('status 410', async () => (await api('GET', secondPage)).http === 410)
})

step('no cache had to list again, and the fronts logged no fault', async () => {
  const starts = /^apiserver_watch_cache_initializations_total\{.*resource="configmaps"/
  assert.is(await sumOfMetric(starts), 1)
  assert.equal(rig.faults, [])
})

step('a restore of the keyspace brings an object back, and reaches its caches', async () => {
  const backup = join(rig.folder, 'kube.backup')
  const saved = await api('GET', `${MAPS}/m01`)
  await rig.cluster.shardctl('backup', backup)
  assert.is((await api('DELETE', `${MAPS}/m01`)).http, 200)
  await create(MAPS, configMap('later', 'a'))
  await rig.cluster.shardctl('restore', backup, '--keyspace', 'kube', '--yes')
  // With the version 0, the cache responds by itself.
  const cached = name => api('GET', `${MAPS}/${name}?resourceVersion=0`)
  await until('the cache has listed again', async () => (await cached('later')).http === 404)
  assert.is((await cached('m01')).text, saved.text)
  const update = configMap('m01', 'b', saved.metadata.resourceVersion)
  assert.is((await api('PUT', `${MAPS}/m01`, update)).http, 200)
  await until('the cache follows', async () => (await cached('m01')).data?.value === 'b')
  await until('/readyz', async () => (await api('GET', '/readyz')).http === 200)
})

step('it survives the kill of each machine: a write reaches its cache', async () => {
  await rig.killEachMachine(async killed => {
    const value = `without ${killed}`
    await eventually('an update', async () => {
      assert.is((await api('PUT', `${MAPS}/m02`, configMap('m02', value))).http, 200)
    })
    const cached = () => api('GET', `${MAPS}/m02?resourceVersion=0`)
    await until('the cache follows', async () => (await cached()).data?.value === value)
  })
  assert.equal(rig.faults, [])
})

step(
  'it moves out to etcd with no object changed, and a watch resumes or lists again',
  async () => {
    const kinds = ['configmaps', 'secrets', 'namespaces', 'services'].map(kind => `/api/v1/${kind}`)
    kinds.push('/apis/a.test/v1/things', '/apis/rbac.authorization.k8s.io/v1/clusterroles')
    const objects = () => Promise.all(kinds.map(async path => (await api('GET', path)).items))
    const before = await objects()
    const seen = (await api('GET', MAPS)).metadata.resourceVersion
    await apiserver.kill()
    const snapshot = join(rig.folder, 'kube.db')
    const { cert, key } = keyspaces.objects
    const access = ['--cacert', rig.ca, '--cert', cert, '--key', key]
    await etcdctl(rig.endpoints[0], ...access, 'snapshot', 'save', snapshot)
    etcd = await startRealEtcd([], { snapshot })
    flags = [...flags.filter(flag => !flag.startsWith('--etcd-')), `--etcd-servers=${etcd.url}`]
    await startApiServer()
    assert.ok(before.every(items => items.length > 0))
    await eventually('all objects', async () => assert.equal(await objects(), before))
    const listed = (await api('GET', MAPS)).metadata.resourceVersion
    const added = await create(MAPS, configMap('moved', 'a'))
    assert.ok(Number(added.metadata.resourceVersion) > Number(seen))
    const firstEvent = async (from: string) => {
      const query = `watch=1&timeoutSeconds=1&resourceVersion=${from}`
      const { type, object } = JSON.parse(
        (await textOf(await open('GET', `${MAPS}?${query}`))).split('\n')[0],
      )
      return `${type} ${object.code ?? object.metadata.name}`
    }
    assert.match(await firstEvent(seen), /^(ADDED moved|ERROR 410)$/)
    assert.is(await firstEvent(versions[0]), 'ERROR 410')
    assert.is(await firstEvent(listed), 'ADDED moved')
  },
)

test.after(async () => {
  await apiserver?.kill()
  await etcd?.stop()
  agent?.destroy()
  await rig?.stop()
})

test.run()
