import { existsSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Changes } from '../../dashboard/recorder/changes.ts'
import { withoutNumbers } from '../../dashboard/recorder/episodes.ts'
import { EventLog } from '../../dashboard/recorder/event-log.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { serving, simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('the recorder and the timeline')
const [A, B, C] = urlsOf(1)
let rig: DashboardRig

test.before.each(async () => {
  rig = new DashboardRig()
  rig.ownToken = 'own'
  await poll()
})

test.after.each(async () => {
  await rig.stop()
  assert.equal(rig.faults, [])
})

async function poll(times = 1) {
  for (let count = 0; count < times; count++) {
    rig.nowMs += 5_000
    age(5)
    await rig.poll()
    await rig.dashboard.services.recorder.flush()
  }
}

function age(seconds) {
  for (const [url, { uptimeSeconds }] of rig.cluster.statuses)
    change(url, { uptimeSeconds: uptimeSeconds + seconds })
}

function change(url, fields) {
  rig.cluster.statuses.set(url, { ...rig.cluster.statuses.get(url), ...fields })
}

async function restart(seconds) {
  await rig.restart(1000 * seconds)
  age(seconds)
  await poll()
}

async function get(path) {
  const { cookie } = await rig.login(TOKEN.reader)
  return (await rig.get(path, { cookie })).text()
}

const events = async (query = '') => JSON.parse(await get(`/timeline.json?${query}`)).events
const texts = async kind => (await events(`kind=${kind}`)).map(({ text }) => text)

test('a crash with nobody logged in is on the timeline after a restart of the dashboard', async () => {
  const former = rig.cluster.statuses.get(A)
  rig.cluster.statuses.delete(A)
  change(B, { role: 'leader', ballot: '2.1' })
  await poll(4)
  change(A, { ...former, role: 'follower', uptimeSeconds: 0, incarnation: 'new' })
  await poll(4)
  await restart(600)
  assert.equal(await texts('election'), [
    '127.0.1.2:4000 became leader of group 1, replacing 127.0.1.1:4000.',
  ])
  assert.equal(await texts('restart'), ['127.0.1.1:4000 restarted without its data.'])
  assert.equal(await texts('config'), ['Configuration 2: join of group 2 by admin.'])
  assert.equal(await texts('recorder'), ['Nothing was recorded: the dashboard restarted.'])
  assert.equal(
    (await events('kind=node')).map(({ at, endedAt, node }) => [node, endedAt - at]),
    [[A, 20_000]],
  )
  assert.equal(await events('kind=election&gid=2'), [])
  assert.equal(await events('kind=election&from=5m'), [])
  assert.match(
    await get('/timeline'),
    '(last seen as leader of group 1) did not respond: not reachable.',
  )
})

test('one missed poll is no event, and two are one that begins with the first', async () => {
  const status = rig.cluster.statuses.get(B)
  const miss = async (polls: number) => {
    rig.cluster.statuses.delete(B)
    await poll(polls)
    change(B, status)
    await poll(3)
  }
  await miss(1)
  await miss(1)
  assert.equal(await events('kind=node'), [])
  const firstAt = rig.nowMs + 5_000
  await miss(2)
  assert.equal(
    (await events('kind=node')).map(({ at, endedAt }) => [at, endedAt]),
    [[firstAt, firstAt + 10_000]],
  )
})

test('a finding is kept with its remedy and duration, and a new diagnosis is a new event', async () => {
  const healthy = new Map(rig.cluster.statuses)
  const seen = []
  for (const urls of [[A, B], [C]]) {
    for (const url of urls) rig.cluster.statuses.delete(url)
    await poll(8)
    const { text, action } = rig.dashboard.services.reader.health.verdict().findings[0]
    seen.unshift([text, action])
  }
  for (const [url, status] of healthy) change(url, status)
  await poll(8)
  await restart(600)
  const found = (await events('kind=finding&gid=1')).filter(
    ({ condition }) => condition === 'ShardglassQuorumLost',
  )
  assert.equal(
    found.map(({ text, action }) => [text, action]),
    seen,
  )
  assert.ok(found.every(({ at, endedAt, isCutOff }) => endedAt - at >= 10_000 && !isCutOff))
  const { series } = JSON.parse(await get('/timeline.json?view=groups&from=15m'))
  assert.ok(series[0].points.filter(({ at }) => at < rig.nowMs - 600_000).length > 8)
})

