// The Machines page, its actions, and the findings of a cluster with agents, over a made-up fleet.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ShardglassError } from '../../server/client/clerk.ts'
import { fleetTraceId } from '../../server/telemetry/otlp/span-model.ts'
import { MIB, ModelCluster } from '../server/shardmaster/balancer/model-cluster.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import {
  FLEET_NOW,
  fleetGauges,
  fleetOf,
  machineOf,
  troubledFleet,
} from '../support/dashboard/simulated-fleet.ts'
import { MASTERS, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('machines on the dashboard')
let rig: DashboardRig
let session = null
/** The actions that reached the shardmasters, each with whether it was a preview. */
let sent = []

test.before.each(async () => {
  rig = new DashboardRig()
  rig.ownToken = TOKEN.reader
  show(fleetOf(4))
  session = await rig.login(TOKEN.admin)
  sent = []
  const { shardmasters } = rig.dashboard.services.clients.of(TOKEN.admin)
  // No node is drained here: lost-machines.test.ts drains real ones.
  shardmasters.members = async () => ({})
  shardmasters.machines = async () => rig.cluster.fleet
  shardmasters.changeMachines = async (action, { isPreview = false } = {}) => {
    if (action.name === 'm1') {
      const detail = 'no machine can take its replicas: add a machine'
      throw new ShardglassError({ code: 'conflict', status: 409, detail, outcome: 'not_applied' })
    }
    sent.push([action, isPreview])
    const gid = action.op === 'addGroup' ? 3 : null
    return { effects: ['group 1 moves to m4'], warnings: ['two replicas share a zone'], gid }
  }
  await later()
})

test.after.each(async () => {
  assert.deepEqual(rig.faults, [])
  await rig.stop()
})

function show(fleet): void {
  rig.cluster.fleet = fleet
  rig.cluster.metrics.set(MASTERS[0], fleetGauges(fleet))
}

/** Lets the dashboard poll and scrape for 20 s, which confirms every finding. */
async function later(): Promise<void> {
  for (let polls = 0; polls < 4; polls++) {
    rig.nowMs += 5_000
    await rig.poll()
  }
}

const htmlOf = async (path: string, { cookie } = session) =>
  (await rig.get(path, { cookie })).text()
const textOf = async (path: string, as = session) =>
  (await htmlOf(path, as)).replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
const headline = async () => JSON.parse(await htmlOf('/machines.json')).headline
const verdict = () => rig.dashboard.services.reader.health.verdict()
const work = (state: string, reason: string) => ({ purpose: 'repair', state, gid: 1, reason })

/** Machine m2 holds replica 1 of every group. */
function killM2(fields = {}, silentMs = 60_000): void {
  const urls = [MASTERS[1], urlsOf(1)[1], urlsOf(2)[1]]
  for (const url of urls) rig.cluster.statuses.delete(url)
  // The simulated nodes do not listen at the addresses of the simulated machines.
  rig.dashboard.services.reader.health.options.machineOf = url => (urls.includes(url) ? 'm2' : url)
  show(fleetOf(4, fields, { m2: { silentMs } }))
}

test('the first line says what matters most', async () => {
  const m2 = { silentMs: 60_000 }
  const applicants = [{ name: 'm2', id: 'new', state: 'waiting', reason: 'check the mount' }]
  const cases = [
    [fleetOf(4), 'ok', 'All groups are at full strength on 4 machines; the controller is at rest.'],
    [
      fleetOf(4, {}, { m4: m2 }),
      'note',
      'All groups are at full strength. Machine m4 is unreachable: no group or service depends on it.',
    ],
    [
      fleetOf(4, { work: [work('waiting', 'group 1 is repaired in 240 s')] }, { m2 }),
      'warn',
      'Machine m2 is unreachable. The controller waits. Group 1 is repaired in 240 s.',
    ],
    [
      troubledFleet(),
      'warn',
      'Machine m2 is unreachable. The controller is at work. Group 1 is copied to m4.',
    ],
    [
      fleetOf(4, { work: [work('running', 'a copy'), work('blocked', 'add a machine')] }),
      'bad',
      'The controller needs you. Add a machine.',
    ],
    [fleetOf(4, { applicants }), 'warn', 'Machine m2 is not admitted. Check the mount.'],
    [
      fleetOf(4, { standstill: 'a restore is in progress' }),
      'bad',
      'The controller stands still. A restore is in progress.',
    ],
    [
      fleetOf(4, { pausedBy: 'ann', standstill: 'paused' }),
      'warn',
      'The controller is paused by ann: nothing is repaired until you resume it.',
    ],
  ]
  for (const [fleet, level, text] of cases) {
    show(fleet)
    await rig.poll()
    assert.deepEqual(await headline(), { level, text })
  }
})

test('a replica that is down is no full strength, even before the controller knows', async () => {
  rig.cluster.statuses.delete(urlsOf(2)[1])
  await later()
  assert.equal((await headline()).text, 'Not all replicas of group 2 respond and vote.')
})

test('without shardmasters the last view stays, with its age', async () => {
  rig.cluster.isMasterAway = true
  await later()
  assert.match(await textOf('/machines'), /Cannot read the machines .* 20 s ago.* 4 machines/)
})

test('without shardmasters, a machine that dies is not shown with its last report', async () => {
  const site = new SimulatedDeployment({ machines: 4, groups: 2 })
  const { cluster } = site.rig
  const login = await site.rig.login(TOKEN.admin)
  const read = async (path: string) =>
    (await (await site.rig.get(path, login)).text()).replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
  try {
    await site.run(2)
    cluster.isMasterAway = true
    cluster.fleet = structuredClone(cluster.fleet)
    for (const name of ['m2', 'm3']) site.kill(name)
    await site.run(2)
    assert.match(await read('/overview/-/machines'), /m2 z2 no replica responds/)
    for (const path of ['/machines', '/machines/m2']) {
      const text = await read(path)
      assert.match(text, /Cannot read the machines.* m2 no replica responds unknown/, path)
      assert.doesNotMatch(text, /m2 active|in step|60 GiB/, path)
    }
  } finally {
    await site.rig.stop()
  }
})

test('backups are unknown, and not absent, until a shardmaster has responded', async () => {
  assert.match(await textOf('/overview/-/backup'), /No job is recorded/)
  for (const url of MASTERS) rig.cluster.statuses.delete(url)
  rig.cluster.isMasterAway = true
  await rig.restart()
  session = await rig.login(TOKEN.admin)
  await later()
  assert.match(await textOf('/overview/-/backup'), /Not known: no shardmaster has responded/)
})

test('a cluster without agents gets an explanation and no buttons', async () => {
  show(fleetOf(0))
  await later()
  assert.match(await textOf('/machines'), /No machine of this cluster runs an agent/)
  for (const path of ['/machines', '/reconfigure'])
    assert.doesNotMatch(await htmlOf(path), /reconfigure\/machines/)
})

test('of a hundred machines, those in trouble come first, and the rest by zone', async () => {
  show(troubledFleet())
  await rig.poll()
  const [first, all] = (await textOf('/machines')).split('Need attention')[1].split('99 machines')
  assert.deepEqual(first.match(/\bm\d+/g), ['m6', 'm7', 'm2', 'm8'])
  assert.match(first, /m7 active, spare only 1 GiB free set its clock .* 42 s ahead/)
  assert.match(first, /m2 unreachable repair is due 5 min 10 s ago shardmaster g1 g2/)
  assert.match(first, /m8 active, spare renew its certificate/)
  assert.match(
    all,
    /Zone z1 34 machines m1 active 0 s ago shardmaster g1 g2 archive dashboard 60 GiB/,
  )
  assert.match(all, /m5 active, spare, drained for another 9 min 40 s.* 1 retired machine/)
})

test('each entry of the history links to its trace, and is on the timeline once', async () => {
  show(troubledFleet())
  await later()
  await rig.restart()
  session = await rig.login(TOKEN.admin)
  await later()
  const hrefs = rig.cluster.fleet.history.map(one => `/traces/${fleetTraceId('simulated', one)}`)
  for (const href of hrefs) assert.ok((await htmlOf('/machines')).includes(`href="${href}"`))
  const events = rig.dashboard.services.recorder.events(0).filter(({ kind }) => kind === 'machine')
  assert.deepEqual(
    events.map(({ href }) => href),
    hrefs,
  )
  assert.match(
    await textOf('/timeline?kind=machine'),
    /so m4 replaces m2\..*m5 is drained\. By ann/,
  )
})

test("the balancer's steps are on the timeline with their reasons, also without agents", async () => {
  const cluster = new ModelCluster()
  cluster.masters.wallMs = rig.nowMs - 300_000
  cluster.bytesOf = shard => (cluster.homes[shard] === 1 ? 10 * MIB : 0)
  show(cluster.turnOn().run(300).view)
  await later()
  const text = await textOf('/timeline')
  assert.match(text, /roup 1 holds 160 MiB and group 2 holds 0 \w+: moving 8 shards .* to group 2/)
  const { reason } = cluster.view.history.find(({ op }) => op.startsWith('defrag'))
  assert.ok(text.includes(`${reason.slice(1)}. By the balancer.`), reason)
})

test('only an admin is offered the buttons that fit the state', async () => {
  const reader = await rig.login(TOKEN.reader)
  for (const path of ['/machines', '/machines/m2'])
    assert.doesNotMatch(await htmlOf(path, reader), /reconfigure\/machines/)
  const buttons = async (path: string) => (await htmlOf(path)).match(/(?<=>)[\w ]+(?=…<\/button)/g)
  assert.deepEqual(await buttons('/machines'), ['Pause', 'Change', 'Add a group'])
  assert.deepEqual(await buttons('/reconfigure'), ['Add a group'])
  assert.deepEqual(await buttons('/machines/m2'), ['Drain', 'Decommission'])
  rig.cluster.statuses.get(urlsOf(1)[1]).isDraining = true
  await rig.poll()
  const host = rig.dashboard.services.reader.names.machine(urlsOf(1)[1])
  show(fleetOf(4, {}, { m3: { name: host } }))
  await rig.poll()
  assert.deepEqual(await buttons(`/machines/${host}`), ['Drain', 'End the drain', 'Decommission'])
  const m2 = { state: 'decommissioning', drainedUntil: FLEET_NOW + 600_000 }
  show(fleetOf(4, { pausedBy: 'ann' }, { m2, m4: { state: 'retired' } }))
  await rig.poll()
  assert.equal((await buttons('/machines'))[0], 'Resume')
  const undoing = ['Drain', 'End the drain', 'Undo the decommission']
  assert.deepEqual(await buttons('/machines/m2'), undoing)
  assert.deepEqual(await buttons('/machines/m4'), ['Readmit'])
})

test('every action is previewed, applied as it was shown, and audited', async () => {
  const cases = [
    ['op=pause', { op: 'pause' }, 'pause the controller'],
    ['op=resume', { op: 'resume' }, 'resume the controller'],
    ['op=repairAfter&for=5+min', { op: 'repairAfter', ms: 300_000 }, 'repair after 5 min'],
    ['op=drain&name=m2&for=30s', { op: 'drain', name: 'm2', forMs: 30_000 }, 'drain m2 for 30 s'],
    ['op=drain&name=m2&for=0', { op: 'drain', name: 'm2', forMs: 0 }, 'end the drain of m2'],
    ['op=decommission&name=m2', { op: 'decommission', name: 'm2' }, 'decommission m2'],
    ['op=recommission&name=m2', { op: 'recommission', name: 'm2' }, 'undo the decommission of m2'],
    ['op=addGroup&size=', { op: 'addGroup', gid: 3, size: null }, 'add group 3'],
  ]
  for (const [query, action, audited] of cases) {
    sent = []
    const preview = await htmlOf(`/reconfigure/machines?${query}`)
    assert.match(preview, /Two replicas share a zone.*Group 1 moves to m4/s)
    const inputs = preview.matchAll(/type="hidden" name="(\w+)" value="(.*?)"/g)
    const fields = Object.fromEntries([...inputs].map(match => match.slice(1)))
    const apply = form => rig.post('/reconfigure/machines/apply', form, { cookie: session.cookie })
    assert.equal((await apply({ ...fields, sure: '' })).status, 400)
    assert.equal((await apply(fields)).headers.get('location'), '/machines')
    assert.deepEqual(
      sent.map(([, isPreview]) => isPreview),
      ['drain', 'addGroup'].includes(action.op) ? [true, true, false] : [true, false],
    )
    assert.deepEqual(sent.at(-1)[0], action)
    const [{ who, what, result }] = rig.dashboard.services.audit.newest(1)
    assert.deepEqual([who, what, result], ['boss', audited, 'done'])
  }
})

test('a refusal and a mistyped form name their cause', async () => {
  const cases = [
    ['op=decommission&name=m1', /No machine can take its replicas: add a machine/],
    ['op=drain&name=m2&for=15', /Give a time with its unit/],
    ['op=drain&name=m2&for=15mo', /15mo is ambiguous/],
    ['op=drain&for=1h', /Name a machine/],
    ['op=addGroup&size=many', /A group has 1 to 9 replicas/],
    ['op=refoundGroup&gid=1', /Choose an action/],
    ['op=readmit', /Name a machine/],
    ['op=balancer&to=maybe', /Turn the balancer on or off/],
    ['op=balancer&to=on&for=6', /Give a time with its unit/],
  ]
  for (const [query, text] of cases)
    assert.match(await textOf(`/reconfigure/machines?${query}`), text)
  assert.deepEqual(sent, [])
})

test('a dashboard that starts with an empty directory in an old cluster finds nothing', () => {
  assert.deepEqual([verdict().status, verdict().notes], ['good', []])
  const events = rig.dashboard.services.recorder.events(0)
  assert.deepEqual(
    events.map(({ kind }) => kind),
    ['config'],
  )
})

test('a dead machine is one finding, which says what becomes of it', async () => {
  const cases = [
    [{}, 60_000, 'Repair begins in 4 min, unless you start the machine before.'],
    [{}, 400_000, 'The controller is repairing it; follow that with shardctl machine list.'],
    [{ pausedBy: 'ann' }, 400_000, /^The controller is paused/],
    [{ standstill: 'silence' }, 400_000, /^The controller stands still/],
    [{ work: [work('blocked', 'no room')] }, 400_000, /^Repair is blocked: start it, or add a/],
  ]
  for (const [fields, silentMs, action] of cases) {
    killM2(fields, silentMs)
    await later()
    const [cause, ...others] = verdict().findings
    assert.deepEqual(
      [cause.text, cause.href],
      ['Machine m2 is unreachable; all groups serve, without margin.', '/machines'],
    )
    assert.match(cause.action, new RegExp(action))
    const down = cause.symptoms.filter(({ condition }) => condition === 'ShardglassReplicaDown')
    assert.equal(down.length, 3)
    assert.deepEqual(
      others.map(({ condition }) => condition),
      fields.work ? ['ShardglassControllerBlocked'] : [],
    )
  }
})

test("a repair's learner that has not started yet is not taken for a recovery", async () => {
  const starting = { work: [work('running', 'replica 1/3 is catching up')] }
  killM2(starting, 400_000)
  const { config, metrics } = rig.cluster
  const groups = { ...config.groups, 1: [...urlsOf(1), 'http://127.0.1.4:4000'] }
  rig.cluster.config = { ...config, num: config.num + 1, groups }
  metrics.set(urlsOf(1)[0], {
    'paxos_peer_silence_seconds{peer="1"}': 0,
    'paxos_peer_silence_seconds{peer="2"}': 0,
  })
  await later()
  const [{ action, symptoms }] = verdict().findings
  assert.match(action, /^The controller is repairing it/)
  assert.ok(symptoms.some(({ nodes }) => nodes.includes('http://127.0.1.4:4000')))
  assert.equal(verdict().findings.length, 1)
})

test('a completed repair leaves a note and no finding', async () => {
  const { replicas, last } = machineOf(2)
  const stopped = replicas.map(one => ({ ...one, order: 'stop' }))
  show(fleetOf(4, {}, { m2: { silentMs: 400_000, replicas: stopped }, m4: { replicas, last } }))
  await later()
  assert.equal(verdict().status, 'good')
  assert.deepEqual(
    verdict().notes.map(({ action }) => action),
    ['Start it again, or run shardctl machine decommission m2.'],
  )
})

test('a machine without its data is the cause of its own silence', async () => {
  killM2({ applicants: [{ name: 'm2', id: 'new', state: 'waiting', reason: '' }] })
  await later()
  assert.equal(verdict().findings.length, 1)
  assert.match(verdict().headline, /^Machine m2 waits to be admitted\. Check the mount/)
})

test('a replica that is down is left to its agent, and its crash loop is named', async () => {
  rig.cluster.statuses.delete(urlsOf(1)[1])
  show(fleetOf(0))
  await later()
  assert.match(verdict().headline, /start it again with its data directory/)
  show(fleetOf(4))
  await later()
  assert.match(verdict().headline, /Its agent restarts it, and the controller replaces it/)
  const { last } = machineOf(2)
  last.replicas[1] = { ...last.replicas[1], state: 'stopped', observed: null, uncleanExits: 9 }
  show(fleetOf(4, {}, { m2: { last } }))
  await later()
  assert.equal(verdict().findings.length, 1)
  assert.match(verdict().headline, /^Group 1: 127\.0\.1\.2:4000 keeps crashing on machine m2\./)
})

test('a cluster in which no machine runs the archive is not good', async () => {
  show(fleetOf(4, {}, { m1: { services: [] } }))
  await later()
  assert.match(verdict().headline, /^No machine runs the trace archive/)
})

test('after a recovery, the steps to full strength are buttons that follow the state', async () => {
  const site = new SimulatedDeployment({ machines: 4, groups: 1 })
  const { fleet, config, statuses } = site.rig.cluster
  const admin = await site.rig.login(TOKEN.admin)
  const reader = await site.rig.login(TOKEN.reader)
  const stepsFor = async (login = admin) => {
    await site.run(2)
    const html = await (await site.rig.get('/machines/-/state', login)).text()
    return /<ol class="next-steps">.*<\/ol>/s.exec(html)?.[0] ?? ''
  }
  const buttonsFor = async (login = admin) =>
    [...(await stepsFor(login)).matchAll(/class="button"[^>]*>(.*?)…/g)].map(([, label]) => label)
  try {
    for (const name of ['m2', 'm3']) site.kill(name)
    assert.equal(await stepsFor(), '', 'machines that are merely down are not given up')
    const survivor = statuses.get(site.urls[0][0])
    survivor.members = survivor.members.slice(0, 1)
    site.rig.cluster.config = { ...config, num: config.num + 1, cause: { op: 'rebuild', from: 2 } }
    fleet.pausedBy = 'the recovery of the shardmasters'
    assert.match(await stepsFor(), /at least 1 new machine.*--join 127.9.0.1:4100,127.9.0.4:4100/s)
    assert.deepEqual(await buttonsFor(), ['Resume'])
    fleet.pausedBy = null
    fleet.machines.push(machineOf(5))
    assert.deepEqual(await buttonsFor(), ['Decommission m2', 'Decommission m3'])
    assert.deepEqual(await buttonsFor(reader), [])
    fleet.machines[1].state = 'decommissioning'
    assert.deepEqual(await buttonsFor(), ['Decommission m3'])
    assert.match(await (await site.rig.get('/machines/m2', admin)).text(), /replicas move to other/)
    // A learner that was just promoted counts towards the majority before it knows so.
    survivor.members = [...survivor.members, { ...survivor.members[0], replica: 3 }]
    assert.deepEqual(await buttonsFor(), ['Decommission m3'])
    for (const machine of fleet.machines.slice(1, 3)) machine.state = 'retired'
    assert.equal(await stepsFor(), '')
  } finally {
    await site.rig.stop()
  }
})

test('an advice links to its remedy, and for a role that may not follow it to nothing', async () => {
  killM2()
  await later()
  const remedy = '<a href="/reconfigure/machines?op=decommission&amp;name=m2">decommission m2…</a>'
  assert.ok((await htmlOf('/overview/-/health')).includes(remedy))
  const forReader = await textOf('/overview/-/health', await rig.login(TOKEN.reader))
  assert.match(forReader, /decommission m2\. details runbook/)
})

test.run()
