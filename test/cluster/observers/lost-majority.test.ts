// Two of four served machines are lost, and with them the majority of the shardmasters and of a
// group. An admin in Chromium gets from the first screen to full strength, and uses a shell only to
// start a new machine. Every button gets a double click. SCREENSHOTS=folder saves each page.

import { join } from 'node:path'
import type { Browser, Locator, Page } from 'playwright-core'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import {
  axeFindings,
  CHROMIUM,
  launchBrowser,
  watchedPage,
} from '../../support/dashboard/browser.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a lost majority, by clicks')
const GIDS = [1, 2]
const KEYS = Array.from({ length: 30 }, (_, at) => `key/${at}`)
/** Only the clicks may start a repair, however slow the test's machine is. */
const NEVER_MS = 3_600_000
const SECOND_CLICK_MS = 150
let cluster: ServedCluster
let browser: Browser
let page: Page
let lost: readonly number[]
let pictures = 0
let hasFailed = false

prepare(test, async () => {
  if (CHROMIUM === undefined) return
  cluster = await ServedCluster.start({ machines: 4, groups: GIDS.length })
  browser = await launchBrowser()
})

test.after(async () => {
  await browser?.close()
  await cluster?.stop()
})

function step(name: string, work: () => Promise<void>): void {
  if (CHROMIUM === undefined) return
  test(name, async () => {
    assert.not(hasFailed, 'an earlier step failed')
    await work().catch(async error => {
      hasFailed = true
      console.log(cluster.report(), page?.url(), await page?.locator('main').innerText())
      throw error
    })
  })
}

/** Waits until the page shows this, and checks that it is accessible. */
async function see(text: string | RegExp): Promise<void> {
  await page.locator('main').getByText(text).first().waitFor()
  assert.equal(await axeFindings(page), [], page.url())
  const folder = process.env.SCREENSHOTS
  if (folder) await page.screenshot({ path: join(folder, `${++pictures}.png`), fullPage: true })
}

/** The second click goes to the same element, and never to whatever the next page has there. */
async function clickTwice(target: Locator): Promise<void> {
  await target.evaluate((element, ms) => {
    element.addEventListener('click', () => setTimeout(() => element.click(), ms), { once: true })
  }, SECOND_CLICK_MS)
  await Promise.all([page.waitForEvent('load'), target.click({ noWaitAfter: true })])
}

const link = (name: string) => page.locator('main').getByRole('link', { name, exact: true }).first()
const button = (name: string) => page.getByRole('button', { name, exact: true })
const steps = () => page.locator('.next-steps')

async function statusAt(number: number, gid: number) {
  return JSON.parse((await cluster.request(cluster.url(number, gid), '/v1/status')).body)
}

/** Two machines that share the shardmasters and group 1, and a third one that runs a dashboard. */
async function castMachines(): Promise<{ doomed: number[]; survivor: number }> {
  const { machines } = await cluster.untilFleet('the controller rests', one => !one.work.length)
  const holders = machines.filter(({ replicas }) =>
    [0, 1].every(gid => replicas.some(one => one.gid === gid && one.order === 'run')),
  )
  const pairs = holders.flatMap((one, at) => holders.slice(at + 1).map(other => [one, other]))
  for (const pair of pairs) {
    const host = machines.find(one => !pair.includes(one) && one.services.includes('dashboard'))
    if (host === undefined) continue
    return { doomed: pair.map(one => cluster.numberOf(one)), survivor: cluster.numberOf(host) }
  }
  throw new Error('no two machines can be lost with a dashboard left')
}

/** A recovery loses what its survivor has not received, so every replica gets all keys first. */
async function writeKeys(): Promise<void> {
  const clerk = cluster.clerk()
  for (const key of KEYS) await clerk.put(key, key)
  const { machines } = await cluster.fullStrength(GIDS)
  for (const gid of GIDS) {
    const hosts = machines.filter(({ replicas }) => replicas.some(one => one.gid === gid))
    const slots = async () =>
      (await Promise.all(hosts.map(one => statusAt(cluster.numberOf(one), gid)))).map(
        status => status.slots,
      )
    const last = Math.max(...(await slots()).map(({ decided }) => decided))
    const haveAll = async () => (await slots()).every(({ applied }) => applied >= last)
    await until(`group ${gid} has all keys everywhere`, haveAll, PATIENCE_MS)
  }
}

step('the first screen leads to the recovery, once the lost machines are off', async () => {
  await cluster.repairAfter(NEVER_MS)
  await writeKeys()
  const { doomed, survivor } = await castMachines()
  lost = doomed
  const url = cluster.url(survivor, 'dashboard')
  page = (await watchedPage(browser, url, { hasOwnAuthority: true })).page
  await page.goto(url)
  await page.locator('[name=token]').fill(cluster.token)
  await page.locator('[name=token]').press('Enter')
  await see('of 4 healthy')
  for (const number of lost) await cluster.kill(number)
  await see(/No quorum on this side/)
  await clickTwice(page.locator('#verdict').getByRole('link', { name: 'recovery' }).first())
  await see('The others may still serve clients')
  assert.is(await page.locator('[name=confirm]').count(), 0)
  await clickTwice(link('They are switched off'))
  await see(/in this order: the shardmasters, group 1/)
  await see(`Switch off first: ${lost.map(one => `machine ${cluster.host(one)}`).join(', ')}.`)
})

step('one confirmation recovers everything, and its result says so', async () => {
  await page.locator('[name=confirm]').fill('recover cluster')
  await clickTwice(button('Recover the cluster'))
  assert.match(await page.locator('main').innerText(), 'The cluster is available again')
  await see('Start at least 1 new machine')
  assert.not.match(await page.locator('main').innerText(), 'shardctl')
  const clerk = cluster.clerk()
  for (const key of KEYS) assert.is(String((await clerk.get(key))?.value), key)
})

step('the steps are buttons, and each disappears once it is done', async () => {
  const [, join] = /--join (\S+)/.exec(await steps().innerText())
  await clickTwice(link('Resume…'))
  await clickTwice(button('Resume the controller'))
  await see('This waits for a new machine')
  await link('Resume…').waitFor({ state: 'detached' })
  cluster.start(5, ['--join', join])
  for (const name of lost.map(number => cluster.host(number))) {
    await see(`Decommission ${name}…`)
    assert.not.match(await steps().innerText(), 'new machine')
    await clickTwice(link(`Decommission ${name}…`))
    await clickTwice(button(`Decommission ${name}`))
    assert.is(new URL(page.url()).pathname, '/machines')
    await link(`Decommission ${name}…`).waitFor({ state: 'detached' })
  }
})

step('the pages report full strength, and so it is', async () => {
  await see('All groups are at full strength on 3 machines')
  assert.is(await steps().count(), 0)
  const { machines } = await cluster.fullStrength(GIDS)
  const retired = machines.filter(({ state }) => state === 'retired')
  assert.equal(
    retired.map(one => cluster.numberOf(one)),
    lost,
  )
  const { history } = await cluster.shardmasters.machines(200)
  const count = (op: string) => history.filter(one => one.op === op).length
  assert.equal([count('resume'), count('decommission')], [1, 2])
  await page.getByRole('link', { name: 'Overview' }).first().click()
  await see('of 3 healthy')
  const clerk = cluster.clerk()
  for (const key of KEYS) assert.is(String((await clerk.get(key))?.value), key)
})

if (CHROMIUM === undefined) console.log('SKIPPED: a lost majority by clicks: needs Chromium')
test.run()
