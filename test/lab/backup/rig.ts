// What the backup benchmarks share: clusters, data, and shardctl with its time and memory.

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { BackupWriter } from '../../../ops/procedures/backup/file-writer.ts'
import { cutAt, ORIGIN, put } from '../../support/backup-files.ts'
import { built } from '../../support/cluster/child.ts'
import { TestCluster } from '../../support/cluster/cluster.ts'
import { memoryOf } from '../load/memory.ts'

/** Peaks are in MB, without mapped files; `nodeMb` is that of the largest node. */
export type Cost = {
  readonly seconds: number
  readonly shardctlMb: number
  readonly nodeMb: number
}

/** etcd takes 128 operations in one transaction. */
const BATCH_KEYS = 125

/** Values are hex digits, which compress to about half. */
export function* batchesOf(megabytes: number, valueBytes: number) {
  for (let first = 0; first * valueBytes < megabytes * 1e6; first += BATCH_KEYS) {
    const text = randomBytes((BATCH_KEYS * valueBytes) / 2).toString('hex')
    yield Array.from({ length: BATCH_KEYS }, (_, n) =>
      put(
        `key/${String(first + n).padStart(9, '0')}`,
        text.slice(n * valueBytes, (n + 1) * valueBytes),
      ),
    )
  }
}

export async function generateBackup(path: string, megabytes: number, valueBytes: number) {
  const writer = await BackupWriter.toFile(path, ORIGIN)
  for (const batch of batchesOf(megabytes, valueBytes)) await writer.write(batch)
  await writer.finish(cutAt(Date.now()))
}

export async function withCluster<T>(
  groups: readonly number[],
  work: (cluster: TestCluster) => Promise<T>,
): Promise<T> {
  const cluster = await TestCluster.start({ processes: true, groups, shardmasters: 1 })
  try {
    await cluster.clerk().count()
    return await work(cluster)
  } finally {
    await cluster.stop()
  }
}

export async function shardctl(
  cluster: TestCluster,
  args: readonly string[],
  output = '/dev/null',
): Promise<Cost> {
  const [program = '', ...words] = built('ops/shardctl.js', args)
  const file = openSync(output, 'w')
  const startedAt = performance.now()
  const child = spawn(program, words, {
    env: { ...process.env, ...cluster.shardctlEnv },
    stdio: ['ignore', file, 'pipe'],
  })
  closeSync(file)
  let [shardctlMb, nodeMb] = [0, 0]
  const timer = setInterval(() => {
    shardctlMb = Math.max(shardctlMb, memoryOf(child.pid))
    nodeMb = Math.max(nodeMb, ...cluster.nodes.map(({ pid }) => memoryOf(pid)))
  }, 50)
  const [errors, [code]] = await Promise.all([child.stderr?.toArray(), once(child, 'close')])
  clearInterval(timer)
  if (code !== 0) throw new Error(`shardctl ${args.join(' ')}: ${errors?.join('')}`)
  return { seconds: (performance.now() - startedAt) / 1000, shardctlMb, nodeMb }
}

export function report(what: string, { seconds, shardctlMb, nodeMb }: Cost): void {
  const memory = `shardctl ${Math.round(shardctlMb)} MB, largest node ${Math.round(nodeMb)} MB`
  console.log(`  ${what.padEnd(24)}${seconds.toFixed(2).padStart(7)} s   ${memory}`)
}
