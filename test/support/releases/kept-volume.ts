// The machine whose volume is kept as a release's `shardglass serve` wrote it (pack-volume.ts). Its
// data names its address, so it always has the same one. A CA expires, so the secret is kept without
// its own, and gets a new one.

import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { reservePort } from '../../../ops/machine/local/ports.ts'
import { ServedCluster } from '../cluster/served.ts'
import { until } from '../until.ts'
import { unpack } from './packed.ts'
import { type Release, releaseFile } from './releases.ts'

const HOSTING = {
  parentFolder: tmpdir(),
  basePort: 4100,
  hostPrefix: '127.77.1.',
  machinesMax: 1,
  enter: () => [],
}

/** The reservation lasts as long as this process, so a second one would wait forever. */
let reservation: Promise<unknown> | undefined

/** Waits while another test on this machine has the address. Starts nothing. */
export async function keptHosting() {
  reservation ??= until('the address is free', () => reservePort(4100, '127.77.1.1'), 240_000)
  await reservation
  return HOSTING
}

export function secretIn(folder: string) {
  return JSON.parse(readFileSync(join(folder, 'cluster.secret'), 'utf8'))
}

/** A stopped machine with the release's volume, secret and admin token, and the facts about it. */
export async function unpackVolume(release: Release) {
  const cluster = await ServedCluster.init({ machines: 1, hosting: await keptHosting() })
  const kept = join(cluster.folder, 'kept')
  mkdirSync(kept)
  unpack(releaseFile(release, 'volume'), kept)
  const { secret, adminToken, ...facts } = JSON.parse(
    readFileSync(join(kept, 'facts.json'), 'utf8'),
  )
  writeFileSync(cluster.secretFile, JSON.stringify({ ...secretIn(cluster.admin), ...secret }))
  writeFileSync(join(cluster.admin, 'admin.token'), adminToken)
  cpSync(join(kept, 'volume'), cluster.home(1), { recursive: true })
  rmSync(kept, { recursive: true })
  return { cluster, facts }
}

/** What would differ if the machine were admitted anew, or a replica rebuilt. */
export async function identitiesOf(cluster: ServedCluster) {
  const [{ id, last }] = (await cluster.fullStrength([1], 1)).machines
  const { identity } = await cluster.shardmasters.query()
  return [identity, id, last.replicas.map(({ observed }) => observed.incarnation).sort()]
}

/** Writes a key of each kind, and returns the credentials that read them. */
export async function fillVolume(cluster: ServedCluster) {
  const { token } = await cluster.shardmasters.tokens.create({ name: 'app', role: 'reader' })
  await cluster.clerk().put('greeting', 'hello')
  const identities = await identitiesOf(cluster)
  await cluster.shardctl('keyspace', 'create', 'orders')
  const access = await cluster.credentials('orders')
  await cluster.etcd(access, 'kv/put', { key: btoa('order'), value: btoa('open') })
  return { token, identities, access }
}
