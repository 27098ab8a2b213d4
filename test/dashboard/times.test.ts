import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { inUtc, rangeOf } from '../../dashboard/model/time-range.ts'
import { zoneNamed } from '../../dashboard/model/time-zone.ts'
import { time } from '../../dashboard/views/format.ts'
import { rendered } from '../../dashboard/views/html.ts'
import { Panel } from '../../dashboard/views/layout.tsx'
import { localText, withLocalTimes } from '../../dashboard/views/local-times.ts'
import { timed } from '../../dashboard/views/times.tsx'
import { timeOf } from '../../ops/archive/times.ts'
import { axeFindings, tabTo } from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { inBrowser } from '../support/dashboard/rig-browser.ts'

const test = suite('the time range and the time zone')
const BERLIN = zoneNamed('Europe/Berlin')!
const IN_BERLIN = 'shardglass_browser_zone=Europe/Berlin'
/** Its clock is at 2023-11-14 22:13:20 UTC, which is also when configuration 2 was made. */
let rig: DashboardRig
let login: { cookie: string; csrf: string }

test.before.each(async () => {
  rig = new DashboardRig()
  login = await rig.login(TOKEN.reader)
  await rig.poll()
})

test.after.each(async () => {
  await rig.stop()
  assert.deepEqual(rig.faults, [])
})

const withoutTags = (html: string) => html.replace(/<[^>]*>/g, '')
const get = (path: string, ...cookies: string[]) =>
  rig.get(path, { cookie: [login.cookie, ...cookies].join('; ') })
const html = async (path: string, ...cookies: string[]) => (await get(path, ...cookies)).text()
const cookieOf = (response: Response) => response.headers.get('set-cookie')?.split(';')[0] ?? ''

test('every time that is shown can be typed back, also around a change of the clocks', () => {
  for (const [name, change] of [
    ['Europe/Berlin', '2026-03-29T01:00Z'],
    ['Europe/Berlin', '2026-10-25T01:00Z'],
    ['America/St_Johns', '2026-11-01T04:30Z'],
    ['Australia/Lord_Howe', '2026-04-04T15:00Z'],
  ]) {
    const zone = zoneNamed(name)!
    for (let minutes = -120; minutes <= 120; minutes += 15) {
      const ms = Date.parse(change) + 60_000 * minutes
      const from = localText(time(ms), ms, zone)
      const query = inUtc(new URLSearchParams({ from }), zone, ms + 1e8)
      assert.equal(rangeOf(query, ms + 1e8).from, ms, `${from} in ${name}`)
    }
  }
  const shown = ['00:59', '01:00', '02:00'].map(clock =>
    localText(clock, Date.parse(`2026-10-25T${clock}Z`), BERLIN),
  )
  assert.deepEqual(shown, ['02:59 UTC+2', '02:00 UTC+1', '03:00'])
})

test('a typed time is in the viewer’s zone, unless it is an age or names its own', () => {
  const now = Date.parse('2026-07-01T22:30Z')
  for (const [typed, wanted] of [
    [
      ['00:15', ''],
      ['2026-07-01 22:15:00', ''],
    ],
    [
      ['11pm', '00:10'],
      ['2026-07-01 21:00:00', '2026-07-01 22:10:00'],
    ],
    // A swapped range stays one, and is refused.
    [
      ['00:15', '00:10'],
      ['2026-07-01 22:15:00', '2026-07-01 22:10:00'],
    ],
    [
      ['2026-01-10', '2h'],
      ['2026-01-09 23:00:00', '2h'],
    ],
    [
      ['10:00 UTC', 'soon'],
      ['10:00 UTC', 'soon'],
    ],
  ]) {
    const query = inUtc(new URLSearchParams({ from: typed[0], to: typed[1] }), BERLIN, now)
    assert.deepEqual([...query.values()], wanted)
  }
})

const fieldsIn = (page: string) =>
  ['from', 'to'].map(name => new RegExp(`<input name="${name}" value="([^"]*)"`).exec(page)![1])

/** The range that the form yields for these fields, as the JSON form of its page has it. */
async function typedRange(fields: Record<string, string>) {
  const page = await html(`/timeline?${new URLSearchParams({ ...fields, zone: BERLIN.name })}`)
  const [, query] = /href="\/timeline\.json\?([^"]*)"/.exec(page)!
  return JSON.parse(await html(`/timeline.json?${query.replaceAll('&amp;', '&')}`)).range
}

