// Every program that learns addresses, given only the https:// URL of a shardmaster whose configuration
// names http:// addresses. A listener at that address records how each connection begins.

import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttpsServer } from 'node:https'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { plainRuleFor } from '../../../server/client/connection/connect.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { PEER_TOKEN, TOKEN, until } from '../../support/cluster/cluster.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'
import { writeCredentials } from '../../support/cluster/topology.ts'
import { loopbackCertificate } from '../../support/network/tls-files.ts'

const test = suite('learnt addresses')
const folder = mkdtempSync(join(tmpdir(), 'learnt-'))
const ca = createCa()
const certificate = loopbackCertificate(ca)
const caFile = join(folder, 'ca.crt')
writeFileSync(caFile, ca.cert)
const credentials = writeCredentials(folder, { name: 'test', token: TOKEN, peerToken: PEER_TOKEN })
const TLS_HANDSHAKE = 0x16

test.after(() => rmSync(folder, { recursive: true }))

async function listening(server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server.address().port
}

/** Runs a program until it connects to the learnt address. `start` returns what stops it. */
async function firstContact(start): Promise<string> {
  const seen = new Set<string>()
  const plain = createServer(socket => {
    socket.on('error', () => undefined)
    socket.once('data', bytes => {
      seen.add(bytes[0] === TLS_HANDSHAKE ? 'TLS' : 'clear text')
      socket.end('HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n')
    })
  })
  const learnt = `http://127.0.0.1:${await listening(plain)}`
  const groups = { 0: [learnt], 1: [learnt] }
  const placement = { num: 1, shards: [1], holders: [1], partitioner: 'hash' }
  const bodies = {
    '/v1/config': { ...placement, groups: { 1: [learnt] }, addresses: groups },
    '/v1/members': { cluster: 'test', config: 1, groups, moved: groups },
  }
  const shardmaster = createHttpsServer(certificate, ({ url }, response) => {
    response.writeHead(url in bodies ? 200 : 503, { 'content-type': 'application/json' })
    response.end(JSON.stringify(bodies[url] ?? {}))
  })
  const stop = await start(`https://127.0.0.1:${await listening(shardmaster)}`, () => seen.size > 0)
  try {
    await until('a connection to the learnt address', () => seen.size > 0)
  } finally {
    await stop()
    shardmaster.close().closeAllConnections()
    plain.close()
  }
  return [...seen].join()
}

const client = (Client, call) => (isAllowed: boolean) => (url: string) => {
  const made = new Client({ shardmasters: [url], token: TOKEN, ca: ca.cert, allowHttp: isAllowed })
  call(made).catch(() => undefined)
  return () => made.close()
}

const program =
  (path: string, flagsOf) => (isAllowed: boolean) => async (url: string, isSeen: () => boolean) => {
    const [port] = await freePorts(1)
    const own = ['--listen', `127.0.0.1:${port}`, '--data', mkdtempSync(join(folder, 'data-'))]
    const flags = [...flagsOf(url, own, port), '--tls-ca', caFile]
    const child = new Child(path).run(built(path, isAllowed ? [...flags, '--allow-http'] : flags))
    return async () => {
      await child.kill()
      assert.ok(isSeen(), child.output)
    }
  }

const shardctl = (...args: string[]) =>
  program('ops/shardctl.js', url => [
    ...args,
    '--shardmasters',
    url,
    '--token',
    TOKEN,
    '--timeout',
    '60',
  ])
const service = (path: string) =>
  program(path, (url, own) => [...own, '--shardmasters', url, ...credentials.slice(2)])

const MEMBERS = {
  'Clerk.get': client(Clerk, clerk => clerk.get('k')),
  'Clerk.put': client(Clerk, clerk => clerk.put('k', 'v')),
  'Clerk.list': client(Clerk, clerk => clerk.list()[Symbol.asyncIterator]().next()),
  'Clerk.watch': client(Clerk, clerk => clerk.watch({ prefix: '' })[Symbol.asyncIterator]().next()),
  'Clerk.transact': client(Clerk, clerk => clerk.transact(async step => step.put('k', 'v'))),
  'Clerk.lock': client(Clerk, clerk => clerk.lock('k')),
  ShardmasterClient: client(ShardmasterClient, masters =>
    masters.query().then(() => masters.history()),
  ),
  'shardctl get': shardctl('get', 'k'),
  'shardctl status': shardctl('status'),
  'shardctl backup': shardctl('backup', join(folder, 'nightly.backup')),
  archive: service('ops/start-archive.js'),
  dashboard: service('dashboard/start.js'),
  node: program('ops/start-shardkv.js', (url, own, port) => [
    ...[...own, ...credentials, '--join', url, '--gid', '1', '--replica', '0'],
    ...['--advertise', `https://127.0.0.1:${port}`],
    ...['--storage', 'memory', '--traces', 'off'],
  ]),
}

for (const [name, start] of Object.entries(MEMBERS)) {
  test(`${name} uses a learnt http:// address without TLS only if that is allowed`, async () => {
    const contacts = await Promise.all([firstContact(start(false)), firstContact(start(true))])
    assert.equal(contacts, ['TLS', 'clear text'])
  })
}

test('the error names the option', async () => {
  await firstContact(async url => {
    const clerk = new Clerk({ shardmasters: [url], token: TOKEN, ca: ca.cert })
    await until('the cause', async () => {
      const error = await clerk.put('k', 'v', { timeoutMs: 1_000 }).catch(thrown => thrown)
      return error.message.includes('allowHttp')
    })
    return () => clerk.close()
  })
})

test('shardctl targets gives Prometheus no lower scheme', async () => {
  const labels = { __scheme__: 'http', __metrics_path__: '/metrics' }
  const targets = JSON.stringify([{ targets: ['127.0.0.1:1'], labels }])
  const node = createHttpsServer(certificate, (_, response) => response.end(targets))
  const env = { SHARDGLASS_TOKEN: TOKEN, SHARDGLASS_TLS_CA: caFile }
  const url = `https://127.0.0.1:${await listening(node)}`
  const schemeWith = async (name: string, ...flags: string[]) => {
    await shardctlSays(['targets', join(folder, name), '--shardmasters', url, ...flags], env)
    return JSON.parse(readFileSync(join(folder, name), 'utf8'))[0].labels.__scheme__
  }
  try {
    assert.equal([await schemeWith('a'), await schemeWith('b', '--allow-http')], ['https', 'http'])
  } finally {
    node.close()
  }
})

test('a given http:// URL is consent: for the whole cluster, or for the archive alone', () => {
  const [node, archive] = [new URL('http://b:1'), new URL('http://c:1')]
  assert.ok(plainRuleFor(['https://a', 'HTTP://d'])(node))
  assert.equal([node, archive].map(plainRuleFor(['https://a'], ['http://c:1/'])), [false, true])
})

test.run()
