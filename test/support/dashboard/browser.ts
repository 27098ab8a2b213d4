// Debian's Chromium, and a page in it that notes everything that must not happen: errors on the
// console, what the page's own rules forbade, and requests to anybody else.

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core'

/** The headless shell comes first: the whole browser spends a third of a core on an idle window. */
export const CHROMIUM = ['chromium-headless-shell', 'chromium', 'chromium-browser']
  .map(name => `/usr/bin/${name}`)
  .find(path => existsSync(path))

export function launchBrowser(): Promise<Browser> {
  const args = ['--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu']
  // The first start after it was installed reads half a gigabyte from the disk.
  return chromium.launch({ executablePath: CHROMIUM ?? '', args, timeout: 120_000 })
}

export type ViewOptions = {
  readonly isDark?: boolean
  readonly isPhone?: boolean
  readonly hasScripts?: boolean
  readonly timeZone?: string
  /** Accepts the certificate of a test deployment's own authority. */
  readonly hasOwnAuthority?: boolean
}

/** A page, and what went wrong on it so far. */
export type Watched = {
  readonly context: BrowserContext
  readonly page: Page
  readonly faults: string[]
}

/** `ownUrl`: the only place that may be asked for anything. */
export async function watchedPage(
  browser: Browser,
  ownUrl: string,
  options: ViewOptions = {},
): Promise<Watched> {
  const { isDark = false, isPhone = false, hasScripts = true } = options
  const context = await browser.newContext({
    viewport: isPhone ? { width: 390, height: 844 } : { width: 1360, height: 860 },
    colorScheme: isDark ? 'dark' : 'light',
    timezoneId: options.timeZone ?? 'UTC',
    javaScriptEnabled: hasScripts,
    deviceScaleFactor: isPhone ? 2 : 1,
    ignoreHTTPSErrors: options.hasOwnAuthority ?? false,
  })
  const page = await context.newPage()
  const faults: string[] = []
  page.on('console', message => {
    if (message.type() === 'error' || message.type() === 'warning')
      faults.push(`console: ${message.text()} at ${message.location().url}`)
  })
  page.on('pageerror', error => faults.push(`error: ${error.message}`))
  page.on('request', request => {
    const url = request.url()
    if (!url.startsWith(`${ownUrl}/`) && url !== ownUrl) faults.push(`request: ${url}`)
  })
  page.setDefaultTimeout(120_000)
  return { context, page, faults }
}

const axePath = createRequire(import.meta.url).resolve('axe-core/axe.min.js')

/** What axe calls serious or worse, one line each. Its own script is let past the page's rules. */
export async function axeFindings(page: Page): Promise<readonly string[]> {
  await page.evaluate(readFileSync(axePath, 'utf8'))
  return page.evaluate(async () => {
    const { axe } = globalThis as unknown as {
      axe: { run(options: object): Promise<{ violations: Violation[] }> }
    }
    type Violation = {
      id: string
      impact: string
      nodes: { html: string; failureSummary: string }[]
    }
    const { violations } = await axe.run({ resultTypes: ['violations'] })
    return violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .flatMap(({ id, nodes }) =>
        nodes
          .slice(0, 3)
          .map(node => `${id}: ${node.html.slice(0, 160)} ${node.failureSummary.slice(0, 200)}`),
      )
  })
}

/** Presses Tab until the element has the focus, as somebody without a mouse does. */
export async function tabTo(page: Page, selector: string): Promise<void> {
  const wanted = page.locator(selector).first()
  await wanted.waitFor()
  // Resolving a locator costs several times as much as a key press, so it is done only when a live
  // update has replaced the element.
  let handle = await wanted.elementHandle()
  const focusOf = element =>
    element.isConnected ? element === element.ownerDocument.activeElement : null
  for (let presses = 0; presses < 150; presses++) {
    await page.keyboard.press('Tab')
    let hasFocus = await handle.evaluate(focusOf)
    if (hasFocus === null) {
      handle = await wanted.elementHandle()
      hasFocus = await handle.evaluate(focusOf)
    }
    if (hasFocus) return
  }
  throw new Error(`not reached by Tab: ${selector}`)
}
