// npm run lab -- dev [--times 10]: the time from starting `shardglass dev` to the response to its
// first put, and the peak resident memory and CPU time of its process until then.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import { Clerk } from '../../server/client/clerk.ts'
import { ROOT } from '../support/cluster/child.ts'

const MS_PER_TICK = 10

async function measure(): Promise<Record<string, number>> {
  const startedAt = performance.now()
  const command = [join(ROOT, 'ops/shardglass.sh'), 'dev', '--json', '--until-stdin-closes']
  const child = spawn('sh', command, { stdio: ['pipe', 'pipe', 'inherit'] })
  const [line] = await once(createInterface(child.stdout), 'line')
  const { url, token, pid } = JSON.parse(line)
  const clerk = new Clerk({ endpoints: [url], token })
  await clerk.put('greeting', 'hello')
  const elapsedMs = performance.now() - startedAt
  const [, kib] = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(' ').slice(13).map(Number)
  await clerk.close()
  child.stdin.end()
  await once(child, 'exit')
  return {
    'first put, ms': elapsedMs,
    'CPU, ms': (user + system) * MS_PER_TICK,
    'peak memory, MB': (Number(kib) * 1024) / 1e6,
  }
}

const { values } = parseArgs({ options: { times: { type: 'string', default: '10' } } })
const runs = [await measure()]
while (runs.length < Number(values.times)) runs.push(await measure())
for (const name of Object.keys(runs[0])) {
  const sorted = runs.map(run => Math.round(run[name])).sort((one, other) => one - other)
  console.log(`${name}: median ${sorted[sorted.length >> 1]}, ${sorted[0]} to ${sorted.at(-1)}`)
}
