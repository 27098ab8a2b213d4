// `Expect: 100-continue`: a client asks whether to send its body.

import '../../support/steady-clock.ts'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode, rawExchange, TOKENS, withServer } from '../../support/http/kv-node.ts'

const test = suite('Expect header')

const HEAD = `HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer ${TOKENS.admin}\r\n`

test('a client that sends Expect: 100-continue gets a refusal or 100 Continue', async () => {
  const node = new KvNode()
  await withServer(node.app, async ({ port }) => {
    const put = (length: number) =>
      `PUT /v1/kv/a ${HEAD}Expect: 100-continue\r\nContent-Length: ${length}\r\n\r\n`
    const refused = await rawExchange(port, put(1024 * 1024 + 1))
    assert.match(refused, /^HTTP\/1.1 413 /)
    assert.match(refused, /connection: close/i)
    const received = await new Promise<string>(resolve => {
      const socket = connect(port, '127.0.0.1', () => socket.write(put(2)))
      let text = ''
      socket.on('data', chunk => {
        text += chunk
        if (text.endsWith('Continue\r\n\r\n')) socket.write('ok')
        if (text.includes('204')) socket.destroy()
      })
      socket.on('close', () => resolve(text))
    })
    assert.match(received, /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 204 /)
  })
})

test('a client that sends its body without waiting for 100 Continue still gets the response', async () => {
  const node = new KvNode()
  await withServer(node.app, async ({ port }) => {
    const length = 1024 * 1024 + 1
    const head = `PUT /v1/kv/a ${HEAD}Expect: 100-continue\r\nContent-Length: ${length}\r\n\r\n`
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true })
    const errors: Error[] = []
    let text = ''
    socket
      .on('error', error => errors.push(error))
      .on('data', chunk => {
        text += chunk
      })
    const closed = new Promise(resolve => socket.on('close', resolve))
    socket.write(head)
    // Proxies wait for a second at most. One that cannot write has no answer for its client, whatever has come.
    for (const part of ['v', 'v'.repeat(length - 2), 'v']) {
      await pause(50)
      socket.write(part)
    }
    socket.end()
    await closed
    assert.equal(errors, [])
    assert.match(text, /^HTTP\/1.1 413 /)
  })
})

test.run()
