// One client's part of the feed, where the client knows more: it comes from a node that was quicker.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterFeed } from '../../../server/http/watch/cluster-feed.ts'
import { Place } from '../../../server/http/watch/cursor.ts'
import { Follower } from '../../../server/http/watch/follower.ts'
import { toldOf } from '../../../server/http/watch/told.ts'

const test = suite('follower')

test('nobody is led back behind its place, nor told again what it has heard', async () => {
  const feed = { place: new Place([1, 5]), join: async () => feed.place, leave: () => undefined }
  const follower = new Follower(feed as unknown as ClusterFeed, '')
  await follower.begin(new AbortController().signal)
  follower.skipTo([3, 0])
  const change = (version: number) => toldOf({ shard: 0, version, key: 'a', value: null })
  const versions = () => follower.take().map(({ version }) => version)
  feed.place = new Place([2, 6])
  follower.onChanges([change(2)])
  assert.equal(versions(), [])
  assert.equal(follower.place.positions, [3, 6])
  feed.place = new Place([4, 6])
  follower.onChanges([change(3), change(4)])
  assert.equal(versions(), [4])
  assert.equal(follower.place.positions, [4, 6])
})

test('what a group tells at once is no loss for who reads, however long it is as text', () => {
  const follower = new Follower({ place: new Place([2]) } as unknown as ClusterFeed, '')
  const zeros = { shard: 0, key: 'a', value: Buffer.alloc(1024 * 1024) }
  follower.onChanges([1, 2].map(version => toldOf({ ...zeros, version })))
  assert.is(follower.take().length, 2)
})

test.run()
