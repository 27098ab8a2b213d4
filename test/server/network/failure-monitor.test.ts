import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { afterAwake, FailureMonitors } from '../../../server/network/failure-monitor.ts'

const test = suite('failure monitor')

test('the ports of one process share what is learned, also after its restart', () => {
  const monitors = new FailureMonitors()
  for (const url of ['a', 'b']) monitors.onLocated(url, 'first run')
  monitors.of('a').onWaited(1_000)
  monitors.onLocated('b', 'second run')
  assert.ok(monitors.of('b').responseMs > 200)
  const { silenceMs, responseMs, dialMs, probeMs } = monitors.of('c')
  assert.equal([silenceMs, responseMs, dialMs, probeMs], [300, 150, 1_000, 1_500])
})

test('a stall of this process does not end a wait for a peer', async () => {
  const order: string[] = []
  const ended = new Promise(resolve => afterAwake(30, () => resolve(order.push('given up'))))
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 40)
  setTimeout(() => setImmediate(() => order.push('response')), 5)
  await ended
  assert.equal(order, ['response', 'given up'])
})

test.run()
