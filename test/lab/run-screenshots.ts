// `npm run screenshots`: pictures of every dashboard page on a deployment of five machines, first
// under load and then with a dead machine and a revoked token.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { until } from '../support/cluster/cluster.ts'
import { PATIENCE_MS } from '../support/cluster/served.ts'
import {
  CHROMIUM,
  launchBrowser,
  type ViewOptions,
  watchedPage,
} from '../support/dashboard/browser.ts'
import { SHOTS, SHOWN_KEY, type Shot } from '../support/dashboard/screenshot-pages.ts'
import { missingFor } from './chaos/faults.ts'
import { inRoom, type Room } from './chaos/isolation.ts'
import { Deployment } from './incidents/deployment.ts'
import { CLIENT_INCIDENTS } from './incidents/incidents-clients.ts'
import { flagsOf } from './usage.ts'

const USAGE = `npm run screenshots -- [FLAGS]

Saves FOLDER/{load,incident}/PAGE-VIEW.png. Needs Chromium, and root on Linux.

  --out FOLDER          (screenshots)
  --views LIST          of desktop, dark and phone (all)
  --pages LIST          such as overview,nodes (all)
  --seconds N           of load before the first picture (120)
  --rate N              requests per second, at most (300)
  --readme              also replace the README's pictures in dashboard/pictures/`

const VIEWS = { desktop: {}, dark: { isDark: true }, phone: { isPhone: true } }
const PICTURES = 'dashboard/pictures'
/** By stage: the picture's name, its page and its height. */
const README = {
  load: [
    ['overview', 'overview', 660],
    ['instance', 'instance', 660],
  ],
  incident: [['incident', 'overview', 760]],
} as const
/** Long enough for the incident to show in the trends. */
const INCIDENT_MS = 20_000

type Stage = keyof typeof README

const options = {
  out: { type: 'string', default: 'screenshots' },
  views: { type: 'string', default: Object.keys(VIEWS).join() },
  pages: { type: 'string', default: SHOTS.map(([name]) => name).join() },
  seconds: { type: 'string', default: '120' },
  rate: { type: 'string', default: '300' },
  readme: { type: 'boolean', default: false },
} as const
const { values } = flagsOf(USAGE, { options }, ['seconds', 'rate'])
const [views, pages] = [values.views.split(','), values.pages.split(',')]
const shotOf = (name: string): Shot | undefined => SHOTS.find(([one]) => one === name)
let hasFailed = false

async function main(room: Room): Promise<number> {
  const site = await Deployment.open(room, { machines: 5, rate: Number(values.rate) })
  const browser = await launchBrowser()
  try {
    await makeHistory(site)
    // An open overview makes the dashboard sample twice as often.
    site.traffic.repeat(5_000, () => site.watched.json('/overview.json'))
    await sleep(1000 * Number(values.seconds))
    await shoot(browser, site, 'load')
    const incident = CLIENT_INCIDENTS['two-at-once']
    await incident.cause(site)
    await untilFound(site, [incident.condition, incident.second])
    await sleep(INCIDENT_MS)
    await shoot(browser, site, 'incident')
    return hasFailed ? 1 : 0
  } finally {
    await browser.close()
    await site.close()
  }
}

/** A key with several writes, a handoff and a backup. */
async function makeHistory(site: Deployment): Promise<void> {
  const clerk = await site.application('settings')
  await clerk.put(SHOWN_KEY, 'The sale begins on Friday')
  await site.clerk().delete(SHOWN_KEY)
  await clerk.put(SHOWN_KEY, 'The sale has begun')
  await site.shardctl('backup', join(site.folder, 'nightly.backup'))
  const { shards } = await site.shardmasters.query()
  await site.shardmasters.move(shards.indexOf(1), 2, { reason: 'a hot shard' })
  await site.shardmasters.move(shards.indexOf(2), 1, { reason: 'keep the groups even' })
}

function untilFound(site: Deployment, conditions: readonly string[]): Promise<void> {
  const areFound = async () => {
    const { findings } = await site.watched.json('/overview.json')
    return conditions.every(wanted => findings.some(({ condition }) => condition === wanted))
  }
  return until('the overview names the incident', areFound, PATIENCE_MS)
}

async function shoot(browser: Browser, site: Deployment, stage: Stage): Promise<void> {
  if (values.readme) await shootForReadme(await logIn(browser, site, {}), stage)
  for (const view of views) {
    const page = await logIn(browser, site, VIEWS[view])
    for (const name of pages) {
      const path = join(values.out, stage, `${name}-${view}.png`)
      await tryOpen(page, name)
      await page.screenshot({ path, fullPage: name !== 'runbook', scale: 'css' })
      console.log(path)
    }
    await page.close()
  }
}

async function shootForReadme(page: Page, stage: Stage): Promise<void> {
  mkdirSync(PICTURES, { recursive: true })
  const session = await page.context().newCDPSession(page)
  for (const [name, shot, height] of README[stage]) {
    await page.setViewportSize({ width: 1240, height })
    if (!(await tryOpen(page, shot))) continue
    const clip = { x: 0, y: 0, ...page.viewportSize(), scale: 1.5 }
    const { data } = await session.send('Page.captureScreenshot', {
      format: 'webp',
      quality: 75,
      clip,
    })
    writeFileSync(join(PICTURES, `${name}.webp`), Buffer.from(data, 'base64'))
    console.log(`${PICTURES}/${name}.webp`)
  }
  await page.close()
}

async function logIn(browser: Browser, site: Deployment, view: ViewOptions): Promise<Page> {
  const { url } = site.watched
  const { page } = await watchedPage(browser, url, { ...view, hasOwnAuthority: true })
  await page.goto(`${url}/login`)
  await page.fill('[name=token]', site.token)
  await page.click('button')
  await page.locator('#verdict').waitFor()
  return page
}

/** Reports a page that cannot be opened, so that the other pictures are still taken. */
async function tryOpen(page: Page, name: string): Promise<boolean> {
  try {
    await open(page, shotOf(name))
    return true
  } catch (error) {
    console.log(`FAILED: ${name}: ${error.message}`)
    hasFailed = true
    return false
  }
}

async function open(page: Page, [name, path, link]: Shot): Promise<void> {
  const response = await page.goto(new URL(path, page.url()).href)
  if (!response.ok()) throw new Error(`status ${response.status()}`)
  if (link !== undefined)
    return open(page, [name, await page.locator(link).first().getAttribute('href')])
  await page.locator('#pulse:not([data-state=live])').waitFor({ state: 'detached' })
}

function mistake(): string | null {
  const unknown =
    views.find(view => !Object.hasOwn(VIEWS, view)) ?? pages.find(name => !shotOf(name))
  if (unknown !== undefined) return `unknown view or page "${unknown}"`
  return CHROMIUM === undefined ? 'needs Chromium' : missingFor({ needs: ['room', 'iptables'] })
}

if (mistake() !== null) {
  console.error(`${mistake()}\n\n${USAGE}`)
  process.exit(2)
}
process.exit(await inRoom(main))
