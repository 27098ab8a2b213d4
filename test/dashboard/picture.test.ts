// The overview's picture of the cluster, and the undo of a configuration.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { changeRows } from '../../dashboard/model/change-trace.ts'
import { undoOf } from '../../dashboard/model/undo.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { ChangeRig } from '../support/dashboard/change-rig.ts'
import { type DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { busyNode, withDashboard } from './shard-rig.ts'

const test = suite('the picture of the cluster, and undo')
let rig: DashboardRig | null = null

test.after.each(async () => {
  assert.deepEqual(rig?.faults ?? [], [])
  await rig?.stop()
  rig = null
})

async function visit(at: DashboardRig, token = TOKEN.admin) {
  rig = at
  const session = await at.login(token)
  return async (path: string) => (await at.get(path, session)).text()
}

const textOf = (html: string) => html.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
const classOf = (html: string, id: string) => new RegExp(`id="${id}" class="(.*?)"`).exec(html)?.[1]
const heldBy = (site: SimulatedDeployment, gid: number) =>
  site.rig.cluster.statuses.get(site.urls[gid][0]).machine.shards

test('a shard is as wide as its data and as full as its load, or the reverse', async () => {
  const site = new SimulatedDeployment({ machines: 5, groups: 2 })
  const get = await visit(site.rig)
  heldBy(site, 1)[0].bytes = 40_000
  const busy = (shard: number) => `shard_operations_total{shard="${shard}"}`
  await site.run(3, { [busy(0)]: 10, [busy(2)]: 40 })
  const classes = (html: string) => ['shard-0', 'shard-2'].map(id => classOf(html, id))
  assert.deepEqual(classes(await get('/')), ['shard w16 f2', 'shard w4 f8'])
  assert.deepEqual(classes(await get('/?by=load')), ['shard w4 f8', 'shard w16 f2'])
  assert.match(textOf(await get('/overview/-/machines')), /m4 z1 up 100 ops\/s/)
  assert.match(textOf(await get('/reconfigure')), / 0 g1 39.1 KiB 20\/s 1 g2 9.8 KiB 0\/s /)
})

test('the tiles of a large cluster also show the part of a name that differs', async () => {
  const site = new SimulatedDeployment({ machines: 14, groups: 2 })
  for (const [at, machine] of site.rig.cluster.fleet.machines.entries())
    machine.name = `192.168.100.${at + 1}`
  const get = await visit(site.rig)
  await site.run(3, {})
  for (const path of ['/overview/-/machines', '/overview/-/map', '/machines/-/machines']) {
    const labels = [...(await get(path)).matchAll(/<(?:b|span)>([^<]*100\.\d+)</g)]
    assert.ok(labels.length >= 9, path)
    for (const [, label] of labels) assert.match(label, /^…100\.\d+$/, path)
  }
})

test("machines' columns show the part of their names that differs", async () => {
  const site = new SimulatedDeployment({ machines: 3, groups: 1 })
  const get = await visit(site.rig)
  for (const [names, labels] of [
    ['127.77.0.1 127.77.0.2 127.77.0.3', '…77.0.1 …77.0.2 …77.0.3'],
    ['shardglass-0 shardglass-1 shardglass-2', '…0 …1 …2'],
    ['db1.example.com db2.example.com db3', 'db1.example.com db2.example.com db3'],
    ['db-1 db-2 db-3', 'db-1 db-2 db-3'],
  ]) {
    for (const [at, name] of names.split(' ').entries())
      site.rig.cluster.fleet.machines[at].name = name
    await site.run(3, {})
    const heads = (await get('/overview/-/machines')).matchAll(/<a [^>]*title=".*?">(.*?)</g)
    assert.equal([...heads].map(([, label]) => label).join(' '), labels)
  }
  assert.match(await get('/'), /title="Until the leader [^>]* counts as its rows[^>]*>Keys/)
})

test('above 256 shards, the leaders are asked for the busiest, once for all viewers', () =>
  withDashboard([busyNode(), busyNode()], async ({ get, rig: { dashboard } }) => {
    const { connections } = dashboard.services
    const exchange = connections.exchange
    let asked = 0
    connections.exchange = (url, request, ...rest) => {
      if (request.path.startsWith('/v1/top')) asked += 1
      return exchange(url, request, ...rest)
    }
    for (const token of [TOKEN.admin, TOKEN.reader]) {
      const { html } = await get('/overview/-/map?by=load', token)
      assert.match(html, /class="shard w16[^>]*title="shard 9999, about [^"]*, 100 ops\/s"/)
    }
    assert.equal(asked, 1)
  }))

test('the picture stays the same until a change is large enough to see', async () => {
  const site = new SimulatedDeployment({ machines: 5, groups: 2 })
  const get = await visit(site.rig)
  const grown = async (factor: number, afterMs: number) => {
    for (const shard of heldBy(site, 1)) shard.bytes *= factor
    site.rig.nowMs += afterMs
    await site.rig.poll()
    return get('/overview/-/map')
  }
  await site.run(3)
  const first = await get('/overview/-/map')
  assert.equal(await grown(1.02, 6_000), first)
  assert.equal(await grown(2, 1_000), first)
  assert.notEqual(await grown(1, 5_000), first)
})

test('100 machines and 4,096 shards take under 70 kB, and one group can be unfolded', async () => {
  const site = new SimulatedDeployment({ machines: 100, groups: 50, shards: 4_096 })
  const get = await visit(site.rig)
  heldBy(site, 30)[7].bytes = 1e9
  for (const url of site.urls[1]) site.rig.cluster.statuses.delete(url)
  await site.run(1)
  const map = await get('/overview/-/map')
  const size = map.length + (await get('/overview/-/machines')).length
  assert.ok(size < 70_000, `${size} bytes`)
  assert.match(classOf(map, `shard-${heldBy(site, 30)[7].shard}`), /w16/)
  assert.match(textOf(map), /group 1 no leader .* 11 more groups .* 82 shards are unavailable/)
  const opened = /id="group-30".*?<\/li>/.exec(await get('/overview/-/map?group=30'))[0]
  assert.equal(opened.match(/id="shard-/g).length, 82)
})

test("a machine's name stays text, and only an admin is offered moves", async () => {
  for (const machines of [3, 12]) {
    const site = new SimulatedDeployment({ machines, groups: 2 })
    await rig?.stop()
    const get = await visit(site.rig, TOKEN.reader)
    Object.assign(site.rig.cluster.fleet.machines[0], { name: '<u>"\u202e', zone: '<u>\u0007' })
    await site.run(1)
    const html = await get('/')
    assert.match(html, /&lt;u&gt;&quot;\\u\{202e\}/)
    assert.doesNotMatch(/id="picture".*?<\/section>/s.exec(html)[0], /<u>|[\u202e\p{Cc}]|<dialog/u)
    assert.doesNotMatch(await get('/handoffs/latest/0'), /Plan the move/)
    assert.match(await get('/configs/2/undo'), /Not allowed/)
  }
})

test('with agents, an added group is previewed with its data and time, and no address is typed', async () => {
  const get = await visit(await ChangeRig.start())
  assert.match(
    textOf(await get('/reconfigure/machines?op=addGroup')),
    /Moves 5 shards Data 5\d\d keys, 48.9 KiB Time .* about 1 s/,
  )
  for (const path of ['/reconfigure', '/groups/1'])
    assert.doesNotMatch(await get(path), /<textarea/)
})

test('the trace of an added group names the wait between the click and the join', () => {
  const span = (name: string, op: string, startMicros: number) => ({
    name,
    startMicros,
    durationMicros: 10,
    attributes: { [ATTR.op]: op },
  })
  const rows = changeRows([span(SPAN.change, 'join', 900), span(SPAN.action, 'addGroup', 0)])
  assert.deepEqual(
    rows.map(({ from, to }) => `${from}-${to}`),
    ['0-10', '10-900', '900-910'],
  )
})

const BASE = simulated(4, 2).config
const [A, B, C] = urlsOf(1)
const D = 'http://127.0.1.9:4000'
const ONLY_1 = { groups: { 1: urlsOf(1) }, shards: [1, 1, 1, 1] }
const SEATS = { seats: { 1: ['a', 'b', 'c'], 2: ['a', 'b', 'c'] } }
const moved = (shards: number[], more = {}) => ({ cause: { op: 'moves' }, shards, ...more })
const back = (pin: boolean | null, ...pairs: number[][]) => ({
  op: 'moves',
  moves: pairs.map(([shard, gid]) => ({ shard, gid })),
  pin,
})
const JOIN = { cause: { op: 'join', gid: 2 } }
const LEAVE = { cause: { op: 'leave', gid: 2 }, ...ONLY_1 }
const ADDED = { cause: { op: 'address', gid: 1 }, addresses: { 1: [A, B, C, D] } }

// Each row has the fields before the change, those after it, those changed since, and the result.
for (const [name, before, config, since, expected, note] of [
  ['a move', {}, moved([2, 1, 1, 2]), {}, back(null, [0, 1], [1, 2])],
  ['a move that pins', {}, moved([2, 2, 1, 2], { pinned: [0] }), {}, back(false, [0, 1])],
  ['an unpinning', { pinned: [3] }, moved(BASE.shards), {}, back(true, [3, 2])],
  [
    'a move with mixed pins',
    { pinned: [0] },
    moved([2, 1, 1, 2]),
    {},
    back(null, [0, 1], [1, 2]),
    /Pins stay/,
  ],
  [
    'a move, partly moved on',
    {},
    moved([2, 1, 1, 2]),
    { shards: [1, 1, 1, 2] },
    back(null, [1, 2]),
    /1 shard stays/,
  ],
  ['a move that was undone', {}, moved([2, 2, 1, 2]), BASE, /moved its shards again/],
  ['a move from a group that has left', {}, moved([1, 1, 1, 2]), ONLY_1, /have left/],
  ['a join', ONLY_1, JOIN, {}, { op: 'leave', gid: 2 }, /spread evenly/],
  ['the join of a group that has left', ONLY_1, JOIN, ONLY_1, /has left since/],
  ['the only join', {}, { ...ONLY_1, cause: { op: 'join', gid: 1 } }, {}, /only group/],
  ['a leave', {}, LEAVE, {}, { op: 'join', gid: 2, servers: urlsOf(2) }, /even share/],
  ['a leave under agents', SEATS, LEAVE, {}, /Add a new group/],
  ['the leave of a stopped group', { groups: { 2: [D] } }, LEAVE, {}, /Start them/],
  ['an added replica', {}, ADDED, {}, { op: 'address', gid: 1, servers: [A, B, C, ''] }],
  ['replicas that changed again', {}, ADDED, { addresses: { 1: [A, '', C, D] } }, /changed again/],
  ['a repair by the controller', {}, ADDED, SEATS, /controller places/],
  ['a recovery', {}, { cause: { op: 'recover', gid: 1 } }, {}, /final/],
]) {
  test(`${name} ${expected instanceof RegExp ? 'has no undo, for a reason' : 'is undone'}`, () => {
    const undo = undoOf({
      before: { ...BASE, ...before },
      config: { ...BASE, ...config },
      latest: { ...BASE, ...config, ...since },
      isRunning: url => url !== D,
    })
    if (expected instanceof RegExp) return assert.match(undo, expected)
    assert.deepEqual(undo.change, expected)
    assert.match(undo.notes.join(), note ?? /^$/)
  })
}

test.run()
