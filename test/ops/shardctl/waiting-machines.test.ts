// shardctl with a stand-in for a served machine that has an empty volume.

import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { unreachableText } from '../../../ops/alerts/findings/machines.ts'
import { unknown, verdictOf } from '../../../ops/alerts/findings/verdict.ts'
import { withWaiting } from '../../../ops/health/waiting.ts'
import { createCa } from '../../../ops/provision/x509.ts'
import { openSession } from '../../../ops/shardctl/session.ts'
import { waitingAmong } from '../../../ops/views/reach/waiting-machines.ts'
import {
  AWAITS_ADMISSION,
  AWAITS_CLUSTER,
  NO_CLUSTER,
} from '../../../ops/views/reach/waiting-signs.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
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
