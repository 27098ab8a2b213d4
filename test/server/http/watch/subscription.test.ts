// One client's part of the feed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ResponseBudget } from '../../../../server/http/responses/budget.ts'
import type { ClusterFeed } from '../../../../server/http/watch/cluster-feed.ts'
import { VersionVector } from '../../../../server/http/watch/cursor.ts'
import { encodeChange } from '../../../../server/http/watch/event-text.ts'
import { Subscription } from '../../../../server/http/watch/subscription.ts'

const test = suite('subscription')

test('a burst from a group is not lost for a client that reads, however long its text', () => {
  const subscription = new Subscription(
    { vector: new VersionVector([2]), budget: new ResponseBudget() } as unknown as ClusterFeed,
    '',
  )
  const zeros = { shard: 0, key: 'a', value: Buffer.alloc(1024 * 1024) }
  subscription.onChanges([1, 2].map(version => encodeChange({ ...zeros, version })))
  assert.is(subscription.take().length, 2)
})

test.run()
