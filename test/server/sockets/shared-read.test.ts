// Reading into one buffer relies on undocumented Node interfaces; these tests fail when those
// change.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readShared } from '../../../server/sockets/direct.ts'

const test = suite('shared read')

/** Both ends of as many connections. */
async function connected(count: number) {
  const accepted: Socket[] = []
  const server = createServer({ allowHalfOpen: true }, socket => accepted.push(socket))
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const clients = Array.from({ length: count }, () => connect(port, '127.0.0.1'))
  while (accepted.length < count) await new Promise(setImmediate)
  server.close()
  return { accepted, clients }
}

test('incoming data is delivered at once, in the shared buffer, and not as events', async () => {
  const { accepted, clients } = await connected(2)
  const read: Buffer[] = []
  const texts: string[] = []
  let events = 0
  for (const socket of accepted) {
    socket.on('data', () => {
      events += 1
    })
    readShared(
      socket,
      bytes => {
        read.push(bytes)
        texts.push(String(bytes))
      },
      true,
    )
  }
  for (const text of ['one', 'two', 'three']) {
    const { length } = texts
    clients[length % 2]?.write(text)
    while (texts.length === length) await new Promise(setImmediate)
  }
  assert.equal(texts, ['one', 'two', 'three'])
  assert.is(String(read[0]), 'thr')
  assert.is(events, 0)
  for (const client of clients) client.destroy()
})

test('if shared reads are not trusted, all data comes as events', async () => {
  const { accepted, clients } = await connected(1)
  const [[socket], [client]] = [accepted, clients]
  assert.ok(socket && client)
  const stop = readShared(socket, () => assert.unreachable('not allowed'), false)
  client.write('text')
  const [bytes] = await once(socket, 'data')
  assert.is(String(bytes), 'text')
  stop()
  client.destroy()
})

test('the end of a stream is an event', async () => {
  const { accepted, clients } = await connected(1)
  const [socket] = accepted
  assert.ok(socket)
  const texts: string[] = []
  readShared(socket, bytes => texts.push(String(bytes)), true)
  socket.resume()
  clients[0]?.end('last')
  await once(socket, 'end', { signal: AbortSignal.timeout(5_000) })
  assert.equal(texts, ['last'])
  socket.destroy()
})

test('a socket can switch back to events, and to shared reads again', async () => {
  const { accepted, clients } = await connected(1)
  const [[socket], [client]] = [accepted, clients]
  assert.ok(socket && client)
  const texts: string[] = []
  socket.on('data', bytes => texts.push(`event ${bytes}`))
  const next = async (text: string) => {
    const { length } = texts
    client.write(text)
    while (texts.length === length) await new Promise(setImmediate)
  }
  const stop = readShared(socket, bytes => texts.push(String(bytes)), true)
  await next('1')
  stop()
  await next('2')
  readShared(socket, bytes => texts.push(`again ${bytes}`), true)
  await next('3')
  assert.equal(texts, ['1', 'event 2', 'again 3'])
  client.destroy()
})

test.run()
