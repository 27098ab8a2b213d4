// The overview, the status in every header, and the pages that were merged into others.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { SESSION_BOUNDS } from '../../dashboard/auth/session.ts'
import { trafficOf } from '../../dashboard/model/traffic.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { puts, SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { fleetOf } from '../support/dashboard/simulated-fleet.ts'

const test = suite('the overview')
let site: SimulatedDeployment
let cookie = ''

test.before.each(async () => {
  site = new SimulatedDeployment({ machines: 5, groups: 2 })
  cookie = (await site.rig.login(TOKEN.admin)).cookie
})

test.after.each(async () => {
  assert.deepEqual(site.rig.faults, [])
  await site.rig.stop()
})

const get = (path: string) => site.rig.get(path, { cookie })
const textOf = async (path: string) =>
  (await (await get(path)).text()).replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
const traffic = () => textOf('/overview/-/traffic')
const machines = () => textOf('/overview/-/machines')

test('traffic is unknown before it is measured, and once no group responds', async () => {
  const unknown = /Requests – unknown.*Errors – unknown.*p99 – unknown/
  assert.match(await traffic(), unknown)
  await site.run(4, puts(100))
  assert.match(await traffic(), /Requests 200\/s.*Errors 0\/s none.*p99 8 ms median 2 ms/)
  for (const url of site.urls.slice(1).flat()) site.rig.cluster.statuses.delete(url)
  await site.run(2)
  assert.match(await traffic(), unknown)
})

test('refused requests are errors, also at the shardmasters and on the timeline', async () => {
  const load = {
    'requests_total{op="get",code="unauthorized"}': 40,
    'requests_total{op="get",code="timeout"}': 1,
    'requests_total{op="get",code="no-such-key"}': 500,
  }
  await site.run(4, load)
  site.rig.cluster.metrics.get(site.urls[0][1])['requests_total{op="config",code="forbidden"}'] = 50
  await site.run(1, load)
  assert.match(await traffic(), /Errors 87\/s 2\/s failed, 85\/s refused/)
  assert.match(await textOf('/timeline?from=5m'), /Errors peak 87\/s/)
  assert.match(await textOf('/timeline?from=5m&view=groups'), /g1 g2 Requests peak 541\/s/)
})

test('failures of every class are errors', async () => {
  await site.run(4, {
    'client_failures_total{cause="too-large"}': 8,
    'client_failures_total{cause="abandoned"}': 2,
    'client_failures_total{cause="lock-lost"}': 1,
  })
  assert.match(await traffic(), /Errors 22\/s 16\/s rejected, 4\/s unserved, 2\/s dropped/)
})

test('requests to the shardmasters alone do not make the overview contradict itself', async () => {
  site.rig.cluster.metrics.get(site.urls[0][0])['client_requests_per_second{token="web"}'] = 1.2
  await site.run(4)
  assert.match(await traffic(), /Requests 0\/s at the groups, over 10 s/)
  assert.match(await textOf('/overview/-/clients'), /10 s, shardmasters included.* web 1\.2/)
})

test('bytes outweigh small requests', async () => {
  const gauges = site.rig.cluster.metrics.get(site.urls[1][0])
  gauges['client_requests_per_second{token="chatty"}'] = 23
  await site.run(4)
  assert.match(await textOf('/overview'), /chatty sends 100 % of the 23 requests.s/)
  gauges['client_throughput_bytes{token="importer"}'] = 40 * 2 ** 20
  await site.run(4)
  assert.match(await textOf('/overview'), /importer transfers 40.0 MiB.s, 100 % of all bytes/)
})

test('a sample of an earlier release, which has no refusals, keeps its errors', () => {
  const { requests, errors, refused } = trafficOf({ groups: { 1: [10, 2] } }, null)
  assert.deepEqual([requests, errors, refused], [10, 2, null])
})

test('a batch counts by its operations, or once if it is rejected as a whole', async () => {
  await site.run(4, {
    'requests_total{op="batch",code="ok"}': 10,
    'batch_operations_total{op="put",code="ok"}': 300,
  })
  assert.match(await traffic(), /Requests 600\/s/)
  await site.run(1, { 'requests_total{op="batch",code="overloaded"}': 10 })
  assert.match(await traffic(), /Requests 20\/s.*Errors 20\/s/)
})

