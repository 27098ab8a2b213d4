import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createPlainServer } from 'node:http'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Forwarder } from '../../../../ops/machine/agent/forwarder.ts'
import { Reporter } from '../../../../ops/machine/agent/reporter.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'
import { createCa } from '../../../../ops/machine/provision/x509.ts'
import { callNode } from '../../../../server/client/connection/call-node.ts'
import { Connections } from '../../../../server/client/connection/connections.ts'
import { createApp } from '../../../../server/http/app.ts'
import { createAuth } from '../../../../server/http/gate/auth.ts'
import {
  introductionRoute,
  startIntroductions,
} from '../../../../server/runtime/discovery/introductions.ts'
import { TlsContext } from '../../../../server/tls/tls-context.ts'
import { loopbackCertificate, tlsFiles } from '../../../support/network/tls-files.ts'
import { prepare } from '../../../support/prepare.ts'
import { until } from '../../../support/until.ts'

const test = suite("an agent's connections")
const folder = mkdtempSync(join(tmpdir(), 'forward-'))
const ca = createCa()
const own = loopbackCertificate(ca)
const PEER_TOKEN = 'p'.repeat(40)
const LIMITS = { timeoutMs: 60_000 }
const client = new Connections({ perNode: 4, tls: { ca: ca.cert } })
const peer = new Connections({ perNode: 4, tls: { ...own, ca: ca.cert } })
const cleanUps = []
let tls: TlsContext
let dead = ''

prepare(test, async () => {
  tls = await TlsContext.open(tlsFiles(folder, own, ca.cert).options, { isPeer: true })
  dead = `127.0.0.1:${(await freePorts(1))[0]}`
})

test.after(async () => {
  await Promise.all([client.close(), peer.close(), ...cleanUps.map(cleanUp => cleanUp())])
  rmSync(folder, { recursive: true })
})

async function listening(server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  cleanUps.push(() => server.close().closeAllConnections())
  return `127.0.0.1:${server.address().port}`
}

async function node(handler): Promise<string> {
  const options = { ...own, ca: ca.cert, requestCert: true, rejectUnauthorized: false }
  const serve = (request, response) =>
    request.url === '/readyz' ? response.end() : handler(request, response)
  return `https://${await listening(createServer(options, serve))}`
}

async function echo(request, response): Promise<void> {
  const { method, url, headers, socket } = request
  const seen = { method, url, headers, isCertified: socket.authorized, body: await text(request) }
  response.writeHead(201, { etag: '"7"' }).end(JSON.stringify(seen))
}

async function forward(listener, targets: string[]): Promise<string> {
  const [port] = await freePorts(1)
  const forwarder = await Forwarder.open({
    ...{ listener, tls, address: { host: '127.0.0.1', port }, targets: () => targets },
    times: { silenceMs: LIMITS.timeoutMs },
    auth: createAuth({ tokens: [], peerTokens: () => [PEER_TOKEN] }),
    onFault: error => assert.unreachable(String(error)),
  })
  cleanUps.push(() => forwarder.close())
  return `https://127.0.0.1:${port}`
}

function get(url: string, path: string, headers = {}, from = client) {
  return from.exchange(url, { method: 'GET', path, headers }, LIMITS)
}

test('a request passes unchanged to the first target that can be reached', async () => {
  const url = await forward(1, [`https://${dead}`, await node(echo)])
  const headers = { authorization: 'Bearer t', 'if-match': '"6"' }
  for (const [body, usesContinue] of [
    ['v', false],
    ['v'.repeat(1024 ** 2), true],
  ]) {
    const request = { method: 'PUT', path: '/v1/kv/a%2F..//b?ttl=1', headers, body }
    const answer = await client.exchange(url, request, { ...LIMITS, usesContinue })
    const seen = JSON.parse(answer.body)
    assert.equal([answer.status, answer.headers.etag], [201, '"7"'])
    assert.equal([seen.method, seen.url, seen.body === body], ['PUT', request.path, true])
    assert.equal([seen.headers.authorization, seen.headers['if-match']], Object.values(headers))
  }
})

test('a request that may have arrived is not sent to another target', async () => {
  let received = 0
  const dropping = request => {
    received += 1
    request.socket.destroy()
  }
  const url = await forward(1, [await node(dropping), await node(dropping)])
  const request = { method: 'POST', path: '/v1/add/n', headers: {}, body: '1' }
  const { type, isDefinite } = await client.exchange(url, request, LIMITS)
  assert.equal([type, isDefinite, received], ['failed', false, 1])
})

test('a stream flows as it is written, and ends at the target when the client leaves', async () => {
  let isOpen = true
  const target = await node((_, response) => {
    response.on('close', () => {
      isOpen = false
    })
    response.writeHead(200).write('first')
  })
  const leaving = new AbortController()
  const request = { method: 'GET', path: '/v1/watch?prefix=a', headers: {} }
  const stream = await client.stream(await forward(1, [target]), request, leaving.signal)
  for await (const chunk of stream) {
    assert.is(chunk, 'first')
    break
  }
  leaving.abort()
  await until('the stream has ended at the target', () => !isOpen)
})