test('changes made while the dashboard was down are found, and marked', async () => {
  await poll(3)
  const { members } = rig.cluster.statuses.get(A)
  change(A, { ballot: '5.0', members: members.slice(0, 2) })
  change(C, { uptimeSeconds: -30, version: '9.0.0' })
  await restart(60)
  assert.match((await texts('election')).join(), /group 1 again, while nothing was recorded/)
  assert.match((await texts('membership')).join(), /^127.0.1.3:4000 left the voters of group 1/)
  const [event, ...others] = await events('kind=restart')
  assert.equal([rig.nowMs - event.at, others], [35_000, []])
  assert.match(event.text, 'from version 0.1.0 to 9.0.0')
})

test('a flapping node is one event, and a clock that jumps is no restart', async () => {
  const status = rig.cluster.statuses.get(C)
  for (let round = 0; round < 5; round++) {
    rig.cluster.statuses.delete(C)
    await poll()
    change(C, { ...status, uptimeSeconds: rig.cluster.statuses.get(A).uptimeSeconds })
    await poll()
  }
  rig.nowMs += 20_000
  await poll()
  assert.is((await events('kind=node')).length, 1)
  assert.equal(await events('kind=restart'), [])
})

test('a stuck move continues across a short restart, and is cut off by a long one', async () => {
  const { machine } = rig.cluster.statuses.get(A)
  const shards = [{ ...serving(0), phase: 'leaving', config: 3, peer: 2 }]
  change(A, { machine: { ...machine, shards } })
  await poll(4)
  await restart(2)
  const [move, ...others] = await events('kind=move')
  assert.match(move.text, 'Shard 0 was moving from group 1 to group 2')
  assert.equal([move.endedAt, others], [null, []])
  change(A, { machine })
  await restart(600)
  assert.match(await get('/timeline?kind=move'), /at least \d+ s/)
})

test('a continuous backup is one event', () => {
  const log = new EventLog(rig.folder, () => rig.nowMs)
  const changes = new Changes(log, rig.folder)
  for (const seconds of [0, 0.3, 3_600, 3_610, 3_620])
    changes.noteBackup(rig.nowMs + 1000 * seconds)
  assert.equal(
    log.between(0).map(({ at, endedAt = at }) => endedAt - at),
    [20_000, 0],
  )
})

test('a sentence is the same whatever it measures, but not whichever node it names', () => {
  assert.is(withoutNumbers('kv1a takes 950 ms.'), withoutNumbers('kv1a takes 1 min 2.5 s.'))
  assert.is.not(withoutNumbers('kv1a is slow'), withoutNumbers('kv2a is slow'))
})

test('without a token of its own the dashboard says what to do', async () => {
  assert.not.match(await get('/timeline'), 'logged in')
  rig.ownToken = null
  for (const path of ['/timeline', '/timeline?view=groups'])
    assert.match(await get(path), /records only while a user is logged in.*--peer-token-file/)
})

test("nodes that reject its token are no outage, and are polled with a user's", async () => {
  const { status } = rig.cluster.source
  rig.cluster.source.status = async (url, token) =>
    url === C && token === 'own' ? { error: 'token rejected', rejectsToken: true } : status(url)
  await poll()
  assert.equal(await events('kind=node'), [])
  await poll()
  assert.ok(rig.dashboard.services.reader.view.nodes.every(({ error }) => error === null))
  assert.match(await get('/timeline'), /token is rejected by 127.0.1.3:4000.*--reader-token-file/)
})

