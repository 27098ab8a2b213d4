import './steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'

const test = suite('steady clock')

test('a stall of the process neither fires a timeout nor counts as time', async () => {
  const startedAt = performance.now()
  const signal = AbortSignal.timeout(100)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200)
  await sleep(20)
  const tookMs = performance.now() - startedAt
  assert.ok(tookMs >= 20 && tookMs < 23, `${tookMs} ms`)
  assert.not(signal.aborted)
  assert.is(await sleep(1_000, null, { signal }).catch(error => error.name), 'AbortError')
})

test('timers fire in order, repeat, and can be cleared and restarted', async () => {
  const fired = []
  const note = name => fired.push(name)
  const restarted = setTimeout(note, 30, 'restarted')
  const interval = setInterval(note, 40, 'interval')
  setTimeout(() => restarted.refresh(), 20)
  clearTimeout(setTimeout(note, 10, 'cleared'))
  await sleep(100)
  clearInterval(interval)
  assert.equal(fired, ['interval', 'restarted', 'interval'])
})

test.run()
