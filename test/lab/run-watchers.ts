// What watchers cost who writes, and how soon they hear of a change:
//   npm run lab -- watchers [--measure cost|memory|failover] [--pairs 3] [--seconds 3] [--watchers 1000]
// cost: puts of 64 clients into a thousand keys, without and with a watcher for each key, in turns; then the time from
// before a put until it is answered and told, beside half as many puts. All of it shares this machine.

import { execFile } from 'node:child_process'
import { type ClientRequest, get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs, promisify } from 'node:util'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { labProgram } from './launcher.ts'
import { measureFailover, measureMemory } from './watch-stress.ts'

const { values } = parseArgs({
  options: {
    measure: { type: 'string', default: 'cost' },
    pairs: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '3' },
    watchers: { type: 'string', default: '1000' },
  },
})
const run = promisify(execFile)
const PROBES = 1_500

async function puts(cluster: TestCluster, rate = 0): Promise<number> {
  const { url } = await cluster.leader(1)
  const flags = ['--json', '--url', url, '--token', TOKEN, '--seconds', values.seconds]
  const program = [...labProgram('load/run-load.ts'), ...flags, '--rate', String(rate)]
  const { stdout } = await run(process.execPath, program)
  const result: { perSecond: number; failed: number } = JSON.parse(stdout)
  if (result.failed > 0) throw new Error(`${result.failed} puts failed`)
  return result.perSecond
}

/** Streams that nobody reads for their content. */
async function openWatchers(cluster: TestCluster): Promise<readonly ClientRequest[]> {
  const urls = cluster.group(1).map(({ url }) => url)
  const headers = { authorization: `Bearer ${TOKEN}` }
  let begun = 0
  const requests = Array.from({ length: Number(values.watchers) }, (_, index) => {
    const prefix = `load-${String(index).padStart(8, '0')}`
    const url = `${urls[index % urls.length]}/v1/watch?prefix=${prefix}`
    const request = get(url, { headers, agent: false }, response => {
      // What is there comes first; from then on it hears of changes alone.
      response.on('data', function listen(chunk: Buffer) {
        if (!chunk.includes('event: current')) return
        begun += 1
        response.off('data', listen).resume()
      })
      response.on('error', () => undefined)
    })
    return request.on('error', () => undefined)
  })
  await until('all watch', () => begun >= requests.length)
  return requests
}

function median(numbers: readonly number[]): number {
  return numbers.toSorted((one, other) => one - other)[Math.floor(numbers.length / 2)] ?? 0
}

/** From when a put is sent, ms: until it is answered, and until it is told. */
type Probe = { readonly answered: number; readonly told: number }

async function probes(cluster: TestCluster): Promise<readonly Probe[]> {
  const clerk = cluster.clerk()
  const events = clerk.watch({ key: 'probe' })
  const next = async (type: string): Promise<void> => {
    while ((await events.next()).value.type !== type);
  }
  await next('current')
  const all: Probe[] = []
  while (all.length < PROBES) {
    await sleep(5)
    const sentAt = performance.now()
    const since = (): number => performance.now() - sentAt
    const put = clerk.put('probe', 'value').then(since)
    const [answered, told] = await Promise.all([put, next('put').then(since)])
    all.push({ answered, told })
  }
  await events.return(undefined)
  return all
}

function spread(times: readonly number[]): string {
  const sorted = times.toSorted((one, other) => one - other)
  const at = (part: number) => sorted[Math.floor(part * sorted.length)]?.toFixed(1)
  return `${at(0.5)} ms, p99 ${at(0.99)} ms`
}

async function measureCost(cluster: TestCluster): Promise<void> {
  await puts(cluster) // the first run of a new cluster is slower
  const ratios: number[] = []
  const rates: number[] = []
  for (let pair = 0; pair < Number(values.pairs); pair++) {
    const without = await puts(cluster)
    const watchers = await openWatchers(cluster)
    const watched = await puts(cluster)
    for (const watcher of watchers) watcher.destroy()
    rates.push(without)
    ratios.push(watched / without)
    console.log(`${Math.round(without)} puts/s; watched: ${Math.round(watched)}`)
  }
  console.log(`of the puts without ${values.watchers} watchers: ${median(ratios).toFixed(2)}`)
  const half = Math.round(median(rates) / 2)
  let isOver = false
  const load = (async () => {
    while (!isOver) await puts(cluster, half)
  })()
  const all = await probes(cluster)
  isOver = true
  await load
  console.log(`beside ${half} puts/s`)
  console.log(`a put is answered after ${spread(all.map(({ answered }) => answered))}`)
  console.log(`and told after ${spread(all.map(({ told }) => told))}`)
  console.log(`from its answer on: ${spread(all.map(({ answered, told }) => told - answered))}`)
}

const MEASURES = new Map([
  ['cost', measureCost],
  ['memory', (cluster: TestCluster) => measureMemory(cluster, Number(values.watchers))],
  ['failover', measureFailover],
])
const measure = MEASURES.get(values.measure)
if (measure === undefined) throw new Error('--measure must be cost, memory or failover')
const cluster = await TestCluster.start({
  processes: true,
  groups: values.measure === 'failover' ? [3, 3] : [3],
})
try {
  await measure(cluster)
} finally {
  await cluster.stop()
}
