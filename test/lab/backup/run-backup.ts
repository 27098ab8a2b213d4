// Backup and restore: their speed beside export, import and etcd's snapshot, what --follow costs clients, and the peak
// memory at several sizes. Times include the start of the command.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { startEtcd } from '../compare/peers.ts'
import { measureFollow } from './follow.ts'
import { batchesOf, generateBackup, report, shardctl, withCluster } from './rig.ts'

const { values } = parseArgs({
  options: {
    measure: { type: 'string', default: 'speed,follow,memory' },
    'speed-mb': { type: 'string', default: '30' },
    'memory-mb': { type: 'string', default: '200,2000' },
    seconds: { type: 'string', default: '12' },
    pairs: { type: 'string', default: '2' },
  },
})
const SMALL_VALUE_BYTES = 100
const LARGE_VALUE_BYTES = 1_000
const folder = mkdtempSync(join(tmpdir(), 'backup-bench-'))
const file = join(folder, 'data.backup')

async function speed(): Promise<void> {
  const megabytes = Number(values['speed-mb'])
  const exported = join(folder, 'export.jsonl')
  console.log(`${megabytes} MB in values of ${SMALL_VALUE_BYTES} bytes, one group of 3`)
  await generateBackup(file, megabytes, SMALL_VALUE_BYTES)
  await withCluster([3], async cluster => {
    await shardctl(cluster, ['restore', file])
    report('backup', await shardctl(cluster, ['backup', file]))
    report('export', await shardctl(cluster, ['export'], exported))
  })
  report('restore', await withCluster([3], cluster => shardctl(cluster, ['restore', file])))
  report('import', await withCluster([3], cluster => shardctl(cluster, ['import', exported])))
  if (spawnSync('etcdctl', ['version']).status === 0) await etcdSnapshot(megabytes)
  else console.log('  etcdctl is not installed')
}

async function etcdSnapshot(megabytes: number): Promise<void> {
  const etcd = await startEtcd(folder)
  try {
    const url = await etcd.leaderUrl()
    for (const batch of batchesOf(megabytes, SMALL_VALUE_BYTES)) {
      const success = batch.map(({ key, value }) => ({
        requestPut: { key: btoa(key), value: value.toString('base64') },
      }))
      const response = await fetch(`${url}/v3/kv/txn`, {
        method: 'POST',
        body: JSON.stringify({ success }),
      })
      const text = await response.text()
      if (!response.ok) throw new Error(`etcd: ${text}`)
    }
    for (const [step, note] of [
      ['save', 'a copy of one file'],
      ['restore', 'offline, one member'],
    ]) {
      const startedAt = performance.now()
      execFileSync('etcdctl', ['--endpoints', url, 'snapshot', step, 'etcd.db'], {
        cwd: folder,
        stdio: 'pipe',
      })
      const seconds = ((performance.now() - startedAt) / 1000).toFixed(2)
      console.log(`  ${`etcd snapshot ${step}`.padEnd(24)}${seconds.padStart(7)} s   ${note}`)
    }
  } finally {
    await etcd.stop()
  }
}

function follow(): Promise<void> {
  console.log('backup --follow beside puts, two groups of 3')
  return withCluster([3, 3], cluster =>
    measureFollow(cluster, Number(values.seconds), Number(values.pairs)),
  )
}

async function memory(): Promise<void> {
  console.log(
    `peak memory without mapped files; values of ${LARGE_VALUE_BYTES} bytes, two groups of 1`,
  )
  for (const megabytes of values['memory-mb'].split(',').map(Number)) {
    await generateBackup(file, megabytes, LARGE_VALUE_BYTES)
    await withCluster([1, 1], async cluster => {
      report(`restore ${megabytes} MB`, await shardctl(cluster, ['restore', file]))
      rmSync(file)
      // Or the backup would be charged with what the restore has left in memory.
      for (const name of ['kv1-0', 'kv2-0']) {
        await cluster.kill(name, 'SIGTERM')
        cluster.restart(name)
      }
      await cluster.ready()
      report(`backup ${megabytes} MB`, await shardctl(cluster, ['backup', file]))
    })
  }
}

try {
  for (const name of values.measure.split(',')) {
    const measure = { speed, follow, memory }[name]
    if (measure === undefined) throw new Error('--measure takes speed, follow and memory')
    await measure()
  }
} finally {
  rmSync(folder, { recursive: true, force: true })
}
