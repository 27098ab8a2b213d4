// Busy streams of one node share a rate of events.

import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterFeed } from '../../../server/http/watch/cluster-feed.ts'
import { Follower } from '../../../server/http/watch/follower.ts'
import { EventPace } from '../../../server/http/watch/pace.ts'

const test = suite('the pace of events')

/** For how long each of so many streams is to rest, that all do at once. */
async function rests(pace: EventPace, streams: number): Promise<readonly number[]> {
  const asked: number[] = []
  const sleep = async (ms: number) => void asked.push(ms)
  await Promise.all(Array.from({ length: streams }, () => pace.rest(sleep)))
  return asked
}

test('streams rest the longer the more of them do, but for a second at most', async () => {
  const pace = new EventPace()
  const asked = await rests(pace, 10_000)
  assert.equal([asked[0], asked[100], asked.at(-1)], [0, 100, 1_000])
  assert.equal(await rests(pace, 1), [0], 'when the crowd is quiet again')
})

test('a stream that rests lets few changes gather, but not so many that it could lose them', async () => {
  const pace = { rest: (sleep: (ms: number) => Promise<void>) => sleep(5_000) }
  const follower = new Follower({ pace } as unknown as ClusterFeed, '')
  let isAwake = false
  void follower.gather().then(() => {
    isAwake = true
  })
  const awakeAfter = async (version: number, bytes: number): Promise<boolean> => {
    follower.onChanges([{ shard: 0, version, key: 'a', value: Buffer.alloc(bytes) }])
    await turn()
    return isAwake
  }
  assert.equal([await awakeAfter(1, 100), await awakeAfter(2, 64 * 1024)], [false, true])
})

test.run()
