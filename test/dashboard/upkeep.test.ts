// The balancer, defragmentation, backups and readmission on the dashboard, over simulated nodes.
// test/cluster/upkeep.test.ts drives real ones.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { suite } from 'uvu'
import { SCHEDULE } from '../server/shardmaster/fleet/agents.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { FLEET_NOW, fleetOf, machineOf } from '../support/dashboard/simulated-fleet.ts'
import { MASTERS, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { until } from '../support/until.ts'

const test = suite('upkeep on the dashboard')
const MIB = 2 ** 20
const HOUR = 3_600_000
const HOSTILE = '<b>"m9\u202e\n'
const BALANCER = {
  isOn: true,
  holdMs: HOUR,
  state: 'blocked',
  reason: 'group 1 holds 160 MiB and group 2 holds 40 MiB, but the disk of kv2-m3 lacks 90 MiB',
  bytesSkew: 0.6,
  loadSkew: 0,
  reclaimableBytes: 500 * MIB,
}
const STEP = { revision: 2, slot: 7, at: FLEET_NOW - HOUR, purpose: null, actor: 'ann' }

let rig: DashboardRig
let admin = null
let servers: Server[] = []
/** The URLs of group 1, whose replicas are the only ones with a disk. */
let urls: string[] = []
/** The replicas that were told to defragment, and the fleet's actions that were no preview. */
let started: number[] = []
let made = []

const diskOf = (replica: number) => rig.cluster.statuses.get(urls[replica]).disk

/** A replica that defragments until the test says otherwise, unless its disk is full. */
async function serve(replica: number): Promise<Server> {
  const server = createServer(({ method }, response) => {
    const disk = diskOf(replica)
    if (method === 'GET')
      return response.end(JSON.stringify(rig.cluster.statuses.get(urls[replica])))
    started.push(replica)
    if (disk.isFull)
      return response
        .writeHead(507, { 'content-type': 'application/problem+json' })
        .end(JSON.stringify({ code: 'disk-full', detail: 'a copy needs 9 MiB more free space' }))
    disk.defrag = { state: 'running', beforeBytes: 900 * MIB, copiedBytes: 70 * MIB }
    return response.end('{}')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

function finish(replica: number): void {
  const defrag = { state: 'done', beforeBytes: 900 * MIB, afterBytes: 600 * MIB }
  Object.assign(diskOf(replica), { defrag, reclaimableBytes: 0 })
}

test.before.each(async () => {
  rig = new DashboardRig()
  rig.ownToken = TOKEN.reader
  started = []
  made = []
  servers = await Promise.all([0, 1, 2].map(serve))
  urls = servers.map(server => `http://127.0.0.1:${server.address().port}`)
  const { statuses, config } = rig.cluster
  for (const [replica, old] of urlsOf(1).entries()) {
    const reclaimableBytes = [200 * MIB, 300 * MIB, 8_192][replica]
    const space = { availableBytes: 2 ** 34, reserveBytes: MIB, reclaimableBytes }
    const disk = { ...space, isFull: false, defrag: null, lostWrites: [] }
    statuses.set(urls[replica], { ...statuses.get(old), name: `kv1-${replica}`, disk })
    statuses.delete(old)
  }
  rig.cluster.config = { ...config, groups: { ...config.groups, 1: urls } }
  const history = [
    { ...STEP, op: 'balancer', reason: 'the balancer is on' },
    { ...STEP, revision: 1, op: 'drain', reason: 'm2 is drained' },
  ]
  const fields = { balancer: BALANCER, history, barred: [{ name: HOSTILE, host: 'h' }] }
  rig.cluster.fleet = fleetOf(4, fields, { m4: { state: 'retired' } })
  const extent = { bytes: 3_000 * MIB, from: FLEET_NOW - 150 * HOUR, to: FLEET_NOW - 4_000 }
  const jobs = [
    { name: 'follow', at: FLEET_NOW - 3_000, alertAfterMs: 600_000, extent },
    { name: 'nightly', at: FLEET_NOW - 50 * HOUR, alertAfterMs: 26 * HOUR },
  ]
  statuses.get(MASTERS[0]).machine.lastBackup = { at: FLEET_NOW, alertAfterMs: 1, jobs }
  admin = await rig.login(TOKEN.admin)
  Object.assign(rig.dashboard.services.clients.of(TOKEN.admin).shardmasters, {
    machines: async () => rig.cluster.fleet,
    changeMachines: async (action, { isPreview = false } = {}) => {
      if (!isPreview) made.push(action)
      return { effects: [`the shardmasters would ${action.op}`], warnings: [], gid: null }
    },
  })
  await rig.poll()
})

test.after.each(async () => {
  await rig.stop()
  for (const server of servers) server.close().closeAllConnections()
  assert.deepEqual(rig.faults, [])
})

const htmlOf = async (path: string, { cookie } = admin) => (await rig.get(path, { cookie })).text()
const textOf = async (path: string) =>
  (await htmlOf(path)).replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
const post = (path: string, fields) =>
  rig.post(path, { csrf: admin.csrf, ...fields }, { cookie: admin.cookie })
const audited = () => rig.dashboard.services.audit.newest(9).map(one => [one.what, one.result])

/** Opens a preview, and returns a function that confirms it. */
async function previewed(path: string): Promise<() => Promise<Response>> {
  const html = (await htmlOf(path)).split('<main')[1]
  const inputs = html.matchAll(/type="hidden" name="(\w+)" value="(.*?)"/g)
  const fields = Object.fromEntries([...inputs].map(match => match.slice(1)))
  return () => post(/action="(.*?)"/.exec(html)[1], fields)
}

test('the Overview has the scheduled backup with its state, and warns if it fails', async () => {
  const schedule = { ...SCHEDULE, keepMs: 720 * HOUR, recipients: ['age1x'] }
  const backup = { schedule, pausedBy: null, revision: 1, changedAt: 0 }
  const overviewWith = async (fields, ...standings) => {
    rig.cluster.fleet = fleetOf(2, {
      backup: { ...backup, ...fields },
      backupHost: machineOf(1).id,
    })
    for (const [index, one] of standings.entries())
      rig.cluster.fleet.machines[index].last.backup = { revision: 1, ...one }
    rig.nowMs += 10_000
    await rig.poll()
    return textOf('/')
  }
  const denied = { state: 'failed', problem: `denied ${HOSTILE}` }
  const running = await overviewWith({}, { state: 'running' }, denied)
  assert.match(running, /reach back 6 d.*s3:\/\/acme\/prod run on m1 .*30 days, encrypted to 1 key/)
  assert.match(running, /m2 cannot take over the backups: denied/)
  assert.match(await overviewWith({}, denied, denied), /The backups to \S+ fail on m1: denied/)
  assert.ok(!(await htmlOf('/')).includes(HOSTILE))
  await checkPages(rig, ['/'])
  assert.match(await overviewWith({ pausedBy: 'a restore' }), /are paused by a restore/)
})

test("Shards has the balancer's state, reason and own steps, and says if they are old", async () => {
  const text = await textOf('/shards/-/balancer')
  assert.match(
    text,
    /On, blocked\. Group 1 holds .* 60 % from an even share of the data\. Some stores/,
  )
  assert.match(text, /The balancer is on\. By ann/)
  assert.doesNotMatch(text, /drained/)
  rig.cluster.isMasterAway = true
  await rig.poll()
  assert.match(await textOf('/shards'), /The shardmasters do not respond.*On, blocked/)
})

test('only an admin is offered the switch and the defragmentation', async () => {
  const reader = await rig.login(TOKEN.reader)
  for (const [path, button] of [
    ['/shards', 'Turn off…'],
    ['/nodes', 'Defragment…'],
    ['/machines', 'Readmit…'],
  ]) {
    assert.ok((await htmlOf(path)).includes(button), path)
    assert.ok(!(await htmlOf(path, reader)).includes(button), path)
  }
})

test('the balancer is switched, and a machine readmitted, as previewed and audited', async () => {
  const cases = [
    ['op=balancer&to=off', { op: 'balancer', isOn: false, holdMs: null }, 'turn the balancer off'],
    ['op=balancer&to=on&for=0', { op: 'balancer', isOn: true, holdMs: 0 }, /hold of 0 s/],
    ['op=readmit&name=m4', { op: 'readmit', name: 'm4' }, 'readmit m4'],
    ['op=readmit&name=m4&empty=yes', { op: 'admit', name: 'm4' }, /m4 with an empty data/],
    ['op=readmit&name=dropped', { op: 'admit', name: 'dropped' }, /dropped with an empty/],
  ]
  for (const [query, action, what] of cases) {
    const confirm = await previewed(`/reconfigure/machines?${query}`)
    assert.deepEqual(made, [])
    const back = action.op === 'balancer' ? '/shards' : '/machines'
    assert.equal((await confirm()).headers.get('location'), back)
    assert.deepEqual(made.splice(0), [action])
    assert.match(audited()[0][0], new RegExp(what))
  }
})

test('without agents too, the switch shows its effect at once', async () => {
  rig.cluster.fleet = fleetOf(0, { balancer: BALANCER })
  await rig.poll()
  const confirm = await previewed('/reconfigure/machines?op=balancer&to=off')
  rig.cluster.fleet = fleetOf(0, { balancer: { ...BALANCER, isOn: false, state: 'off' } })
  await confirm()
  assert.match(await textOf('/shards'), /Off: it only plans\. Group 1 holds.*Turn on…/)
  assert.equal(JSON.parse(await htmlOf('/shards.json')).balancer.state, 'off')
})

test('a readmission is refused if the machine has come back with other data', async () => {
  const confirm = await previewed('/reconfigure/machines?op=readmit&name=m4')
  rig.cluster.fleet.applicants = [{ name: 'm4', id: 'new', state: 'waiting', reason: '' }]
  assert.equal((await confirm()).status, 412)
  assert.deepEqual(made, [])
})

test('a retired disk beside its successor is offered only while it asks to join', async () => {
  const { fleet } = rig.cluster
  const offered = async () => (await htmlOf('/machines')).includes('<option value="m2"')
  fleet.machines.push({ ...machineOf(2), id: 'old', state: 'retired' })
  assert.equal(await offered(), false)
  fleet.applicants = [{ name: 'm2', id: 'old', state: 'refused', reason: 'it is retired' }]
  assert.equal(await offered(), true)
  assert.ok((await htmlOf('/machines')).includes('>&lt;b&gt;&quot;m9\\u{202e}\\u{a}</option>'))
})

test('a defragmentation takes one replica at a time, and goes on after a refusal', async () => {
  assert.match(await textOf('/nodes'), /would free 500 MiB on 2 replicas/)
  const confirm = await previewed('/defragment')
  const another = await previewed('/defragment')
  diskOf(0).isFull = true
  for (const { headers } of await Promise.all([confirm(), confirm()]))
    assert.equal(headers.get('location'), '/nodes#space')
  await until('the first copy', () => started.length > 0)
  assert.equal((await another()).status, 409)
  assert.match(await textOf('/nodes'), /Defragmenting kv1-1 , replica 1 of 2.*now: 70 MiB copied/)
  assert.deepEqual(started, [1])
  finish(1)
  await until('the end of the run', () => !rig.dashboard.services.defragmenter.isRunning)
  assert.deepEqual(started, [1, 0])
  assert.match(await textOf('/nodes'), /kv1-0: a copy needs 9 MiB more free space/)
  assert.deepEqual(audited()[0], ['defragment 2 replicas', 'freed 300 MiB on 1 replica; 1 failed'])
})

test("a stop, and the dashboard's end, begin no further replica", async () => {
  await (await previewed('/defragment?gid=1'))()
  await until('the first copy', () => started.length > 0)
  await (await previewed('/defragment'))()
  finish(1)
  await until('the end of the run', () => !rig.dashboard.services.defragmenter.isRunning)
  assert.match(await textOf('/nodes'), /on 1 replica; stopped before the other 1/)
  await post('/defragment/start', { sure: 'yes', replicas: '1/0 1/2' })
  await until('the second copy', () => started.length > 1)
  await rig.restart()
  assert.deepEqual(started, [1, 0])
  assert.match(audited()[0][1], /1 failed; stopped before the other 1/)
})

test('a defragmentation needs a current preview, which warns of a group without a spare', async () => {
  const confirm = await previewed('/defragment')
  const many = Array.from({ length: 1_001 }, (_, gid) => `${gid}/0`).join(' ')
  for (const [fields, status] of [
    [{ replicas: '1/0' }, 400],
    [{ sure: 'yes', replicas: many }, 400],
    [{ sure: 'yes', replicas: urls[0] }, 412],
    [{ sure: 'yes' }, 412],
  ])
    assert.equal((await post('/defragment/start', fields)).status, status)
  assert.match(await textOf('/defragment?replica=1/2'), /nothing to free/)
  for (const query of ['gid=2', 'gid=x', 'machine=none', 'replica=1/9'])
    assert.equal((await rig.get(`/defragment?${query}`, admin)).status, 404)
  assert.doesNotMatch(await textOf('/defragment'), /can be spared/)
  rig.cluster.statuses.delete(urls[0])
  assert.equal((await confirm()).status, 412)
  assert.match(await textOf('/defragment'), /No replica can be spared in group 1/)
  assert.deepEqual(started, [])
})

test('the list of stores can be read to its end', async () => {
  const { disk } = rig.cluster.statuses.get(urls[0])
  for (const status of rig.cluster.statuses.values()) status.disk = disk
  await rig.poll()
  const html = await htmlOf('/nodes/-/space')
  assert.match(html, /on 9 replicas.*<summary>and 3 more/s)
  assert.equal(html.match(/<th scope="row">/g).length, 9)
})

test('the pages fit and pass axe, and work by keyboard without scripts', async () => {
  await checkPages(rig, ['/shards', '/nodes', '/defragment', '/settings', '/machines/m4'])
  await inBrowser(rig, async open => {
    const page = await open('/defragment', { hasScripts: false })
    for (const [selector, url] of [
      ['a[href*="replica=1%2F0"]', /replica=/],
      ['main button', /nodes#space$/],
    ]) {
      await tabTo(page, selector)
      await Promise.all([page.waitForURL(url), page.keyboard.press('Enter')])
    }
    assert.match(await page.innerText('#space'), /Defragmenting kv1-0, replica 1 of 1/)
  })
})

test.run()
