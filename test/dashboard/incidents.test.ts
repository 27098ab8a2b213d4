import { once } from 'node:events'
import { serve } from '@hono/node-server'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { incidentsOf } from '../../dashboard/model/incidents.ts'
import { LOG_PAGE, logPageFor } from '../../ops/cluster-state/logged-lines.ts'
import { RecentLog } from '../../ops/machine/agent/recent-log.ts'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { unknown, verdictOf } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { isPlanned } from '../../ops/monitoring/health/planned-work.ts'
import { readRecorded, withRecorded } from '../../ops/monitoring/health/recorded.ts'
import { verdictText } from '../../ops/monitoring/health/verdict-text.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { DashboardTeam } from '../support/dashboard/dashboard-team.ts'
import { clientList, steady } from '../support/dashboard/simulated-clients.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { fleetOf, machineOf } from '../support/dashboard/simulated-fleet.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('incidents')
const MINUTE = 60_000
const START = 1_700_000_000_000
const GONE = "a replica's directory has gone: restarting it empty"
let stop = async () => []

test.after.each(async () => {
  assert.equal(await stop(), [])
  stop = async () => []
})

function stopping(rig: DashboardRig): DashboardRig {
  stop = () => rig.stop().then(() => rig.faults)
  return rig
}

async function get(rig: DashboardRig, path: string): Promise<string> {
  await rig.dashboard.services.recorder.logs.polling
  const { cookie } = await rig.login(TOKEN.admin)
  return (await rig.get(path, { cookie })).text()
}

const json = async (rig: DashboardRig, path: string) => JSON.parse(await get(rig, path))

