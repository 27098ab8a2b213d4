// Stand-ins for what a Kubernetes pulls as images: a name server and a provisioner of volumes.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { apply, list, NODE_IP } from './api.ts'
import { eventually, start } from './programs.ts'

const SYNC_MS = 1_000

/** Runs until the sandbox ends. */
export async function runAddOns(): Promise<never> {
  writeFileSync('hosts', '')
  const names = start(`dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/
    --bind-interfaces --listen-address=${NODE_IP} --addn-hosts=${resolve('hosts')}`)
  for (;;) {
    await sleep(SYNC_MS)
    const hosts = await eventually(hostsText)
    if (hosts !== readFileSync('hosts', 'utf8')) {
      writeFileSync('hosts', hosts)
      names.kill('SIGHUP')
    }
    for (const claim of await eventually(() => list('/api/v1/persistentvolumeclaims')))
      await provision(claim)
  }
}

/** As in CoreDNS, a pod has a name only while a headless Service publishes it. */
async function hostsText(): Promise<string> {
  const slices = await list('/apis/discovery.k8s.io/v1/endpointslices')
  let text = ''
  for (const { metadata, spec } of await list('/api/v1/services')) {
    const service = `${metadata.name}.${metadata.namespace}.svc.cluster.local`
    if (spec.clusterIP !== 'None') {
      text += `${spec.clusterIP} ${service}\n`
      continue
    }
    const own = slices.filter(
      one => one.metadata.labels['kubernetes.io/service-name'] === metadata.name,
    )
    for (const { addresses, hostname, conditions } of own.flatMap(one => one.endpoints ?? []))
      if (conditions.ready) text += `${addresses[0]} ${hostname}.${service} ${service}\n`
  }
  return text
}

/** Each new claim gets an empty folder, so deleting a claim loses its volume. */
async function provision({ metadata: { name, namespace, uid }, spec }): Promise<void> {
  const path = resolve('volumes', uid)
  if (existsSync(path)) return
  mkdirSync(path, { recursive: true })
  const anyNode = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] }
  await apply('PersistentVolume', uid, {
    spec: {
      claimRef: { name, namespace, uid },
      capacity: spec.resources.requests,
      accessModes: spec.accessModes,
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
    },
  })
}