test('in the repeated hour, every time that a page prints is read back as the same instant', async () => {
  const change = Date.parse('2026-10-25T01:00Z')
  for (const [num, minutes] of [
    [3, -30],
    [4, 30],
  ]) {
    rig.nowMs = change + 60_000 * minutes
    rig.cluster.config = { ...rig.cluster.config, num, at: rig.nowMs }
    login = await rig.login(TOKEN.reader)
    await rig.poll()
  }
  rig.nowMs += 300_000
  const printed = new Map<string, number>()
  for (const path of ['/timeline?from=2h', '/timeline?from=7d&to=1m', '/configs/4', '/groups/1']) {
    const page = await html(path, IN_BERLIN)
    for (const [, iso, text] of page.matchAll(/<time datetime="([^"]+)"[^>]*>([^<]+)</g))
      if (Date.parse(iso) > change - 7 * 86_400_000) printed.set(text, Date.parse(iso))
  }
  for (const text of ['10-25 02:30:00 UTC+2', '10-25 02:30:00 UTC+1', '02:05:00 UTC+1'])
    assert.ok(printed.has(text), text)
  for (const [to, ms] of printed) {
    const range = await typedRange({ to })
    assert.deepEqual(range.ignored, [], to)
    assert.equal(range.to, ms - (ms % (/:\d\d:/.test(to) ? 1_000 : 60_000)), to)
  }
  // It is 02:35 for the second time.
  const { from, to } = await typedRange({ from: '02:45', to: '02:15' })
  assert.deepEqual([from, to], [change - 900_000, change + 900_000])
})

test('a date without a year is the latest such day', () => {
  const at = (text: string) => time(timeOf(text, 1000 * Date.parse('2027-01-06T00:01Z'))! / 1000)
  assert.deepEqual(['01-06 00:05', '12-31 23:59:58.123', '02-29 10:00', '13-01 10:00'].map(at), [
    '2027-01-06 00:05:00',
    '2026-12-31 23:59:58',
    '2024-02-29 10:00:00',
    '–',
  ])
})

test('the zones have their current names, also if the browser reports an old one', async () => {
  const page = await html('/time-zone', 'shardglass_browser_zone=Asia/Calcutta')
  for (const name of ['Asia/Kolkata', 'Europe/Kyiv', 'Asia/Ho_Chi_Minh'])
    assert.ok(page.includes(`<option>${name}</option>`), name)
  assert.doesNotMatch(page, /Calcutta|Kiev/)
  assert.equal(localText('10:00', rig.nowMs, zoneNamed('Asia/Kolkata')!), '03:43')
})

test('a refused range stays in its form as it was typed, beside the cause', async () => {
  for (const path of [
    '/timeline?',
    '/traces?gid=1&',
    '/clients?token=r&',
    '/machines/127.0.1.1?',
  ]) {
    for (const [from, to, cause] of [
      ['14:30', 'half past', /role="alert">[^<]*“half past”/],
      ['1h', '2h', /role="alert">[^<]*before its end/],
    ] as const) {
      const page = await html(
        path + new URLSearchParams({ from, to, zone: BERLIN.name }),
        IN_BERLIN,
      )
      assert.deepEqual(fieldsIn(page), [from, to], path)
      assert.match(page, cause, path)
    }
  }
})

test('times in a sentence are converted, and quoted text and markup are not', async () => {
  const at = Date.parse('2026-10-25T12:00Z')
  for (const [sentence, wanted] of [
    ['shop: nothing since 11:31 UTC.', 'shop: nothing since 12:31 UTC+1.'],
    ['nothing since 23:31 UTC', 'nothing since 01:31 UTC+2'],
    ['expired at 2026-06-30 23:00 UTC', 'expired at 2026-07-01 01:00 UTC+2'],
    ['key "at 11:31 UTC" at 10.0.0.1:40:00', 'key &quot;at 11:31 UTC&quot; at 10.0.0.1:40:00'],
    ['<time datetime=x>1:00</time>\u202e', '&lt;time datetime=x&gt;1:00&lt;/time&gt;\\u{202e}'],
  ]) {
    const page = await rendered(Panel({ title: '', children: timed(sentence, at) }))
    assert.equal(withoutTags(withLocalTimes(page, BERLIN)), wanted)
  }
})

