// Direct writes rely on undocumented Node interfaces; these tests fail when those change. If they
// are not trusted, the stream does the writing, with the same results.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectWriter } from '../../../server/sockets/direct.ts'

const test = suite('direct write')

/** More than the system holds for a client that does not read. */
const MUCH = 32 * 1024 * 1024

/** Both ends of a connection, and how often the stream of the accepted one was written to. */
async function connected(isDirect: boolean) {
  // Nothing is read: what becomes of a write is told by the write alone.
  const server = createServer({ pauseOnConnect: true })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  server.close()
  const stream = { writes: 0 }
  const write = socket.write.bind(socket) as (...given: unknown[]) => boolean
  Reflect.set(socket, 'write', (...given: unknown[]) => {
    stream.writes += 1
    return write(...given)
  })
  return { client, socket, stream, writer: new DirectWriter(socket, isDirect) }
}

async function received(client: Socket, length: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  let count = 0
  for await (const chunk of client as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    count += chunk.length
    if (count >= length) break
  }
  return Buffer.concat(chunks)
}

for (const isDirect of [true, false]) {
  const how = isDirect ? '' : ' (as documented)'
  test(`small writes arrive in order, and the stream sees ${isDirect ? 'none' : 'all'} of them${how}`, async () => {
    const { client, socket, stream, writer } = await connected(isDirect)
    for (let count = 0; count < 100; count++) {
      assert.ok(writer.write(String(count % 10)))
    }
    assert.not(writer.isBehind)
    assert.is(String(await received(client, 100)), '0123456789'.repeat(10))
    assert.is(stream.writes, isDirect ? 0 : 100)
    socket.destroy()
  })

  test(`data that a client does not read is queued, and later writes stay behind it${how}`, async () => {
    const { client, socket, stream, writer } = await connected(isDirect)
    assert.not(writer.write('a'.repeat(MUCH)))
    assert.ok(writer.isBehind)
    assert.not(writer.write('b'))
    socket.write('c')
    assert.not(writer.write('d'), 'by way of the stream, which has something')
    assert.is(stream.writes, isDirect ? 2 : 4)
    const all = await received(client, MUCH + 3)
    assert.is(all.length, MUCH + 3)
    assert.is(String(all.subarray(MUCH - 1)), 'abcd')
    while (writer.isBehind) await new Promise(setImmediate)
    assert.ok(writer.isOpen)
    socket.destroy()
    assert.not(writer.isOpen)
  })

  test(`a client that leaves ends the connection, with or without data in flight${how}`, async () => {
    for (const waiting of [MUCH, 0]) {
      const { client, socket, writer } = await connected(isDirect)
      socket.on('error', () => undefined)
      if (waiting > 0) assert.not(writer.write('a'.repeat(waiting)))
      client.resetAndDestroy()
      for (const until = performance.now() + 5_000; writer.isOpen; ) {
        assert.ok(performance.now() < until, 'nobody heard of it')
        if (waiting === 0) writer.write('x')
        await new Promise(setImmediate)
      }
      if (!socket.closed) await once(socket, 'close')
    }
  })

  test(`pending data is sent before the connection ends${how}`, async () => {
    const { client, socket, writer } = await connected(isDirect)
    assert.not(writer.write('a'.repeat(MUCH)))
    socket.end('z')
    assert.not(writer.isOpen)
    const all = await received(client, MUCH + 2)
    assert.is(all.length, MUCH + 1)
    assert.is(String(all.subarray(-2)), 'az')
  })
}

test.run()
