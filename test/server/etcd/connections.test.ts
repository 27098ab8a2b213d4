// Which connection a full front closes.

import { once } from 'node:events'
import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { startFront } from '../../../server/etcd/front.ts'
import { CONNECTION_BYTES, Connections } from '../../../server/etcd/shares/connections.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { until } from '../../support/until.ts'

const test = suite('connections of a front')

/** Each word is KEYSPACE:TOKEN or `-`, with `*` if it has a call. Returns the index of the closed. */
function closedAmong(words: string): number {
  const connections = new Connections(CONNECTION_BYTES * words.split(' ').length)
  const closed = []
  for (const [at, word] of [...words.split(' '), '-'].entries()) {
    const [id, hash] = word.replace('*', '').split(':')
    const owner = hash === undefined ? null : { hash, keyspace: { id } }
    connections.add({ destroy: () => closed.push(at) }, { owner, open: Number(word.includes('*')) })
  }
  assert.is(closed.length, 1)
  return closed[0]
}

test('it is of the largest token of the largest keyspace: its oldest idle one, or else its newest', () => {
  assert.is(closedAmong('a:1 a:1 b:2 b:3* b:3 b:3'), 4)
  assert.is(closedAmong('a:1 b:2* b:2* a:1 b:2*'), 4)
  assert.is(closedAmong('a:1 a:1 a:1 b:2 b:3 b:4 b:5'), 3)
})

test('those without credentials go first, once they are more than a tenth', () => {
  assert.is(closedAmong('a:1 a:1 a:1 a:1 a:1 a:1 a:1 a:1 a:1 -'), 0)
  assert.is(closedAmong('a:1 a:1 a:1 a:1 a:1 a:1 a:1 a:1 - -'), 8)
})

test('a program that logs in and leaks its connections costs another keyspace none', async () => {
  const byHash = hash => {
    const id = ['quiet', 'leaky'].findIndex(name => hashToken(name) === hash)
    return { name: ['quiet', 'leaky'][id], keyspaces: [{ name: `k${id}`, id: id + 1 }] }
  }
  const front = await startFront({
    address: { host: '127.0.0.1', port: 0 },
    tls: null,
    link: {},
    // This has room for 20 connections.
    memoryBytes: 23 * 2 ** 20,
    tokens: { byHash, onChange: () => () => {} },
    members: () => [],
    log() {},
  })
  const logIn = async name => {
    const socket = connect(front.port, '127.0.0.1').on('error', () => {})
    const body = JSON.stringify({ name, password: name })
    const head = `POST /v3/auth/authenticate HTTP/1.1\r\nHost: h\r\nContent-Length: ${body.length}`
    socket.write(`${head}\r\n\r\n${body}`)
    const [response] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
    assert.match(String(response), ' 200 ')
    return socket.resume()
  }
  try {
    const quiet = [await logIn('quiet')]
    const leaked = []
    for (let count = 0; count < 60; count++) leaked.push(await logIn('leaky'))
    quiet.push(await logIn('quiet'))
    await until('18 are left', () => leaked.filter(one => !one.destroyed).length === 18)
    assert.not(quiet.some(one => one.destroyed))
  } finally {
    await front.stop()
  }
})

test.run()