test('pages, parts and streams are in each viewer’s zone, and JSON is not', async () => {
  const page = withoutTags(await html('/timeline', IN_BERLIN))
  assert.match(page, /Europe\/Berlin22:13:2022:28:20.*11-14 23:13:20.*Times are in Europe\/Berlin/)
  for (const path of ['/', '/timeline', '/configs', '/configs/2', '/groups/1', '/clients'])
    assert.doesNotMatch(withoutTags(await html(path, IN_BERLIN)), /UTC(?!\+1)/, path)
  assert.match(await html('/overview/-/events', IN_BERLIN), />11-14 23:13:20</)
  assert.equal(await html('/timeline.json', IN_BERLIN), await html('/timeline.json'))
  const streams = await Promise.all([IN_BERLIN, ''].map(zone => get('/timeline/-/live', zone)))
  await rig.poll()
  const times = streams.map(async ({ body }) => {
    for await (const chunk of body!) {
      const found = />11-14 (\d\d):13:20</.exec(Buffer.from(chunk).toString())
      if (found !== null) return found[1]
    }
  })
  assert.deepEqual(await Promise.all(times), ['23', '22'])
})

test('a chosen zone overrides the browser’s, and an unknown one is refused or means UTC', async () => {
  const choose = (zone: string, csrf = login.csrf) =>
    rig.post('/time-zone', { zone, csrf, to: '//elsewhere' }, { cookie: login.cookie })
  const chosen = await choose('UTC')
  assert.equal(chosen.headers.get('location'), '/')
  assert.match(withoutTags(await html('/', IN_BERLIN, cookieOf(chosen))), /Times are in UTC/)
  assert.match((await choose('')).headers.get('set-cookie')!, /Max-Age=0/)
  assert.equal((await choose('UTC', 'forged')).status, 403)
  for (const zone of ['Mars/Olympus', '<b>', 'a'.repeat(999)]) {
    assert.equal((await choose(zone)).status, 400)
    const page = await html('/', `shardglass_browser_zone=${zone}`)
    assert.match(withoutTags(page), /Times are in UTC/)
  }
})

test('the range is kept from page to page, but a URL with a range and JSON ignore it', async () => {
  const kept = cookieOf(await get('/timeline?from=6h'))
  const current = async (path: string, cookie = kept) =>
    withoutTags(
      /class="range".*?aria-current="true">(.*?)<\/(?:a|summary)>/.exec(
        await html(path, cookie),
      )![1],
    )
  for (const path of [
    '/timeline',
    '/requests',
    '/traces',
    '/clients?token=r',
    '/machines/127.0.1.1',
    '/configs?show=handoffs',
  ]) {
    assert.equal(await current(path), '6 hours', path)
  }
  assert.match(
    await html('/timeline?gid=1', kept),
    /connect="\/timeline\/-\/live\?gid=1&amp;from=6h"/,
  )
  assert.equal(await current('/requests?to=2023-11-14+20:00'), '11-14 19:00 – 11-14 20:00')
  assert.equal(JSON.parse(await html('/timeline.json', kept)).range.fields.from, '1h')
  assert.equal(await current('/timeline', kept.replace('6h', 'soon')), '1 hour')
  assert.equal(await current('/traces?gid=1', ''), 'All')
  assert.equal(cookieOf(await get('/timeline?from=soon')), '')
  assert.equal(cookieOf(await get('/configs?to=1')), '', 'this is a configuration')
  assert.match((await get('/timeline?to=1h')).headers.get('set-cookie')!, /Max-Age=1800/)
})

test('a browser gets its own zone, and types a range by keyboard, also without scripts', async () => {
  await inBrowser(rig, async open => {
    for (const hasScripts of [true, false]) {
      const page = await open('/timeline', {
        timeZone: 'Asia/Tokyo',
        hasScripts,
        isPhone: !hasScripts,
      })
      if (!hasScripts) {
        await page.click('text=Change the time zone')
        await page.selectOption('[name=zone]', 'Asia/Tokyo')
        await page.click('text=Save')
      }
      await page.locator('footer:has-text("Times are in Asia/Tokyo")').waitFor()
      await tabTo(page, '.range summary')
      await page.keyboard.press('Enter')
      if (hasScripts) assert.deepEqual(await axeFindings(page), [])
      await page.fill('.range [name=from]', '06:00')
      await page.fill('.range [name=to]', '07:00')
      await Promise.all([page.waitForURL(/zone=/), page.keyboard.press('Enter')])
      await Promise.all([page.waitForURL(/requests$/), page.click('.tabs >> text=Slow requests')])
      assert.equal(await page.innerText('.range summary'), '11-15 06:00 – 11-15 07:00')
      assert.match((await page.getAttribute('text=JSON', 'href'))!, /from=2023-11-14\+21%3A00%3A00/)
    }
  })
})

test.run()
