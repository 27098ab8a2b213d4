// The recovery page: what it previews, and what it takes to confirm. The nodes are stand-ins.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ShardglassError } from '../../server/client/clerk.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { MASTERS, serving, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('recovery on the dashboard')
const PLAN = {
  ...{ need: 'behind', isComplete: true, own: 0, newest: 7, next: 2000, warnings: [] },
  ...{ absent: [2], unlocated: [1], moving: [] },
  groups: [{ gid: 2, state: 'silent', config: null, shards: 1 }],
}
let rig: DashboardRig
let session: { cookie: string; csrf: string }
let nodes = []
let plan = PLAN
let calls = []

/** Replica 0 of the group, alone in it. A forced recovery makes it the leader. */
async function startNode(gid: number) {
  const base = statusOf(gid, 0, gid === 0 ? [] : [serving(0)])
  const status = {
    ...base,
    members: base.members.slice(0, 1),
    formation: 'a',
    rules: { current: 3, newest: 3 },
  }
  const server = createServer(({ method, url }, response) => {
    if (method === 'POST' && !url.includes('dryRun')) {
      calls.push(url)
      Object.assign(status, { role: 'leader', formation: 'a+1' })
    }
    response.end(JSON.stringify(status))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { status, server, url: `http://127.0.0.1:${server.address().port}` }
}

test.before.each(async () => {
  rig = new DashboardRig()
  nodes = [await startNode(0), await startNode(1)]
  plan = PLAN
  calls = []
  const config = { ...rig.cluster.config, num: 1, shards: [1], groups: { 1: [nodes[1].url] } }
  const record = async (...args) => {
    calls.push(args)
    nodes[1].status.machine.config = 2000
    return { num: 2000 }
  }
  Object.assign(shardmasters(), {
    members: async () => ({ 0: [nodes[0].url], ...config.groups }),
    query: async () => config,
    history: async () => [config],
    change: record,
    recovery: { planRebuild: async () => plan, rebuild: record, acceptData: record },
  })
  session = await rig.login(TOKEN.admin)
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
  for (const { server } of nodes) server.close()
})

const shardmasters = () => rig.dashboard.services.clients.of(TOKEN.admin).shardmasters
const html = async (path: string) => (await rig.get(path, { cookie: session.cookie })).text()

async function look(): Promise<void> {
  rig.nowMs += 5_000
  await rig.poll()
}

/** Sends the page's recovery form. */
function submit(page: string, confirm: string, { cookie, csrf } = session) {
  const [, action, gid, terms] =
    /action="(\/recovery\/\w+)".*?name="gid" value="(\w+)".*?name="terms" value="(\w+)"/s.exec(page)
  const [, formId] = /name="formId" value="(.*?)"/.exec(page.slice(page.indexOf(action)))
  return rig.post(action, { csrf, formId, gid, terms, confirm, reason: 'fire' }, { cookie })
}

test('the page of a healthy group links to the recovery page, which offers nothing', async () => {
  assert.match(await html('/groups/1'), 'href="/groups/1/recovery"')
  const page = await html('/groups/1/recovery')
  assert.match(page, 'nothing is lost')
  assert.not.match(page, /name="confirm"|will elect/)
})

test('the shardmasters are rebuilt only by an admin who typed the words under the current preview', async () => {
  rig.cluster.statuses.get(MASTERS[0]).machine.isDataMissing = true
  await look()
  assert.match(await html('/overview/-/health'), 'href="/groups/0/recovery"')
  const page = await html('/groups/0/recovery')
  for (const text of ['Switch off first', 'LOST: any later join', 'No leader of group 2'])
    assert.match(page, text)
  const writer = await rig.login(TOKEN.writer)
  assert.is((await submit(page, 'recover shardmasters', writer)).status, 403)
  assert.is((await submit(page, 'yes')).status, 400)
  plan = { ...PLAN, absent: [1, 2] }
  const changed = await submit(page, 'recover shardmasters')
  assert.is(changed.status, 409)
  const again = await changed.text()
  assert.match(again, /has changed since the preview.*name="reason" value="fire"/s)
  assert.equal(calls, [])
  plan = PLAN
  const fresh = await html('/groups/0/recovery')
  for (const response of await Promise.all([1, 2].map(() => submit(fresh, 'recover shardmasters'))))
    assert.match(await response.text(), 'at configuration 2000')
  assert.equal(calls, [[[2], 'fire']])
})

test('a group without a majority is recovered from its survivor', async () => {
  Object.assign(nodes[1].status, { role: 'follower', members: statusOf(1, 0, []).members })
  const page = await html('/groups/1/recovery')
  assert.match(page, /Kept: shard 0.*Switch off first: 1\/1/s)
  assert.equal(calls, [])
  assert.match(await (await submit(page, 'recover group 1')).text(), 'available again')
  assert.equal(calls, ['/v1/recover?formation=a&reason=fire'])
})

test('the whole cluster is recovered by one confirmation, whose preview marks the losses', async () => {
  Object.assign(nodes[1].status, { role: 'follower', members: statusOf(1, 0, []).members })
  plan = { ...PLAN, need: null }
  const page = await html('/groups/all/recovery')
  assert.match(page, /in this order: group 1.*<b class="bad">Later acknowledged writes are lost/s)
  assert.is((await submit(page, 'recover group 1')).status, 400)
  assert.match(await (await submit(page, 'recover cluster')).text(), 'The cluster is available')
  assert.equal(calls, ['/v1/recover?formation=a&reason=fire'])
})

test('a group without its data begins empty', async () => {
  Object.assign(nodes[1].status.machine, { isDataMissing: true, config: null, shards: [] })
  const page = await html('/groups/1/recovery')
  assert.match(page, 'LOST: all keys of shards 0')
  assert.is((await submit(page, 'recover group 1')).status, 200)
  assert.equal(calls, [[1, 'a', 'began empty: fire']])
})

test('lost shards are reopened', async () => {
  rig.cluster.statuses.get(urlsOf(1)[0]).machine.shards[1].isLost = true
  await look()
  assert.match(await html('/overview/-/health'), 'href="/groups/1/recovery"')
  assert.is((await submit(await html('/groups/1/recovery'), 'reopen empty')).status, 200)
  assert.equal(calls, [[{ op: 'reopen', shards: [2] }, { reason: 'fire' }]])
})

test('the history of configurations continues across the gap of a rebuild', async () => {
  const old = { ...rig.cluster.config, num: 0, cause: { op: 'init' } }
  const rebuilt = { ...old, num: 2000, cause: { op: 'rebuild', from: 7, actor: 'ada', reason: '' } }
  rig.cluster.config = rebuilt
  const lost = new ShardglassError({ code: 'not-found', detail: 'lost', outcome: 'not_applied' })
  Object.assign(shardmasters(), {
    history: async () => [rebuilt, old],
    query: () => Promise.reject(lost),
  })
  await look()
  assert.match(await html('/configs'), /shardmasters rebuilt.*initial configuration/s)
  assert.match(await html('/configs/2000'), 'rebuild of the shardmasters by ada')
  assert.match(await html('/configs/1999'), 'There is no configuration 1999')
})

test.run()
