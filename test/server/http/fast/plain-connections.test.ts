// Connections on the fast path, which bypasses Node's parser: while a request is in flight, when
// either side closes, and when they are idle.

import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode, withServer } from '../../../support/http/kv-node.ts'
import { GET, moment, open, PUT } from '../../../support/http/plain-requests.ts'

const test = suite('plain connections')

/** A node whose replica answers when it is told to. */
function lateNode(more: ConstructorParameters<typeof KvNode>[0] = {}) {
  const node = new KvNode(more)
  const waiting: (() => void)[] = []
  node.backend.submit = (request, done) => {
    waiting.push(() => done(node.backend.run(request)))
  }
  return { node, waiting }
}

function statuses(received: string): readonly string[] {
  return received.match(/(?<=HTTP\/1.1 )\d+/g) ?? []
}

test('a pipelined request waits for the earlier response, and is answered in order', async () => {
  const { node, waiting } = lateNode()
  await withServer(node.app, async ({ port }) => {
    const { socket, closed, received } = await open(port)
    for (const part of [PUT, GET, GET.slice(0, 30), GET.slice(30)]) {
      socket.write(part)
      await moment()
    }
    assert.is(waiting.length, 1, 'one at a time')
    while (statuses(received()).length < 3) {
      waiting.shift()?.()
      await moment()
    }
    assert.equal(statuses(received()).slice(0, 3), ['204', '200', '200'])
    socket.end()
    await closed
    assert.equal(node.faults, [])
  })
})

test('a pipelined request is unchanged by requests of other connections', async () => {
  const { node, waiting } = lateNode()
  await withServer(node.app, async ({ port }) => {
    const [one, other] = await Promise.all([open(port), open(port)])
    one.socket.write(PUT)
    await moment()
    one.socket.write(GET)
    await moment()
    other.socket.write(PUT.replace('/a', '/b').replace('value', 'other'))
    await moment()
    assert.is(waiting.length, 2)
    while (statuses(one.received()).length < 2) {
      waiting.shift()?.()
      await moment()
    }
    assert.match(one.received(), /\r\n\r\nvalue$/)
    assert.equal(
      [...node.backend.data].map(([key, held]) => [key, String(held.value)]),
      [
        ['a', 'value'],
        ['b', 'other'],
      ],
    )
    for (const { socket, closed } of [one, other]) {
      socket.end()
      await closed
    }
    assert.equal(node.faults, [])
  })
})

test('a client that left before the answer leaves nothing behind', async () => {
  const { node, waiting } = lateNode()
  await withServer(node.app, async ({ port }) => {
    const { socket, closed } = await open(port)
    socket.write(PUT)
    await moment()
    socket.resetAndDestroy()
    await closed
    await moment()
    waiting[0]!()
    const { begun, ended } = node.app.shared.traffic
    assert.equal([begun, ended, node.app.shared.bodies.bytes], [1, 1, 0])
    assert.equal(node.faults, [])
  })
})

test('closing cuts idle connections, and lets a request finish', async () => {
  const { node, waiting } = lateNode()
  await withServer(node.app, async server => {
    const silent = await open(server.port)
    const busy = await open(server.port)
    const idle = await open(server.port)
    idle.socket.write(GET)
    await moment()
    waiting.shift()!()
    busy.socket.write(GET)
    await moment()
    const closing = server.close({ graceMs: 5_000 })
    assert.is(await silent.closed, '')
    assert.match(await idle.closed, /Connection: keep-alive/)
    waiting[0]!()
    const answeredAt = performance.now()
    assert.match(await busy.closed, /^HTTP\/1.1 404 [\s\S]*Connection: close/)
    await closing
    assert.ok(performance.now() - answeredAt < 2_500, 'nobody waits for the grace to be over')
  })
})

/** Answers of a megabyte: more than the buffers of both sides hold. */
const ASKED = 40

test('connections that are idle, silent or not read from end in time', async () => {
  const node = new KvNode({ responseTimeoutMs: 200 })
  const bounds = { headersTimeoutMs: 100, checkMs: 20, keepAliveMs: 300 }
  const work = async ({ port }: { readonly port: number }) => {
    const value = Buffer.alloc(1024 * 1024)
    node.backend.data.set('a', { value, version: 1 })
    const unread = await open(port)
    unread.socket.pause()
    for (let count = 0; count < ASKED; count++) {
      unread.socket.write(GET)
      await moment()
    }
    assert.ok(node.backend.seen.length < ASKED / 2, 'answers do not pile up')
    const [silent, idle] = [await open(port), await open(port)]
    const startedAt = performance.now()
    idle.socket.write(GET.replace('/a', '/b'))
    assert.equal(statuses(await silent.closed), ['408'])
    assert.equal(statuses(await idle.closed), ['404'])
    assert.ok(performance.now() - startedAt >= 300)
    unread.socket.resume()
    assert.ok((await unread.closed).length < ASKED * value.length)
  }
  await withServer(node.app, work, { bounds })
})

test('a connection stays on the fast path through an early silence and a probe', async () => {
  const node = new KvNode()
  const app = { ...node.app, listener: (_, outgoing) => outgoing.writeHead(500).end() }
  const work = async ({ port }: { readonly port: number }) => {
    const client = await open(port)
    await new Promise(resolve => setTimeout(resolve, 80))
    client.socket.write('GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n')
    await new Promise(resolve => client.socket.once('data', resolve))
    client.socket.write(GET)
    await new Promise(resolve => client.socket.once('data', resolve))
    client.socket.end()
    assert.equal(statuses(await client.closed), ['200', '404'])
  }
  await withServer(app, work, { bounds: { checkMs: 20 } })
})

test.run()
