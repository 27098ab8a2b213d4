// Plain requests as bytes, for tests of the fast path.

import { connect } from 'node:net'
import { TOKENS } from './kv-node.ts'

export const AUTH = `Authorization: Bearer ${TOKENS.admin}`
export const HEAD = `HTTP/1.1\r\nHost: 127.0.0.1\r\n${AUTH}\r\n`
export const PUT = `PUT /v1/kv/a ${HEAD}Content-Length: 5\r\n\r\nvalue`
export const GET = `GET /v1/kv/a ${HEAD}\r\n`

/** Turns of the event loop that both sides share: in one a request is answered, in the next that is read. */
export async function moment(): Promise<void> {
  for (let turn = 0; turn < 8; turn++) await new Promise(setImmediate)
}

/** A connection as it is, and what has come over it. */
export async function open(port: number) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  let received = ''
  socket.setEncoding('latin1').on('data', (chunk: string) => {
    received += chunk
  })
  socket.on('error', () => {}) // a reset, as it should be
  const closed = new Promise<string>(resolve => socket.on('close', () => resolve(received)))
  await new Promise(resolve => socket.once('connect', resolve))
  return { socket, closed, received: () => received }
}
