// One client's part of the feed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterFeed } from '../../../../server/http/watch/cluster-feed.ts'
import { Place } from '../../../../server/http/watch/cursor.ts'
import { toldOf } from '../../../../server/http/watch/event-text.ts'
import { Follower } from '../../../../server/http/watch/subscription.ts'

const test = suite('follower')

test('what a group tells at once is no loss for who reads, however long it is as text', () => {
  const follower = new Follower({ place: new Place([2]) } as unknown as ClusterFeed, '')
  const zeros = { shard: 0, key: 'a', value: Buffer.alloc(1024 * 1024) }
  follower.onChanges([1, 2].map(version => toldOf({ ...zeros, version })))
  assert.is(follower.take().length, 2)
})

test.run()
