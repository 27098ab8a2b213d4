// When small responses are written to a fast-path connection, tested on sockets that record writes.

import type { Socket } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PlainConnections } from '../../../../server/http/fast/plain-connections.ts'
import { KvNode } from '../../../support/http/kv-node.ts'
import { PUT } from '../../../support/http/plain-requests.ts'

const test = suite('small responses')

/** Connections of clients that say what became of them. */
function connections() {
  const { router, shared } = new KvNode().app
  const told: string[] = []
  assert.ok(router !== null)
  const toNode = (): void => void told.push('left to Node')
  const options = { toNode, checkMs: 1_000, keepAliveMs: 1_000 }
  const accepting = new PlainConnections(options)
  /** Sends a request on a new connection. */
  const ask = (more: Partial<Socket> = {}): void => {
    let onData: (bytes: Buffer) => void = () => undefined
    const chained = () => socket
    const on = (event: string, listener: typeof onData): Socket => {
      if (event === 'data') onData = listener
      return socket
    }
    const write = (text: string): boolean => told.push(text.slice(0, 12)) > 0
    const own = { writable: true, writableLength: 0, on, write, unshift: () => undefined }
    const streaming = { off: chained, pause: chained, resume: chained }
    const socket = { ...own, ...streaming, ...more } as unknown as Socket
    accepting.accept(socket, { router, shared })
    onData(Buffer.from(PUT))
  }
  return { told, ask }
}

const tick = () => new Promise<void>(resolve => process.nextTick(resolve))
const ANSWER = 'HTTP/1.1 204'

test('a connection stays on the fast path until its write buffer is full', async () => {
  const { told, ask } = connections()
  ask({ writableLength: 100, writableNeedDrain: false })
  await tick()
  ask({ writableLength: 100_000, writableNeedDrain: true })
  assert.equal(told, [ANSWER, 'left to Node'])
})

test('small responses are sent together: eight at once, and the rest when the turn ends', async () => {
  const { told, ask } = connections()
  for (let count = 0; count < 7; count++) ask()
  assert.equal(told, [])
  ask()
  assert.equal(told, new Array(8).fill(ANSWER))
  ask()
  assert.is(told.length, 8)
  await tick()
  assert.is(told.length, 9)
})

test('nothing is written to a client that left before its answer did', async () => {
  const { told, ask } = connections()
  ask({ writable: false })
  ask()
  await tick()
  assert.equal(told, [ANSWER])
})

test.run()
