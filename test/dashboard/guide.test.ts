// With SCREENSHOTS=folder, this test also saves a picture of each state that it checks.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { suite } from 'uvu'
import { SAMPLE_PREFIX, samplePut } from '../../dashboard/model/sample-keys.ts'
import { SAMPLE_RUN_MS, SampleTraffic } from '../../dashboard/model/sample-traffic.ts'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { Clerk } from '../../server/client/clerk.ts'
import { createAuth, hashToken } from '../../server/http/gate/auth.ts'
import { TOKEN as CLUSTER_TOKEN, TestCluster } from '../support/cluster/cluster.ts'
import { axeFindings, tabTo } from '../support/dashboard/browser.ts'
import { ChangeRig } from '../support/dashboard/change-rig.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { inBrowser } from '../support/dashboard/rig-browser.ts'
import { keyspaceOf, putOp, txnOf } from '../support/keyspace-calls.ts'
import { until } from '../support/until.ts'

const test = suite('the guide of the overview')
let rig: DashboardRig
let stops: (() => Promise<unknown>)[] = []

test.after.each(async () => {
  for (const stop of stops.reverse()) await stop()
  stops = []
  assert.deepEqual(rig?.faults ?? [], [])
})

function use(started: DashboardRig): void {
  rig = started
  stops.push(() => started.stop())
}

async function logIn(token: string) {
  const { cookie } = await rig.login(token)
  await rig.poll()
  const overview = async () => (await rig.get('/', { cookie })).text()
  const [, csrf] = /name="csrf" value="([^"]+)"/.exec(await overview())
  /** Posts with the same id come from one page. */
  const post = (op: string, formId = 'same') => rig.post('/guide', { op, csrf, formId }, { cookie })
  const click = (op: string) => {
    rig.nowMs += 2_000
    return post(op, crypto.randomUUID())
  }
  return { cookie, overview, post, click }
}

/** Without logins, and without the joins that started the cluster. */
function audited(): string[] {
  const all = rig.dashboard.services.audit.newest(100).map(({ what }) => what)
  return all.filter(what => what !== 'log in' && !what.startsWith('join a group:')).reverse()
}

/** Posts until the step is taken: on a busy machine, a node may be late for its checks. */
async function taken(click: () => Promise<Response>, status: number): Promise<Response> {
  let response: Response
  await until('the step is taken', async () => {
    response = await click()
    return response.status === status
  })
  return response
}

test('on a dev cluster it stays with its own keys, goes with a user’s, and says what cannot apply', async () => {
  const cluster = await DevCluster.start({ token: TOKEN.admin })
  stops.push(() => cluster.stop())
  const { url, shardmasters, token } = cluster.access
  const clerk = new Clerk({ endpoints: [url], token, timeoutMs: 60_000 })
  stops.push(() => clerk.close())
  use(new DashboardRig(undefined, null, [], undefined, { shardmasters, source: undefined }))
  rig.ownToken = token
  let admin = await logIn(token)
  const shows = (isShown: boolean) =>
    until(`the guide is ${isShown ? 'shown' : 'gone'}`, async () => {
      rig.nowMs += 31_000
      await rig.poll()
      return (await admin.overview()).includes('id="guide-title"') === isShown
    })
  await shows(true)
  const first = await admin.overview()
  assert.match(first, /No spare group is running.*Each group has one replica/s)
  assert.deepEqual(first.match(/(?<=name="op" value=")\w+/g), ['write', 'traffic'])
  assert.doesNotMatch(first, /class="vitals"/)
  assert.match(await (await admin.click('leader')).text(), /one replica.*Nothing was changed/)
  assert.equal((await admin.click('__proto__')).status, 400)

  const reader = await logIn(TOKEN.reader)
  assert.match(await reader.overview(), /Log in with an admin token/)
  assert.doesNotMatch(await reader.overview(), /guide-form/)
  assert.equal((await reader.click('traffic')).status, 403)

  const written = await taken(() => admin.click('write'), 200)
  assert.match(await written.text(), /was decided in slot \d+ of group \d, but no node has a trace/)
  await taken(() => admin.click('traffic'), 303)
  const { traffic } = rig.dashboard.services.guide
  await Promise.all([admin.post('traffic'), admin.post('traffic')])
  await admin.click('traffic')
  await until('there is traffic', () => traffic.latest.requests > 4)
  assert.match(await admin.overview(), /Stop the traffic.*class="vitals"/s)
  await admin.click('stop')
  assert.equal(traffic.isRunning, false)
  assert.deepEqual(
    [...new Set(audited())],
    [
      'send the form /guide',
      'put of a sample key',
      'run sample traffic for 2 minutes',
      'stop the sample traffic',
    ],
  )
  assert.equal(audited().filter(what => what.startsWith('run')).length, 1)
  for await (const { key, ttlMs } of clerk.list())
    assert.ok(key.startsWith(SAMPLE_PREFIX) && ttlMs > 0, key)

  for (const key of ['a', 'shardglass-sample0']) {
    await rig.restart()
    admin = await logIn(token)
    await shows(true)
    await clerk.put(key, 'mine')
    const refusal = async () => (await admin.click('traffic')).text()
    await until('a stale page is refused', async () => /has some now/.test(await refusal()))
    assert.equal(rig.dashboard.services.guide.traffic.latest, null)
    await shows(false)
    assert.match(await admin.overview(), /class="vitals".*Replay the latest decision/s)
    await clerk.delete(key)
  }

  await rig.restart()
  admin = await logIn(token)
  await shows(true)
  await keyspaceOf(clerk).call(txnOf(putOp('a', 'mine')))
  await shows(false)
  assert.match(await (await admin.click('traffic')).text(), /has some now/)
})

test('with agents, a double click adds one group, and so does a later click', async () => {
  const changes = await ChangeRig.start()
  use(changes)
  rig.dashboard.services.connections.exchange = async () => {
    const body = Buffer.from('{"keys":[],"next":null}')
    return { type: 'answer', status: 200, headers: {}, body }
  }
  const admin = await logIn(TOKEN.admin)
  const responses = await Promise.all([admin.post('group'), admin.post('group')])
  responses.push(await admin.click('group'))
  for (const { headers } of responses)
    assert.equal(headers.get('location'), '/reconfigure/joining?gid=3&after=2')
  assert.deepEqual(changes.made, [{ op: 'addGroup', gid: 3, size: null }])
})

test('sample traffic replaces no key, and ends after two minutes or at its first failure', async () => {
  let nowMs = 0
  const traffic = new SampleTraffic({ nowMs: () => nowMs, onFault: assert.ifError })
  const run = async (problemAt: number) => {
    const sent = []
    traffic.start(async operation => {
      nowMs += SAMPLE_RUN_MS / 6
      return { problem: sent.push(operation) === problemAt ? 'Refused.' : null }
    })
    traffic.start(assert.fail)
    await until('the run ends', () => !traffic.isRunning)
    return sent
  }
  const sent = await run(0)
  assert.equal(sent.map(({ op }) => op).join(), 'put,get,get,get,put,get')
  assert.deepEqual({ ...sent[4], key: '' }, { ...samplePut(), key: '', condition: '*' })
  assert.equal(new Set(sent.map(({ key }) => key)).size, 2)
  await run(2)
  assert.deepEqual(traffic.latest, { requests: 1, secondsLeft: null, problem: 'Refused.' })
})

async function isUsable(page: Page, name: string): Promise<void> {
  const folder = process.env.SCREENSHOTS
  if (folder)
    await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true, scale: 'css' })
  assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), name)
  assert.deepEqual(await axeFindings(page), [], name)
}

