// Faulty links and clocks in a simulated deployment: the first line, the Network page, the drain.
// The shardmasters are on m1, m2, m3; group 1 on m4, m5, m1; group 2 on m2, m3, m4.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { stopBlockers } from '../../dashboard/model/stop-check.ts'
import { FLEET_PLAN_PATH } from '../../dashboard/views/fleet-forms.tsx'
import { tabTo } from '../support/dashboard/browser.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { type LinkFaults, simulateLinks } from '../support/dashboard/simulated-links.ts'

const test = suite('links and clocks on the dashboard')
let site: SimulatedDeployment
let session: { cookie: string; csrf: string }

test.after.each(async () => {
  assert.equal(site.rig.faults, [])
  await site.rig.stop()
})

async function begin(faults: LinkFaults, size = { machines: 5, groups: 2 }): Promise<void> {
  site = new SimulatedDeployment(size)
  simulateLinks(site.rig.cluster, faults)
  session = await site.rig.login(TOKEN.admin)
  await site.run(2)
}

const get = (path: string) => site.rig.get(path, { cookie: session.cookie })
const verdict = () => site.rig.dashboard.services.reader.health.verdict()
const on = (node, name: string) => node.host === `127.9.0.${name.slice(1)}`
const failed = (state: string) => ({ state, roundTripMicros: null, lossRatio: null })
const between = (names: string[], report: object) => (from, to) =>
  names.every(name => on(from, name) || on(to, name)) && from.host !== to.host && report
const AHEAD = { aheadMs: node => (on(node, 'm3') ? 600_000 : 0) }

const INCIDENTS: Record<string, LinkFaults> = {
  'The link between kv1-m1 and kv1-m5 is cut; other nodes relay the traffic. Do not stop kv1-m4: a majority depends on it.':
    {
      link: (from, to) =>
        from.gid === 1 && to.gid === 1 && between(['m1', 'm5'], failed('relayed'))(from, to),
    },
  'The link between m1 and m2 is cut. Do not stop shardmaster-m3: a majority depends on it.': {
    link: between(['m1', 'm2'], failed('unreachable')),
  },
  'The links from m4 to m1, m2, m3 and 1 more are cut. Do not stop m1, m2, m3 and 1 more: a majority depends on each.':
    { link: between(['m4'], failed('unreachable')) },
  'The link between m2 and m5 works one way only: m5 cannot connect to m2.': {
    link: (from, to) => on(from, 'm5') && on(to, 'm2') && failed(to.gid ? 'oneWay' : 'relayed'),
  },
  'The link between m2 and m3 loses packets: 50 % of round trips need a retransmission.': {
    link: between(['m2', 'm3'], { state: 'lossy', lossRatio: 0.5 }),
  },
  'The link between m2 and m3 is slow: a round trip takes 300 ms.': {
    link: between(['m2', 'm3'], { state: 'slow', roundTripMicros: 300_000 }),
  },
  'The clock of m3 is 10 min ahead of the other machines, so tokens and TTLs expire early there.':
    AHEAD,
  'The clock of m1 is 2.50 s behind the other machines, so tokens and TTLs expire late there.': {
    aheadMs: node => (on(node, 'm1') ? -2_500 : 0),
  },
}

for (const [text, faults] of Object.entries(INCIDENTS)) {
  test(`the only finding, until the fault ends, is: ${text}`, async () => {
    await begin(faults)
    assert.equal(
      verdict().findings.map(one => one.text),
      [text],
    )
    assert.not.match(verdict().headline, /can lose any|disk/)
    assert.match(await (await get('/network')).text(), text)
    simulateLinks(site.rig.cluster)
    await site.run(1)
    assert.is(verdict().status, 'good')
  })
}

test('a machine that is dead, or has just returned, has no broken links', async () => {
  await begin({ link: (_, to) => on(to, 'm5') && failed('unreachable') })
  assert.is(verdict().status, 'good')
  site.kill('m5')
  await site.run(2)
  assert.not.match(JSON.stringify(verdict()), 'ShardglassLink')
  assert.match(
    await (await get('/network')).text(),
    /None of 6 measured links is faulty.*No report from m5/,
  )
})

test('a token that only the machine with the wrong clock refuses is a symptom of that', async () => {
  await begin(AHEAD)
  const refuseAt = async (url: string) => {
    site.rig.cluster.metrics.get(url)['client_refusals_per_second{token="app",reason="expired"}'] =
      9
    await site.run(3)
    return verdict().findings.map(one => [one, ...one.symptoms].map(({ condition }) => condition))
  }
  assert.equal(await refuseAt(site.urls[2][1]), [
    ['ShardglassClockOffset', 'ShardglassClientRefused'],
  ])
  assert.equal(await refuseAt(site.urls[2][0]), [
    ['ShardglassClientRefused'],
    ['ShardglassClockOffset'],
  ])
})

test('the machine that bridges a cut cannot be drained', async () => {
  await begin({ link: between(['m1', 'm5'], failed('relayed')) })
  const fields = { op: 'drain', name: 'm4', for: '10m' }
  const form = { ...fields, csrf: session.csrf, sure: 'yes' }
  const preview = await get(`${FLEET_PLAN_PATH}?${new URLSearchParams(fields)}`)
  const applied = await site.rig.post(`${FLEET_PLAN_PATH}/apply`, form, { cookie: session.cookie })
  assert.equal([preview.status, applied.status], [409, 409])
  assert.match(
    await preview.text(),
    'm4 must not stop: group 1 would have no directly connected majority',
  )
  const { view, names } = site.rig.dashboard.services.reader
  for (const name of ['m1', 'm2', 'm5']) assert.equal(stopBlockers(view, names, name), [])
})

test('with 100 machines the page shows those with problems, and works in a browser', async () => {
  const cut = between(['m70', 'm71'], failed('relayed'))
  const lossy = between(['m8', 'm9'], { state: 'lossy', lossRatio: 0.48 })
  await begin(
    { ...AHEAD, link: (from, to) => cut(from, to) || lossy(from, to) },
    { machines: 100, groups: 99 },
  )
  const html = await (await get('/network')).text()
  assert.match(html, /<th scope="col">m71<.*relayed.*10 min ahead ± 2 ms/s)
  assert.ok(html.length < 30_000, String(html.length))
  assert.is((await get('/network?machine=m101')).status, 404)
  await checkPages(site.rig, ['/network'])
  await inBrowser(site.rig, async open => {
    const page = await open('/network')
    await tabTo(page, '.link-matrix a[href$="=m70"]')
    await page.keyboard.press('Enter')
    await page.waitForURL('**/network?machine=m70')
    assert.match(await page.textContent('.link-list tbody tr'), /m70 → m71.*relayed/)
  })
})

test.run()
