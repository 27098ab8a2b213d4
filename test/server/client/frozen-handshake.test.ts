// A frozen process accepts connections, since its kernel does, and never completes a handshake.

import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { suite } from 'uvu'
import { REQUEST_TIMEOUT_MS } from '../../../server/base/limits.ts'
import { callNode, closeKeptConnections } from '../../../server/client/connection/call-node.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('calls to a frozen node over TLS')
runInVirtualTime(test)

test('each times out, also one that waits for the handshake of an earlier call', async () => {
  const sockets = []
  const server = createServer(socket => sockets.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${server.address().port}`
  const reasons = []
  try {
    for (const share of [0.4, 0.4, 0.4, 2]) {
      const call = { path: '/metrics', timeoutMs: share * REQUEST_TIMEOUT_MS }
      reasons.push((await callNode(url, call)).reason)
    }
  } finally {
    await closeKeptConnections()
    for (const socket of sockets) socket.destroy()
    server.close()
  }
  assert.deepEqual(reasons, Array(4).fill('timeout'))
})

test.run()
