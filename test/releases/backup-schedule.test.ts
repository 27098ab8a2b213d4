// The scheduled backup across an upgrade from release 0.6.0, which does not know it.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import { ROOT } from '../support/cluster/child.ts'
import { PATIENCE_MS, ServedCluster } from '../support/cluster/served.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { importRelease, releaseRoot } from '../support/releases/releases.ts'
import { fakeS3 } from '../support/s3/fake.ts'
import { BUCKET, startFront, useEndpoint } from '../support/s3/front.ts'
import { until } from '../support/until.ts'

const test = suite('the scheduled backup and release 0.6.0')
const RELEASE = '4c12b669'
const FOLDER = `s3://${BUCKET}/prod`
const old = releaseRoot(RELEASE)
const bucket = await startFront(fakeS3())
useEndpoint(bucket.url)
let cluster: ServedCluster

test.after(async () => {
  await cluster?.stop()
  bucket.stop()
})

const schedule = () =>
  runShardctl([...cluster.access, 'backup', 'schedule', FOLDER, '--every', '1h'])
const cuts = () => bucket.log.filter(line => /^PUT \S+\.backup/.test(line)).length

async function oldShardctl(...args: string[]): Promise<string> {
  const program = join(old, 'dist/ops/shardctl.js')
  return (await promisify(execFile)(process.execPath, [program, ...cluster.access, ...args])).stdout
}

test('it is refused until the upgrade is finished', async () => {
  cluster = await ServedCluster.start({ machines: 1, root: old })
  const { code, err } = await schedule()
  assert.equal(code, 4, err)
  assert.match(err, /from cluster version 7 on/)
  await cluster.shutDown(1)
  cluster.root = ROOT
  cluster.start(1)
  await cluster.fullStrength([1], 1)
  await cluster.shardctl('upgrade', 'finish')
  await until('it is taken', async () => (await schedule()).code === 0, PATIENCE_MS)
})

test("that release's shardctl and agent read what has the schedule in it", async () => {
  assert.match(await oldShardctl('machine', 'list'), /active/)
  assert.match(await oldShardctl('repair', 'status'), /so the backup starts on/)
  assert.match(await oldShardctl('backup', 'jobs'), /^cluster .* ok$/m)
  assert.match(await oldShardctl('backup', 'check', FOLDER), /^ok/m)
  const { assignment } = await importRelease(RELEASE, 'server/shardmaster/fleet/report.js')
  const { fromJson } = await importRelease(RELEASE, 'server/shardmaster/config/schema.js')
  const orders = JSON.parse(readFileSync(join(cluster.home(1), 'data/agent.json'), 'utf8'))
  assert.equal(orders.assignment.runsBackup, true)
  assert.equal(fromJson(assignment, orders.assignment).record.id, orders.id)
})

test('a machine that stops makes a last cut first, and goes on after its restart', async () => {
  await cluster.shardctl('put', 'last', 'value')
  assert.equal(cuts(), 1)
  assert.equal(await cluster.shutDown(1), 0)
  assert.equal(cuts(), 2)
  cluster.start(1)
  await until('a new chain begins', () => cuts() === 3, PATIENCE_MS)
})

test.run()
