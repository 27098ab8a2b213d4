// Counts the TLS handshakes of a deployment from `shardglass init`: at rest, and while every replica
// stalls for 0.8 s in every 2 s. Then many new Clerks each make a put and a get, all at once.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { TLSSocket } from 'node:tls'
import { parseArgs } from 'node:util'
import { ManagedCluster } from '../support/cluster/managed.ts'
import { callFromNewClerks } from '../support/cluster/new-clerks.ts'

const STALL_MS = 800
const PERIOD_MS = 2_000

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '30' },
    clerks: { type: 'string', default: '500' },
    'timeout-ms': { type: 'string' },
  },
})
const seconds = Number(values.seconds)
const folder = mkdtempSync(join(tmpdir(), 'handshakes-'))
const file = join(folder, 'handshakes')
process.env.HANDSHAKES = file
process.env.NODE_OPTIONS = `--require "${join(import.meta.dirname, 'count-handshakes.cjs')}"`

async function count(what: string, work: () => Promise<unknown>): Promise<void> {
  writeFileSync(file, '')
  const startedAt = performance.now()
  await work()
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1)
  const rate = lines.length / ((performance.now() - startedAt) / 1_000)
  const byPurpose = [...new Set(lines)].map(one => `${one} ${lines.filter(l => l === one).length}`)
  console.log(`${what}: ${rate.toFixed(1)} handshakes a second (${byPurpose.join(', ')})`)
}

async function stall(pid: number, offsetMs: number): Promise<void> {
  await sleep(offsetMs)
  for (let ms = 0; ms < seconds * 1_000; ms += PERIOD_MS) {
    process.kill(pid, 'SIGSTOP')
    await sleep(STALL_MS)
    process.kill(pid, 'SIGCONT')
    await sleep(PERIOD_MS - STALL_MS)
  }
}

const cluster = await ManagedCluster.start({ groups: 2 })
try {
  const replicas = [1, 2, 3]
    .flatMap(number => cluster.children(number))
    .filter(pid => /shardkv|shardmaster(?!s)/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8')))
  if (seconds > 0) {
    await count('after the start', () => sleep(15_000))
    await count('at rest', () => sleep(seconds * 500))
    await count(`${replicas.length} replicas stall`, () =>
      Promise.all(replicas.map((pid, index) => stall(pid, (index * PERIOD_MS) / replicas.length))),
    )
  }
  const timeoutMs = values['timeout-ms'] === undefined ? undefined : Number(values['timeout-ms'])
  const [clerks, ca] = [Number(values.clerks), cluster.ca]
  let connections = 0
  const { connect } = TLSSocket.prototype
  TLSSocket.prototype.connect = function (...target) {
    connections += 1
    return connect.apply(this, target)
  }
  const [startedAt, cpuBefore] = [performance.now(), process.cpuUsage()]
  const failures = await callFromNewClerks(clerks, () => cluster.clerk({ timeoutMs, ca }))
  const took = ((performance.now() - startedAt) / 1_000).toFixed(1)
  const { user, system } = process.cpuUsage(cpuBefore)
  console.log(`${clerks} new Clerks: ${failures.length} not served, after ${took} s`)
  console.log(`  ${connections} connections, ${((user + system) / 1e6).toFixed(1)} s of their CPU`)
  for (const message of [...new Set(failures)].slice(0, 5)) console.log(`  ${message}`)
  process.exitCode = failures.length === 0 ? 0 : 1
} finally {
  await cluster.stop()
  rmSync(folder, { recursive: true })
}