test("a client does not gain the machine's certificate", async () => {
  const url = await forward(0, [await node(echo)])
  const isCertified = async from =>
    JSON.parse((await get(url, '/v1/members', {}, from)).body).isCertified
  assert.equal([await isCertified(client), await isCertified(peer)], [false, true])
})

test('peers, and requests about one replica, are not forwarded', async () => {
  const url = await forward(1, [await node(echo)])
  for (const path of ['/v1/status', '/metrics', '/v1/recover', '/v1/leader/transfer', '/v1/kvx'])
    assert.is((await get(url, path)).status, 503, path)
  const headers = { authorization: `Bearer ${PEER_TOKEN}` }
  const hello = { method: 'POST', path: '/peer/hello', headers, body: '{}' }
  assert.is((await peer.exchange(url, hello, LIMITS)).status, 410)
})

test('two machines that forward to each other form no loop', async () => {
  const targets = []
  const url = await forward(1, targets)
  targets.push(await forward(1, [url]))
  const { status, body } = await get(url, '/v1/kv/a')
  assert.is(status, 503)
  assert.match(`${body}`, 'has moved to another machine')
})

test("the dashboard sees its own origin only for requests from the forwarded port's", async () => {
  const target = await node(echo)
  const url = await forward('dashboard', [target])
  const seen = async origin => JSON.parse((await get(url, '/keys', { origin })).body).headers
  const { host, origin } = await seen(url)
  assert.equal([`https://${host}`, origin], [target, target])
  assert.is((await seen('https://other.example')).origin, 'https://other.example')
})

test('a report gets past dead, silent and failing shardmasters, and then goes straight', async () => {
  const asked = []
  const serving = (name, status, body) =>
    listening(
      createPlainServer((_, response) => {
        asked.push(name)
        if (status !== null) response.writeHead(status).end(JSON.stringify(body))
      }),
    )
  const orders = { type: 'waiting', reason: 'check the mount' }
  const hosts = [
    dead,
    await serving('silent', null),
    await serving('garbled', 200, { type: 'assigned' }),
    await serving('good', 200, orders),
  ]
  const urls = hosts.map(host => `http://${host}`)
  const reporter = new Reporter({ shardmasters: () => urls, peerToken: () => PEER_TOKEN })
  cleanUps.push(() => reporter.close())
  assert.equal(await reporter.send({}, 60_000), orders)
  asked.length = 0
  assert.equal(await reporter.send({}, 60_000), orders)
  assert.is(asked[0], 'good')
  urls.splice(2)
  assert.match((await reporter.send({}, 60_000)).reason, 'no response in time')
  urls.splice(1)
  const { type, reason } = await reporter.send({}, 60_000)
  assert.is(type, 'failed')
  assert.match(reason, `http://${dead}: connect ECONNREFUSED`)
})

test('a report goes to a new leader, and only once to one that fails', async () => {
  const asked = []
  const serving = async (name, status) => {
    const server = createPlainServer((_, response) => {
      asked.push(name)
      response.writeHead(status).end('{"type":"waiting","reason":"x"}')
    })
    return `http://${await listening(server)}`
  }
  const urls = [await serving('a', 200), await serving('b', 200), await serving('failing', 503)]
  let leader: string | undefined
  const options = { shardmasters: () => urls, leader: () => leader, peerToken: () => PEER_TOKEN }
  const reporter = new Reporter(options)
  cleanUps.push(() => reporter.close())
  for (leader of [undefined, urls[1], urls[1], urls[2], urls[2]]) await reporter.send({}, 60_000)
  assert.equal(asked, ['a', 'b', 'b', 'failing', 'a', 'a'])
})

test("the shardmasters' leader gives a silent agent its address, with the peer token", async () => {
  const named = []
  const auth = createAuth({ tokens: [], peerTokens: () => [PEER_TOKEN] })
  const onFault = error => assert.unreachable(String(error))
  const app = createApp({ auth, onFault }, [introductionRoute(url => named.push(url))])
  const agent = `http://${await listening(createPlainServer(app.listener))}`
  const post = async (url: string, token: string) => {
    const path = `/v1/agent/shardmaster?url=${url}`
    return (await callNode(agent, { method: 'POST', path, token, ...LIMITS })).status
  }
  assert.is(await post('https://a:4101', 'x'.repeat(40)), 401)
  assert.is(await post('http://a:4101', PEER_TOKEN), 400)
  const peerTokenFile = join(folder, 'peer.token')
  writeFileSync(peerTokenFile, PEER_TOKEN, { mode: 0o600 })
  const leader = { cluster: 'test', peerTokenFile, advertise: 'https://[::1]:4101' }
  const task = startIntroductions(leader, () => [`http://${dead}`, agent], 50)
  await until('the agent is called', () => named.length > 0).finally(() => task.stop())
  assert.is(named[0], leader.advertise)
})

test.run()
