// Forwarded gets carry their voucher through the gateway, the wire and the leader's state machine.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { withVoucher } from '../../../../server/shardkv/wire/voucher.ts'
import { TestCluster, TOKEN, until } from '../../../support/cluster/cluster.ts'

const test = suite('vouched reads')

test('only linearizable gets carry a voucher', () => {
  const carries = request => 'voucher' in withVoucher(request, () => ({}))
  for (const request of [{ type: 'get', consistency: 'linearizable' }, { type: 'gets' }])
    assert.ok(carries(request))
  for (const request of [
    { type: 'get', consistency: 'stale' },
    { type: 'list' },
    { type: 'write' },
  ])
    assert.not(carries(request))
})

test('the leader counts the gets that a follower forwards, alone or in a batch', async () => {
  const cluster = await TestCluster.start({ groups: [3], storage: 'memory' })
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  const call = async (url, options) => (await fetch(url, { headers, ...options })).text()
  const count = async () => {
    const pages = await Promise.all(cluster.group(1).map(({ url }) => call(`${url}/metrics`)))
    return pages.reduce(
      (sum, page) => sum + Number(/^shardglass_vouched_reads_total\S* (\d+)/m.exec(page)[1]),
      0,
    )
  }
  const batch = {
    method: 'POST',
    body: JSON.stringify({ ops: ['key', 'other'].map(key => ({ op: 'get', key })) }),
  }
  try {
    await cluster.clerk().put('key', 'stored')
    for (const [path, options] of [['/v1/kv/key'], ['/v1/batch', batch]]) {
      const before = await count()
      await until(`a read of ${path} is vouched for`, async () => {
        for (const { url } of cluster.group(1))
          assert.match(await call(url + path, options), 'stored')
        return (await count()) > before
      })
    }
  } finally {
    await cluster.stop()
  }
})

test.run()
