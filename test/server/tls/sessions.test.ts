// A resumed TLS session verifies no certificate, so it must end with the trust that it began under.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { setTlsConnector } from '../../../server/client/connection/connect.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { SESSION_MS } from '../../../server/client/connection/tls-sessions.ts'
import { peerCertificateProblem } from '../../../server/http/tls-listener.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'

const test = suite('TLS sessions')
const folder = mkdtempSync(join(tmpdir(), 'sessions-'))
const [oldCa, newCa] = [createCa(), createCa()]
const BOTH = oldCa.cert + newCa.cert
const [old, fresh, brief] = [[oldCa], [newCa], [newCa, 1]].map(args => loopbackCertificate(...args))
const { now } = Date

test.after.each(() => {
  Date.now = now
  setTlsConnector(null)
})
test.after(() => rmSync(folder, { recursive: true }))

async function side(own) {
  const files = tlsFiles(folder, own, BOTH)
  const tls = await TlsContext.open(files.options, { isPeer: true })
  const change = async texts => {
    files.write(texts)
    assert.ok(await tls.reload())
  }
  return { tls, change }
}

/** Sets the clock of this process, but not that of OpenSSL. */
function setClock(ms) {
  Date.now = () => ms
}

/** `connect` makes one request on a new connection, and resolves to how that went. */
async function withPair({ client: own = fresh, server: served = fresh, by = 'connector' }, work) {
  const [client, server] = [await side(own), await side(served)]
  if (by === 'connector') setTlsConnector(client.tls)
  const tls = { connector: null, function: () => ({ ...client.tls.loaded.pem }) }[by]
  const connections = new Connections({ perNode: 1, tls })
  const listener = ({ socket }, outgoing) => {
    const how = socket.isSessionReused() ? 'resumed' : 'verified'
    outgoing.setHeader('connection', 'close').end(peerCertificateProblem(socket)?.detail ?? how)
  }
  const app = { ...new KvNode().app, listener, router: null }
  const run = async ({ port }) => {
    const connect = async (host = '127.0.0.1') => {
      const request = { method: 'GET', path: '/', headers: {} }
      const answer = await connections.exchange(`https://${host}:${port}`, request, {
        timeoutMs: 60_000,
      })
      return answer.type === 'answer' ? String(answer.body) : answer.cause.message
    }
    assert.equal(
      [await connect(), await connect(), await connect()],
      ['verified', 'resumed', 'resumed'],
    )
    await work({ client, server, connect }).finally(() => connections.close())
  }
  await withServer(app, run, { tls: server.tls })
}

const UNTRUSTED = 'certificate is not signed by a trusted CA'
/** What happens → the certificates, the change, and what the next connection finds. */
const ENDINGS = {
  'the client drops the CA': [
    { server: old },
    ({ client }) => client.change({ ca: newCa.cert }),
    UNTRUSTED,
  ],
  'the server drops the CA': [
    { client: old },
    ({ server }) => server.change({ ca: newCa.cert }),
    UNTRUSTED,
  ],
  "the client's certificate is replaced": [{}, ({ client }) => client.change(old), 'verified'],
  "the server's certificate is replaced": [{}, ({ server }) => server.change(old), 'verified'],
  'ten minutes pass': [{}, () => setClock(now() + SESSION_MS), 'verified'],
}

for (const by of ['connector', 'function']) {
  for (const [what, [certificates, change, expected]] of Object.entries(ENDINGS)) {
    test(`a session by ${by} ends when ${what}`, () =>
      withPair({ ...certificates, by }, async pair => {
        await change(pair)
        assert.match(await pair.connect(), expected)
      }))
  }
}

test('a session is not used for another name of the server', () =>
  withPair({}, async ({ connect }) =>
    assert.match(await connect('localhost'), 'not for localhost'),
  ))

for (const [end, expected] of [
  ['client', 'has expired'],
  ['server', 'verified'],
]) {
  test(`a session does not outlive the ${end}'s certificate`, () =>
    withPair({ [end]: brief }, async pair => {
      const expiresAt = pair[end].tls.loaded.expiry.own
      setClock(expiresAt - 1_000)
      assert.equal([await pair.connect(), await pair.connect()], ['verified', 'resumed'])
      setClock(expiresAt + 1_000)
      assert.match(await pair.connect(), expected)
    }))
}

test('a server ends its sessions after ten minutes, whatever the client does', () =>
  withPair({}, async ({ connect }) => {
    // A clock that is set back leaves the client's session valid.
    setClock(now() - 2 * SESSION_MS)
    assert.is(await connect(), 'verified')
  }))

test.run()
