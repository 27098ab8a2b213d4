// The procedures of docs/operate/containers.md, each with what it must achieve.

import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:https'
import { setTimeout as sleep } from 'node:timers/promises'
import { apply } from '../rig/api.ts'
import { NAMESPACE, ZONE } from '../rig/kubernetes.ts'
import { eventually, run, start } from '../rig/programs.ts'
import { Application } from './application.ts'
import { BACKUP_URL, BUCKET_ENV, startBucket } from './bucket.ts'
import { EtcdClient, KEYSPACE } from './etcd-client.ts'
import { issueCertificate } from './issuer.ts'
import { machineName, type Release } from './release.ts'

/** Leaves all pods ready, and the application writing. */
type Step = (release: Release, application: Application) => Promise<void>

export const STEPS: Readonly<Record<string, Step>> = {
  access,
  keyspace,
  memory,
  restart,
  volume,
  certificate,
  setting,
  scale,
  disaster,
}

const IMAGE_MB_MAX = 60
const LOAD_MB = 100
/** How long to watch for what must not happen: several times the start of a pod. */
const WATCH_MS = 30_000

export async function install(release: Release, hasIssuer: boolean): Promise<Application> {
  await release.startWorkstation()
  const measure = 'du -sb --exclude=/opt/shardglass/runtime /opt/shardglass'
  const imageMb = Number.parseFloat(await release.onWorkstation(measure)) / 1e6
  console.log(`  ${imageMb.toFixed(1)} MB in the image beside its base and Node`)
  ok(imageMb < IMAGE_MB_MAX)
  const began = performance.now()
  await release.makeSecret()
  if (hasIssuer) await release.useIssuer()
  await release.apply()
  await release.untilAll('isRunning')
  await release.shardadmin('create')
  await release.shardadmin('put greeting hello')
  console.log(`  ${Math.round((performance.now() - began) / 1000)} s from the image to a first put`)
  await release.untilSettled()
  deepEqual(
    (await release.machines()).map(({ zone }) => zone),
    [ZONE, ZONE, ZONE],
  )
  return new Application({
    token: await release.createToken('application', 'writer'),
    ca: release.ca,
  })
}

/** The dashboard behind a forwarded port, and the requests of the chart's ScrapeConfig. */
async function access(release: Release): Promise<void> {
  const token = await release.createToken('prometheus', 'monitor')
  const discovery = await visit(`https://${machineName('kv-1')}:4200/v1/targets`, release.ca, token)
  const found = JSON.parse(discovery.body)
  for (const { targets } of found)
    await eventually(() => visit(`https://${targets[0]}/metrics`, release.ca, token))
  const [pod] = found.find(({ labels }) => labels.role === 'dashboard').targets[0].split('.')
  const forward = start(`kubectl port-forward ${pod} 4400`)
  match((await eventually(() => visit('https://localhost:4400/login', release.ca))).body, /<form/)
  forward.kill()
}

/** The fronts start with the first credentials. Each later step must keep this key. */
async function keyspace(release: Release, application: Application): Promise<void> {
  await release.shardctl(`keyspace create ${KEYSPACE}`)
  const { password } = JSON.parse(await release.shardctl(`keyspace credentials ${KEYSPACE} --json`))
  await application.useKeyspace(new EtcdClient(password, release.ca))
}

/** The limit holds in every step. This one adds the data that later steps copy. */
async function memory(release: Release, application: Application): Promise<void> {
  equal(Number(await memoryFile('kv-0', 'limit_in_bytes')), 2 ** 30)
  await application.load(LOAD_MB)
  for (const { name } of await release.pods()) {
    const bytes = Number(/^rss (\d+)/m.exec(await memoryFile(name, 'stat'))?.[1])
    console.log(`  ${name} uses ${Math.round(bytes / 2 ** 20)} MiB beside the page cache`)
  }
}

/** The agent would restart a child that the kernel killed, and Kubernetes would not notice. */
export async function checkNothingWasKilled(release: Release): Promise<void> {
  for (const { name, restarts } of await release.pods()) {
    equal(restarts, 0, `${name} has restarted`)
    match(await memoryFile(name, 'oom_control'), /^oom_kill 0$/m)
  }
}

async function restart(release: Release): Promise<void> {
  const before = (await release.pods()).map(({ uid }) => uid)
  await run('kubectl rollout restart statefulset/kv')
  await run('kubectl rollout status statefulset/kv')
  await release.untilAll('isReady')
  ok((await release.pods()).every(({ uid }) => !before.includes(uid)))
}

/** Two volumes, one after the other: the majority is lost if the first pod is ready too early. */
async function volume(release: Release): Promise<void> {
  for (const pod of ['kv-1', 'kv-0']) {
    await run(`kubectl delete pvc/data-${pod} pod/${pod}`)
    await rejects(evict('kv-2'), /disruption budget/)
    await release.untilAll('isReady')
  }
  await release.untilSettled()
  await eventually(() => evict('kv-2'))
}