/** What `shardctl health` prints after the dashboard's scrape. The dashboard's verdict must say the same. */
async function healthText(rig: DashboardRig): Promise<string> {
  const { verdict } = await json(rig, '/overview.json')
  const fetch = request => rig.dashboard.app.hono.fetch(request)
  const server = serve({ fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
  await once(server, 'listening')
  const recorded = await readRecorded([`http://127.0.0.1:${server.address().port}`], TOKEN.reader)
  server.closeAllConnections()
  server.close()
  const text = verdictText(withRecorded(rig.dashboard.services.reader.health.latest, recorded))
  assert.is(text, verdictText(verdict))
  return text
}

/** The log of each machine's agent. */
function agentLogs(cluster, nowMs: () => number) {
  return cluster.fleet.machines.map(machine => {
    const recent = new RecentLog(nowMs)
    cluster.logs.set(urlAt(machine, 'agent'), recent)
    return recent.tap(() => {})
  })
}

async function deployed(clockOffsetMs = 0) {
  const deployment = new SimulatedDeployment({ machines: 3, groups: 2 })
  const rig = stopping(deployment.rig)
  const logs = agentLogs(rig.cluster, () => rig.nowMs + clockOffsetMs)
  await deployment.run(4)
  return { deployment, rig, logs }
}

test('deleted directories are named as the cause, although their replicas have healed', async () => {
  const { deployment, rig, logs } = await deployed(-3_600_000)
  const at = rig.nowMs
  logs[1]('warn', GONE, { event: 'directoryGone', replica: 'kv1' })
  logs[2]('warn', GONE, { event: 'directoryGone', replica: 'kv2' })
  logs[0]('warn', 'cannot reach a <peer>')
  await deployment.run(4)
  const cause = `The agent on m2 logged “${GONE} replica=kv1”. The agent on m3 logged “${GONE} replica=kv2”.`
  const { verdict, incidents } = await json(rig, '/overview.json')
  assert.equal(
    [verdict.status, ...verdict.notes.map(({ text }) => text)],
    ['good', `At 22:14 UTC: ${cause}`],
  )
  assert.match(await healthText(rig), `${cause} Something else deleted`)
  assert.equal(
    incidents.map(({ href }) => href),
    [`/incidents/${at}`],
  )
  const { story } = await json(rig, `/incidents/${at}.json`)
  assert.is(story.cause, cause)
  assert.is(story.logged, 'The agent on m1 logged “cannot reach a <peer>”.')
  assert.match(await get(rig, `/incidents/${at}`), 'cannot reach a &lt;peer&gt;')
  for (const path of ['/overview', '/timeline'])
    assert.match(await get(rig, path), `href="/incidents/${at}"`)
  await rig.restart(61 * MINUTE)
  await deployment.run(4)
  assert.equal((await json(rig, '/overview.json')).verdict.notes, [])
  assert.is((await json(rig, '/timeline.json?kind=log&from=24h')).events.length, 3)
  assert.match(await get(rig, '/incidents/1'), 'No incident began at this time')
})

test('a logged error that no rule knows is a note too', async () => {
  const { deployment, rig, logs } = await deployed()
  logs[0]('error', 'failed to update the credentials')
  logs[0]('warn', 'waiting to start')
  logs[0]('warn', 'finding: Group 1 has no leader.')
  await deployment.run(4)
  assert.is((await json(rig, '/timeline.json?kind=log')).events.length, 2)
  const note = /^Good: .*\nNote: .* on m1 logged “failed to update the credentials”\.\n?$/
  assert.match(await healthText(rig), note)
})

test('the standby tells an incident after the recording machine has died', async () => {
  // Most machines still respond, so the dashboard does not doubt its view.
  const team = Object.assign(new DashboardTeam(), { cluster: simulated(12, 3) })
  stop = () => team.stop()
  team.cluster.fleet = fleetOf(3)
  const [log] = agentLogs(team.cluster, () => team.now)
  const first = team.add()
  const second = team.add()
  await team.run(20)
  const { statuses } = team.cluster
  const lost = urlsOf(1).map(url => [url, statuses.get(url)])
  for (const [url] of lost) statuses.delete(url)
  log('error', 'exiting after a fatal error', { error: 'EIO' })
  await team.run(30)
  for (const [url, status] of lost) statuses.set(url, { ...status, uptimeSeconds: 0 })
  await team.run(30)
  const [{ href }] = (await json(first, '/timeline.json')).incidents
  team.stopped.add(first)
  team.cluster.logs.clear()
  await team.run(15)
  const { story, level } = await json(second, `${href}.json`)
  assert.is(level, 'bad')
  const silent = (replica: number, role: string) =>
    `127.0.1.${replica}:4000 (last seen as ${role} of group 1) did not respond: not reachable.`
  assert.equal(story, {
    harm: 'Group 1 is down: no replica responds, and its 4 shards cannot be served.',
    time: 'From 2023-11-14 22:13:42 to 2023-11-14 22:14:12 UTC, for 30 s.',
    clients: 'Every client with keys in group 1.',
    cause: `${silent(1, 'leader')} ${silent(2, 'follower')} And 1 more.`,
    changes: 'Configuration 3: join of group 3 by admin.',
    done: '127.0.1.1:4000 restarted. 127.0.1.2:4000 restarted. And 1 more.',
    ending: 'It ended after this: 127.0.1.1:4000 restarted.',
    logged: 'The agent on m1 logged “exiting after a fatal error error=EIO”.',
  })
})

test('a rule that advises reading a log leads to the page that shows it', async () => {
  const actions = ALERTS.flatMap(({ action, managedAction = '' }) => [action, managedAction])
  const advising = actions.filter(action => /\blogs?\b/.test(action))
  assert.ok(advising.length >= 8)
  for (const action of advising) {
    assert.is(logPageFor(action), LOG_PAGE, action)
    const finding = unknown({ condition: 'Any', text: '', action, since: 0 })
    assert.match(verdictText(verdictOf(0, [finding])), `log: ${LOG_PAGE}`)
  }
  const { deployment, rig, logs } = await deployed()
  rig.cluster.metrics.get(deployment.urls[1][0]).recent_crashes = 3
  logs[0]('warn', 'a process exited', { exit: 70 })
  await deployment.run(4)
  assert.match(await get(rig, '/overview'), `href="${LOG_PAGE.replace('&', '&amp;')}">log<`)
  assert.match(await get(rig, LOG_PAGE), 'a process exited exit=70')
  assert.not.match(await get(rig, '/timeline'), 'a process exited')
})

test('a flood of log lines is bounded, and leaves room for an error', async () => {
  const { deployment, rig, logs } = await deployed()
  for (let line = 0; line < 1_000; line++) {
    logs[0]('warn', 'refusing', { client: `c${line}` })
    if (line % 100 === 99) await deployment.run(2)
  }
  logs[0]('error', 'the disk is full')
  await deployment.run(2)
  const { events } = await json(rig, '/timeline.json?kind=log')
  assert.is(events.length, 301)
  assert.match(events[0].text, 'the disk is full')
})

test("every client's changes of tokens are in the timeline, once", async () => {
  let tokens = []
  const more = { clusterTokens: () => tokens, ownToken: () => 'own' }
  const rig = stopping(new DashboardRig(undefined, null, [], undefined, more))
  const at = rig.nowMs
  const shop = { name: 'shop', role: 'writer', prefix: 'confidential/', created: { at, by: 'ann' } }
  const stock = { name: 'stock', role: 'reader', created: { at: at + 5, by: 'boss' } }
  tokens = [shop, stock]
  await rig.poll()
  tokens = [{ ...shop, revoked: { at: at + 9, by: 'bob' } }, stock]
  await rig.restart(1_000)
  await rig.poll()
  assert.equal(
    (await json(rig, '/timeline.json?kind=token')).events.map(({ text }) => text),
    [
      'The writer token shop was revoked by bob.',
      'The reader token stock was created by boss.',
      'The writer token shop was created by ann.',
    ],
  )
})

/** An event from one second to another; one that has no `to` is a moment. */
function eventAt(from: number, to: number | null | undefined, text: string, fields = {}) {
  const times = { at: START + 1000 * from, endedAt: to && START + 1000 * to }
  const defaults = { kind: 'finding', level: 'warn', href: null, gids: [] }
  return { id: `${text}@${from}`, text, ...times, ...defaults, ...fields }
}

const change = (at: number, text: string, fields = {}) =>
  eventAt(at, undefined, text, { kind: 'machine', level: 'note', ...fields })
const failedProbes = (from: number, to: number | null, gid = 1) =>
  eventAt(from, to, `Reads through group ${gid} failed.`, {
    kind: 'outage',
    level: 'bad',
    gids: [gid],
  })
const SILENT = { condition: 'ShardglassMachineSilent' }
const REFUSED = { impact: 'failing', href: '/clients?token=shop' }

/** A dashboard that has recorded these events, an hour after START. */
function withEvents(events): DashboardRig {
  const rig = stopping(new DashboardRig())
  rig.nowMs = START + 60 * MINUTE
  for (const event of events) rig.dashboard.services.recorder.eventLog.put(event)
  return rig
}

/** `harm from-to title` of each incident, in seconds, newest first. */
function outline(events): readonly string[] {
  const second = (ms: number | null) => (ms === null ? '' : (ms - START) / 1000)
  return incidentsOf(
    events.toSorted((one, other) => other.at - one.at),
    START + 300 * MINUTE,
  ).map(({ harm, at, endedAt, text }) => `${harm} ${second(at)}-${second(endedAt)} ${text}`)
}

test('a lost majority is told from its outage, and not from the findings after the recovery', async () => {
  const configuration = (num: number) => ({ id: `config/${num}@0`, kind: 'config' })
  const rig = withEvents([
    change(0, 'Machine m1 is admitted.'),
    change(1, 'Configuration 1: membership change.', configuration(1)),
    change(5, 'Configuration 2: join of group 1 by ann.', configuration(2)),
    change(60, 'Machine m3 is drained for 30 min. By ann.'),
    change(70, 'kv2-m4 restarted.', { kind: 'restart', gids: [2] }),
    eventAt(80, 90, 'cron: sent 9 requests/s, and nothing since.', {
      kind: 'client',
      level: 'note',
      href: '/clients?token=cron',
    }),
    eventAt(85, 95, 'kv1-m4 did not respond.', { kind: 'node', gids: [1] }),
    eventAt(90, undefined, 'Switch it off.', { kind: 'log', level: 'bad', isResolved: true }),
    eventAt(99, 400, 'kv1-m2 did not respond.', { kind: 'node', gids: [1] }),
    failedProbes(100, 199),
    eventAt(104, 198, 'No quorum on this side.', {
      level: 'bad',
      impact: 'failing',
      condition: 'MinorityView',
      clients: ['shop'],
      action: 'Start m2.',
    }),
    change(150, 'kv1-m1 restarted.', { kind: 'restart', gids: [1] }),
    change(190, 'Configuration 3: recover of group 1 by ann.', configuration(3)),
    eventAt(201, null, 'Machine m2 is unreachable; all groups serve.', {
      ...SILENT,
      impact: 'failing',
    }),
  ])
  const { incidents } = await json(rig, '/timeline.json?from=24h')
  assert.equal(
    incidents.map(({ text }) => text),
    ['Group 1 did not serve for 99 s.'],
  )
  assert.equal((await json(rig, `${incidents[0].href}.json`)).story, {
    harm: 'No quorum on this side. Reads through group 1 failed.',
    time: 'From 2023-11-14 22:15:00 to 2023-11-14 22:16:39 UTC, for 99 s.',
    clients: 'Every client with keys in group 1. Findings name shop.',
    cause: 'kv1-m2 did not respond.',
    changes: 'Machine m3 is drained for 30 min. By ann.',
    done: 'Configuration 3: recover of group 1 by ann. kv1-m1 restarted.',
    ending:
      'It ended after this: Configuration 3: recover of group 1 by ann. This lasted longer: Machine m2 is unreachable; all groups serve. kv1-m2 did not respond.',
    logged: 'No further warning or error was collected.',
  })
  const page = await get(rig, incidents[0].href)
  assert.match(page, /<h1>Outage of /)
  assert.not.match(page, /is admitted|kv2-m4|cron|Start m2/)
})

test("an outage that ends with a thaw says so, and takes the controller's advice for no change", async () => {
  const silent = (from, to, name) =>
    eventAt(from, to, `${name} did not respond.`, { kind: 'node', gids: [1] })
  const rig = withEvents([
    silent(78, 190, 'kv1-m3'),
    silent(79, 190, 'shardmaster-m3'),
    eventAt(85, 99, 'Machine m3 is unreachable; all groups serve.', SILENT),
    silent(98, 156, 'kv1-m4'),
    failedProbes(100, 155),
    eventAt(10, 600, 'm4 cannot reach a peer.', { kind: 'log', count: 2 }),
    eventAt(10, 600, 'm1 is slow.', { kind: 'log', count: 64 }),
    eventAt(200, 500, 'A new replica has no vote.', SILENT),
    change(110, 'Two machines are unreachable: run shardctl machine decommission.', {
      level: 'warn',
    }),
  ])
  const { story } = await json(rig, `/incidents/${START + 100_000}.json`)
  assert.is(story.cause, 'kv1-m3 did not respond. kv1-m4 did not respond. And 1 more.')
  assert.is(story.done, 'No change was recorded while it lasted.')
  assert.is(story.logged, 'm1 is slow.')
  assert.not.match(story.ending, 'new replica')
  assert.match(story.ending, /^It ended when kv1-m4 responded again\. This lasted longer: .*kv1-m3/)
})

test('a lost majority of machines is headed by the groups that did not serve', async () => {
  const { deployment, rig } = await deployed()
  for (const name of ['m2', 'm3']) deployment.kill(name)
  await deployment.run(3)
  const { verdict, incidents } = await json(rig, '/overview.json')
  assert.is(verdict.findings[0].condition, 'MinorityView')
  assert.match(incidents[0].text, /^Group 1, group 2 and the shardmasters did not serve for/)
})

test('half of the machines are lost, and the verdict names the one group that stops', async () => {
  const deployment = new SimulatedDeployment({ machines: 4, groups: 2 })
  const rig = stopping(deployment.rig)
  await deployment.run(4)
  for (const name of ['m3', 'm4']) deployment.kill(name)
  await deployment.run(3)
  const { verdict } = await json(rig, '/overview.json')
  assert.match(verdict.findings[0].text, /^No quorum on this side.* It stops group 2\.$/)
})

test('an outage has its own title while a warning is open, and leads Recent events', async () => {
  const later = [1_500, 2_000, 2_500].map(at => eventAt(at, at + 60, 'shop is refused.', REFUSED))
  const events = [eventAt(0, null, 'Machine m4 is unreachable.', SILENT), failedProbes(600, 630)]
  const rig = withEvents([...events, ...later])
  assert.equal(outline(events), [
    'outage 600-630 Group 1 did not serve for 30 s.',
    'fault 0- Machine m4 is unreachable.',
  ])
  const [, recent] = (await get(rig, '/overview')).split('Recent events')
  assert.match(recent, /Outage:<\/b> Group 1 did not serve for 30 s.*shop is refused/s)
  assert.match(recent, 'Reads through group 1 failed.')
})

test('each incident has the title and the time of its gravest harm', () => {
  const quorum = { level: 'bad', impact: 'failing', condition: 'ShardglassQuorumLost', gids: [1] }
  const brief = [70, 140, 210, 280].map(at => eventAt(at, at + 40, 'kv1 does not respond.'))
  const lost = eventAt(40, null, 'Writes may be lost.', { level: 'bad', impact: 'data' })
  const cases = [
    [brief, []],
    [[{ ...failedProbes(0, 10), level: 'warn' }], []],
    [[eventAt(0, null, 'It expires.', { condition: 'ShardglassCertificateExpiring' })], []],
    [[eventAt(0, 600, 'kv1 went down for planned work.', { kind: 'node', level: 'note' })], []],
    [[failedProbes(0, 58), ...brief], ['outage 0-58 Group 1 did not serve for 58 s.']],
    [
      [failedProbes(0, 30), eventAt(5, 35, 'No quorum.', quorum), failedProbes(90, 100)],
      ['outage 0-100 Group 1 did not serve for 45 s.'],
    ],
    [
      [eventAt(0, 6, 'No quorum on this side.', { ...quorum, gids: [] }), failedProbes(6, 8)],
      ['outage 0-8 Group 1 did not serve for 8 s.'],
    ],
    [
      [failedProbes(0, 20, 0), failedProbes(0, 30)],
      ['outage 0-30 Group 1 and the shardmasters did not serve for up to 30 s.'],
    ],
    [
      [eventAt(0, 3_000, 'shop is refused.', REFUSED), failedProbes(10, 40)],
      ['outage 10-40 Group 1 did not serve for 30 s.', 'clients 0-3000 shop is refused.'],
    ],
    [
      [failedProbes(10, 40), lost],
      ['clients 40- Writes may be lost.', 'outage 10-40 Group 1 did not serve for 30 s.'],
    ],
    [
      [
        eventAt(0, 200, 'No margin.'),
        eventAt(200, 900, 'm2 is down.'),
        eventAt(5_000, 5_200, 'Slow disk.'),
      ],
      ['fault 5000-5200 Slow disk.', 'fault 0-900 m2 is down.'],
    ],
  ]
  for (const [events, expected] of cases) assert.equal(outline(events), expected)
})

test('an incident names the client that was hurt, and the fault that came first', async () => {
  const rig = withEvents([
    eventAt(0, 70, 'A disk is slow.'),
    eventAt(10, 70, 'shop fails.', REFUSED),
  ])
  const { story } = await json(rig, `/incidents/${START + 10_000}.json`)
  assert.equal([story.cause, story.clients], ['A disk is slow.', 'shop fails.'])
})

test("an incident's changes and events, and the timeline's lists, can be read to their end", async () => {
  const tokens = Array.from({ length: 450 }, (_, at) =>
    change(30 + at, `Token t${at}.`, { kind: 'token' }),
  )
  const outages = Array.from({ length: 12 }, (_, at) =>
    failedProbes(500 + 200 * at, 510 + 200 * at),
  )
  const rig = withEvents([...tokens, ...outages])
  const linkOf = (page: string, label: string): string | undefined =>
    new RegExp(`href="([^"#]*)[^"]*"[^>]*>${label}<`).exec(page)?.[1].replaceAll('&amp;', '&')
  const readAll = async (path: string | undefined, label: string, rows: RegExp) => {
    const seen = new Set<string>()
    while (path !== undefined) {
      const page = await get(rig, path)
      for (const [row] of page.matchAll(rows)) seen.add(row)
      path = linkOf(page, label)
    }
    return seen.size
  }
  const incident = `/incidents/${outages[0].at}`
  const changes = linkOf(await get(rig, incident), String.raw`all \d+ events`)
  assert.is(await readAll(changes, 'Next events', /<p>Token t\d+/g), 450)
  assert.match(await get(rig, incident), '<p>Reads through group 1 failed.')
  assert.is(await readAll('/timeline?from=24h', 'Next events', /<p>Token t\d+/g), 450)
  assert.is(await readAll('/timeline?from=24h', 'Next incidents', /\/incidents\/\d+/g), 12)
})

test('the advice to switch a retired machine off ends with its readmission, for good', async () => {
  const { deployment, rig, logs } = await deployed()
  const machine = rig.cluster.fleet.machines[1]
  const isAdvised = async () => {
    await deployment.run(2)
    await rig.dashboard.services.recorder.logs.polling
    await deployment.run(2)
    return (await get(rig, '/overview')).includes('switch it off')
  }
  machine.last = null
  logs[1]('error', 'the cluster has refused this machine', {
    event: 'machineRefused',
    reason: 'm2 is retired: switch it off',
  })
  assert.ok(await isAdvised())
  machine.last = machineOf(2).last
  assert.not(await isAdvised())
  assert.equal((await json(rig, '/timeline.json')).incidents, [])
  assert.match(await get(rig, '/timeline'), /switch it off.*This no longer holds/)
  deployment.kill('m2')
  assert.not(await isAdvised())
})

test('a drained machine that is down is a note, until its drain ends', async () => {
  const { deployment, rig } = await deployed()
  rig.cluster.fleet.machines[1].drainedUntil = rig.nowMs + 5 * MINUTE
  deployment.kill('m2')
  await deployment.run(20)
  const { verdict } = await json(rig, '/overview.json')
  assert.equal(verdictText(verdict).split('\n'), [
    'Good: All groups are serving during planned work.',
    'Note: Machine m2 is drained, and down for maintenance. Stop no other machine until it is back.',
  ])
  const { events, incidents } = await json(rig, '/timeline.json')
  assert.equal([incidents, events.filter(({ level }) => level !== 'note')], [[], []])
  assert.ok(events.some(({ text }) => text === 'kv1-m2 went down for planned work.'))
  const { headline, summaries } = await json(rig, '/machines.json')
  assert.is(headline.level, 'note')
  assert.match(headline.text, 'Machine m2 is drained, and down')
  assert.equal([summaries[1].level, summaries[1].state], ['note', 'drained, and down'])
  await deployment.run(25)
  assert.match((await json(rig, '/overview.json')).incidents[0].text, 'Machine m2 is unreachable')
})

test('a replica without a vote is planned work only while all three voters respond', () => {
  const learner = { url: '', machine: 'm4', role: 'shardkv', gid: 1, replica: 3 }
  const fleetWith = (silences: readonly number[], m4 = {}) => {
    const fleet = fleetOf(4, {}, { m4 })
    const members = silences.map((silentMicros, replica) => ({ replica, silentMicros }))
    fleet.machines[0].last.replicas[1].observed = { role: 'leader', members }
    return fleet
  }
  assert.ok(isPlanned(learner, fleetWith([0, 0, 0]), START))
  assert.not(isPlanned({ ...learner, replica: 2 }, fleetWith([0, 0, 0]), START))
  assert.not(isPlanned(learner, fleetWith([0, 0, 60e6]), START))
  assert.not(isPlanned(learner, fleetWith([0]), START))
  assert.not(isPlanned(learner, fleetWith([0, 0, 0], { silentMs: MINUTE }), START))
})

test('an outage comes first in the dashboard and in shardctl health, without notes on clients', async () => {
  const { deployment, rig } = await deployed()
  const traffic = (polls: number, clients: object) => {
    rig.cluster.source.clients = async () => clientList(clients)
    return deployment.run(polls)
  }
  await traffic(12, { cron: steady(12), stock: steady(4) })
  await traffic(6, { cron: {}, stock: steady(4, { conflicts: 2 }), shop: steady(9) })
  assert.match(await healthText(rig), /^Warning: stock: .*\nNote: .*cron/)
  for (const url of deployment.urls[1].slice(1)) rig.cluster.statuses.delete(url)
  await deployment.run(3)
  const text = await healthText(rig)
  assert.match(text, /^Critical: Group 1 has lost quorum.*\nWarning: stock: /s)
  assert.not.match(text, /cron|shop/)
})

test.run()