test('a folder that cannot be written is reported, and its events are saved later', async () => {
  const folder = join(rig.folder, 'history')
  rmSync(folder, { recursive: true })
  writeFileSync(folder, '')
  await restart(1)
  change(A, { ballot: '2.0' })
  await poll()
  assert.match(await get('/timeline'), /cannot save its history.*became leader/)
  rmSync(folder)
  await poll()
  assert.is(rig.dashboard.services.recorder.problem, null)
  await restart(1)
  assert.is((await events('kind=election')).length, 1)
})

test('on a full disk the dashboard starts, and a user can log in and see the history', async () => {
  if (!existsSync('/dev/full')) return console.log('SKIPPED: a full disk: there is no /dev/full')
  for (const file of [join(rig.folder, 'audit.jsonl'), `${rig.linkFile}.${process.pid}`]) {
    rmSync(file, { force: true })
    symlinkSync('/dev/full', file)
  }
  await restart(1)
  assert.match(await get('/timeline'), 'Configuration 2: group 2 added')
})

test('with 10,000 shards and a week of events the pages stay below a megabyte', async () => {
  await rig.stop()
  rig = new DashboardRig(simulated(10_000, 20))
  rig.ownToken = 'own'
  const log = new EventLog(join(rig.folder, 'history'), () => rig.nowMs)
  for (let minute = 0; minute < 10_000; minute++) {
    const event = { kind: 'election', level: 'note', text: '<b>new', href: null, gids: [1] }
    log.put({ ...event, id: `${minute}`, at: rig.nowMs - 60_000 * minute })
  }
  await log.journal.flush(rig.nowMs)
  await restart(1)
  await poll(2)
  for (const path of ['/timeline?', '/timeline?view=groups&', '/requests?']) {
    const page = await get(`${path}from=7d`)
    assert.ok(page.includes('7 days') && page.length < 1e6, `${path}: ${page.length} bytes`)
    assert.not.match(page, '<b>new')
  }
  assert.match(await get('/timeline?from=7d'), /skip-events=200">Next events/)
})

test('filters that are not understood are named', async () => {
  assert.match(
    await get('/timeline?from=yesterday&gid=x&kind=y'),
    /Ignored filters: from “yesterday”.*group.*kind/,
  )
  for (const query of ['from=1h&to=2h', 'from=2999-01-01', 'to=0'])
    assert.match(await get(`/timeline?${query}`), 'Ignored filters: the time range', query)
})

test('configurations of one instant are listed newest first', async () => {
  const folder = join(rig.folder, 'other')
  const log = new EventLog(folder, () => rig.nowMs)
  const { view } = rig.dashboard.services.reader
  const recent = [3, 2, 1].map(num => ({ ...view.config, num, at: rig.nowMs }))
  new Changes(log, folder).note({ ...view, recent }, [], false)
  await log.journal.flush()
  assert.equal(
    log.between(0).map(({ href }) => href),
    ['/configs/3', '/configs/2', '/configs/1'],
  )
})

test('an expected finding, such as a first start, is a note and no warning', async () => {
  const log = new EventLog(join(rig.folder, 'history'), () => rig.nowMs)
  log.put({
    id: 'x',
    at: rig.nowMs,
    kind: 'finding',
    level: 'note',
    text: 'x',
    href: null,
    gids: [],
  })
  await log.journal.flush()
  await restart(1)
  assert.match(await get('/timeline'), '<b>Note</b>')
})

test('the new ballot that comes with a change of the voters is no election', async () => {
  change(A, { ballot: '2.0', members: rig.cluster.statuses.get(A).members.slice(0, 2) })
  await poll()
  assert.equal(await texts('election'), [])
  assert.match((await texts('membership')).join(), 'left the voters')
})

test.run()
