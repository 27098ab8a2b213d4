// The shard pages, over simulated statuses and two nodes that serve the real `/v1/top`.

import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { KvNode } from '../support/http/kv-node.ts'
import { busyNode, KEY, withDashboard } from './shard-rig.ts'

const test = suite('shard pages')

test('the pages add up the replicas, escape keys, and stay small with 10,000 shards', () =>
  withDashboard([busyNode(), busyNode()], async ({ get }) => {
    for (const path of ['/shards/9999', '/shards/find?shard=9999']) {
      const { text } = await get(path)
      assert.match(text, /Shard 9999 .* pinned.* served by .* 200 reads and 0 writes/)
      assert.match(text, /&lt;img src=x&gt; 200 0 .* &lt;img src=x&gt; 2 0 0 .* Unpin it/)
    }
    assert.match((await get('/shards/0')).text, /No operations\. .* No conflicts/)
    const { html, text } = await get('/shards')
    assert.match(text, /Busiest shards .* 9999 g1 200 0 2/)
    assert.ok(html.length < 20_000 && !html.includes(KEY))
    for (const path of ['/shards/10000', '/shards/x', '/shards/find'])
      assert.is((await get(path)).status, 404, path)
    assert.not.match((await get('/shards/9999', TOKEN.reader)).text, 'Unpin')
    for (const path of ['/shards', '/shards/9999.json', '/shards/9999/-/keys', '/shards/-/live']) {
      assert.is((await get(path, TOKEN.prefixed)).status, 403, path)
    }
  }))

test('nodes without a report make the figures partial or unknown, not zero', () =>
  withDashboard([busyNode(), new KvNode()], async ({ get, stop }) => {
    assert.match((await get('/shards/9999')).text, /leave out 1 node/)
    await stop(0)
    const { text } = await get('/shards/9999')
    assert.match(
      text,
      /unavailable: group 1 has lost its majority .* Load unknown .* Unknown: no node/,
    )
  }))

test.run()
