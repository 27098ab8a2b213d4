import type { Browser, Locator, Page } from 'playwright-core'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../support/cluster/cluster.ts'
import { changeLeader } from '../support/cluster/make-leader.ts'
import {
  axeFindings,
  CHROMIUM,
  launchBrowser,
  tabTo,
  type Watched,
  watchedPage,
} from '../support/dashboard/browser.ts'
import { programOf, useThrough } from '../support/dashboard/dashboard-proxies.ts'
import { DashboardSite } from '../support/dashboard/dashboard-site.ts'
import { OpenDashboards } from '../support/dashboard/open-dashboards.ts'
import { causesOf } from '../support/observe/findings.ts'
import { prepare } from '../support/prepare.ts'
import { isFullSize, sized } from '../support/size.ts'

const all = suite('the dashboard in a browser')
/** What needs one; without it the file still shows that all three kinds of process come up. */
const test = CHROMIUM === undefined ? () => undefined : all
if (CHROMIUM === undefined) {
  console.log('SKIPPED: the dashboard in a browser: Chromium is not installed')
}
let site: DashboardSite
let browser: Browser
let watched: Watched
let page: Page

const EVIL = '"><img src=x onerror=alert(1)><script>alert(2)</script>\u202e'

prepare(all, async () => {
  site = await DashboardSite.start()
  if (CHROMIUM === undefined) return
  browser = await launchBrowser()
  watched = await watchedPage(browser, site.url)
  page = watched.page
})

all.after(async () => {
  await browser?.close()
  await site?.stop()
})

const bodyText = () => page.innerText('main')
const sees = (text: RegExp) => {
  return page.locator('main').filter({ hasText: text }).waitFor()
}
const press = (name: RegExp) => page.getByRole('button', { name }).first().click()

/**
 * For a page that is not live. It gives the archive and the nodes a second or two, and shows only
 * the spans that have arrived.
 */
function loads(text: RegExp, tab = page) {
  return until(`a page with ${text}`, async () => {
    if ((await tab.locator('main').filter({ hasText: text }).count()) > 0) return true
    await tab.reload()
    return false
  })
}

const LATE = /deadline|has no quorum|servers respond, but/

async function plans(button: RegExp) {
  await page.waitForURL(/\/reconfigure\/plan/)
  await loads(button)
}

/**
 * Applying a plan makes it again, and gives the shardmasters and the nodes a second or two. If they
 * are late, the dashboard changes nothing, and the user returns to the plan.
 */
function applies(submit: () => Promise<void>, tab = page) {
  const plan = tab.url()
  return until('the plan is applied', async () => {
    const [response] = await Promise.all([
      tab.waitForResponse(/\/reconfigure\/apply$/),
      tab.waitForEvent('load'),
      submit(),
    ])
    if (response.status() !== 409) return true
    assert.match(await tab.innerText('main'), LATE)
    await tab.goto(plan)
    await loads(/Reason, recorded in the configuration/, tab)
    return false
  })
}

/** Like `plans` and `applies`, for a plan that is shown below its form. */
async function appliesInPlace(planButton: RegExp, submit: () => Promise<void>) {
  const responseTo = async (url: RegExp, act: () => Promise<void>) => {
    const [response] = await Promise.all([page.waitForResponse(url), act()])
    await page.locator('.plan:focus, #changes h2:focus').waitFor()
    return response
  }
  await page.locator('.change form[data-htmx-powered]').first().waitFor()
  await until('the plan is applied', async () => {
    await responseTo(/\/plan\?/, () =>
      page.getByRole('button', { name: planButton }).press('Enter'),
    )
    const isOffered = (await page.locator('.plan form').count()) > 0
    if (isOffered && (await responseTo(/\/apply$/, submit)).status() !== 409) return true
    assert.match(await bodyText(), LATE)
    return false
  })
}

const SETTLED = /Settled: every shard is where this configuration puts it/
const settled = () => sees(SETTLED)

function seesNoFault() {
  const isShown = async () => {
    const { verdict } = await (await page.request.get(`${site.url}/overview.json`)).json()
    const first = verdict.findings[0]?.text ?? 'groups are serving, and all replicas are up'
    return causesOf(verdict).length === 0 && (await page.innerText('#verdict')).includes(first)
  }
  return until('the first line names no fault', isShown, 120_000)
}

all('the dashboard of a real cluster asks for a token', async () => {
  const response = await fetch(`${site.url}/login`)
  assert.is(response.status, 200)
  assert.match(await response.text(), /Log in with a cluster token/)
})

