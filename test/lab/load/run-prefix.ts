// npm run lab -- prefix: what it costs to import, list, export and delete a prefix of many keys by shardctl: time, the most
// memory that it and any node took, and what other clients feel meanwhile.

import { spawn } from 'node:child_process'
import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { columns } from '../../../ops/views/cluster-view.ts'
import type { ChaosCluster } from '../chaos/cluster.ts'
import { SHARDCTL } from '../launcher.ts'
import { flagsOf } from '../usage.ts'
import { importLines } from './import-lines.ts'
import { memoryOf } from './memory.ts'
import { GIVE_UP_MS, onCluster } from './on-cluster.ts'
import { OpenPuts, putsHead } from './open-puts.ts'

const QUIET_MS = 10_000
const LOOK_MS = 500
const PREFIX = 'many/'
const JOBS = ['count', 'list', 'export', 'delete']

const USAGE = `npm run lab -- prefix [flags]

  --keys N      in the prefix (1000000)
  --rate N      puts a second of others (1000)
  --only JOB,…  after the import only these: count, list, export, delete`

const { values: given } = flagsOf(USAGE, {
  options: {
    keys: { type: 'string', default: '1000000' },
    rate: { type: 'string', default: '1000' },
    only: { type: 'string', default: JOBS.join() },
  },
})
const keys = Number(given.keys)
const wanted = given.only.split(',')
const unknown = wanted.find(name => !JOBS.includes(name))
if (unknown !== undefined) {
  console.error(`--only: there is no job "${unknown}"\n\n${USAGE}`)
  process.exit(2)
}

type Job = {
  readonly name: string
  readonly args: readonly string[]
  readonly input?: Readable
  readonly output?: Writable
}

/** Runs shardctl to its end; what it took and cost, as cells. */
async function run(cluster: ChaosCluster, job: Job): Promise<readonly string[]> {
  const { name, args, input = Readable.from([]), output = nowhere() } = job
  const urls = cluster.urls(0).join(',')
  const env = { ...process.env, SHARDGLASS_SHARDMASTERS: urls, SHARDGLASS_TOKEN: cluster.token }
  const child = spawn(process.execPath, [SHARDCTL, ...args], {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const most = { own: 0, node: 0 }
  const timer = setInterval(() => {
    most.own = Math.max(most.own, memoryOf(child.pid))
    most.node = Math.max(most.node, ...cluster.members.map(({ pid }) => memoryOf(pid)))
  }, LOOK_MS)
  const startedAt = performance.now()
  const ended = new Promise<number | null>(resolve => child.on('close', resolve))
  await Promise.all([pipeline(input, child.stdin), pipeline(child.stdout, output)])
  const code = await ended
  clearInterval(timer)
  if (code !== 0) throw new Error(`${name} ended with ${code}`)
  const rate = keys / ((performance.now() - startedAt) / 1_000)
  return [String(Math.round(rate)), most.own.toFixed(0), most.node.toFixed(0)]
}

function nowhere(): Writable {
  return new Writable({ write: (_chunk, _encoding, done) => done() })
}

async function measure(cluster: ChaosCluster, folder: string): Promise<void> {
  const clerk = cluster.clerk(GIVE_UP_MS)
  const load = await OpenPuts.begin(clerk, { keys: 1_000, rate: Number(given.rate) })
  await load.during(QUIET_MS, 'warm up')
  const quiet = await load.during(QUIET_MS, 'nothing else')
  const rows = [
    [...putsHead, 'keys/s', 'shardctl MB', 'a node MB'],
    [...quiet, '', '', ''],
  ]
  const jobs: readonly Job[] = [
    { name: 'import', args: ['import', '-'], input: Readable.from(importLines(PREFIX, keys)) },
    { name: 'count', args: ['list', PREFIX, '--count'] },
    { name: 'list', args: ['list', PREFIX] },
    {
      name: 'export',
      args: ['export', PREFIX],
      output: createWriteStream(join(folder, 'exported')),
    },
    { name: 'delete', args: ['del', '--prefix', PREFIX, '--yes'] },
  ]
  for (const job of jobs) {
    if (![...wanted, 'import'].includes(job.name)) continue
    const cost = await run(cluster, job)
    rows.push([...load.row(job.name), ...cost])
    console.log(columns(rows.slice(-1)))
    await load.during(QUIET_MS, 'what is left of it')
  }
  load.stop()
  console.log(columns(rows))
}

console.log(`${keys} keys, ${given.rate} puts a second of others`)
await onCluster(measure)
