// Peers and clients behind a slow or failing name server. The resolver is a mock: nothing is looked up.

import '../../support/steady-clock.ts'
import dns from 'node:dns'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Connections } from '../../../server/client/connection/connections.ts'
import { lookupHost } from '../../../server/client/connection/host-lookup.ts'
import { FailureMonitor } from '../../../server/network/failure-monitor.ts'
import { startPeer } from '../../support/network/peer-node.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'

const test = suite('DNS')
runInVirtualTime(test)
const systemLookup = dns.lookup
const SLOW_MS = 1.2 * new FailureMonitor().dialMs
let respond: (callback) => void

const found = (address: string) => callback => callback(null, [{ address, family: 4 }])
const failed = (code: string) => callback => callback(Object.assign(new Error(code), { code }))
const slowly = callback => setTimeout(found('127.0.0.1'), SLOW_MS, callback)
const resolved = (host: string) =>
  new Promise(done => lookupHost(host, {}, (error, address) => done(error?.code ?? address)))

test.before(() => {
  dns.lookup = (host, ...rest) =>
    host.endsWith('.test') ? respond(rest.at(-1)) : systemLookup(host, ...rest)
})

test.after(() => {
  dns.lookup = systemLookup
})

for (const mode of ['channel', 'post'] as const) {
  test(`a peer is reached by ${mode} although a lookup takes longer than a connect may`, async () => {
    respond = slowly
    const [one, other] = [await startPeer({ replica: 0, mode }), await startPeer({ replica: 1 })]
    one.urls.set('1/1', `http://${mode}.test:${other.port}`)
    try {
      await until('a message arrives', () => {
        one.transport.send([other.self], { type: 'fetch', from: 3 })
        return other.received.length > 0
      })
    } finally {
      await Promise.all([one.close(), other.close()])
    }
  })
}

test("a client's first attempt waits for a slow lookup", async () => {
  respond = slowly
  const [node, connections] = [await startPeer({ replica: 0 }), new Connections({ perNode: 1 })]
  const request = { method: 'GET', path: '/', headers: {} } as const
  const url = `http://client.test:${node.port}`
  const response = await connections.exchange(url, request, { timeoutMs: 60_000 })
  await Promise.all([connections.close(), node.close()])
  assert.is(response.status, 401)
})

test('the last address is used while the name server fails, until the name is removed', async () => {
  const steps = [
    [failed('EAI_AGAIN'), 'EAI_AGAIN'],
    [found('127.0.0.2'), '127.0.0.2'],
    [failed('EAI_AGAIN'), '127.0.0.2'],
    [found('127.0.0.3'), '127.0.0.3'],
    [failed('ENOTFOUND'), 'ENOTFOUND'],
    [failed('EAI_AGAIN'), 'EAI_AGAIN'],
  ]
  for (const [response, expected] of steps) {
    respond = response
    assert.is(await resolved('failing.test'), expected)
  }
})

test('a silent name server is asked once, and its late response replaces the last address', async () => {
  respond = found('127.0.0.2')
  await resolved('silent.test')
  const waiting = []
  respond = callback => waiting.push(callback)
  for (let count = 0; count < 5; count++) assert.is(await resolved('silent.test'), '127.0.0.2')
  assert.is(waiting.length, 1)
  found('127.0.0.3')(waiting[0])
  assert.is(await resolved('silent.test'), '127.0.0.3')
})

test.run()