test('the link logs in, and the overview is live', async () => {
  await page.goto(site.loginLink)
  await seesNoFault()
  await sees(/Group 3 is a spare and can join/)
  await page.locator('#pulse[data-state=live]').waitFor()
  assert.is(await page.locator('#picture .shard').count(), 64)
})

test('group 3 joins after a preview, and its shards arrive', async () => {
  await page.getByRole('link', { name: 'Reconfigure' }).click()
  await appliesInPlace(/Plan the join/, async () => {
    await sees(/21 shards; fewer than 21 cannot balance the groups/)
    await page.getByLabel(/Reason/).fill('more room')
    await press(/Join group 3: 21 shards move/)
  })
  await settled()
  const trace = page.getByRole('link', { name: 'Trace of this change' })
  const traceUrl = site.url + (await trace.getAttribute('href'))
  await until('the archive has the trace', async () => (await page.request.get(traceUrl)).ok())
  await trace.click()
  await page.waitForURL(/\/traces\//)
  await loads(/click by test.*join: configuration 3/s)
  await until('the trace has every handoff', async () => {
    await page.reload()
    return (await page.locator('.waterfall a[href^="/handoffs/3/"]').count()) === 21
  })
  assert.equal(await axeFindings(page), [])
  await page.getByRole('link', { name: 'join: configuration 3' }).click()
  await page.waitForURL(/\/configs\/3$/)
  assert.match(await bodyText(), /group 3 added by test \(more room\)/)
  await page.getByRole('link', { name: 'Overview' }).click()
  await page.locator('#group-3 .shard').nth(20).waitFor()
})

test('a shard is moved from the map', async () => {
  await page.getByRole('link', { name: 'Cluster', exact: true }).click()
  await page.getByRole('link', { name: 'Shards', exact: true }).click()
  await page.locator('.map .cell.g1 a').first().click()
  await page.getByRole('link', { name: 'Move this shard' }).click()
  await page.waitForURL(/\/reconfigure\?shard=\d+$/)
  assert.is(await page.locator('input[name=shard]:checked').count(), 1)
  await page.locator('select[name=gid]').last().selectOption({ label: 'group 3' })
  await appliesInPlace(/Plan the move$/, () => press(/Move shard \d+ to group 3: 1 shard moves/))
  await sees(/Configuration 4/)
  await settled()
})

test('a plan on a configuration that has moved on is refused, and made anew', async () => {
  await page.goto(`${site.url}/reconfigure/plan?op=move&gid=2&shard=1`)
  await plans(/Move shard 1 to group 2/)
  const shardmasters = site.cluster.shardmasters()
  await shardmasters.move(2, 3)
  // The button plans again, with a timeout of two seconds that a handoff's work could use up.
  await until('the move ends', async () =>
    SETTLED.test(await (await page.request.get(`${site.url}/configs/5`)).text()),
  )
  await press(/Move shard 1 to group 2/)
  await page.waitForURL(/\/reconfigure\/apply$/)
  await loads(/The plan was made on configuration 4, and 5 is the latest now\. Nothing was changed/)
  assert.is((await shardmasters.query()).num, 5)
})

test('a change that would lose data is refused, with the reason', async () => {
  const servers = site.cluster
    .group(2)
    .map(({ url }) => url)
    .join(' ')
  await page.goto(
    `${site.url}/reconfigure/plan?op=join&gid=9&servers=${encodeURIComponent(servers)}`,
  )
  await loads(/belongs to group 2, not to group 9/)
  assert.is(await page.getByRole('button', { name: /Join group 9/ }).count(), 0)
  await page.goto(`${site.url}/reconfigure/plan?op=join&gid=9&servers=http://127.0.0.1:1`)
  await loads(/Only 0 of 1 servers respond, but a majority is required/)
  await page.goto(`${site.url}/reconfigure/plan?op=move&gid=77&shard=1`)
  await loads(/This cannot be planned.*there is no group 77/s)
})

test('keys and values of any kind are characters on the page', async () => {
  await page.goto(`${site.url}/keys`)
  await page.getByText('Open a key by its full name').click()
  await page.getByLabel('Key', { exact: true }).fill(EVIL)
  await press(/Look up/)
  await sees(/Key not found/)
  await page.locator('textarea[name=value]').fill(`${EVIL}\nsecond line`)
  await press(/^Put$/)
  await sees(/Written\./)
  const shown = await page.locator('pre').innerText()
  assert.is(shown, `${EVIL.replace('\u202e', '\\u{202e}')}\nsecond line`)
  assert.is((await site.cluster.clerk().get(EVIL))?.value.toString(), `${EVIL}\nsecond line`)
  await page.locator('textarea[name=value]').fill('newer')
  await site.cluster.clerk().put(EVIL, 'from elsewhere')
  await press(/^Put$/)
  await sees(/Nothing was changed/)
  assert.is((await site.cluster.clerk().get(EVIL))?.value.toString(), 'from elsewhere')
  await page.goto(`${site.url}/keys?key=${encodeURIComponent(EVIL)}&as=hex`)
  await sees(/000000 {2}66 72 6f 6d/)
  await press(/^Delete$/)
  await sees(/Delete this key\?.*its value of 14 B/s)
  await press(/Delete key/)
  await sees(/Key not found/)
})

test('the browser writes and deletes the very key that was opened', async () => {
  const clerk = site.cluster.clerk()
  for (const key of sized(
    ['\r"\n \t\0\u202e%0A+'],
    ['two\nlines', '\r" \t', ' ', '\0\u202e%0A+'],
  )) {
    const before = await clerk.put(key, 'one\n\ntwo')
    await page.goto(`${site.url}/keys?key=${encodeURIComponent(key)}`)
    await press(/^Put$/)
    await sees(/Written\./)
    const saved = await clerk.get(key)
    assert.is(saved?.value.toString(), 'one\n\ntwo')
    assert.ok((saved?.version ?? 0) > before.version, 'written anew')
    await sees(/one\s+two/)
    await press(/^Delete$/)
    await press(/Delete key/)
    await sees(/Key not found/)
    assert.is(await clerk.get(key), null)
  }
})

/** Follows the first link of a list that the archive fills. */
async function follow(links: Locator, url: RegExp) {
  const isListed = async () => (await links.count()) > 0 || page.reload().then(() => false)
  await until(`a link to ${url}`, isListed)
  await Promise.all([page.waitForURL(url), links.first().click()])
}

/** Of the instance and the handoff that the story opened. */
let instancePath = ''
let handoffPath = ''

test('a handoff is opened, and an instance replayed step by step with the keyboard', async () => {
  await page.goto(`${site.url}/configs?show=handoffs&config=3`)
  const handoffs = page.getByRole('region', { name: 'Handoffs', exact: true })
  await follow(handoffs.locator('tbody th a'), /\/handoffs\/3\/\d+/)
  await loads(/clients waited for/)
  await loads(/shard committed by a quorum/)
  handoffPath = new URL(page.url()).pathname
  await page.goto(`${site.url}/traces?name=paxos.instance&gid=2&origin=own`)
  await follow(page.locator('tbody th a'), /\/groups\/2\/instances\/\d+/)
  instancePath = new URL(page.url()).pathname
  await page.goto(`${site.url}${instancePath}?step=0`)
  const seen = [await page.locator('p.now').innerText()]
  // One press after the other: the slider keeps the focus.
  await page.locator('input[type=range]').focus()
  for (let step = 1; ; step++) {
    if ((await page.locator('#step-on').count()) === 0) break
    const moved = page.waitForURL(new RegExp(`step=${step}$`))
    await Promise.all([moved, page.keyboard.press('ArrowRight')])
    seen.push(await page.locator('p.now').innerText())
  }
  const told = seen.join('\n')
  assert.match(told, /The leader sent the accept request/)
  assert.ok(seen.filter(text => /synced it to disk/.test(text)).length >= 2, told)
  assert.match(told, /quorum reached with 2 acceptors/)
  assert.match(told, /the value is decided/)
  assert.match(told, /applied the batch/)
})

test('a killed leader and its successor are shown without a reload', async () => {
  await page.goto(`${site.url}/`)
  await page.locator('#pulse[data-state=live]').waitFor()
  const leader = await site.cluster.leader(2)
  await site.cluster.kill(leader.name)
  await sees(new RegExp(`Group 2: ${leader.name} does not respond, leaving no margin`))
  await sees(new RegExp(`became leader of group 2, replacing ${leader.name}`))
  site.cluster.restart(leader.name)
  await site.cluster.ready([leader.name])
  await page
    .locator('#verdict')
    .filter({ hasNotText: /does not respond/ })
    .waitFor()
})

test('the leader steps down on request, on a page that shows the disk of each replica', async () => {
  const transfer = async () => {
    await page.goto(`${site.url}/groups/3`)
    await sees(/(?:[\d.]+ [KMGT]iB\s+[\d.]+ [KMGT]iB free of [\d.]+ [KMGT]iB.*){3}/s)
    const [response] = await Promise.all([
      page.waitForResponse(/step-down$/),
      page.waitForEvent('load'),
      press(/Transfer leadership/),
    ])
    return response.status() === 303
  }
  await changeLeader(() => site.cluster.leader(3), transfer)
})

test('a user opens earlier configurations, and compares them', async () => {
  await page.goto(`${site.url}/configs`)
  await page.getByRole('link', { name: 'Browse the history' }).click()
  await page.locator('input[type=range]').focus()
  await Promise.all([page.waitForURL(/num=0/), page.keyboard.press('Home')])
  await sees(/initial configuration/)
  for (const num of [1, 2])
    await Promise.all([
      page.waitForURL(`**/configs/at?num=${num}`),
      page.keyboard.press('ArrowRight'),
    ])
  await tabTo(page, '#config-on')
  for (const num of [3, 4])
    await Promise.all([page.waitForURL(`**/configs/${num}`), page.keyboard.press('Enter')])
  await page.goto(`${site.url}/configs/at?num=0`)
  assert.is(await page.locator('.map .cell.g0').count(), 64)
  await page.goto(`${site.url}/configs/2..3`)
  await sees(/21 shards moved/)
  assert.is(await page.locator('.cell.marked').count(), 21)
})

test('a token is made, works at once, and is revoked', async () => {
  await page.goto(`${site.url}/settings`)
  await page.getByLabel(/Name/).fill('night-shift')
  await press(/Create token/)
  await sees(/The token night-shift was created/)
  const token = await page.locator('.notice pre').innerText()
  const other = await watchedPage(browser, site.url)
  await other.page.goto(`${site.url}/login`)
  await other.page.fill('[name=token]', token)
  await other.page.click('button')
  await other.page.locator('#picture').waitFor()
  await page.getByRole('button', { name: 'Revoke night-shift' }).click()
  await sees(/Revoke this token\?/)
  await page.getByRole('button', { name: 'Revoke night-shift' }).click()
  await sees(/revoke the token night-shift/)
  await other.page.locator('[name=token]').waitFor()
  assert.match(other.page.url(), /\/login$/)
  await other.context.close()
})

test('group 1 leaves after its name was typed, and is then safe to stop', async () => {
  await page.goto(`${site.url}/reconfigure/plan?op=leave&gid=1`)
  await plans(/Remove group 1/)
  const apply = page.getByRole('button', { name: /Remove group 1/ })
  await apply.click()
  assert.match(page.url(), /plan/, 'the browser asks for the word')
  await applies(async () => {
    await page.getByLabel(/to confirm/).fill('group 1')
    await apply.click()
  })
  await page.waitForURL(/\/configs\/6$/)
  await settled()
  await sees(/group 1 has left and no longer holds any shards: it is safe to stop/i)
})

test('a shard is opened by its number, and its pin planned, with the keyboard', async () => {
  await page.goto(`${site.url}/shards`)
  await tabTo(page, '[name=shard]')
  await page.keyboard.type('5')
  await Promise.all([page.waitForURL(/shard=5$/), page.keyboard.press('Enter')])
  await tabTo(page, 'a:text("Pin it")')
  await Promise.all([page.waitForURL(/plan/), page.keyboard.press('Enter')])
  await loads(/Plan: /)
  assert.match(await page.innerText('h1'), /shard 5 .* and pin/)
})

test('a shard can be moved by keyboard alone', async () => {
  await page.goto(`${site.url}/`)
  await page.keyboard.press('Tab')
  assert.is(await page.evaluate('document.activeElement.textContent.trim()'), 'Skip to content')
  await tabTo(page, 'a.button[href="/reconfigure"]')
  await page.keyboard.press('Enter')
  await page.waitForURL(/\/reconfigure$/)
  await tabTo(page, 'input[name=shards]')
  await page.keyboard.type('5')
  await page.keyboard.press('Tab')
  await page.keyboard.type('group 3')
  await tabTo(page, 'button:text("Plan the move")')
  await appliesInPlace(/Plan the move$/, async () => {
    await sees(/Move shard 5/)
    await tabTo(page, 'form[action="/reconfigure/apply"] button')
    await page.keyboard.press('Enter')
  })
  await settled()
})

const paths = () => [
  '/',
  '/reconfigure',
  '/reconfigure/plan?op=move&gid=2&shard=1',
  '/configs',
  '/configs/3',
  '/configs/2..3',
  '/clients',
  '/network',
  '/groups/0',
  '/groups/2',
  '/machines',
  '/nodes',
  '/shards',
  '/shards/5',
  '/upgrade',
  '/groups/1/recovery',
  '/traces?name=paxos.instance',
  instancePath,
  '/configs?show=handoffs',
  '/audit',
  handoffPath,
  '/traces',
  '/keys?key=a',
  '/timeline?view=groups',
  '/timeline',
  '/requests',
  '/settings',
  '/runbook',
]

/** Every page in the full form, and otherwise every sixth. */
const somePaths = (first: number) => paths().filter((_, at) => isFullSize || at % 6 === first)

for (const isDark of [false, true]) {
  test(`axe finds nothing serious on the pages, ${isDark ? 'dark' : 'light'}`, async () => {
    const { page: other, context } = await watchedPage(browser, site.url, { isDark })
    await other.goto(`${site.url}/login`)
    assert.equal(await axeFindings(other), [], '/login')
    await other.fill('[name=token]', site.token)
    await Promise.all([other.waitForURL(`${site.url}/`), other.click('button')])
    for (const path of somePaths(isDark ? 4 : 1)) {
      await other.goto(site.url + path)
      assert.equal(await axeFindings(other), [], path)
    }
    await context.close()
  })
}

test('pages work without scripts: the same words, and a change as well', async () => {
  const plain = await watchedPage(browser, site.url, { hasScripts: false })
  await plain.page.goto(`${site.url}/login`)
  await plain.page.fill('[name=token]', site.token)
  await Promise.all([plain.page.waitForURL(`${site.url}/`), plain.page.click('button')])
  for (const path of somePaths(0)) {
    const response = await plain.page.goto(site.url + path)
    assert.is(response?.status(), 200, path)
    assert.ok((await plain.page.innerText('main')).length > 40, path)
  }
  await plain.page.goto(`${site.url}/reconfigure/plan?op=move&gid=2&shard=9`)
  await loads(/Move shard 9/, plain.page)
  await applies(() => plain.page.getByRole('button', { name: /Move shard 9/ }).click(), plain.page)
  await plain.page.waitForURL(/\/configs\/\d+$/)
  // `applies` has checked the reason for each 409.
  assert.equal(
    plain.faults.filter(fault => !/status of 409/.test(fault)),
    [],
  )
  await plain.context.close()
})

test('no page is wider than a phone', async () => {
  const phone = await watchedPage(browser, site.url, { isPhone: true })
  // As from an alert's mail: the login leads on to the very entry.
  await phone.page.goto(`${site.url}/runbook#shardglassnoleader`)
  await phone.page.fill('[name=token]', site.token)
  await phone.page.click('button')
  await phone.page.waitForURL(`${site.url}/runbook#shardglassnoleader`)
  for (const path of paths()) {
    await phone.page.goto(site.url + path)
    const wide = await phone.page.evaluate('document.documentElement.scrollWidth')
    assert.ok(Number(wide) <= 390, `${path}: ${wide} px`)
  }
  await phone.context.close()
})

for (const name of ['nginx', 'caddy'] as const) {
  if (programOf(name) === null) {
    console.log(`SKIPPED: ${name} before the dashboard: it is not installed`)
    continue
  }
  test(`behind ${name}, set up as in its manual, a user logs in, browses, and changes something`, () => {
    return useThrough(name, { browser, site })
  })
}

all('fifty open dashboards all get their updates', async () => {
  const dashboards = await OpenDashboards.open(site, 50)
  await until('all are open', () => dashboards.haveHeard(1))
  await until('further beats', () => dashboards.haveHeard(2))
  await dashboards.close()
})

test('an archive that is away is reported, and blocks nothing', async () => {
  await site.endArchive()
  for (const path of [
    '/',
    '/groups/2',
    '/configs?show=handoffs',
    '/traces?name=paxos.instance',
    '/traces',
  ]) {
    await page.goto(site.url + path)
    // After a query that timed out under load, pages say that instead for a few seconds.
    await until(`${path} reports the archive`, async () => {
      if (path === '/' || /The archive is unreachable/.test(await bodyText())) return true
      assert.match(await bodyText(), /The archive did not respond in time/, path)
      return page.reload().then(() => false)
    })
  }
})

test('the whole session caused no error, no policy violation and no request to another host', () => {
  // The dashboard's responses when the cluster misses a deadline of 2 or 3 s. The steps above have
  // waited for these pages and for the new leader.
  const late = /status of (?:503 .*\/configs\b|502 .*\/step-down$)/
  assert.equal(
    watched.faults.filter(fault => !/status of 4(?:03|09|12)/.test(fault) && !late.test(fault)),
    [],
  )
})

all.run()
