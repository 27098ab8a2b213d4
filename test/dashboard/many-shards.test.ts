import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  axeFindings,
  CHROMIUM,
  launchBrowser,
  tabTo,
  watchedPage,
} from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { troubledFleet } from '../support/dashboard/simulated-fleet.ts'
import { busyNode, withDashboard } from './shard-rig.ts'

const test = suite('10,000 shards and 100 machines in a browser')
/** Never contacted: the rig responds to every request. */
const ORIGIN = 'http://127.0.0.1:4400'
const PATHS = ['/', '/timeline', '/requests', '/nodes', '/shards', '/shards/9999', '/audit']

/** A page of an admin, whose documents and styles come from the rig. */
async function pageOn(rig: DashboardRig, browser, options) {
  const { cookie } = await rig.login(TOKEN.admin)
  await rig.poll()
  const { page } = await watchedPage(browser, ORIGIN, options)
  page.setDefaultTimeout(120_000)
  await page.route('**/*', async route => {
    const request = route.request()
    if (!['document', 'stylesheet'].includes(request.resourceType())) return route.abort()
    const response = await rig.get(request.url().slice(ORIGIN.length), { cookie })
    const { status, headers } = response
    await route.fulfill({
      status,
      headers: Object.fromEntries(headers),
      body: await response.text(),
    })
  })
  return page
}

async function assertUsable(page, paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    assert.is((await page.goto(ORIGIN + path)).status(), 200, path)
    assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), path)
    assert.equal(await axeFindings(page), [], path)
  }
}

test('the on-call pages fit a dark phone and pass axe', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: 10,000 shards: needs Chromium')
  const browser = await launchBrowser()
  await withDashboard([busyNode(), busyNode(), busyNode()], async ({ rig }) => {
    await assertUsable(await pageOn(rig, browser, { isDark: true, isPhone: true }), PATHS)
  }).finally(() => browser.close())
})

test('the Machines pages fit a dark phone, pass axe and work by keyboard', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: 100 machines: needs Chromium')
  const browser = await launchBrowser()
  const rig = new DashboardRig()
  try {
    rig.cluster.fleet = troubledFleet()
    rig.dashboard.services.clients.of(TOKEN.admin).shardmasters.changeMachines = async () => ({
      effects: ['group 1 moves to m4'],
      warnings: ['two replicas share a zone'],
      gid: null,
    })
    const paths = ['/machines/m2', '/reconfigure/machines?op=decommission&name=m2', '/machines']
    await assertUsable(await pageOn(rig, browser, { isDark: true, isPhone: true }), paths)
    const page = await pageOn(rig, browser, {})
    await assertUsable(page, paths)
    for (const [selector, next] of [
      ['a[href="/machines/m2"]', /machines\/m2$/],
      ['input[value=decommission] ~ button', /op=decommission&name=m2$/],
    ]) {
      await tabTo(page, selector)
      await Promise.all([page.waitForURL(next), page.keyboard.press('Enter')])
    }
    await tabTo(page, 'form[action$="/apply"] button')
  } finally {
    await Promise.all([browser.close(), rig.stop()])
  }
})

test.run()
