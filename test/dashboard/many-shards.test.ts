import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { axeFindings, CHROMIUM, launchBrowser, watchedPage } from '../support/dashboard/browser.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { busyNode, withDashboard } from './shard-rig.ts'

const test = suite('10,000 shards in a browser')
/** Never contacted: the rig responds to every request. */
const ORIGIN = 'http://127.0.0.1:4400'
const PATHS = ['/', '/timeline', '/requests', '/nodes', '/shards', '/shards/9999', '/audit']

test('the on-call pages fit a dark phone and pass axe', async () => {
  if (CHROMIUM === undefined) return console.log('SKIPPED: 10,000 shards: needs Chromium')
  const browser = await launchBrowser()
  await withDashboard([busyNode(), busyNode(), busyNode()], async ({ rig }) => {
    const { cookie } = await rig.login(TOKEN.admin)
    const { page } = await watchedPage(browser, ORIGIN, { isDark: true, isPhone: true })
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
    for (const path of PATHS) {
      assert.is((await page.goto(ORIGIN + path)).status(), 200, path)
      assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), path)
      assert.equal(await axeFindings(page), [], path)
    }
  }).finally(() => browser.close())
})

test.run()
