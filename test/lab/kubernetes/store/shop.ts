// The workload: a namespace with a Deployment and its settings, and a client that keeps writing.

import { deepEqual, equal } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { call, list } from '../rig/api.ts'
import { eventually, run } from '../rig/programs.ts'

export const KUBECTL = 'kubectl --namespace shop'
export const REPLICAS = 6
const WRITE_PAUSE_MS = 50
const RECEIPTS = '/api/v1/namespaces/default/configmaps'

export async function openShop(): Promise<void> {
  await run('kubectl create namespace shop')
  await run(`${KUBECTL} create configmap settings --from-literal colour=blue`)
  await run(`${KUBECTL} create secret generic keys --from-literal password=swordfish`)
  const labels = { app: 'web' }
  const containers = [{ name: 'web', image: 'localhost/pause:drill' }]
  await call('POST', '/apis/apps/v1/namespaces/shop/deployments', {
    metadata: { name: 'web' },
    spec: {
      replicas: REPLICAS,
      // One pod at a time, so that a rollout outlasts the disturbances.
      minReadySeconds: 3,
      strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } },
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers } },
    },
  })
  await run(`${KUBECTL} expose deployment web --port 80`)
  await untilRunning(REPLICAS)
}

/** Resolves to the ids of the pods' containers, once there are exactly `count`, and none of `former`. */
export function untilRunning(count: number, former: readonly string[] = []): Promise<string[]> {
  return eventually(async () => {
    const pods = await list('/api/v1/namespaces/shop/pods')
    const containers = pods.map(({ status }) => status.containerStatuses?.[0])
    const areNew = containers.map(one => one?.ready && !former.includes(one.containerID))
    deepEqual(areNew, Array(count).fill(true))
    const [{ status }] = await list('/apis/apps/v1/namespaces/shop/deployments')
    equal(status.availableReplicas, count)
    return containers.map(({ containerID }) => containerID).sort()
  })
}

/** Waits until the Service leads to exactly the pods. */
export function untilRouted(): Promise<void> {
  return eventually(async () => {
    const pods = await list('/api/v1/namespaces/shop/pods')
    const slices = await list('/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices')
    const ready = slices.flatMap(one => one.endpoints ?? []).filter(one => one.conditions.ready)
    deepEqual(
      ready.flatMap(({ addresses }) => addresses).sort(),
      pods.map(({ status }) => status.podIP).sort(),
    )
  })
}

/** Creates objects until the returned function is called, which checks them and gives a summary. */
export function keepWriting(): () => Promise<string> {
  const acknowledged: string[] = []
  const failures: string[] = []
  let slowestMs = 0
  let isOn = true
  const writing = (async () => {
    for (let number = 1; isOn; number++) {
      const name = `receipt-${number}`
      const began = performance.now()
      await call('POST', RECEIPTS, { metadata: { name } }).then(
        () => acknowledged.push(name),
        error => failures.push(error.message),
      )
      slowestMs = Math.max(slowestMs, performance.now() - began)
      await sleep(WRITE_PAUSE_MS)
    }
  })()
  return async () => {
    isOn = false
    await writing
    const stored = new Set((await list(RECEIPTS)).map(({ metadata }) => metadata.name))
    const lost = acknowledged.filter(name => !stored.has(name))
    deepEqual(lost, [])
    const slowest = `the slowest took ${(slowestMs / 1000).toFixed(1)} s`
    const summary = `${acknowledged.length} writes kept, ${failures.length} failed, ${slowest}`
    return [summary, ...new Set(failures)].join('\n  ')
  }
}
