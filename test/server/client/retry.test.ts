import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { backoffMs, CallTime, untilDone } from '../../../server/client/calls/retry.ts'
import { ShardglassError } from '../../../server/client/problem.ts'

const test = suite('retry')

const refusal = new ShardglassError({ code: 'no-leader', detail: '', outcome: 'not_applied' })

test('pauses double up to 150 ms, and half of each is jitter', () => {
  for (let tries = 0; tries < 100; tries++) {
    const ceiling = Math.min(150, 10 * 2 ** tries)
    const waitMs = backoffMs(tries)
    assert.ok(waitMs >= ceiling / 2 && waitMs <= ceiling, `${tries}: ${waitMs} ms`)
  }
})

test('a client resumes soon after a leaderless second ends', async () => {
  const startedAt = performance.now()
  let lastRefusedAt = 0
  const doneAt = await untilDone(new CallTime(10_000, undefined), async () => {
    if (performance.now() - startedAt > 1_000) {
      return { type: 'done' as const, value: performance.now() }
    }
    lastRefusedAt = performance.now()
    return { type: 'again' as const, error: refusal }
  })
  // A pause, and what a busy machine adds to it.
  assert.ok(doneAt - lastRefusedAt < 350, `${doneAt - lastRefusedAt} ms`)
})

for (const moment of ['an attempt', 'a pause']) {
  for (const outcome of ['not_applied', 'unknown']) {
    test(`an abort during ${moment} keeps the earlier failure, and the outcome ${outcome}`, async () => {
      const abort = new AbortController()
      const last =
        moment === 'a pause'
          ? { type: 'again', error: outcome === 'unknown' ? refusal.asUnknown() : refusal }
          : { type: 'failed', error: new ShardglassError({ code: 'aborted', detail: '', outcome }) }
      const attempt = async () => {
        abort.abort()
        return last
      }
      const time = new CallTime(10_000, abort.signal)
      const first = { type: 'again', error: refusal }
      const error = await untilDone(time, attempt, first).catch(thrown => thrown)
      assert.equal(
        [error.code, error.cause?.code, error.outcome],
        ['aborted', 'no-leader', outcome],
      )
    })
  }
}

test.run()
