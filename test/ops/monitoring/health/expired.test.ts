// The health check and the prober against a real TLS server whose certificate expires.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { RenewedConnections } from '../../../../dashboard/recorder/renewed-connections.ts'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { checkHealth } from '../../../../ops/monitoring/health/check.ts'
import { setTlsConnector } from '../../../../server/client/connection/connect.ts'
import { TlsContext } from '../../../../server/tls/tls-context.ts'
import { loopbackCertificate, tlsFiles } from '../../../support/network/tls-files.ts'

const test = suite('an expired certificate')
const folder = mkdtempSync(join(tmpdir(), 'expired-'))
const ca = createCa()
const [valid, expired] = [30, -1].map(days => loopbackCertificate(ca, days))
const server = createServer({ ...valid, keepAliveTimeout: 600_000 }, (_, response) =>
  response.end(),
)
let url = ''

test.before(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  url = `https://127.0.0.1:${server.address().port}`
  const { tlsCa } = tlsFiles(folder, valid, ca.cert).options
  setTlsConnector(await TlsContext.open({ tlsCa }, { isPeer: false }))
})

test.after(() => {
  setTlsConnector(null)
  server.close().closeAllConnections()
  rmSync(folder, { recursive: true })
})

test('probes do not keep passing on a connection from before the expiry', async () => {
  let now = 0
  const connections = new RenewedConnections(() => now)
  const probe = () =>
    connections.exchange(url, { method: 'GET', path: '/', headers: {} }, { timeoutMs: 60_000 })
  assert.equal((await probe()).status, 200)
  server.setSecureContext(expired)
  assert.equal((await probe()).status, 200)
  now += 15_000
  assert.match(String((await probe()).cause), /has expired/)
  await connections.close()
})

test('a check that completes no handshake is Critical, and gives the command', async () => {
  server.setSecureContext(expired)
  for (const shardmasters of [[url], []]) {
    const nodes = [{ url, name: 'sm1' }]
    const { status, findings, headline } = await checkHealth({
      shardmasters,
      nodes,
      archive: null,
      token: 't',
    })
    assert.deepEqual([status, findings.length], ['critical', 1])
    assert.match(headline, /^The certificates have expired.* Renew the files in --tls-dir/)
  }
})

test.run()
