// Counts the work of three replicas per put and get, with TLS and tracing. One request is in flight at
// a time, so no batch forms by chance, and idle work is subtracted. Few keys keep the
// periodic flush of the store out of the counts.
//
// Allocation is counted with V8's optimizer off. On a busy machine the counts of puts vary by 10 %
// or more, because the third replica gets its entries by a timer.

import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { setTlsConnector } from '../../../server/client/connection/connect.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { type ClusterNode, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { pause } from '../chaos/command.ts'
import { spreadOf } from '../compare/pairs.ts'
import { markdownTable } from '../compare/table.ts'
import { sampleValue } from '../load/target.ts'
import { flagsOf } from '../usage.ts'
import { callListing } from './call-listing.ts'

const USAGE = `npm run lab -- work [--requests 600] [--root DIR] [--by-file]

--root counts another built checkout.
--by-file also lists the calls of each operation, and of an idle second, by file and function.`
const options = {
  requests: { type: 'string', default: '600' },
  root: { type: 'string' },
  'by-file': { type: 'boolean' },
} as const
const { values } = flagsOf(USAGE, { options }, ['requests'])
const REQUESTS = Number(values.requests)
const VALUE = sampleValue(256)
const BATCH = 32
const IDLE_MS = 2_000
/** Long enough for the work that follows a response: the third replica's share, and span exports. */
const TAIL_MS = 1_200
const COUNTS = { calls: 'function calls', bytes: 'bytes allocated', syscalls: 'reads and writes' }

type Workload = {
  readonly name: string
  readonly operations: number
  run(index: number, leader: ClusterNode): Promise<unknown>
}

/** The keys of `COUNTS`, `ms`, and each `file function` → the sum over the replicas. */
type Work = ReadonlyMap<string, number>

async function workOf(node: ClusterNode): Promise<[string, number][]> {
  const path = join(folder, `${node.pid}.json`)
  rmSync(path, { force: true })
  process.kill(node.pid, 'SIGUSR2')
  await until(`${node.name} reports its work`, () => existsSync(path))
  const { functions, ...totals } = JSON.parse(readFileSync(path, 'utf8'))
  return [...Object.entries(totals), ...functions]
}

/** The replicas' work since the last call. */
async function takeWork(cluster: TestCluster): Promise<Work> {
  const reports = await Promise.all(cluster.group(1).map(workOf))
  const work = new Map<string, number>()
  for (const [name, count] of reports.flat()) work.set(name, (work.get(name) ?? 0) + count)
  return work
}

async function workloads(cluster: TestCluster, connections: Connections): Promise<Workload[]> {
  const clerk = cluster.clerk()
  await clerk.put('ready', 'yes')
  const http = (name: string, role: 'leader' | 'follower', request: object): Workload => ({
    ...{ name, operations: 1 },
    run: async (index, leader) => {
      const { url } = role === 'leader' ? leader : cluster.group(1).find(node => node !== leader)
      const common = {
        path: `/v1/kv/key-${index % BATCH}`,
        headers: { authorization: `Bearer ${TOKEN}` },
      }
      const { status } = await connections.exchange(
        url,
        { ...common, ...request },
        { timeoutMs: 30_000 },
      )
      if (status !== 200 && status !== 204) throw new Error(`${name}: status ${status}`)
    },
  })
  const together = (name: string, call: (key: string) => Promise<unknown>): Workload => ({
    ...{ name: `${name}, ${BATCH} at once by a Clerk`, operations: BATCH },
    run: () => Promise.all(Array.from({ length: BATCH }, (_, at) => call(`key-${at}`))),
  })
  return [
    http('put at the leader', 'leader', { method: 'PUT', body: VALUE }),
    http('put at a follower', 'follower', { method: 'PUT', body: VALUE }),
    together('put', key => clerk.put(key, VALUE)),
    http('get at the leader', 'leader', { method: 'GET' }),
    http('get at a follower', 'follower', { method: 'GET' }),
    together('get', key => clerk.get(key)),
  ]
}

async function repeat({ run }: Workload, times: number, leader: ClusterNode): Promise<void> {
  for (let index = 0; index < times; index++) await run(index, leader)
}

/** The work of one operation of each workload, then that of an idle second. */
async function measure(cluster: TestCluster, all: readonly Workload[]): Promise<[string, Work][]> {
  let leader = await cluster.leader(1)
  for (const workload of all) await repeat(workload, REQUESTS / 10, leader)
  leader = await cluster.leader(1)
  await pause(TAIL_MS)
  await takeWork(cluster)
  const turns = []
  for (const workload of all) {
    await pause(IDLE_MS)
    const idle = await takeWork(cluster)
    await repeat(workload, REQUESTS, leader)
    await pause(TAIL_MS)
    const work = await takeWork(cluster)
    const before = leader
    leader = await cluster.leader(1)
    const name =
      leader === before ? workload.name : `${workload.name} (invalid: the leader changed)`
    turns.push({ workload: { ...workload, name }, idle, work })
    await takeWork(cluster) // asking for the leader is no idle work
  }
  // The median, because a background job can multiply the work of one idle period.
  const idlePerMs = (name: string) =>
    spreadOf(turns.map(({ idle }) => (idle.get(name) ?? 0) / idle.get('ms'))).median
  const names = [...new Set(turns.flatMap(({ work }) => [...work.keys()]))]
  const each = (count: (name: string) => number): Work =>
    new Map(names.map(name => [name, count(name)]))
  const busy = turns.map(({ workload, work }): [string, Work] => {
    const own = (name: string) => (work.get(name) ?? 0) - idlePerMs(name) * work.get('ms')
    return [workload.name, each(name => own(name) / (REQUESTS * workload.operations))]
  })
  const replicas = cluster.group(1).length
  return [...busy, ['an idle second', each(name => idlePerMs(name) * replicas * 1_000)]]
}

function print(results: readonly [string, Work][]): void {
  if (values['by-file']) {
    for (const [title, work] of results)
      console.log(callListing(title, new Map([...work].filter(([name]) => name.includes(' ')))))
  }
  const rows = results.map(([title, work]) => [
    title,
    ...Object.keys(COUNTS).map(name => Number(work.get(name).toPrecision(3)).toLocaleString('en')),
  ])
  console.log(markdownTable(['work per operation', ...Object.values(COUNTS)], rows))
}

const folder = mkdtempSync(join(tmpdir(), 'shardglass-work-'))
const collector = createServer((request, response) =>
  request.resume().on('end', () => response.end()),
)
const connections = new Connections({ perNode: 1 })
let cluster: TestCluster | undefined
try {
  await once(collector.listen(0, '127.0.0.1'), 'listening')
  const ca = createCa()
  const tls = tlsFiles(folder, loopbackCertificate(ca), ca.cert)
  setTlsConnector(await TlsContext.open(tls.options, { isPeer: false }))
  process.env.WORK_FOLDER = folder
  process.env.NODE_OPTIONS = `--import ${new URL('counter.mjs', import.meta.url)}`
  cluster = await TestCluster.start({
    processes: true,
    ...{ shardmasters: 1, root: values.root },
    flags: [...tls.flags, '--archive', `http://127.0.0.1:${collector.address().port}`],
    proxy: async ({ port }) => `https://127.0.0.1:${port}`,
  })
  print(await measure(cluster, await workloads(cluster, connections)))
} finally {
  await Promise.all([cluster?.stop(), connections.close()])
  collector.close()
  rmSync(folder, { recursive: true })
}
