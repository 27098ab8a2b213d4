// A dashboard over 10,000 simulated shards, whose nodes serve the real `/v1/top`.

import * as assert from 'uvu/assert'
import { KeyActivity } from '../../server/telemetry/keys/key-activity.ts'
import { topRoute } from '../../server/telemetry/keys/top-route.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { KvNode, withServer } from '../support/http/kv-node.ts'

const SHARDS = 10_000
export const KEY = '<img src=x>'

/** Nine seconds with 100 reads and one conflict in each. */
export function busyNode() {
  const activity = new KeyActivity()
  for (let count = 0; count < 9; count++) {
    activity.on({ type: 'keySampled', shard: 9_999, key: KEY, isWrite: false, weight: 100 }, 0)
    activity.on({ type: 'keyConflicted', shard: 9_999, key: KEY }, 0)
  }
  const top = { report: query => activity.report(query, 0), shardCount: () => SHARDS }
  return new KvNode({ moreRoutes: [topRoute()], top })
}

/** One group, whose replicas are these nodes. */
export async function withDashboard([node, ...others], work, urls = []) {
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
    await rig.poll()
  }
  try {
    await work({ get, stop, rig })
    assert.equal(rig.faults, [])
  } finally {
    await rig.stop()
  }
}
