// shardctl with a stand-in for a served machine that has an empty volume.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { waitingAmong } from '../../../ops/cluster-state/reach/waiting-machines.ts'
import {
  AWAITS_ADMISSION,
  AWAITS_CLUSTER,
  NO_CLUSTER,
} from '../../../ops/cluster-state/reach/waiting-signs.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { unreachableText } from '../../../ops/monitoring/alerts/findings/machines.ts'
import { unknown, verdictOf } from '../../../ops/monitoring/alerts/findings/verdict.ts'
import { withWaiting } from '../../../ops/monitoring/health/waiting.ts'
import { openSession } from '../../../ops/shardctl/session.ts'
import { RELAY_HEADER } from '../../../server/client/relay/protocol.ts'
import { targetsOf } from '../../../server/runtime/discovery/targets-route.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { HiddenAddresses } from '../../support/network/hidden-addresses.ts'
import { loopbackCertificate } from '../../support/network/tls-files.ts'

const test = suite('a machine with an empty volume')
const folder = mkdtempSync(join(tmpdir(), 'waiting-'))
const tlsCa = join(folder, 'ca.crt')
const ca = createCa()
let detail = ''
let metrics = ''
const server = createServer(loopbackCertificate(ca), ({ url }, response) => {
  if (url === '/metrics') return response.end(metrics)
  response.writeHead(503).end(JSON.stringify({ type: 'urn:shardglass:not-ready', detail }))
})
const url = (): string => `https://127.0.0.1:${server.address().port}`
test.before(async () => {
  writeFileSync(tlsCa, ca.cert)
  await once(server.listen(0, '127.0.0.1'), 'listening')
})
test.after(() => {
  server.close().closeAllConnections()
  rmSync(folder, { recursive: true })
})

test('health and status say that it waits for create', async () => {
  detail = `${NO_CLUSTER}: run shardctl create`
  metrics = AWAITS_CLUSTER
  for (const flag of ['--shardmasters', '--endpoints']) {
    for (const [command, expected] of Object.entries({ health: 1, status: 3 })) {
      const flags = [flag, url(), '--tls-ca', tlsCa, '--token', 't', '--timeout', '0.2']
      const { code, out } = await runShardctl([...flags, command])
      assert.match(out, /empty volume and waits for a cluster.*run shardctl create/, out)
      assert.not.match(out, 'http-503')
      assert.is(code, expected)
    }
  }
})

/** Runs `health` with an API port that lists a shardmaster and an archive on its own host. */
async function healthBeside({ isListing = true, running = '', others = [] }) {
  const [master, archive] = [4101, 4300].map(port => `https://127.0.0.1:${port}`)
  const targets = targetsOf({
    ...{ cluster: 'c', shardmasters: () => [master], config: () => null, leavers: () => ({}) },
    services: () => ({ archive }),
  })
  const api = createServer(loopbackCertificate(ca), ({ url }, response) => {
    const isRelayed = url.startsWith('/v1/relay/')
    if (!isListing || (isRelayed && !url.includes(`%3A${running}/`)))
      return response.writeHead(503).end()
    response.setHeader(RELAY_HEADER, isRelayed ? 'passed' : 'offered')
    const gauges = ['paxos_is_voter', 'paxos_is_leader', 'node_info{gid="0"}']
    const text = gauges.map(name => `shardglass_${name} 1\n`).join('')
    response.end(url.endsWith('/metrics') ? text : JSON.stringify(targets))
  })
  await once(api.listen(0, '127.0.0.1'), 'listening')
  const hidden = new HiddenAddresses(({ port }) => [4101, 4300].includes(Number(port)))
  const entries = [`https://127.0.0.1:${api.address().port}`, ...others].join()
  try {
    return await runShardctl([
      '--shardmasters',
      entries,
      '--tls-ca',
      tlsCa,
      '--token',
      't',
      'health',
    ])
  } finally {
    hidden.close()
    api.close().closeAllConnections()
  }
}

test('health does not blame the network for closed ports beside an API port that it reaches', async () => {
  for (const [running, expected] of [
    ['4101', /archive is down/],
    ['', /^Critical: No replica responds, although a machine does/],
  ]) {
    const { code, out } = await healthBeside({ running })
    assert.match(`${out}`, expected, out)
    assert.not.match(`${out}`, /from here/, out)
    assert.is(code, 1)
  }
})

test('while the first mounted machine starts, health begins with those that wait', async () => {
  detail = `${NO_CLUSTER}: check the mount`
  metrics = AWAITS_CLUSTER
  for (const isListing of [false, true]) {
    const { code, out } = await healthBeside({ isListing, others: [url()] })
    assert.match(`${out}`, /^Critical: Machine \S+ runs with an empty.*\nCritical: No replica/, out)
    assert.not.match(`${out}`, /from here|No given address|Replica down|recover/, out)
    assert.is(code, 1)
  }
})

test('a registered machine is not called unreachable while it waits for admission', async () => {
  const session = openSession({ shardmasters: url(), tlsCa, token: 't', timeout: '1' })
  const m2 = { name: 'm2', host: '127.0.0.1', basePort: server.address().port, replicas: [] }
  const silent = ['m2', 'm20'].map(name =>
    unknown({ text: `${unreachableText(name)}.`, unreachableMachine: name }),
  )
  try {
    detail = 'the controller is paused'
    metrics = ''
    assert.equal(await waitingAmong([m2], []), [])
    metrics = AWAITS_ADMISSION
    const { headline, findings } = withWaiting(verdictOf(0, silent), await waitingAmong([m2], []))
    assert.match(headline, /^Machine m2 runs .* for admission. It reports: .*is paused/)
    assert.equal(findings.slice(1), silent.slice(1))
  } finally {
    await session.close()
  }
})

test.run()
