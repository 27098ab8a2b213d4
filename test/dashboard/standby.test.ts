import '../support/steady-clock.ts'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SampleStore } from '../../dashboard/recorder/sample-store.ts'
import { Feed } from '../../dashboard/standby/feed.ts'
import { COPY_PATH, partnerToken } from '../../dashboard/standby/partner.ts'
import { dashboardToken } from '../../server/http/gate/auth.ts'
import { type DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { DashboardTeam } from '../support/dashboard/dashboard-team.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('a dashboard and its standby')
const [A, B] = urlsOf(1)
const HOUR = 3_600_000
let team: DashboardTeam

test.before.each(() => {
  team = new DashboardTeam()
})

test.after.each(async () => assert.equal(await team.stop(), []))

const recorderOf = (rig: DashboardRig) => rig.dashboard.services.recorder
const auditOf = (rig: DashboardRig) => rig.dashboard.services.audit
const timeline = (rig: DashboardRig) =>
  JSON.parse(JSON.stringify(recorderOf(rig).events(0))).sort((a, b) => a.id.localeCompare(b.id))
const events = (rig: DashboardRig, kind: string) => timeline(rig).filter(one => one.kind === kind)
const recording = () => [...team.listed.values()].map(rig => !recorderOf(rig).isStandby)
const isOpen = async (rig: DashboardRig, { cookie }) =>
  (await rig.get('/runbook', { cookie })).status === 200
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const copiedFrom = async (rig: DashboardRig) =>
  (await (await rig.get('/v1/copies', bearer(dashboardToken('peer')))).json()).copiedFrom

async function pair(): Promise<DashboardRig[]> {
  const rigs = [team.add(), team.add()]
  await team.run(6)
  assert.equal(recording(), [true, false])
  return rigs
}

function killLeader({ statuses } = team.cluster): void {
  statuses.delete(A)
  statuses.set(B, { ...statuses.get(B), role: 'leader', ballot: '2.1' })
}

test('the standby does not poll, and records the death of the recorder at its time', async () => {
  const [first, second] = await pair()
  const { reader } = second.dashboard.services
  const { version } = reader.view
  await team.run(20)
  assert.is(reader.view.version, version)
  const diedAt = team.now
  team.stopped.add(first)
  killLeader()
  await team.run(4)
  assert.equal(
    events(second, 'node').map(({ node, at }) => [node, at - diedAt]),
    [[A, 2_000]],
  )
  assert.match(events(second, 'election')[0].text, /replacing 127.0.1.1:4000\.$/)
  assert.equal(
    events(second, 'recorder').map(({ text }) => text),
    ['The dashboard at 127.0.0.1:12 took over recording from 127.0.0.1:11.'],
  )
  assert.ok((await recorderOf(second).samples(diedAt - 60_000, diedAt)).samples.length > 0)
})

test('a standby scrapes no metrics until a page is open or it takes over', async () => {
  const [first, second] = await pair()
  const { reader } = second.dashboard.services
  let verdicts = 0
  reader.changes.on('verdict', () => verdicts++)
  await team.run(20)
  await reader.poll()
  await reader.health.scraping
  assert.is(verdicts, 0)
  await second.poll()
  assert.is(verdicts, 1)
  await team.run(20)
  team.stopped.add(first)
  await team.run(4)
  assert.ok(verdicts > 1)
})

for (const how of ['wakes', 'restarts']) {
  test(`a recorder that ${how} stands by, and doubles no event`, async () => {
    const [first, second] = await pair()
    // It sees the election, but is lost before that is copied.
    killLeader()
    team.now += 500
    await first.poll()
    team.stopped.add(first)
    await team.run(40)
    team.stopped.clear()
    await (how === 'wakes' ? first.poll() : team.restart(first))
    // The clock must not jump during a request, which would look like an offset between the clocks.
    await first.dashboard.pairing.failover.waking
    await team.run(4)
    assert.equal(recording(), [false, true])
    assert.equal(timeline(first), timeline(second))
    for (const kind of ['node', 'election', 'recorder', 'config'])
      assert.is(events(first, kind).length, 1, kind)
  })
}

for (const isolated of [0, 1]) {
  test(`the outage that dashboard ${isolated} sees while cut off is withdrawn`, async () => {
    const rigs = [team.add(), team.add(undefined, simulated(4, 1))]
    await team.run(6)
    const { cluster } = rigs[isolated]
    const { status } = cluster.source
    cluster.source.status = async () => ({ error: 'not reachable' })
    cluster.isMasterAway = true
    team.cutOff.add(rigs[isolated])
    await team.run(26)
    assert.equal(recording(), [true, true])
    assert.is(events(rigs[isolated], 'node').length, 6)
    cluster.source.status = status
    cluster.isMasterAway = false
    team.cutOff.clear()
    await team.run(6)
    assert.equal(recording(), [isolated === 1, isolated === 0])
    assert.equal(timeline(rigs[0]), timeline(rigs[1]))
    assert.equal(events(rigs[0], 'node'), [])
  })
}

test('a login, its forms, the audit log and an ongoing event outlast two deaths', async () => {
  const [first, second] = await pair()
  const { machine } = team.cluster.statuses.get(A)
  machine.shards[0] = { ...machine.shards[0], phase: 'leaving', config: 3, peer: 2 }
  await team.run(2)
  const [move] = events(first, 'move')
  const login = await first.login(TOKEN.admin)
  await auditOf(first).around('boss', 'finished', async () => null)
  await auditOf(first).around('boss', 'interrupted', async () => team.stopped.add(first))
  team.peerTokens = ['rotated']
  const third = team.add()
  await team.run(8)
  team.stopped.add(second)
  await team.run(6)
  const entries = () =>
    auditOf(third)
      .newest(9)
      .map(({ what, result }) => `${what} ${result}`)
      .sort()
  assert.equal(entries(), ['finished done', 'interrupted begun', 'log in done'])
  assert.equal(
    events(third, 'move').map(({ id, endedAt }) => [id, endedAt]),
    [[move.id, null]],
  )
  await team.restart(first)
  await team.run(4)
  assert.equal(entries(), ['finished done', 'interrupted done', 'log in done'])
  assert.ok(await isOpen(first, login))
  await third.post('/logout', { csrf: login.csrf }, login)
  assert.not(await isOpen(first, login))
})

test('a logout holds on both dashboards at once, and after a takeover that other logins survive', async () => {
  const [first, second] = await pair()
  const kept = await first.login(TOKEN.reader)
  const ended = await first.login(TOKEN.admin)
  assert.ok(await isOpen(second, ended))
  await first.post('/logout', { csrf: ended.csrf }, ended)
  assert.equal([await isOpen(first, ended), await isOpen(second, ended)], [false, false])
  team.stopped.add(first)
  await team.run(10)
  assert.not(recorderOf(second).isStandby)
  assert.equal([await isOpen(second, kept), await isOpen(second, ended)], [true, false])
})

test('a takeover neither shortens nor extends the two ends of a login', async () => {
  const [first, second] = await pair()
  const used = await first.login(TOKEN.reader)
  const idle = await first.login(TOKEN.reader)
  const openedAt = team.now
  team.now += 7 * HOUR
  assert.ok(await isOpen(first, used))
  await team.run(4)
  team.stopped.add(first)
  await team.run(10)
  assert.not(recorderOf(second).isStandby)
  const openAfter = (ms: number, login) => {
    team.now = openedAt + ms
    return isOpen(second, login)
  }
  assert.not(await openAfter(8 * HOUR + 1, idle))
  for (const hours of [15, 22, 24]) assert.ok(await openAfter(hours * HOUR, used), `${hours} h`)
  assert.not(await openAfter(24 * HOUR + 1, used))
})

test('a logout prevails over a later use elsewhere, and a revocation over a copy', async () => {
  const [first, second] = await pair()
  const [login, revoked] = [await first.login(TOKEN.admin), await first.login(TOKEN.reader)]
  team.cutOff.add(first)
  await first.post('/logout', { csrf: login.csrf }, login)
  team.now += 1
  assert.ok(await isOpen(second, login))
  team.cutOff.clear()
  await team.run(2)
  assert.equal([await isOpen(first, login), await isOpen(second, login)], [false, false])
  second.auth.replaceTokens([])
  assert.not(await isOpen(second, revoked))
})

test('only a dashboard may copy, and it gets no token, cookie or CSRF secret', async () => {
  const [first] = await pair()
  const { cookie, csrf } = await first.login(TOKEN.admin)
  team.peerTokens = ['next', 'peer']
  for (const headers of [{ cookie }, bearer(TOKEN.admin), bearer(partnerToken(''))]) {
    for (const path of [COPY_PATH, '/v1/copies'])
      assert.is((await first.get(path, headers)).status, 401)
  }
  const own = bearer(partnerToken('peer'))
  assert.is((await first.get(`${COPY_PATH}?cursor=x`, own)).status, 400)
  assert.is((await first.get(COPY_PATH, { ...own, via: 'agent' })).status, 410)
  const { copy } = await (await first.get(COPY_PATH, own)).json()
  const text = JSON.stringify(copy) + Buffer.from(copy.logins[0].sealed, 'base64')
  for (const secret of [TOKEN.admin, cookie.split('=')[1], csrf]) assert.not.match(text, secret)
})

test("two histories fill each other's holes once, and keep unknown members", async () => {
  const rigs = [team.add(), team.add()]
  const end = team.now
  const all = Array.from({ length: 600 }, (_, minute) => {
    const at = end - (600 - minute) * 60_000
    return { since: at - 60_000, at, groups: { 1: [minute] }, shards: {}, future: minute }
  })
  for (const [index, rig] of rigs.entries()) {
    const { store, eventLog } = recorderOf(rig)
    for (const sample of all) if (Math.floor(sample.future / 70) % 3 !== index) store.add(sample)
    const event = { at: end, kind: 'restart', level: 'note', text: '', href: null, gids: [] }
    for (let id = 0; id < 2_100; id++)
      eventLog.journal.append(end, { ...event, id: `${index}/${id}`, future: 1 })
    await recorderOf(rig).flush()
  }
  for (const rig of [...rigs, ...rigs]) {
    await team.restart(rig)
    await team.run(4)
  }
  for (const rig of rigs) {
    const { detail } = new SampleStore(join(rig.folder, 'history'), end)
    for (let from = end - 10 * HOUR; from < end; from += HOUR / 2) {
      const isWithin = ({ at }) => at >= from && at < end
      assert.equal(
        detail
          .load(from)
          .filter(isWithin)
          .sort((a, b) => a.at - b.at),
        all.filter(isWithin),
      )
    }
    assert.is(
      (await recorderOf(rig).samples(end - 9 * HOUR, end - HOUR)).samples.length,
      8 * 12 + 1,
    )
    assert.is(events(rig, 'restart').filter(({ future }) => future).length, 4_200)
  }
})

test('a standby that cannot write does not count as a copy until it can', async () => {
  const [, second] = await pair()
  const folder = join(second.folder, 'history')
  rmSync(folder, { recursive: true })
  writeFileSync(folder, '')
  killLeader()
  await team.run(4)
  assert.equal(await copiedFrom(second), [])
  rmSync(folder)
  await team.run(6)
  assert.equal(await copiedFrom(second), ['http://127.0.0.1:11'])
})

test('two full feeds come to rest with the newest records', () => {
  const feeds = [0, 1].map(() => new Feed<number>(10, at => at))
  for (let at = 0; at < 20; at++) feeds[at % 2].set(`${at}`, at)
  const copy = (from: Feed<number>, to: Feed<number>) =>
    from
      .values()
      .filter(at => to.get(`${at}`) === undefined && !to.isTooOld(at))
      .map(at => to.set(`${at}`, at)).length
  const counts = [0, 1, 0, 1].map(from => copy(feeds[from], feeds[1 - from]))
  assert.equal(counts.slice(2), [0, 0])
  for (const feed of feeds) assert.is(Math.min(...feed.values()), 10)
})

test('a standby passes visitors on while the recorder responds, and else serves them', async () => {
  const servers = [createServer(), createServer()]
  const urls: string[] = []
  try {
    for (const server of servers) {
      await once(server.listen(0, '127.0.0.1'), 'listening')
      urls.push(`http://127.0.0.1:${server.address().port}`)
      server.on('request', team.add(urls.at(-1)).dashboard.http.app.listener)
      await team.run(2)
    }
    const passed: string[] = []
    servers[0].on('request', ({ url }) => url !== '/readyz' && passed.push(url))
    const statusOf = async (path: string) =>
      (await fetch(urls[1] + path, { method: 'HEAD' })).status
    assert.equal(
      [await statusOf('/login'), await statusOf('/readyz'), await statusOf('/metrics')],
      [200, 503, 401],
    )
    assert.equal(passed, ['/login'])
    servers[0].close().closeAllConnections()
    assert.is(await statusOf('/login'), 200)
  } finally {
    for (const server of servers) server.close().closeAllConnections()
  }
})

test.run()
