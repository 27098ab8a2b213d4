// The shard pages, over simulated statuses and two nodes that serve the real `/v1/top`.

import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KeyActivity } from '../../server/telemetry/keys/key-activity.ts'
import { topRoute } from '../../server/telemetry/keys/top-route.ts'
import { DashboardRig, TOKEN } from '../support/dashboard-rig.ts'
import { KvNode, withServer } from '../support/kv-node.ts'
import { simulated, urlsOf } from '../support/simulated-asker.ts'

const test = suite('shard pages')
const SHARDS = 10_000
const KEY = '<img src=x>'

/** Nine seconds with 100 reads and one conflict in each. */
function busyNode() {
  const activity = new KeyActivity()
  for (let count = 0; count < 9; count++) {
    activity.on({ type: 'keySampled', shard: 9_999, key: KEY, isWrite: false, weight: 100 }, 0)
    activity.on({ type: 'keyConflicted', shard: 9_999, key: KEY }, 0)
  }
  const route = topRoute({ report: query => activity.report(query, 0), shardCount: () => SHARDS })
  return new KvNode({ moreRoutes: [route] })
}

/** One group, whose replicas are these nodes. */
async function withDashboard([node, ...others], work, urls = []) {
  if (node !== undefined) {
    return withServer(node.app, ({ port }) =>
      withDashboard(others, work, [...urls, `http://127.0.0.1:${port}`]),
    )
  }
  const cluster = simulated(SHARDS, 1)
  cluster.config = { ...cluster.config, groups: { 1: urls }, pinned: [9_999] }
  for (const [id, url] of urls.entries())
    cluster.statuses.set(url, cluster.statuses.get(urlsOf(1)[id]))
  const rig = new DashboardRig(cluster)
  const get = async (path, token = TOKEN.admin) => {
    const cookie = (await rig.post('/login', { token })).headers.get('set-cookie').split(';')[0]
    const response = await rig.get(path, { cookie })
    const html = await response.text()
    return {
      status: response.status,
      html,
      text: html.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' '),
    }
  }
  const stop = async id => {
    cluster.statuses.delete(urls[id])
    rig.nowMs += 2_000
    await rig.dashboard.services.reader.refresh()
  }
  try {
    await work({ get, stop })
    assert.equal(rig.faults, [])
  } finally {
    await rig.stop()
  }
}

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

test('older and dead nodes make the figures partial or unknown, not zero', () =>
  withDashboard([busyNode(), new KvNode()], async ({ get, stop }) => {
    assert.match((await get('/shards/9999')).text, /leave out 1 node.* does not sample keys/)
    await stop(0)
    const { text } = await get('/shards/9999')
    assert.match(
      text,
      /unavailable: group 1 has lost its majority .* Load unknown .* Unknown: no node/,
    )
  }))

test.run()
