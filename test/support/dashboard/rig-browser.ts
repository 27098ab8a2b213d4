// Opens the pages of a simulated dashboard in Chromium, and checks that they are usable.
// With SCREENSHOTS=folder, `checkPages` also saves a picture of each page.

import { join } from 'node:path'
import type { Page } from 'playwright-core'
import * as assert from 'uvu/assert'
import { startHttpServer } from '../../../server/http/server.ts'
import { isFullSize } from '../size.ts'
import { axeFindings, CHROMIUM, launchBrowser, type ViewOptions, watchedPage } from './browser.ts'
import { type DashboardRig, TOKEN } from './dashboard-rig.ts'

/** Opens `path` in a new window, as an admin. */
type Open = (path: string, options?: ViewOptions) => Promise<Page>

const VIEWS = { desktop: {}, 'phone-dark': { isPhone: true, isDark: true } } as const

/** Serves the rig on a free port while `use` runs. Without Chromium, reports a skipped test. */
export async function inBrowser(
  rig: DashboardRig,
  use: (open: Open) => Promise<void>,
  token: string = TOKEN.admin,
): Promise<void> {
  if (CHROMIUM === undefined) return console.log('SKIPPED: pages in a browser: needs Chromium')
  const [name = '', value = ''] = (await rig.login(token)).cookie.split('=')
  await rig.poll()
  const browser = await launchBrowser()
  const { http } = rig.dashboard
  // The rig outlives this server, so closing the server must not make it refuse new streams.
  const app = { ...http.app, endStreams: () => undefined }
  const server = await startHttpServer({ ...http, app, host: '127.0.0.1', port: 0 })
  const url = `http://127.0.0.1:${server.port}`
  try {
    await use(async (path, options) => {
      const { page, context } = await watchedPage(browser, url, options)
      await context.addCookies([{ name, value, url }])
      await page.goto(url + path)
      return page
    })
  } finally {
    await browser.close()
    await server.close({ graceMs: 0 })
  }
}

/**
 * Each page loads, and fits the window and its panels, on a light desktop and on a dark phone. It
 * passes axe on both in the full form, and otherwise on one, in turn.
 */
export function checkPages(rig: DashboardRig, paths: readonly string[]): Promise<void> {
  return visit(rig, paths, process.env.SCREENSHOTS, async (page, label, turn) => {
    const overflow = await page.evaluate('document.documentElement.scrollWidth - innerWidth')
    assert.ok(Number(overflow) <= 0, `${label} is ${overflow} px too wide`)
    assert.equal(await page.locator('.panel').evaluateAll(overflowing), [], `${label} overflows`)
    if (isFullSize || turn % 2 === 1) assert.equal(await axeFindings(page), [], label)
  })
}

/** The first words of each panel whose content runs over its edge. This runs in the browser. */
function overflowing(panels: Element[]): string[] {
  return panels
    .filter(panel => panel.scrollWidth > panel.clientWidth + 1)
    .map(panel => panel.textContent.slice(0, 60))
}

/** Saves the pictures of `checkPages` without its checks, which take most of the time. */
export function screenshots(
  rig: DashboardRig,
  paths: readonly string[],
  folder: string,
): Promise<void> {
  return visit(rig, paths, folder, async () => undefined)
}

function visit(
  rig: DashboardRig,
  paths: readonly string[],
  folder: string | undefined,
  check: (page: Page, label: string, turn: number) => Promise<void>,
): Promise<void> {
  return inBrowser(rig, async open => {
    for (const [round, [view, options]] of Object.entries(VIEWS).entries()) {
      const page = await open('/login', options)
      for (const [index, path] of paths.entries()) {
        const response = await page.goto(new URL(path, page.url()).href)
        assert.is(response?.status(), 200, path)
        const name = `${path.slice(1, 60).replace(/\W+/g, '-') || 'overview'}-${view}.png`
        if (folder !== undefined)
          await page.screenshot({ path: join(folder, name), fullPage: true, scale: 'css' })
        await check(page, `${path} (${view})`, round + index)
      }
      await page.close()
    }
  })
}
