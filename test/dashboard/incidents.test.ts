import { once } from 'node:events'
import { serve } from '@hono/node-server'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { eventsAround, incidentsOf, storyOf } from '../../dashboard/model/incidents.ts'
import { creationText } from '../../dashboard/recorder/token-changes.ts'
import { LOG_PAGE, logPageFor } from '../../ops/cluster-state/logged-lines.ts'
import { RecentLog } from '../../ops/machine/agent/recent-log.ts'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { unknown, verdictOf } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { readRecorded, withRecorded } from '../../ops/monitoring/health/recorded.ts'
import { verdictText } from '../../ops/monitoring/health/verdict-text.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { DashboardTeam } from '../support/dashboard/dashboard-team.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { fleetOf } from '../support/dashboard/simulated-fleet.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { until } from '../support/until.ts'

const test = suite('incidents')
const MINUTE = 60_000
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

/** What `shardctl health` prints for a healed cluster. The dashboard's verdict must say the same. */
async function healthText(rig: DashboardRig): Promise<string> {
  const { verdict } = await json(rig, '/overview.json')
  const fetch = request => rig.dashboard.app.hono.fetch(request)
  const server = serve({ fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
  await once(server, 'listening')
  const recorded = await readRecorded([`http://127.0.0.1:${server.address().port}`], TOKEN.reader)
  server.closeAllConnections()
  server.close()
  const text = verdictText(withRecorded(verdictOf(verdict.at, [], verdict.headline), recorded))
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

test('an incident names the client that was hurt', () => {
  const event = (kind, at, text, href) => {
    return { id: text, kind, level: 'warn', at, endedAt: at + MINUTE, text, href, gids: [] }
  }
  const events = [
    event('finding', 20_000, 'Group 1 has a slow disk.', '/groups/1'),
    event('finding', 10_000, 'stock: no write has succeeded.', '/clients?token=stock'),
  ]
  const [incident] = incidentsOf(events, 9 * MINUTE)
  const { cause, clients } = storyOf(incident, eventsAround(incident, events), 9 * MINUTE)
  assert.equal([cause, clients], ['Group 1 has a slow disk.', 'stock: no write has succeeded.'])
})

test('the standby tells an incident in five lines after the recording machine has died', async () => {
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
  const down = 'Group 1 is down: no replica responds, and its 4 shards cannot be served.'
  assert.equal(story, {
    cause: down,
    time: 'From 2023-11-14 22:13:40 to 2023-11-14 22:14:12 UTC, for 32 s.',
    clients: down,
    changes: 'Configuration 3: join of group 3 by admin. 127.0.1.1:4000 restarted. And 3 more.',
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

test("every client's changes of tokens are in the audit log and the timeline, once", async () => {
  let tokens = []
  const more = { clusterTokens: () => tokens, ownToken: () => 'own' }
  const rig = stopping(new DashboardRig(undefined, null, [], undefined, more))
  const at = rig.nowMs
  const shop = { name: 'shop', role: 'writer', prefix: 'confidential/', created: { at, by: 'ann' } }
  const stock = { name: 'stock', role: 'reader', created: { at: at + 5, by: 'boss' } }
  await rig.dashboard.services.audit.around('boss', creationText(stock), async () => {})
  tokens = [shop, stock]
  await rig.poll()
  tokens = [{ ...shop, revoked: { at: at + 9, by: 'bob' } }, stock]
  await rig.restart(1_000)
  await rig.poll()
  await until('the line is written', () => rig.dashboard.services.audit.newest(9).length >= 3)
  const lines = rig.dashboard.services.audit.newest(9).map(({ who, what }) => `${who}: ${what}`)
  assert.equal(lines, [
    'bob: revoke the token shop',
    'ann: create the token shop with the role writer for a prefix',
    'boss: create the token stock with the role reader',
  ])
  assert.equal(
    (await json(rig, '/timeline.json?kind=token')).events.map(({ text }) => text),
    [
      'The writer token shop was revoked by bob.',
      'The reader token stock was created by boss.',
      'The writer token shop was created by ann.',
    ],
  )
})

test('a lasting warning swallows no later incident, and a missed poll is none', () => {
  const event = (text, from, to, kind = 'finding') => {
    const endedAt = to && to * MINUTE
    return { id: text, text, kind, level: 'warn', at: from * MINUTE, endedAt, gids: [], href: null }
  }
  const events = [
    event('certificate', 0, null),
    event('missed poll', 60, 60.1, 'node'),
    event('replica down', 120, 120.2),
    event('machine down', 120.2, 180),
    event('repairing', 180, 185),
    event('disk', 200, 201),
    event('brief', 240, 240.1),
    event('brief again', 241.9, 242),
    event('frozen', 243, 250),
  ]
  const incidents = incidentsOf(events.reverse(), 300 * MINUTE)
  assert.equal(
    incidents.map(({ cause, at, endedAt }) => [
      cause.text,
      at / MINUTE,
      endedAt && endedAt / MINUTE,
    ]),
    [
      ['frozen', 240, 250],
      ['disk', 200, 201],
      ['machine down', 120, 185],
      ['certificate', 0, null],
    ],
  )
})

test.run()
