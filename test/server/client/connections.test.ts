// A long-running client must not retain finished exchanges.

import '../../support/steady-clock.ts'
import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Connections } from '../../../server/client/connection/connections.ts'
import { scriptedNode } from './scripted-node.ts'

const test = suite('connections')
const EXCHANGES = 100

test('finished exchanges are released', async () => {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  const node = await scriptedNode(() => ({ status: 204 }))
  const connections = new Connections({ perNode: 1 })
  const given: WeakRef<object>[] = []
  try {
    for (let count = 0; count < EXCHANGES; count++) {
      const limits = { timeoutMs: 30_000 }
      given.push(new WeakRef(limits))
      await connections.exchange(node.url, { method: 'GET', path: '/', headers: {} }, limits)
    }
    await turn()
    collect()
    // The socket, and the compiler, may know a few.
    const kept = given.filter(limits => limits.deref() !== undefined).length
    assert.ok(kept < EXCHANGES / 4, `${kept} are kept`)
  } finally {
    await Promise.all([connections.close(), node.close()])
  }
})

test.run()
