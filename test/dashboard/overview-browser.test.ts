import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { axeFindings, tabTo } from '../support/dashboard/browser.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { puts, SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'

const test = suite('the overview, the timeline and the nodes in a browser')
let site: SimulatedDeployment

test.after.each(async () => {
  assert.deepEqual(site.rig.faults, [])
  await site.rig.stop()
})

const FIGURES_IN_SIGHT = `[...document.querySelectorAll('#node-19-0 [data-label]')]
  .map(cell => cell.getBoundingClientRect())
  .filter(({ width, right }) => width > 0 && right <= innerWidth).length`

test('of 100 machines the dead one is on the first screen, and a phone shows all figures', async () => {
  site = new SimulatedDeployment({ machines: 100, groups: 33 })
  await site.run(2, puts(100))
  const client = `client_requests_per_second{token="${'long'.repeat(16)}"}`
  site.rig.cluster.metrics.get(site.urls[1][0])[client] = 5
  site.kill('m60')
  await site.run(3, puts(200))
  await checkPages(site.rig, ['/', '/nodes', '/timeline?view=groups'])
  await inBrowser(site.rig, async open => {
    const page = await open('/')
    const isOnFirstScreen = async (selector: string) =>
      (await page.locator(selector).first().boundingBox()).y < page.viewportSize().height
    const follow = async (selector: string, url: RegExp) => {
      await tabTo(page, selector)
      await Promise.all([page.waitForURL(url), page.keyboard.press('Enter')])
    }
    assert.equal(await page.locator('.machine-grid a').count(), 100)
    assert.ok(await isOnFirstScreen('.machine-cards a:text-is("m60")'))
    assert.match(await page.locator('.group-table tbody th').first().innerText(), /g19/)
    await follow('#vital-requests', /timeline/)
    await follow('a:text("Metrics by group")', /view=groups/)
    await follow('nav a[href="/machines"]', /machines$/)
    assert.ok(await isOnFirstScreen('th a:text-is("m60")'))
    await follow('nav a[href="/nodes"]', /nodes$/)
    assert.ok(await isOnFirstScreen('th:text-is("kv19-m60")'))
    await page.setViewportSize({ width: 390, height: 844 })
    assert.equal(await page.evaluate(FIGURES_IN_SIGHT), 8)
  })
})

const CLIPPED_TABLES = `[...document.querySelectorAll('.scroll')]
  .filter(table => table.scrollWidth > table.clientWidth).map(table => table.ariaLabel)`

test('the first screen has the content of each page, and no table is clipped', async () => {
  site = new SimulatedDeployment({ machines: 5, groups: 2 })
  await site.run(4, puts(100))
  await checkPages(site.rig, ['/machines/m4', '/groups/1', '/shards'])
  await inBrowser(site.rig, async open => {
    const page = await open('/')
    for (const [path, content] of [
      ['/', '#p-map'],
      ['/shards', '.map'],
      ['/timeline', '.chart'],
      ['/groups/1', '#p-tail'],
      ['/machines/m4', '#p-usage'],
    ]) {
      await page.goto(new URL(path, page.url()).href)
      const layout = await page.evaluate(selector => {
        const { bottom } = document.querySelector(selector).getBoundingClientRect()
        const form = document.querySelector('main form:not(dialog *)')?.getBoundingClientRect()
        return { isInSight: bottom < innerHeight, isAfterForm: form?.top < bottom }
      }, content)
      assert.deepEqual(layout, { isInSight: true, isAfterForm: false }, path)
      assert.deepEqual(await page.evaluate(CLIPPED_TABLES), [], path)
    }
    await tabTo(page, 'a:text("24 hours")')
    await Promise.all([page.waitForURL(/m4\?from=24h/), page.keyboard.press('Enter')])
  })
})

test('the header and the title follow the status, and a page without a connection gives its age', async () => {
  site = new SimulatedDeployment({ machines: 5, groups: 2 })
  await site.run(4, puts(100))
  await inBrowser(site.rig, async open => {
    const page = await open('/')
    const shows = async (word: string) => {
      await page.locator(`#status:text-is("${word}")`).waitFor()
      assert.equal(await page.title(), `${word} · Overview · Shardglass`)
    }
    await shows('Good')
    await page.route('**/status.json', route => route.fulfill({ status: 502, body: 'Bad gateway' }))
    await shows('Offline')
    assert.match(await page.innerText('#stale:visible'), /the status was Good \d+ s ago/)
    assert.match(await page.evaluate('getComputedStyle(main).filter'), /grayscale/)
    assert.deepEqual(await axeFindings(page), [])
    site.kill('m3')
    await site.run(3)
    await page.unroute('**/status.json')
    await shows('Warning')
    assert.ok(await page.locator('#stale').isHidden())
  })
})

test.run()
