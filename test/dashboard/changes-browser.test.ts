// With SCREENSHOTS=folder, this test also saves a picture of each state that it checks.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { suite } from 'uvu'
import { axeFindings, tabTo } from '../support/dashboard/browser.ts'
import { ChangeRig } from '../support/dashboard/change-rig.ts'
import { inBrowser } from '../support/dashboard/rig-browser.ts'
import { urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { until } from '../support/until.ts'

const test = suite('reconfiguration in a browser')
let rig: ChangeRig

test.before.each(async () => {
  rig = await ChangeRig.start()
})

test.after.each(async () => {
  await rig.stop()
  assert.deepEqual(rig.faults, [])
})

const offered = (text: string) => `.plan:not([inert]) button:has-text("${text}")`

async function isUsable(page: Page, name: string): Promise<void> {
  const folder = process.env.SCREENSHOTS
  if (folder)
    await page.screenshot({ path: join(folder, `${name}.png`), fullPage: true, scale: 'css' })
  assert.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'), name)
  assert.deepEqual(await axeFindings(page), [], name)
}

function follows(page: Page, text: RegExp) {
  return until(`the page shows ${text}`, async () => {
    await rig.poll()
    return text.test(await page.innerText('#changes'))
  })
}

test('a move is previewed as it is typed, never applied stale, and followed in place', () =>
  inBrowser(rig, async open => {
    const page = await open('/reconfigure')
    await page.waitForSelector('.change form[data-htmx-powered]')
    await page.locator('form:has([name=shards]) [name=gid]').selectOption('2')
    await page.focus('[name=shards]')
    await page.keyboard.type('1')
    await page.waitForSelector(offered('Move shard 1 to'))
    await isUsable(page, 'move')

    const held = []
    await page.route(/shards=12/, route => void held.push(route))
    await page.keyboard.type('2')
    assert.equal(await page.locator(offered('Move shard 1 to')).count(), 0, 'the old plan is off')
    await until('the request for the new plan', () => held.length > 0)
    await held[0].fulfill({ status: 502, body: 'Bad gateway' })
    await page.unrouteAll()
    await page.waitForSelector('.plan :text("there is no plan")')

    const apply = async () => {
      await tabTo(page, offered('Move shard 12 to'))
      await page.keyboard.press('Enter')
    }
    await page.keyboard.press('Enter')
    await page.waitForSelector('.plan:focus button')
    rig.decide({ op: 'move', shard: 0, gid: 2 })
    await apply()
    await page.waitForSelector('.plan:focus :text("3 is the latest now")')
    assert.deepEqual(rig.made, [])
    await apply()
    await page.waitForSelector('h2:focus :text("Configuration 4")')
    await follows(page, /not adopted configuration 4.*Trace of this change/s)
    assert.deepEqual(rig.made, [{ op: 'move', shard: 12, gid: 2 }])
    assert.match(page.url(), /reconfigure$/)
  }))

test('a group is added on a dark phone, and another removed without scripts', () =>
  inBrowser(rig, async open => {
    const page = await open('/reconfigure', { isPhone: true, isDark: true })
    await page.waitForSelector('.change form[data-htmx-powered]')
    await page.click('text=Plan the removal')
    await page.waitForSelector(offered('Remove group 1'))
    await page.fill('[name=size]', '3')
    await page.waitForSelector(offered('Add group 3'))
    await isUsable(page, 'plans-phone')
    await page.route(/apply$/, route => route.abort(), { times: 1 })
    await page.click(offered('Add group 3'))
    await page.waitForSelector('.plan :text("may still take effect")')
    await page.click('text=Add a group…')
    await page.click(offered('Add group 3'))
    await follows(page, /Adding group 3.*controller's steps/s)
    await isUsable(page, 'joining-phone')

    const plain = await open('/reconfigure', { hasScripts: false })
    await plain.click('text=Plan the removal')
    await plain.fill('[name=confirm]', 'group 1')
    await Promise.all([plain.waitForURL(/configs\/3$/), plain.keyboard.press('Enter')])

    rig.decide({ op: 'join', gid: 3 })
    await follows(page, /Trace of this change/)
    assert.deepEqual(rig.made, [
      { op: 'addGroup', gid: 3, size: 3 },
      { op: 'leave', gid: 1 },
    ])
  }))

/** Polls until the picture has this element. */
function shows(page: Page, selector: string) {
  return until(`the picture shows ${selector}`, async () => {
    await rig.poll()
    return (await page.locator(selector).count()) > 0
  })
}

test('a shard is dragged to another group, travels there, and its move is undone', () =>
  inBrowser(rig, async open => {
    rig.isReassigning = true
    const page = await open('/')
    await page.waitForSelector('#move-dialog form[data-htmx-powered]', { state: 'attached' })
    await page.dragAndDrop('#shard-4', '#group-2 .row-name')
    await page.waitForSelector(offered('Move shard 4 to group 2'))
    await isUsable(page, 'dropped')
    assert.deepEqual(rig.made, [])
    await page.click(offered('Move shard 4 to group 2'))
    await page.waitForSelector('#move-dialog', { state: 'hidden' })
    await rig.handOff(4, 1, 'copying')
    await shows(page, '#group-2 #arriving-4.f4')
    await page.waitForSelector('.flight')
    await page.emulateMedia({ reducedMotion: 'reduce' })
    await page.waitForSelector('.flight', { state: 'detached' })
    await rig.handOff(4, 1, 'arrived')
    await shows(page, '#group-2 #shard-4')
    assert.equal(await page.evaluate('document.getAnimations().length'), 0)

    const plain = await open('/', { hasScripts: false })
    await plain.goto(new URL(await plain.getAttribute('#shard-4', 'href'), plain.url()).href)
    assert.equal(await plain.innerText('h1'), 'Shard 4 at configuration 3')
    await plain.click('text=Plan the move')
    await plain.waitForSelector('button:has-text("Move shard 4 to group 1")')

    await page.click('#p-config :text("Undo…")')
    await page.waitForSelector('h1:text("Undo configuration 3: move shard 4 to group 1")')
    await Promise.all([page.waitForURL(/configs\/4$/), page.click('button.primary')])
    assert.deepEqual(rig.made, [
      { op: 'move', shard: 4, gid: 2 },
      { op: 'move', shard: 4, gid: 1 },
    ])
    await page.goto(new URL('/configs/3/undo', page.url()).href)
    assert.match(await page.innerText('main'), /cannot be undone.*moved its shards again/s)
  }))

test('a shard is moved by keyboard, across a live update, and keeps the focus', () =>
  inBrowser(rig, async open => {
    const page = await open('/')
    const press = async (...keys: string[]) => {
      for (const key of keys) await page.keyboard.press(key)
    }
    await page.waitForSelector('#move-dialog form[data-htmx-powered]', { state: 'attached' })
    await tabTo(page, '#shard-0')
    await press('Space', 'Escape', 'ArrowDown', 'ArrowRight', 'Space')
    assert.match(await page.innerText('#picture-help'), /^Shard 3 to group 1\?/)
    rig.cluster.statuses.delete(urlsOf(1)[2])
    await shows(page, '#group-1[data-drag] .down')
    await press('Enter')
    await tabTo(page, offered('Move shard 3 to group 1'))
    await press('Enter')
    await page.waitForSelector('#shard-3:focus')
    assert.deepEqual(rig.made, [{ op: 'move', shard: 3, gid: 1 }])
  }))

test.run()