async function certificate(release: Release): Promise<void> {
  const before = await release.pods()
  const serial = await issueCertificate()
  for (const { name } of before) {
    for (const port of [4100, 4101, 4200, 4201]) {
      const url = `https://${machineName(name)}:${port}/healthz`
      await eventually(async () => equal((await visit(url, release.ca)).serial, serial))
    }
  }
  deepEqual(await release.pods(), before)
}

async function setting(release: Release): Promise<void> {
  const [first, second, last] = await release.pods()
  await run(`helm upgrade kv chart.tgz --reset-then-reuse-values
    --set env.SHARDGLASS_TRACE_SAMPLE=often`)
  await eventually(async () => match(await run(`kubectl logs ${last.name}`), /trace.sample/i))
  await throughout(async () => {
    const pods = await release.pods()
    deepEqual(pods.slice(0, 2), [first, second])
    equal(pods[2].isReady, false)
  })
  await run('helm rollback kv')
  await release.untilAll('isReady')
  deepEqual((await release.pods()).slice(0, 2), [first, second])
}

async function scale(release: Release): Promise<void> {
  const before = await release.pods()
  const added = ['kv-4', 'kv-3'].map(machineName)
  const untilUsed = async (): Promise<void> => {
    await release.untilAll('isReady')
    await eventually(async () => {
      const used = (await release.machines()).filter(({ replicas }) => replicas.length > 0)
      equal(used.length, 5)
    })
    await release.untilSettled()
  }
  await release.apply({ replicas: 5 })
  await untilUsed()
  // The revision before this one has three pods.
  await rejects(run('helm rollback kv'), /kv-scale/)
  await rejects(release.apply({ replicas: 3 }), /kv-scale/)
  equal((await release.pods()).filter(({ isRunning }) => isRunning).length, 5)
  for (const name of added) await release.shardctl(`machine decommission ${name} --wait --yes`)
  await release.apply({ replicas: 3 })
  await release.untilSettled()
  equal((await release.machines()).length, 3)
  // One pod returns with its old volume, and one with a new one.
  await run('kubectl delete pvc/data-kv-4')
  for (const name of added) await release.shardctl(`machine readmit ${name}`)
  await release.apply({ replicas: 5 })
  await untilUsed()
  deepEqual((await release.pods()).slice(0, 3), before)
}

async function disaster(release: Release, application: Application): Promise<void> {
  await startBackups(release)
  const tokens = async (): Promise<unknown> =>
    (await release.shardctl('token list')).match(/^\S+ +\S+/gm)
  const before = await tokens()
  // The job makes a last cut as it stops, so the bucket has every acknowledged write.
  await application.stop()
  await run('kubectl delete deployment/kv-backup --cascade=foreground')
  await run('helm uninstall kv')
  await run('kubectl delete pvc --all')

  await release.apply()
  await release.untilAll('isRunning')
  await release.apply()
  await throughout(async () => ok((await release.pods()).every(({ isReady }) => !isReady)))
  await rejects(release.shardadmin('put greeting again'), /shardctl create/)

  await release.shardadmin('create')
  await release.untilSettled()
  await release.shardctl(`restore ${BACKUP_URL}`)
  deepEqual(await tokens(), before)
  application.start()
  await run('kubectl rollout restart deployment/kv-backup')
  await untilBackedUp(release)
}

async function startBackups(release: Release): Promise<void> {
  await startBucket()
  const token = await release.createToken('backup', 'backup')
  await apply('Secret', 'backup', { stringData: { token, 'ca.crt': release.ca } })
  await apply('Secret', 'bucket', { stringData: BUCKET_ENV })
  await release.apply({
    backup: { url: BACKUP_URL, secretName: 'backup', envSecretName: 'bucket' },
  })
  await untilBackedUp(release)
}

async function untilBackedUp(release: Release): Promise<void> {
  await eventually(async () => match(await release.shardctl('backup jobs --json'), /"follow"/))
}

async function throughout(check: () => Promise<void>): Promise<void> {
  for (const end = performance.now() + WATCH_MS; performance.now() < end; await sleep(500))
    await check()
}

function memoryFile(pod: string, name: string): Promise<string> {
  return run(`kubectl exec ${pod} -- cat /sys/fs/cgroup/memory/memory.${name}`)
}

/** A dry run of what `kubectl drain` does to a pod. */
function evict(name: string): Promise<string> {
  const eviction = JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
  return run(
    `kubectl create -f - --raw /api/v1/namespaces/${NAMESPACE}/pods/${name}/eviction?dryRun=All`,
    eviction,
  )
}

/** A GET on a new connection, with the serial number of the server's certificate. */
async function visit(
  url: string,
  ca: string,
  token?: string,
): Promise<{ body: string; serial: string }> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const signal = AbortSignal.timeout(WATCH_MS)
  const [response] = await once(get(url, { ca, headers, signal, agent: false }), 'response')
  const serial = response.socket.getPeerCertificate().serialNumber
  const body = Buffer.concat(await response.toArray()).toString()
  equal(response.statusCode, 200, `${url}: ${body}`)
  return { body, serial }
}
