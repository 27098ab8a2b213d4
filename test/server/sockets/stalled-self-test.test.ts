// A process has one verdict on its sockets, so this case needs a process of its own.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SWITCH, trust } from '../../../server/sockets/direct.ts'
import { trySockets } from '../../../server/sockets/trial.ts'
import { until } from '../../support/cluster/cluster.ts'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { open, PUT } from '../../support/http/plain-requests.ts'

const test = suite('stalled socket self-test')
const TRIAL_MS = 2_000

delete process.env[SWITCH]

test('a stall during the self-test is no verdict: requests are served, and a later test passes', async () => {
  const verdict = trySockets(TRIAL_MS)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TRIAL_MS + 1)
  assert.equal(await verdict, { type: 'undecided' })
  assert.not(trust.isGiven)
  await withServer(new KvNode().app, async ({ port }) => {
    const put = async (): Promise<void> => {
      const { socket, received } = await open(port)
      socket.write(PUT)
      await until('a response', () => received().includes(' 204 '))
      socket.destroy()
    }
    await put()
    await until('a later trial', () => trust.isGiven)
    await put()
  })
})

test.run()
