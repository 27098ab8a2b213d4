import { backupToken, dashboardToken } from '../../../server/http/gate/auth.ts'
import { startHttpServer } from '../../../server/http/server.ts'
import '../../support/steady-clock.ts'
import { rejects } from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect as connectTcp, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Duplex, pipeline } from 'node:stream'
import { connect } from 'node:tls'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  asn1,
  basicConstraints,
  createCa,
  extendedKeyUsage,
  extension,
  issueCertificate,
  sign,
  subjectAltName,
} from '../../../ops/machine/provision/x509.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { serverNameError, setTlsConnector } from '../../../server/client/connection/connect.ts'
import { personToken } from '../../../server/credentials/person-token.ts'
import { failedHandshakes } from '../../../server/http/clients/failed-handshakes.ts'
import { jsonResponse } from '../../../server/http/route.ts'
import { Transport } from '../../../server/network/transport.ts'
import { shardkvCalls } from '../../../server/shardkv/wire/calls.ts'
import { TlsContext } from '../../../server/tls/tls-context.ts'
import { KvNode, rawExchange, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { loopbackCertificate, tlsFiles } from '../../support/network/tls-files.ts'
import { until } from '../../support/until.ts'

const test = suite('TLS listener')
const folder = mkdtempSync(join(tmpdir(), 'tls-'))
const [ca, otherCa] = [createCa(), createCa()]
const [own, foreign] = [loopbackCertificate(ca), loopbackCertificate(otherCa)]
const expired = loopbackCertificate(ca, -1)
const misnamed = issueCertificate(ca, 'db.example', { days: 1 })
const PEER = { isPeer: true, host: '127.0.0.1' }
const FOR_PEERS = { method: 'GET', path: '/v1/members', role: 'reader', isForPeers: true, doc: {} }

test.after.each(() => setTlsConnector(null))
test.after(() => rmSync(folder, { recursive: true }))

async function context(more = {}) {
  const files = tlsFiles(folder, own, ca.cert)
  return { files, tls: await TlsContext.open({ ...files.options, ...more }, PEER) }
}

function serving(tls, work, more = {}) {
  const { app } = new KvNode({ moreRoutes: [{ ...FOR_PEERS, handle: () => jsonResponse({}) }] })
  const onUpgrade = (_, socket) => socket.end('HTTP/1.1 101 Switching Protocols\r\n\r\n')
  return withServer(app, ({ port }) => work(port), { tls, onUpgrade, ...more })
}

function head(line, token = TOKENS.peer, more = 'Connection: close') {
  return `${line} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${token}\r\n${more}\r\n\r\n`
}

/** Reads until the server closes. */
async function exchange(port, request, options = {}) {
  const socket = connect({ host: '127.0.0.1', port, ca: [ca.cert, otherCa.cert], ...options })
  const result = { text: '' }
  socket.on('session', session => Object.assign(result, { session }))
  await once(socket, 'secureConnect')
  result.serial = socket.getPeerCertificate().serialNumber
  result.isResumed = socket.isSessionReused()
  socket.write(request)
  for await (const chunk of socket) result.text += chunk
  return result
}

test('files that were found unchanged are still checked for expiry, permissions and content', async () => {
  const { files, tls } = await context()
  const { now } = Date
  assert.equal([await tls.reload(), await tls.reload()], [false, false])
  Date.now = () => tls.loaded.expiry.own + 1
  await rejects(tls.reload(), /expired at/).finally(() => Object.assign(Date, { now }))
  assert.is(await tls.reload(), false)
  chmodSync(files.options.tlsKey, 0o666)
  await rejects(tls.reload(), /other users/)
  chmodSync(files.options.tlsKey, 0o600)
  assert.is(await tls.reload(), false)
  for (const trusted of [ca.cert + otherCa.cert, ca.cert]) {
    writeFileSync(files.options.tlsCa, trusted)
    assert.is(await tls.reload(), true)
  }
})

test('a connection that was abandoned in the accept queue costs no handshake', async () => {
  const hello = await new Promise(write => connect({ socket: new Duplex({ read() {}, write }) }))
  const { tls } = await context()
  await serving(tls, async port => {
    // The listener reads this property once for each handshake.
    let [handshakes, { loaded }] = [0, tls]
    Object.defineProperty(tls, 'loaded', { get: () => ++handshakes && loaded })
    const client = `const socket = net.connect(${port}, '127.0.0.1')
      socket.end(fs.readFileSync(0), () => process.exit())`
    // The server shares this event loop, so it accepts only after the client has exited.
    execFileSync(process.execPath, ['-e', client], { input: hello })
    assert.match((await exchange(port, head('GET /healthz'))).text, /^HTTP\/1.1 200/)
    assert.is(handshakes, 1)
  })
})

test('connections that end before a request are counted by address and cause', async () => {
  const { tls, files } = await context()
  const wrongCa = tlsFiles(folder, foreign, otherCa.cert).options.tlsCa
  const seen = []
  failedHandshakes.note = (address, cause) => void seen.push(`${address} ${cause}`)
  const tryTls = options => exchange(options.port, '', options).catch(() => {})
  const curl = (...args) => new Promise(done => execFile('curl', ['-s', ...args], done))
  await serving(tls, async port => {
    const url = `https://127.0.0.1:${port}/healthz`
    await curl('--cacert', files.options.tlsCa, url)
    await new Promise(closed => connectTcp(port, '127.0.0.1').on('close', closed).end())
    for (const [client, cause] of [
      [() => curl(url.replace('https', 'http')), 'plain'],
      [() => curl('--cacert', wrongCa, url), 'unknown-ca'],
      [() => tryTls({ port, ca: otherCa.cert }), 'aborted'],
      [() => tryTls({ port, servername: 'db.example' }), 'aborted'],
      [() => tryTls({ port, maxVersion: 'TLSv1.2', ciphers: 'AES128-SHA' }), 'protocol'],
    ]) {
      await client()
      await until(cause, () => seen.length > 0)
      assert.equal(seen.splice(0), [`127.0.0.1 ${cause}`])
    }
  }).finally(() => delete failedHandshakes.note)
})

test('small, large and pipelined requests are served over TLS', async () => {
  await serving((await context()).tls, async port => {
    const endpoints = [`https://127.0.0.1:${port}`]
    const clerk = new Clerk({
      endpoints,
      token: TOKENS.admin,
      ca: [otherCa.cert, Buffer.from(ca.cert)],
    })
    for (const length of [1, 100, 16_300, 1_000_000, 5]) {
      await clerk.put('k', 'v'.repeat(length))
      assert.is(String((await clerk.get('k')).value), 'v'.repeat(length))
    }
    await clerk.close()
    const get = more => head('GET /v1/kv/k', TOKENS.admin, more)
    const { text } = await exchange(port, get('Accept: */*').repeat(3) + get())
    assert.is(text.match(/vvvvv/g).length, 4)
  })
})

test('plain HTTP is served only in the mode allow', async () => {
  for (const [tlsMode, expected] of [
    [undefined, / 421 .*use https/s],
    ['allow', / 200 /],
  ]) {
    await serving((await context({ tlsMode })).tls, async port => {
      assert.match(await rawExchange(port, head('GET /healthz')), expected)
      assert.match((await exchange(port, head('GET /healthz'))).text, ' 200 ')
    })
  }
})

test('the peer token counts only with a certificate of the cluster', async () => {
  const upgrade = 'Connection: Upgrade\r\nUpgrade: shardglass-peer'
  const requests = [
    head('POST /peer/hello'),
    head('GET /v1/members'),
    head('GET /v1/status', dashboardToken(TOKENS.peer)),
    head('GET /v1/status', backupToken(TOKENS.peer)),
    head(
      'GET /v1/status',
      personToken({ name: 'oidc:ann', role: 'reader', expiresAt: 2 ** 50 }, TOKENS.peer),
    ),
    head('GET /peer/channel', TOKENS.peer, upgrade),
  ]
  await serving((await context()).tls, async port => {
    for (const request of requests) {
      const text = async options => (await exchange(port, request, options)).text
      assert.match(await text(own), /^HTTP\/1.1 (101|200|204)/)
      assert.match(await text({}), / 403 .*certificate is missing/s)
      assert.match(await text(foreign), / 403 .*not signed by a trusted CA/s)
      assert.match(await text(expired), / 403 .*has expired/s)
    }
    assert.match((await exchange(port, head('POST /peer/hello', 'wrong'), own)).text, ' 401 ')
  })
})

test('a shared connection outlives its port, but not its CA', async () => {
  for (const graceMs of [0, 60_000]) {
    const { files, tls } = await context()
    const trust = text => {
      writeFileSync(files.options.tlsCa, text)
      return tls.reload()
    }
    await trust(ca.cert + otherCa.cert)
    const onUpgrade = (_request, socket, _head, keep) => {
      keep()
      socket.pipe(socket).write('open')
    }
    const [host, { app }] = ['127.0.0.1', new KvNode()]
    const { port, close } = await startHttpServer({ app, host, port: 0, tls, onUpgrade })
    const socket = connect({ host, port, ca: ca.cert, ...foreign })
    const received = socket.setEncoding('utf8')[Symbol.asyncIterator]()
    socket.write(
      head('GET /peer/connection', TOKENS.peer, 'Connection: Upgrade\r\nUpgrade: shardglass-peer'),
    )
    assert.is((await received.next()).value, 'open')
    await close({ graceMs })
    socket.write('echo')
    assert.is((await received.next()).value, 'echo')
    await trust(ca.cert)
    assert.ok((await received.next()).done)
  }
})

test('resuming a session does not replace a certificate', async () => {
  await serving((await context()).tls, async port => {
    const { session } = await exchange(port, head('GET /healthz'))
    const { text, isResumed } = await exchange(port, head('POST /peer/hello'), { session })
    assert.ok(isResumed)
    assert.match(text, ' 403 ')
  })
})

for (const [mistake, served, scheme, cause] of [
  ['a wrong CA', foreign, 'https', 'is not signed by a trusted CA'],
  ['a wrong name', misnamed, 'https', 'is for DNS:db.example, not for 127.0.0.1'],
  ['an expired certificate', expired, 'https', 'has expired'],
  ['http to an https port', own, 'http', 'use https://, not http://'],
  ['https to an http port', null, 'https', 'does not speak TLS'],
]) {
  test(`a Clerk names ${mistake}`, async () => {
    const { tls } = await context()
    // Past the checks at startup, which would refuse these.
    tls.loaded = { ...tls.loaded, pem: served }
    await serving(served && tls, async port => {
      for (const [option, code] of [
        ['shardmasters', 'tls'],
        ['endpoints', 'timeout'],
      ]) {
        const urls = { [option]: [`${scheme}://127.0.0.1:${port}`] }
        const clerk = new Clerk({ ...urls, token: TOKENS.admin, ca: ca.cert, timeoutMs: 400 })
        const error = await clerk.put('k', 'v').catch(thrown => thrown)
        await clerk.close()
        assert.match(error.message, cause)
        assert.equal([error.code, error.outcome], [code, 'not_applied'])
      }
    })
  })
}

test('a path in place of the CA is rejected', () => {
  const options = { endpoints: ['https://127.0.0.1:1'], token: 't' }
  for (const ca of ['ca.crt', [], 7])
    assert.throws(() => new Clerk({ ...options, ca }), /contents of a PEM file/)
})

/** A good certificate from an intermediate CA with this extension. */
function below(limit, isCa = true) {
  const extensions = [basicConstraints(isCa), limit]
  const middle = sign(ca, { name: 'intermediate', days: 1, extensions })
  const { cert, key } = loopbackCertificate(middle)
  return { cert: cert + middle.cert, key }
}

function excluding(iPAddress) {
  const x509 = asn1()
  const subtree = new x509.GeneralSubtree({ base: new x509.GeneralName({ iPAddress }) })
  const excludedSubtrees = new x509.GeneralSubtrees([subtree])
  return extension(x509.id_ce_nameConstraints, new x509.NameConstraints({ excludedSubtrees }))
}

test('a name with a final dot, an IPv6 address and a foreign certificate for browsers are accepted', async () => {
  for (const [name, role, trusted] of [
    ['db.example', { isPeer: true, host: 'DB.example.' }, ca],
    ['::1', { isPeer: true, host: '[::1]' }, ca],
    ['db.example', { isPeer: false }, otherCa],
  ]) {
    const issued = issueCertificate(ca, name, { days: 1 })
    const tls = await TlsContext.open(tlsFiles(folder, issued, trusted.cert).options, role)
    assert.is(tls.loaded.pem.cert, issued.cert)
  }
})

test("an IPv6 address is matched even where Node's own check finds none", () => {
  const { raw } = new X509Certificate(issueCertificate(ca, 'fd00::7', { days: 1 }).cert)
  // Node's check reads only the parsed names, which are left out here.
  const certificate = { raw, subject: {} }
  assert.is(serverNameError('fd00:0:0::7', certificate), undefined)
  assert.is(serverNameError('fd00::8', certificate).code, 'ERR_TLS_CERT_ALTNAME_INVALID')
})

test('a bad file is named at startup, and a reload of it keeps the old certificate', async () => {
  const extensions = [extendedKeyUsage('serverAuth'), subjectAltName('127.0.0.1')]
  const oldCa = createCa(null, -1)
  const { tls, files } = await context()
  await serving(tls, async port => {
    const serial = async () => (await exchange(port, head('GET /healthz'))).serial
    for (const [texts, cause] of [
      [{ key: foreign.key }, /the key \S+ does not match the certificate/],
      [expired, /cert expired at 20/],
      [misnamed, /is for DNS:db.example, not for 127.0.0.1/],
      [foreign, /is not signed by a root CA in/],
      [{ ...loopbackCertificate(oldCa), ca: oldCa.cert }, /the CA of .* expired at/],
      [sign(ca, { name: 'web', days: 1, extensions }), /lacks the extended key usage clientAuth/],
      [below(extendedKeyUsage('serverAuth')), /not allowed for clientAuth .* a CA above it/],
      [below(extendedKeyUsage('clientAuth')), /not allowed for serverAuth .* a CA above it/],
      [below(excluding('127.0.0.0/8')), /is rejected in a handshake/],
      [below(subjectAltName('no-ca'), false), /rejected in a handshake|not allowed for/],
      [{ ca: ca.cert + otherCa.cert.slice(0, 200) }, /certificate 2 in \S+ is damaged/],
      [{ ca: '' }, /contains no certificate/],
      [{ cert: new X509Certificate(own.cert).raw }, /is binary/],
      [{ key: own.cert }, /contains no private key/],
      [{ key: own.key.replaceAll('PRIVATE', 'ENCRYPTED PRIVATE') }, /has a passphrase/],
    ]) {
      files.write({ ...own, ca: ca.cert, ...texts })
      await rejects(TlsContext.open(files.options, PEER), cause)
      await rejects(tls.reload(), cause)
      assert.is(await serial(), new X509Certificate(own.cert).serialNumber)
    }
    files.write({ ...foreign, ca: `# new\n${otherCa.cert}`.replaceAll('\n', '\r\n') })
    assert.equal([await tls.reload(), await tls.reload()], [true, false])
    assert.is(await serial(), new X509Certificate(foreign.cert).serialNumber)
  })
  chmodSync(files.options.tlsKey, 0o644)
  await rejects(tls.reload(), /can be read by other users/)
  await rejects(context({ tlsCa: undefined }), /needs --tls-ca/)
  await rejects(context({ tlsKey: undefined }), /needs --tls-key/)
  await rejects(context({ tlsCert: join(folder, 'none') }), /none does not exist/)
})

test('a chain with an intermediate CA works, also for an http:// URL', async () => {
  const middle = createCa(ca, 5)
  const { cert, key } = loopbackCertificate(middle)
  const tls = await TlsContext.open(
    tlsFiles(folder, { cert: cert + middle.cert, key }, ca.cert).options,
    PEER,
  )
  assert.is(tls.loaded.expiry.ca, Date.parse(new X509Certificate(middle.cert).validTo))
  setTlsConnector(tls)
  await serving(tls, async port => {
    const call = { path: '/v1/members', token: TOKENS.peer, timeoutMs: 5_000 }
    for (const scheme of ['https', 'http']) {
      assert.is((await callNode(`${scheme}://127.0.0.1:${port}`, call)).status, 200)
    }
  })
})

test('removing a CA ends the connections and sessions of its peers', async () => {
  const { tls, files } = await context()
  files.write({ ca: ca.cert + otherCa.cert })
  await tls.reload()
  await serving(tls, async port => {
    const request = head('POST /peer/hello')
    const { session } = await exchange(port, request, foreign)
    const socket = connect({ host: '127.0.0.1', port, ca: ca.cert, ...foreign })
    socket.write(head('POST /peer/hello', TOKENS.peer, 'Accept: */*'))
    assert.match(String(await once(socket, 'data')), ' 204 ')
    files.write({ ca: ca.cert })
    await tls.reload()
    socket.on('error', () => {}).write(request)
    const isServed = await new Promise(done =>
      socket.on('data', () => done(true)).on('close', () => done(false)),
    )
    assert.not(isServed)
    assert.match((await exchange(port, request, { ...foreign, session })).text, ' 403 ')
  })
})

test('a handshake that began before its CA was removed is not served', async () => {
  const { tls, files } = await context()
  files.write({ ca: ca.cert + otherCa.cert })
  await tls.reload()
  await serving(tls, async port => {
    const line = connectTcp(port, '127.0.0.1').on('error', () => {})
    const write = (chunk, _, done) => line.write(chunk, () => done())
    const delayed = new Duplex({ read() {}, write })
    const socket = connect({ socket: delayed, host: '127.0.0.1', ca: ca.cert, ...foreign })
    await once(line, 'readable')
    files.write({ ca: ca.cert })
    await tls.reload()
    line.on('data', chunk => delayed.push(chunk))
    socket.on('error', () => {}).write(head('POST /peer/hello', TOKENS.peer, 'Accept: */*'))
    const isServed = await new Promise(done => {
      socket.on('data', () => done(true))
      line.on('close', () => done(false))
    })
    line.destroy()
    assert.not(isServed)
  })
})

test('a silent connection, half a handshake and TLS 1.1 are closed', async () => {
  const work = async port => {
    assert.is(await rawExchange(port, ''), '')
    assert.is(await rawExchange(port, Buffer.from([0x16, 3, 1])), '')
    const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' }
    const error = await exchange(port, '', old).catch(thrown => thrown)
    assert.match(error.code, /ALERT_PROTOCOL_VERSION|ECONNRESET/)
  }
  await serving((await context()).tls, work, { bounds: { headersTimeoutMs: 200 } })
})

test('an unfinished handshake does not keep the server from closing', async () => {
  let closed: Promise<unknown>
  const work = async port => {
    const socket = connectTcp(port, '127.0.0.1')
      .on('error', () => {})
      .resume()
    closed = new Promise(done => socket.on('close', done))
    socket.write(Buffer.from([0x16]))
    assert.match((await exchange(port, head('GET /healthz'))).text, ' 200 ')
  }
  await serving((await context()).tls, work, {
    bounds: { headersTimeoutMs: 1e8, bodyTimeoutMs: 1e8 },
  })
  await closed
})

test('a server that is slow to shake hands gets one connection from a dial, and one from polls', async () => {
  const { tls } = await context()
  setTlsConnector(tls)
  await serving(tls, async port => {
    const accepted = []
    const slow = createServer(socket => {
      accepted.push(socket.on('error', () => {}))
      setTimeout(() => pipeline(socket, connectTcp(port, '127.0.0.1'), socket, () => {}), 1_200)
    })
    await once(slow.listen(0, '127.0.0.1'), 'listening')
    const url = `https://127.0.0.1:${slow.address().port}`
    const self = { gid: 1, replica: 0, incarnation: 'aa' }
    const options = {
      self,
      cluster: 'c',
      peerTokens: () => ['wrong'],
      mode: 'channel',
      calls: shardkvCalls,
    }
    const transport = new Transport({
      ...options,
      resolve: () => url,
      onNote: () => transport.close(),
    })
    try {
      transport.meet([{ gid: 1, replica: 1 }])
      for (const path of ['/healthz', '/healthz']) {
        assert.is((await callNode(url, { path, timeoutMs: 10_000 })).status, 200)
      }
      assert.equal([accepted.length, transport.counters.failures.timeout], [2, 0])
    } finally {
      transport.close()
      slow.close()
      for (const socket of accepted) socket.destroy()
    }
  })
})

test.run()