test('four presses lead through a write, traffic, a join and an election', async () => {
  const [port] = await freePorts(1)
  const archive = `http://127.0.0.1:${port}`
  const cluster = await TestCluster.start({
    groups: [3, 1],
    shardmasters: 1,
    joining: [1],
    storage: 'memory',
    flags: ['--archive', archive],
  })
  stops.push(() => cluster.stop())
  await cluster.startArchive(`127.0.0.1:${port}`)
  const tokens = [{ name: 'test', role: 'admin', hash: hashToken(CLUSTER_TOKEN) }]
  const auth = createAuth({ tokens, peerTokens: () => [] })
  const real = { auth, shardmasters: cluster.shardmasterUrls, source: undefined }
  use(new DashboardRig(undefined, archive, cluster.nodes, undefined, real))
  const lead = async open => {
    const page = await open('/', { isPhone: true, isDark: true })
    /** Like `taken`, by keyboard. */
    const press = (from: string, step: string, to: RegExp, tab = page) =>
      until(`the step ${step} is taken`, async () => {
        rig.nowMs += 2_000
        await tab.goto(new URL(from, tab.url()).href)
        const button = tab.locator(`#guide-${step}`)
        if ((await button.count()) === 0) return false
        await Promise.all([tab.waitForEvent('load'), button.press('Enter')])
        return to.test(tab.url())
      })
    await tabTo(page, '#guide-write')
    await isUsable(page, 'guide')

    await press('/', 'write', /instances/)
    const replay = new URL(page.url()).pathname
    const { written } = rig.dashboard.services
    const keys = []
    for await (const { key, version } of cluster.clerk().list())
      keys.push(`/groups/1/instances/${written.of(key, String(version))?.slot}`)
    assert.ok(keys.includes(replay), replay)
    assert.match(await page.innerText('main'), /Step 1 of 4.*Decided in .* proposed \d command/s)
    const plain = await open(replay, { hasScripts: false })
    await press(replay, 'traffic', /\/$/, plain)
    await plain.close()
    await press('/', 'group', /configs\/2$/)
    assert.ok((await cluster.shardmasters().query()).shards.includes(2))
    await press('/configs/2', 'leader', /elections/)
    assert.match(await page.innerText('main'), /Step 4 of 4.*Won in .* became the leader/s)
    await rig.dashboard.services.guide.traffic.stop()

    const motion = 'getComputedStyle(document.querySelector(".lanes > [role=img]")).animationName'
    assert.equal(await page.evaluate(motion), 'draw')
    await page.emulateMedia({ reducedMotion: 'reduce', colorScheme: 'light' })
    assert.equal(await page.evaluate(motion), 'none')
    await isUsable(page, 'guide-election')
  }
  await inBrowser(rig, lead, CLUSTER_TOKEN)
})

test.run()
