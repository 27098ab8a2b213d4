// How soon replicas find that one of them holds something else, and that one runs writes otherwise than the
// others, with that much data, under writes and without:
//   npm run lab -- found [--megabytes 100]

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type ClusterNode, TestCluster, until } from '../support/cluster/cluster.ts'
import { Writers } from '../support/cluster/writers.ts'
import { damage } from '../support/storage/damage.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const VALUE = Buffer.alloc(10_000, 'v')
const AT_ONCE = 16
const PATIENCE_MS = 3 * 3_600_000

const { values } = parseArgs({ options: { megabytes: { type: 'string', default: '100' } } })
const megabytes = Number(values.megabytes)

/** This build, with another rule: hashes begin elsewhere. */
function otherBuild(folder: string): string {
  for (const part of ['server', 'ops', 'dashboard']) {
    cpSync(join(ROOT, part), join(folder, part), { recursive: true })
  }
  for (const file of [
    'package.json',
    'package-lock.json',
    'tsconfig.json',
    'tsconfig.build.json',
  ]) {
    cpSync(join(ROOT, file), join(folder, file))
  }
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  const file = join(folder, 'server/shardkv/kv/write.ts')
  const source = readFileSync(file, 'utf8')
  const changed = source.replace('fnv1aBytes(previous)', 'fnv1aBytes(previous, 1)')
  if (changed === source) throw new Error('the other rule has no place any more')
  writeFileSync(file, changed)
  execFileSync('sh', ['ops/build.sh'], { cwd: folder, stdio: 'inherit' })
  return folder
}

async function fill(cluster: TestCluster): Promise<void> {
  const clerk = cluster.clerk()
  let next = 0
  const lane = async (): Promise<void> => {
    while (next < megabytes * 100) await clerk.put(`key${next++}`, VALUE)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, lane))
}

/** A follower of group 1 that was ended in order. */
async function stopped(cluster: TestCluster): Promise<ClusterNode> {
  const leader = await cluster.leader(1)
  const follower = cluster.group(1).find(({ name }) => name !== leader.name)
  if (follower === undefined) throw new Error('no follower')
  await cluster.kill(follower.name, 'SIGTERM')
  return follower
}

/** From when the node is ready until it says that it differs, in seconds. */
async function secondsUntilFound(cluster: TestCluster, node: ClusterNode): Promise<string> {
  const { name } = node
  await cluster.ready([name])
  const from = performance.now()
  await until('it is found', () => !node.isRunning, PATIENCE_MS)
  const seconds = (performance.now() - from) / 1000
  const why = node.output.slice(-2_000)
  if (!why.includes('state diverged from the majority')) throw new Error(`${name} ended:\n${why}`)
  // Whoever differs twice within an hour stays out.
  const kept = readdirSync(node.folder).filter(entry => entry.startsWith('store-differed-'))
  for (const entry of kept) rmSync(join(node.folder, entry), { recursive: true })
  cluster.restartFrom(name)
  await cluster.ready([name])
  return `${seconds.toFixed(1)} s`
}

const folder = mkdtempSync(join(tmpdir(), 'found-'))
const cluster = await TestCluster.start({ groups: [3] })
try {
  const root = otherBuild(folder)
  await fill(cluster)
  console.log(`${megabytes} MB in a group of three; found after`)
  for (const isWriting of [false, true]) {
    const writers = isWriting ? new Writers(cluster.clerk(), AT_ONCE) : null
    const node = await stopped(cluster)
    await damage(node, 'key7')
    cluster.restart(node.name)
    const found = await secondsUntilFound(cluster, node)
    console.log(`${found}: a value changed on one disk, ${isWriting ? 'under writes' : 'idle'}`)
    await writers?.stop()
  }
  const writers = new Writers(cluster.clerk(), AT_ONCE)
  const node = await stopped(cluster)
  cluster.restartFrom(node.name, root)
  console.log(`${await secondsUntilFound(cluster, node)}: a build that hashes otherwise`)
  await writers.stop()
} finally {
  await cluster.stop()
  rmSync(folder, { recursive: true, force: true })
}
