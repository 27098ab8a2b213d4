// Busy streams of one node share a rate of events.

import '../../../support/steady-clock.ts'
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ResponseBudget } from '../../../../server/http/responses/budget.ts'
import type { ClusterFeed } from '../../../../server/http/watch/cluster-feed.ts'
import { encodeChange } from '../../../../server/http/watch/event-text.ts'
import { Subscription } from '../../../../server/http/watch/subscription.ts'
import { EventThrottle } from '../../../../server/http/watch/throttle.ts'

const test = suite('event throttle')

/** For how long each of so many streams is to rest, that all do at once. */
async function rests(throttle: EventThrottle, streams: number): Promise<readonly number[]> {
  const asked: number[] = []
  const sleep = async (ms: number) => void asked.push(ms)
  await Promise.all(Array.from({ length: streams }, () => throttle.pause(sleep)))
  return asked
}

test('streams pause longer the more of them are throttled, but for a second at most', async () => {
  const throttle = new EventThrottle()
  const asked = await rests(throttle, 10_000)
  assert.equal([asked[0], asked[50]], [0, 50])
  for (const [others, ms] of asked.entries()) {
    const most = Math.min(others, 1_000)
    assert.ok(ms <= most && ms > most - 32, `${ms} ms beside ${others}`)
  }
  assert.equal(await rests(throttle, 1), [0], 'when the crowd is quiet again')
})

test('groups are polled less often while many streams pause, unless they have many changes', async () => {
  const throttle = new EventThrottle()
  const ending = rests(throttle, 1_000)
  const large = { shard: 0, version: 1, key: 'a', value: Buffer.alloc(1024 * 1024) }
  const meanwhile = [throttle.pollPauseMs([]), throttle.pollPauseMs([large])]
  await ending
  assert.equal([...meanwhile, throttle.pollPauseMs([])], [20, 1, 1])
})

test('long pauses end together', async () => {
  const asked: number[] = []
  const throttle = new EventThrottle(() => 7.5)
  await Promise.all(
    Array.from({ length: 1_000 }, () => throttle.pause(async ms => void asked.push(ms))),
  )
  assert.is(new Set(asked.slice(100)).size, 29)
  assert.ok(asked.slice(100).every(ms => (7 + ms) % 32 === 0))
})

test('a paused stream lets a few changes accumulate, but not so many that it could lose them', async () => {
  const throttle = { pause: (sleep: (ms: number) => Promise<void>) => sleep(5_000) }
  const subscription = new Subscription(
    { throttle, budget: new ResponseBudget() } as unknown as ClusterFeed,
    '',
  )
  let isAwake = false
  void subscription.accumulate().then(() => {
    isAwake = true
  })
  const awakeAfter = async (version: number, bytes: number): Promise<boolean> => {
    subscription.onChanges([
      encodeChange({ shard: 0, version, key: 'a', value: Buffer.alloc(bytes) }),
    ])
    await turn()
    return isAwake
  }
  assert.equal([await awakeAfter(1, 100), await awakeAfter(2, 64 * 1024)], [false, true])
})

test.run()
