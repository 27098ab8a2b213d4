// The memory of each client and the detector of change, on the overview and in `shardctl health`.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { serve } from '@hono/node-server'
import { suite } from 'uvu'
import { ClientTable } from '../../dashboard/views/client-table.tsx'
import { unknown, verdictOf } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { readRecorded, withRecorded } from '../../ops/monitoring/health/recorded.ts'
import { verdictText } from '../../ops/monitoring/health/verdict-text.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { clientList, steady } from '../support/dashboard/simulated-clients.ts'
import { SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'

const test = suite('what changed')
const USUAL = { shop: steady(12), stock: steady(4) }
const TIME = String.raw`\d\d:\d\d UTC`

class Site extends SimulatedDeployment {
  constructor() {
    super({ machines: 3, groups: 1 })
  }

  /** Lets these clients run for a time. */
  async traffic(seconds: number, clients: object, more = {}): Promise<void> {
    this.rig.cluster.source.clients = async () => clientList(clients, more)
    await this.run(seconds / 10)
  }

  async page(path: string): Promise<string> {
    const { cookie } = await this.rig.login(TOKEN.reader)
    return (await this.rig.get(path, { cookie })).text()
  }

  /** The verdict, after checking that `shardctl health` and the overview say the same. */
  async verdict() {
    const { verdict } = JSON.parse(await this.page('/overview.json'))
    const fetch = request => this.rig.dashboard.app.hono.fetch(request)
    const server = serve({ fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
    await once(server, 'listening')
    const recorded = await readRecorded([`http://127.0.0.1:${server.address().port}`], TOKEN.reader)
    server.closeAllConnections()
    server.close()
    const health = withRecorded(verdictOf(verdict.at, [], verdict.headline), recorded)
    assert.equal(verdictText(health), verdictText(verdict))
    return { status: verdict.status, text: verdictText(verdict) }
  }
}

function story(name: string, play: (site: Site) => Promise<void>): void {
  test(name, async () => {
    const site = new Site()
    try {
      await site.traffic(120, USUAL)
      await play(site)
      assert.deepEqual(site.rig.faults, [])
    } finally {
      await site.rig.stop()
    }
  })
}

const failing = (cause: string) => ({ handshakes: [{ address: '10.0.0.9', cause, rate: 3 }] })
const lastFailure = { cause: 'timeout' }

for (const [name, clients, more, status, expected] of [
  [
    'a firewall cuts a client off',
    { shop: {} },
    {},
    'good',
    `Note: shop: sent 12 requests/s, and nothing since ${TIME}\\.`,
  ],
  [
    'a client has the wrong CA',
    {},
    failing('unknown-ca'),
    'warning',
    `Warning: From 10.0.0.9: 3 handshakes/s fail since ${TIME}: unknown CA`,
  ],
  ['a client uses http://', {}, failing('plain'), 'warning', 'Warning: From 10.0.0.9: .* http://'],
  ['callers give up on a slow node', {}, failing('sporadic'), 'good', 'Note: From 10.0.0.9: '],
  ["a load balancer's checks begin", {}, failing('unused'), 'good', 'Note: From 10.0.0.9: '],
  [
    'every write gets 412',
    { stock: steady(4, { conflicts: 2 }) },
    {},
    'warning',
    `Warning: stock: no write has succeeded since ${TIME}`,
  ],
  [
    'one conditional write in 20,000 succeeds',
    { stock: steady(4, { conflicts: 1.9999 }) },
    {},
    'warning',
    '^Warning: stock: only 0.005 % of its writes',
  ],
  [
    'half of the writes get 412',
    { stock: steady(4, { conflicts: 1 }) },
    {},
    'good',
    'Note: stock: 50 % of its writes fail their condition',
  ],
  [
    'all reads miss',
    { shop: steady(12, { misses: 6 }) },
    {},
    'good',
    `Note: shop: 100 % of its reads find no key since ${TIME}, up from 0 %`,
  ],
  [
    'latency rises twentyfold',
    { shop: steady(12, { p50: 0.04, p99: 0.16 }) },
    {},
    'good',
    `Note: shop: median latency 40 ms since ${TIME}, up from 2 ms\\.`,
  ],
  [
    'some requests fail',
    { shop: steady(12, { errors: 3, lastFailure }) },
    {},
    'good',
    'Note: shop: 25 % of its requests fail .*: deadline exceeded',
  ],
  [
    'a proxy cuts long polls',
    { shop: steady(12, { hangups: 0.5 }) },
    {},
    'good',
    `Note: shop: it, or a proxy before it, hangs up on 0.5 waits/s since ${TIME}`,
  ],
  [
    'a lock is no longer granted',
    { shop: steady(12, { lockRefusals: 0.5 }) },
    {},
    'good',
    `Note: shop: 0.5 requests/s for a lock are not granted since ${TIME}`,
  ],
  [
    'a client stops writing',
    { shop: steady(6, { writes: 0 }) },
    {},
    'good',
    'Note: shop: sent 6 writes/s, and nothing since',
  ],
  [
    'a new client sends few but large requests',
    { '<b>': steady(2, { bytes: 40 * 2 ** 20 }) },
    {},
    'good',
    'Note: <b>: transfers 40 MiB/s',
  ],
  [
    'a new client floods',
    { '<b>': steady(900) },
    {},
    'good',
    'Note: <b>: began to send 900 requests/s',
  ],
]) {
  story(`it says so within a minute when ${name}`, async site => {
    assert.doesNotMatch((await site.verdict()).text, /Note|Warning/)
    await site.traffic(50, { ...USUAL, ...clients }, more)
    const verdict = await site.verdict()
    assert.match(verdict.text, new RegExp(expected))
    assert.equal(verdict.status, status)
    assert.doesNotMatch(await site.page('/overview'), /<b>:/)
    const { events } = JSON.parse(await site.page('/timeline.json'))
    assert.equal(events.filter(({ text }) => / UTC/.test(text)).length, 1)
    if (Object.keys(clients).includes('<b>')) return
    await site.traffic(80, USUAL)
    assert.doesNotMatch((await site.verdict()).text, /Note|Warning/)
  })
}

for (const [what, clients, more, note] of [
  ['fails', { fresh: steady(4, { errors: 4, lastFailure }) }, {}, /fresh: 100 % of its requests/],
  ['sends large requests', { fresh: steady(4, { bytes: 2 ** 25 }) }, {}, /fresh: transfers 32/],
  ['hangs up', {}, failing('sporadic'), /From 10.0.0.9/],
]) {
  story(`the note on a client that ${what} from its start ends when it recovers`, async site => {
    await site.traffic(50, { ...USUAL, ...clients }, more)
    assert.match((await site.verdict()).text, note)
    await site.traffic(20, { ...USUAL, fresh: steady(4) })
    assert.doesNotMatch((await site.verdict()).text, /Note|Warning/)
    await site.traffic(50, { ...USUAL, ...clients }, more)
    assert.match((await site.verdict()).text, note)
  })
}

story('15 of 2,000 writes that succeed are given as a share, and blame no proxy', async site => {
  await site.traffic(50, { ...USUAL, cas: steady(2_000, { writes: 2_000, conflicts: 1_985 }) })
  const { text } = await site.verdict()
  assert.match(text, /^Warning: cas: only 0.75 % of its writes pass their condition since/)
  assert.doesNotMatch(text, /no write|proxy/)
})

test('a wrong login is listed as such', () => {
  const lastRefusal = { at: 1, reason: 'forbidden', endedAt: null, op: 'Authenticate', address: '' }
  const client = { ...clientList({ shop: { refused: 3, lastRefusal } }).clients[0], share: 0 }
  const listing = { path: '/clients', query: new URLSearchParams() }
  const props = { clients: [{ ...client, bytesIn: 0, bytesOut: 0, lastUsedAt: null }], listing }
  assert.match(String(ClientTable({ ...props, nowMs: 1 })), /<small>wrong-login </)
})

story('the attempts of a call count once, whether it succeeds or fails', async site => {
  const shop = errors => ({ ...USUAL, shop: steady(12, { errors, retries: 11, lastFailure }) })
  await site.traffic(50, shop(11))
  assert.doesNotMatch((await site.verdict()).text, /fail/)
  await site.traffic(50, shop(12))
  assert.match((await site.verdict()).text, /shop: 100 % of its requests fail/)
})

story('what changed together is one note, beside the events of that minute', async site => {
  const { recorder } = site.rig.dashboard.services
  const text = 'Configuration 7: leave of group 2 by admin.'
  recorder.eventLog.put({
    id: 'x',
    at: site.rig.nowMs,
    kind: 'config',
    level: 'note',
    text,
    href: null,
    gids: [],
  })
  await site.traffic(50, { shop: steady(12, { p50: 0.05 }), stock: {} })
  const lines = (await site.verdict()).text.split('\n')
  assert.equal(lines.length, 2)
  assert.match(lines[1], /^Note: stock: sent .* shop: median .* In that minute: Configuration 7/)
})

story("a note gives no client another's figures or cause", async site => {
  const refused = reason => steady(4, { refused: 2, lastRefusal: { reason, endedAt: null } })
  const watching = watches => steady(4, { watches })
  const usual = { old: steady(4), report: steady(4), big: watching(1), small: watching(1) }
  await site.traffic(120, { ...USUAL, ...usual })
  const changed = { old: refused('expired'), report: refused('forbidden') }
  await site.traffic(50, { ...changed, big: watching(7_350), small: watching(90), ...USUAL })
  const { text } = await site.verdict()
  for (const sentence of [
    /old: [^.]*its token expired\./,
    /report: [^.]*the role or prefix/,
    /big: 7,350 open watches/,
    /small: 90 open watches/,
  ])
    assert.match(text, sentence)
})

story('a burst of 20 s is no change, and a new level is news for half an hour', async site => {
  await site.traffic(20, { ...USUAL, shop: steady(900) })
  await site.traffic(60, USUAL)
  assert.doesNotMatch((await site.verdict()).text, /Note/)
  await site.traffic(60, { ...USUAL, shop: steady(900) })
  assert.match((await site.verdict()).text, /Note: shop: 900 requests.s since .* up from 12/)
  await site.traffic(1_800, { ...USUAL, shop: steady(900) })
  assert.doesNotMatch((await site.verdict()).text, /Note/)
})

story('a change keeps its time through a restart of the dashboard', async site => {
  const clients = { shop: {}, stock: steady(4, { conflicts: 2 }) }
  await site.traffic(180, clients)
  const before = await site.verdict()
  await site.rig.restart(10_000)
  await site.traffic(40, clients)
  assert.deepEqual(await site.verdict(), before)
})

story('failing writes keep their start through an outage, and are named at once', async site => {
  const clients = { ...USUAL, stock: steady(4, { conflicts: 2 }) }
  await site.traffic(60, clients)
  const [warning] = (await site.verdict()).text.split('\n')
  await site.traffic(90, {}, { nodes: 1, missing: [{}, {}] })
  await site.traffic(20, { ...USUAL, stock: steady(4, { errors: 4 }) })
  await site.traffic(20, clients)
  assert.equal((await site.verdict()).text.split('\n')[0], warning)
})

story('handshakes that no longer fail end their warning with the next sample', async site => {
  await site.traffic(50, USUAL, failing('aborted'))
  assert.equal((await site.verdict()).status, 'warning')
  await site.traffic(20, USUAL)
  assert.equal((await site.verdict()).status, 'good')
})

story('a new client that stops is never said to have sent nothing before', async site => {
  await site.traffic(100, { ...USUAL, batch: steady(10) })
  for (let round = 0; round < 5; round++) {
    await site.traffic(10, USUAL)
    assert.doesNotMatch((await site.verdict()).text, /sent 0 /)
  }
  assert.match((await site.verdict()).text, /batch: sent 10 requests.s, and nothing since/)
})

test('the note on a client is left out while a warning names it', () => {
  const about = (name, level, condition) =>
    unknown({ condition, level, text: name, since: 0, href: `/clients?token=${name}` })
  const verdict = verdictOf(0, [about('shop', 'warn', 'ShardglassClientRefused')])
  const { notes } = withRecorded(
    verdict,
    ['shop', 'stock'].map(name => about(name, 'note', 'Changed')),
  )
  assert.deepEqual(
    notes.map(({ text }) => text),
    ['stock'],
  )
})

story('a dashboard that reaches few nodes blames no client', async site => {
  await site.traffic(60, {}, { nodes: 1, missing: [{}, {}] })
  assert.doesNotMatch((await site.verdict()).text, /Note/)
})

story("a client's page has its last 7 days, and links to its requests", async site => {
  await site.traffic(600, USUAL)
  await site.rig.restart(6 * 86_400_000)
  await site.traffic(30, { shop: steady(50) })
  const { history } = JSON.parse(await site.page('/clients.json?token=shop&from=7d'))
  const rates = history.points.flatMap(({ figures }) => figures?.requests ?? [])
  assert.deepEqual([...new Set(rates)], [12, 50])
  const page = await site.page('/clients?token=shop&from=7d')
  assert.match(page, /href="\/requests\?token=shop&amp;from=7d"/)
  assert.match(page, /peak 50\/s/)
  assert.match(
    await site.page('/clients?token=constructor'),
    /None of its requests was recorded in the last 1h/,
  )
})

story("a client's page has its own findings, all of them, and no other's", async site => {
  const names = Array.from({ length: 7 }, (_, at) => `app@${at}`)
  const each = figures => Object.fromEntries(names.map(name => [name, steady(4, figures)]))
  await site.traffic(120, { ...USUAL, ...each({}) })
  const reasons = ['expired', 'forbidden', 'revoked', 'revoked', 'revoked', 'revoked']
  for (const [at, reason] of reasons.entries()) {
    const series = `client_refusals_per_second{token="${names[at]}",reason="${reason}"}`
    site.rig.cluster.metrics.get(site.urls[1][0])[series] = 2
  }
  await site.traffic(50, { ...each({ conflicts: 2 }), shop: steady(90), stock: {} })
  const findings = async query =>
    JSON.parse(await site.page(`/clients.json?${query}`)).findings.map(({ text }) => text)
  assert.match((await findings('token=shop')).join('\n'), /^shop: 90 requests.s [^\n]* 12\.$/)
  assert.match((await findings('token=app%406')).join('\n'), /^app@6: no write [^\n]*$/)
  assert.match(
    (await findings('token=app%401')).sort().join('\n'),
    /^app@1: 2 requests.s refused, the role [^\n]*\napp@1: no write [^\n]*$/,
  )
  assert.equal((await findings('')).length, 6 + 7 + 2)
})

story('each of 7 days has its heavy client, with its requests and its history', async site => {
  const HOUR_MS = 3_600_000
  const startedAt = site.rig.nowMs + HOUR_MS
  const { store } = site.rig.dashboard.services.recorder
  // `batch-N` sends 900 requests/s for 100 s at noon of day N. Hour 30 is not recorded.
  for (let ms = 100_000; ms <= 168 * HOUR_MS; ms += 100_000) {
    if (ms > 30 * HOUR_MS && ms <= 31 * HOUR_MS) continue
    const at = startedAt + ms
    const clients = { shop: [12] }
    if (ms % (24 * HOUR_MS) === 12 * HOUR_MS)
      clients[`batch-${Math.ceil(ms / 24 / HOUR_MS)}`] = [900, 9]
    store.add({ since: at - 100_000, at, groups: {}, shards: {}, clients })
    site.rig.nowMs = at
    if (ms % (6 * HOUR_MS) === 0) await site.rig.dashboard.services.recorder.flush()
  }
  await site.rig.restart()
  const totals = async query => JSON.parse(await site.page(`/clients.json?${query}`)).totals
  const isAbout = (value, truth) => assert.ok(Math.abs(value / truth - 1) < 0.01, `${value}`)
  const week = await totals('from=7d')
  assert.equal(week.count, 8)
  isAbout(week.recordedMs, 167 * HOUR_MS)
  for (const { name, requests, failed } of week.rows) {
    isAbout(requests, name === 'shop' ? 12 * 167 * 3_600 : 90_000)
    if (name !== 'shop') isAbout(failed, 900)
  }
  for (let day = 1; day <= 7; day++) {
    const [from, to] = [13, 11].map(hours => `${24 * (7 - day) + hours}h`)
    const { rows } = await totals(`from=${from}&to=${to}&by=failed`)
    assert.deepEqual(
      rows.map(({ name }) => name),
      [`batch-${day}`, 'shop'],
    )
  }
  const list = await site.page('/clients?from=7d')
  assert.match(list, /in the last 7d; estimated from samples; 60 min of it not recorded/)
  assert.match(list, /href="\/clients\?token=batch-1&amp;from=7d"/)
  const page = await site.page('/clients?token=batch-1&from=7d')
  assert.match(page, /each point is the mean of 42 ?min.*p99<small>not measured/)
  assert.match(await site.page('/clients?from=137.9h&to=137.2h'), /Unknown: no client was recorded/)
})

story('the totals of many clients can be read to their end', async site => {
  const names = Array.from({ length: 60 }, (_, at) => `app-${at}`)
  await site.traffic(30, Object.fromEntries(names.map(name => [name, steady(1)])))
  const seen = []
  for (let path = '/clients?from=6h&search=app'; path !== undefined;) {
    const page = await site.page(path)
    seen.push(...page.matchAll(/from=6h">(app-\d+)</g).map(([, name]) => name))
    path = /href="([^"]+)">Next page/.exec(page)?.[1].replaceAll('&amp;', '&')
  }
  assert.deepEqual(seen, names.toSorted())
})

story('the recorded findings need a token', async site => {
  assert.equal((await site.rig.get('/changes')).status, 401)
  const authorization = `Bearer ${TOKEN.prefixed}`
  assert.equal((await site.rig.get('/changes', { authorization })).status, 403)
})

story('a rise in the stored keys says that the rows of keyspaces count too', async site => {
  for (const url of site.urls[1]) site.rig.cluster.statuses.get(url).machine.shards[0].keys = 1e6
  await site.traffic(60, USUAL)
  assert.match((await site.verdict()).text, /The cluster: [\d,]+ keys since/)
})

test.run()
