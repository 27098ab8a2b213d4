// The order of LeaseLeases, on which etcd's own client tests rely.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { startFrontCluster } from '../../support/etcd/front-cluster.ts'

const test = suite('order of leases')

test('leases are listed by expiry, and those of one instant in the order of their grants', async () => {
  const { etcd, stop } = await startFrontCluster({ groups: 1 })
  try {
    const last = await etcd.call('LeaseGrant', { ID: 1n, TTL: 6_000 })
    const together = await Promise.all(
      Array.from({ length: 20 }, () => etcd.call('LeaseGrant', { TTL: 3_000 })),
    )
    const first = await etcd.call('LeaseGrant', { ID: 2n ** 62n, TTL: 600 })
    const { leases } = await etcd.call('LeaseLeases')
    assert.equal(
      leases.map(({ ID }) => ID),
      [first, ...together, last].map(({ ID }) => ID),
    )
  } finally {
    await stop()
  }
})

test.run()