test('of many clients, a refused one comes first, and then the busiest', async () => {
  const gauges = site.rig.cluster.metrics.get(site.urls[1][0])
  for (let app = 1; app <= 8; app++) gauges[`client_requests_per_second{token="app${app}"}`] = app
  gauges['client_refusals_per_second{token="billing",reason="expired"}'] = 80
  await site.run(3)
  assert.match(await textOf('/overview/-/clients'), /p99 billing 80 80 – app8 8 0 .* app5 5 0 – $/)
})

test('a dead machine, a dead node and a silent agent are told apart', async () => {
  await site.run(2)
  assert.match(await machines(), /5 of 5 healthy.* m1 z1 up m2/)
  site.kill('m3')
  site.rig.cluster.statuses.delete(site.urls[1][1])
  site.rig.cluster.fleet.machines[3].silentMs = 60_000
  await site.run(3)
  assert.match(
    await machines(),
    /m3 z0 unreachable.* m4 z1 its agent is unreachable.* kv1-m5 is down/,
  )
  assert.match(
    await textOf('/machines'),
    /Machine m3 is unreachable\. The agent of m4 is unreachable.* m3 unreachable .* m4 its agent is unreachable/,
  )
  for (const path of ['/machines', '/machines/m3', '/timeline'])
    assert.doesNotMatch(await textOf(path), /silent/, path)
  assert.deepEqual((await textOf('/nodes/-/nodes?machine=m3')).match(/\w+-m\d/g), [
    'shardmaster-m3',
    'kv2-m3',
  ])
  assert.equal((await get('/nodes?machine=m9')).status, 404)
})

test('without agents, nodes are grouped by host', async () => {
  site.kill('m3')
  site.rig.cluster.fleet = fleetOf(0)
  await site.run(3)
  assert.match(await machines(), /…9\.0\.2 up …9\.0\.3 unreachable/)
})

test('the status is in the title and the header, except for a token with a prefix', async () => {
  site.kill('m3')
  await site.run(4)
  for (const path of ['/', '/runbook', '/no-such-page'])
    assert.match(await textOf(path), /^ Warning · .* Shardglass Warning Overview/, path)
  assert.equal((await (await get('/status.json')).json()).status, 'warning')
  cookie = (await site.rig.login(TOKEN.prefixed)).cookie
  assert.doesNotMatch(await textOf('/no-such-page'), /Warning/)
  assert.equal((await get('/status.json')).status, 403)
})

test('polling the status does not keep a login alive', async () => {
  for (const expected of [200, 401]) {
    site.rig.nowMs += 0.6 * SESSION_BOUNDS.idleMs
    assert.equal((await get('/status.json')).status, expected)
  }
})

test('load counts for the group that owns the shard, whichever node received it', async () => {
  const shard = site.rig.cluster.config.shards.indexOf(2)
  await site.run(4, { ...puts(10), [`shard_operations_total{shard="${shard}"}`]: 10 })
  assert.match(await textOf('/overview/-/groups'), /Operations\/s.* kv1-m\d 0 8.* kv2-m\d 20 8/)
})

test('a machine that waits with an empty volume is not called unreachable', async () => {
  const waiting = { name: 'm2', nodes: [], awaited: 'admission', reason: 'its disk is new' }
  site.rig.cluster.source.waiting = async () => [waiting]
  site.kill('m2')
  await site.run(3)
  const { findings } = site.rig.dashboard.services.reader.health.verdict()
  assert.deepEqual(
    findings.map(({ condition }) => condition),
    ['EmptyVolume'],
  )
  assert.match(await machines(), /m2 .*waits with an empty volume/)
})

test("the dashboard's own machine is never unreachable", async () => {
  const { reader } = site.rig.dashboard.services
  reader.options.ownUrl = urlAt(site.rig.cluster.fleet.machines[1], 'dashboard')
  site.kill('m2')
  await site.run(3)
  assert.match(reader.health.verdict().headline, /^The agent of machine m2 /)
  assert.match(await machines(), /m2 .*2 nodes are down/)
})

test('a drained machine that runs is healthy', async () => {
  site.rig.cluster.fleet.machines[1].drainedUntil = site.rig.nowMs + 600_000
  await site.run(3)
  assert.match(await machines(), /5 of 5 healthy.* up, drained for another 9 min/)
})

test("if the leader's clock is wrong, only its machine is told to set it", async () => {
  for (const { last } of site.rig.cluster.fleet.machines.slice(1)) last.clockOffsetMs = -300_000
  await site.run(3)
  assert.match(await machines(), /4 of 5 healthy.* m1 z1 set its clock/)
  assert.doesNotMatch(await textOf('/machines'), /behind/)
})

test.run()
