// A child that lends its socket and then blocks stands for host 0 on a frozen disk.
// test/cluster/machines/frozen-disk.test.ts freezes a real one.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, get } from 'node:http'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import { ApiStandIn } from '../../../../ops/machine/agent/api-stand-in.ts'
import { createAuth } from '../../../../server/http/gate/auth.ts'

const test = suite("the API port's stand-in")
const HOST = `
  const server = require('node:http').createServer((_, response) => response.end('host'))
  server.listen(0, '127.0.0.1', () => process.send(server.address().port, server._handle))`

const responseAt = async (port: number) => {
  const request = get({ host: '127.0.0.1', port, path: '/v1/kv/a', agent: false })
  return text((await once(request, 'response'))[0])
}

async function withHost(work) {
  const host = spawn(process.execPath, ['-e', HOST], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  const other = createServer((_, response) => response.end('other machine'))
  const [[port, socket]] = await Promise.all([
    once(host, 'message'),
    once(other.listen(0, '127.0.0.1'), 'listening'),
  ])
  const standIn = new ApiStandIn({
    auth: createAuth({ tokens: [], peerTokens: () => ['peer'] }),
    tls: null,
    address: { host: '127.0.0.1', port },
    targets: () => [`http://127.0.0.1:${other.address().port}`],
    log: () => {},
    onFault: assert.ifError,
  })
  standIn.take(socket)
  try {
    await work({ host, port, standIn })
  } finally {
    host.kill('SIGKILL')
    await standIn.drop()
    other.close()
  }
}

test('it accepts only during a stall, also the connections that have waited', () =>
  withHost(async ({ host, port, standIn }) => {
    standIn.follow(false)
    for (let left = 20; left > 0; left--) assert.equal(await responseAt(port), 'host')
    host.kill('SIGSTOP')
    const waiting = responseAt(port)
    standIn.follow(true)
    assert.deepEqual([await waiting, standIn.wantsSocket], ['other machine', false])
    standIn.follow(false)
    host.kill('SIGCONT')
    assert.deepEqual([await responseAt(port), standIn.wantsSocket], ['host', true])
  }))

for (const isStalled of [false, true]) {
  test(`the port closes with its host ${isStalled ? 'during' : 'without'} a stall`, () =>
    withHost(async ({ host, port, standIn }) => {
      standIn.follow(isStalled)
      host.kill('SIGKILL')
      await once(host, 'close')
      await standIn.drop()
      await assert.rejects(responseAt(port), { code: 'ECONNREFUSED' })
    }))
}

test.run()
