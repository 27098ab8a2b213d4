// Puts and gets at the leader of one group of three, with and without TLS. Two clusters take turns,
// so that a drift of the machine affects both. The load comes from wrk.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { createCa } from '../../../ops/deploy/x509.ts'
import { setTlsConnector } from '../../../server/client/connect.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { hasProgram } from '../chaos/command.ts'
import { drive, type Figures } from './drive.ts'

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '3' },
    clients: { type: 'string', default: '64' },
  },
})
if (!hasProgram('wrk')) throw new Error('this benchmark needs wrk')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-tls-'))
const clusters: TestCluster[] = []

async function start(options = {}) {
  const cluster = await TestCluster.start({ shardmasters: 1, ...options })
  clusters.push(cluster)
  await cluster.clerk().put('ready', 'yes')
  const leaderUrl = async () => (await cluster.leader(1)).url
  return { leaderUrl, token: TOKEN, pids: cluster.nodes.map(({ pid }) => pid) }
}

function median(runs: readonly Figures[], name: keyof Figures): number {
  return runs.map(run => run[name]).sort((a, b) => a - b)[runs.length >> 1]
}

function summary(runs: readonly Figures[]): string {
  const rates = runs.map(({ perSecond }) => Math.round(perSecond)).join(', ')
  const [p99, nodes, wrk] = ['p99', 'systemMicros', 'clientMicros'].map(name =>
    median(runs, name).toFixed(1),
  )
  const failed = runs.reduce((sum, run) => sum + run.failed, 0)
  return `${rates} per s; p99 ${p99} ms; CPU per request: nodes ${nodes} µs, wrk ${wrk} µs; ${failed} failed`
}

try {
  const plain = await start()
  const ca = createCa()
  const { options, flags } = tlsFiles(folder, loopbackCertificate(ca), ca.cert)
  setTlsConnector(await TlsContext.open(options, { isPeer: false }))
  const secure = await start({ flags, proxy: async ({ port }) => `https://127.0.0.1:${port}` })
  for (const op of ['put', 'get'] as const) {
    const load = { target: 'shardglass', op, clients: Number(values.clients) } as const
    const run = system => drive(system, load, { seconds: Number(values.seconds), generator: 'wrk' })
    const [http, https] = [[], []]
    for (const warming of [plain, secure]) await run(warming)
    while (http.length < Number(values.rounds)) {
      http.push(await run(plain))
      https.push(await run(secure))
    }
    const ratio = median(https, 'perSecond') / median(http, 'perSecond')
    console.log(
      `${op}: TLS at ${ratio.toFixed(2)}\n  http  ${summary(http)}\n  https ${summary(https)}`,
    )
  }
} finally {
  await Promise.all(clusters.map(cluster => cluster.stop()))
  rmSync(folder, { recursive: true })
}
