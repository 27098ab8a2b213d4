// The program in the sandbox for --replace-etcd: follows docs/operate/replace-etcd.md with a
// Kubernetes that begins on etcd. Its argument is the folder of the tools.

import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { list } from '../rig/api.ts'
import { type ControlPlane, ETCD_URL, startApiServer, startKubernetes } from '../rig/kubernetes.ts'
import { eventually, run, timed } from '../rig/programs.ts'
import { Machines } from './machines.ts'
import { KUBECTL, keepWriting, openShop, REPLICAS, untilRouted, untilRunning } from './shop.ts'

/** These change by themselves: with heartbeats, or at each start of the API server. */
const RESTLESS = /^(?:leases|events|nodes|componentstatuses)\b/

const machines = new Machines()

/** Whole objects, with their resourceVersion, by kind, namespace and name. */
async function objects(scope: string, kinds: readonly string[]) {
  const { items } = JSON.parse(await run(`kubectl get ${kinds} ${scope} --output json`))
  return Object.fromEntries(
    items.map(one => [`${one.kind} ${one.metadata.namespace}/${one.metadata.name}`, one]),
  )
}

/** Resolves to the new API server. */
async function moveIn({ etcd, apiServer }: ControlPlane): Promise<ChildProcess> {
  const listed = (await run('kubectl api-resources --verbs list --output name')).trim().split('\n')
  const kinds = listed.filter(kind => !RESTLESS.test(kind))
  const containers = await untilRunning(REPLICAS)
  const importing = machines.shardctl(`keyspace import kube --from ${ETCD_URL} --lease-wait 0`)
  await eventually(async () => match(await machines.shardctl('keyspace list'), /kube .*importing/))
  const access = await machines.json('keyspace credentials kube --cert-dir kube-pki')
  const before = await objects('--all-namespaces', kinds)
  const stoppedAt = performance.now()
  apiServer.kill('SIGKILL')
  await once(apiServer, 'exit')
  console.log(`  ${(await importing).trim()}`)
  etcd.kill('SIGKILL')
  const next =
    await startApiServer(`--etcd-servers ${access.endpoints} --etcd-cafile ${access.cacert}
    --etcd-certfile ${access.cert} --etcd-keyfile ${access.key}`)
  console.log(`  the API was away for ${Math.round((performance.now() - stoppedAt) / 1000)} s`)
  await untilHeartbeat()
  deepEqual(await objects('--all-namespaces', kinds), before)
  deepEqual(await untilRunning(REPLICAS), containers)
  console.log(`  ${Object.keys(before).length} objects and ${REPLICAS} containers are unchanged`)
  return next
}

/** Waits until the kubelet has written to the store. */
async function untilHeartbeat(): Promise<void> {
  const since = Date.now()
  await eventually(async () => {
    const [{ spec }] = await list('/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases')
    ok(Date.parse(spec.renewTime) > since)
  })
}

async function rollOut(): Promise<void> {
  const place = async () =>
    (await machines.json('keyspace list')).keyspaces.find(({ name }) => name === 'kube')
  const { shard, gid } = await place()
  const leader = await machines.leaderOf(gid)
  const former = await untilRunning(REPLICAS)
  const stopWriting = keepWriting()
  await run(`${KUBECTL} set env deployment/web RELEASE=2`)
  await eventually(async () => equal((await list('/apis/apps/v1/replicasets')).length, 2))
  await machines.kill(leader)
  await machines.shardctl(`move ${shard} ${3 - gid} --wait`)
  equal((await place()).gid, 3 - gid)
  await rejects(run(`${KUBECTL} rollout status deployment/web --timeout 1s`), /timed out/)
  await untilRunning(REPLICAS, former)
  console.log(`  ${await stopWriting()}`)
  machines.boot(leader)
  await eventually(() => machines.shardctl('health'))
}

async function restore(): Promise<void> {
  const saved = () => objects('--namespace shop', ['configmaps', 'secrets', 'services'])
  const deploymentId = async () => (await list('/apis/apps/v1/deployments'))[0].metadata.uid
  const before = await saved()
  const id = await deploymentId()
  const former = await untilRunning(REPLICAS)
  await machines.shardctl('backup kube.backup')
  await run('kubectl delete namespace shop')
  deepEqual(await list('/api/v1/pods'), [])
  const began = performance.now()
  const since = (): string => `${Math.round((performance.now() - began) / 1000)} s`
  await machines.shardctl('restore kube.backup --keyspace kube --yes')
  // The API server refuses lists while it fills its caches again.
  await eventually(async () => deepEqual([await saved(), await deploymentId()], [before, id]))
  const objectsBack = since()
  await untilRunning(REPLICAS, former)
  console.log(`  its objects were back after ${objectsBack}, and its pods ran after ${since()}`)
  // The controllers, the scheduler and the kubelet must all have listed again for this.
  await run(`${KUBECTL} scale deployment/web --replicas ${REPLICAS + 1}`)
  await untilRunning(REPLICAS + 1, former)
  await untilRouted()
  console.log(`  a further pod ran, and the Service led to all, after ${since()}`)
}

const [tools] = process.argv.slice(2)
try {
  const onEtcd = await timed('kubernetes', () => startKubernetes(tools, ['pause']))
  await timed('workload and machines', () => Promise.all([openShop(), machines.create()]))
  const apiServer = await timed('move in', () => moveIn(onEtcd))
  await timed('roll out without a machine, while the shard moves', rollOut)
  await timed('restore a deleted namespace', restore)
  deepEqual([apiServer.exitCode, apiServer.signalCode], [null, null])
  process.exit(0)
} catch (error) {
  console.error(error)
  console.error(await run('kubectl get deployments,pods --all-namespaces').catch(String))
  console.error(await machines.shardctl('machine list').catch(String))
  process.exit(1)
}
