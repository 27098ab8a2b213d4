import '../support/steady-clock.ts'
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ACTIONS, PAGES } from '../../dashboard/pages.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { useVirtualTime } from '../support/steady-clock.ts'

const test = suite('gate of the dashboard')
let rig: DashboardRig

// Many pages wait for the simulated shardmasters, which never respond, until a timeout.
test.after(useVirtualTime())

test.before.each(() => {
  rig = new DashboardRig()
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

const HOUR = 3_600_000
const ROLES = ['reader', 'writer', 'admin'] as const
const RANK = { monitor: 0, reader: 0, writer: 1, admin: 2 } as const
const filled = (path: string) => path.replace('{pair}', '0..1').replace(/\{\w+\}/g, '1')

test('every page and action names its role, and lets in the roles from its own on alone', async () => {
  const check = async (role: (typeof ROLES)[number]): Promise<void> => {
    const { cookie, csrf } = await rig.login(TOKEN[role])
    const asked = [
      ...PAGES.map(page => ({ ...page, answer: rig.get(filled(page.path), { cookie }) })),
      ...ACTIONS.map(action => ({
        ...action,
        answer: rig.post(filled(action.path), { csrf }, { cookie }),
      })),
    ]
    for (const { path, role: wanted, answer } of asked) {
      const { status } = await answer
      assert.is(status === 403, RANK[role] < RANK[wanted], `${path} by ${role}: ${status}`)
    }
  }
  await Promise.all(ROLES.map(check))
})

test('a visitor without a session gets only the login page, and then the page that they wanted', async () => {
  for (const page of PAGES) {
    const response = await rig.get(filled(page.path))
    assert.is(response.status, 303, page.path)
    assert.match(response.headers.get('location') ?? '', /^\/login/)
    assert.is((await rig.get(`${filled(page.path)}.json`)).status, 401)
    const part = await rig.get(`${filled(page.path)}/-/live?a=b`)
    assert.is(part.status, 401)
    const to = encodeURIComponent(`${filled(page.path)}?a=b`)
    assert.is(part.headers.get('hx-redirect'), `/login?to=${to}`)
  }
  const referer = 'http://127.0.0.1:4400/keys?key=a'
  for (const action of ACTIONS) {
    const late = await rig.post(filled(action.path), {}, { referer })
    assert.equal(
      [late.status, late.headers.get('location')],
      [303, '/login?to=%2Fkeys%3Fkey%3Da&unsent=form'],
    )
    assert.match(await (await rig.get(late.headers.get('location'))).text(), 'form changed nothing')
  }
  const form = { token: TOKEN.reader, to: '/groups/1?a=b' }
  assert.is((await rig.post('/login', form)).headers.get('location'), '/groups/1?a=b')
  for (const to of ['//evil.example', '/\\evil.example', 'https://evil.example', 'x']) {
    assert.is((await rig.post('/login', { ...form, to })).headers.get('location'), '/')
  }
})

test('an ended login returns to the open page, whichever of its requests finds that out', async () => {
  await rig.stop()
  rig = new DashboardRig(undefined, null, [], 'http://127.0.0.1:4400/kv')
  const page = 'http://127.0.0.1:4400/kv/timeline?from=6h&gid=2'
  const login = '/kv/login?to=%2Ftimeline%3Ffrom%3D6h%26gid%3D2'
  const htmx = { 'hx-request': 'true', 'hx-current-url': `${page}#events` }
  for (const response of [
    await rig.get('/kv/timeline/-/events?from=1h', htmx),
    await rig.get('/kv/reconfigure/plan?op=leave&gid=1', htmx),
  ])
    assert.equal([response.status, response.headers.get('hx-redirect')], [401, `${login}#events`])
  const { status, headers } = await rig.post('/kv/reconfigure/apply', {}, htmx)
  assert.equal([status, headers.get('hx-redirect')], [401, `${login}&unsent=form#events`])
  const after = async (referer: string) =>
    (await rig.post('/kv/settings/revoke', {}, { referer })).headers.get('location')
  assert.is(await after(page), `${login}&unsent=form`)
  assert.is(
    await after('http://127.0.0.1:4400/kv/settings/revoke'),
    '/kv/login?to=%2Fsettings&unsent=form',
    'a confirmation has an address that only a post can open',
  )
  const mistyped = await rig.post('/kv/login', { token: 'wrong', to: '/timeline?from=6h' })
  assert.match(await mistyped.text(), 'name="to" value="/timeline?from=6h"')
})

test('a token of one prefix opens the keys, and nothing that describes the cluster', async () => {
  const { cookie } = await rig.login(TOKEN.prefixed)
  for (const page of PAGES) {
    const { status } = await rig.get(filled(page.path), { cookie })
    const isNative = page.path.startsWith('/keys') && page.path !== '/keys/keyspace'
    assert.is(status, isNative ? 200 : 403, page.path)
  }
  const start = await rig.get('/', { cookie })
  assert.equal([start.status, start.headers.get('location')], [303, '/keys'], 'not an error')
  const page = await (await rig.get('/keys', { cookie })).text()
  assert.match(page, /is for keys that begin with <a [^>]+><code class="key">tenant\/<\/code>/)
  const offered = [...page.matchAll(/<a href="(\/[a-z]*)"/g)].map(([, path]) => path)
  assert.equal(offered, ['/keys'], 'no link to what it may not see')
})

test('the cookie is out of reach of scripts and other sites', async () => {
  const response = await rig.post('/login', { token: TOKEN.reader })
  assert.is(response.status, 303)
  const cookie = response.headers.get('set-cookie') ?? ''
  assert.match(cookie, /^shardglass_[0-9a-f]{16}=[\w-]{43}; Path=\/; HttpOnly; SameSite=Lax$/)
  assert.not.match(cookie, new RegExp(TOKEN.reader))
})

test('two dashboards under one name and port keep a login each, also after a new start', async () => {
  const [own, other] = [rig, new DashboardRig()]
  const [first, second] = [await own.login(TOKEN.reader), await other.login(TOKEN.admin)]
  const cookie = `${first.cookie}; ${second.cookie}`
  assert.is((await own.get('/', { cookie })).status, 200)
  assert.is((await other.get('/settings', { cookie })).status, 200)
  assert.is.not(first.cookie.split('=')[0], second.cookie.split('=')[0])
  assert.is((await own.login(TOKEN.writer)).cookie.split('=')[0], first.cookie.split('=')[0])
  await other.stop()
})

test('a proxy that names its upstream as the host keeps nobody out', async () => {
  await rig.stop()
  rig = new DashboardRig(undefined, null, [], 'https://shards.example.org')
  const host = '127.0.0.1:4400'
  const own = { host, origin: 'https://shards.example.org' }
  const form = { token: TOKEN.admin }
  assert.is((await rig.post('/login', form, own)).status, 303)
  assert.is((await rig.get('/login', { host: 'shards.example.org:443' })).status, 200)
  const forwarded = { host, origin: 'http://localhost:8080' }
  const byPort = await rig.post('/login', form, { ...forwarded, 'sec-fetch-site': 'cross-site' })
  assert.is(byPort.status, 403)
  const other = await rig.post('/login', form, { host, origin: 'https://other.example' })
  assert.is(other.status, 403)
  assert.match(await other.text(), /start it with --advertise https:\/\/other\.example/)
  const plain = await rig.post('/login', form, { host, origin: 'http://shards.example.org' })
  assert.equal([plain.status, plain.headers.get('set-cookie')], [403, null])
  assert.match(await plain.text(), /open this page with https/)
})

test('a forwarded port is no other site', async () => {
  const forwarded = { host: '127.0.0.1:4400', origin: 'http://localhost:8080' }
  assert.is((await rig.post('/login', { token: TOKEN.admin }, forwarded)).status, 303)
})

test('below a path every address is there, whether a proxy takes the path off or not', async () => {
  await rig.stop()
  rig = new DashboardRig(undefined, null, [], 'http://127.0.0.1:4400/deep/shards')
  const base = '/deep/shards'
  const sent = await rig.get(`${base}/groups/1?a=b`)
  assert.is(sent.headers.get('location'), `${base}/login?to=%2Fgroups%2F1%3Fa%3Db`)
  const form = { token: TOKEN.admin, to: '/groups/1' }
  const response = await rig.post(`${base}/login`, form)
  assert.is(response.headers.get('location'), `${base}/groups/1`)
  const set = response.headers.get('set-cookie') ?? ''
  assert.match(set, /; Path=\/deep\/shards;/)
  const cookie = set.split(';')[0] ?? ''
  for (const page of PAGES) {
    const html = await (await rig.get(base + filled(page.path), { cookie })).text()
    const addresses = [...html.matchAll(/\s(?:href|src|action|hx-[\w:]+)="(\/[^"]*)"/g)]
    assert.ok(addresses.length > 10, page.path)
    for (const [, address = ''] of addresses) assert.ok(address.startsWith(`${base}/`), address)
  }
  const [whole, stripped] = [
    await rig.get(`${base}/groups/1`, { cookie }),
    await rig.get('/groups/1', { cookie }),
  ]
  const withoutIds = async page => (await page.text()).replace(/name="formId" value=".*?"/g, '')
  assert.is(await withoutIds(whole), await withoutIds(stripped))
  assert.is((await rig.get(base, { cookie })).status, 200)
  assert.match(readFileSync(rig.linkFile, 'utf8'), /4400\/deep\/shards\/login\?once=/)
})

test('wrong tokens open nothing, and too many are slowed down', async () => {
  for (let count = 0; count < 30; count++) {
    const response = await rig.post('/login', { token: `wrong-token-${count}-0123456789` })
    assert.is(response.status, count < 20 ? 403 : 429)
    assert.is(response.headers.get('retry-after'), count < 20 ? null : '60')
    assert.is(response.headers.get('set-cookie'), null)
  }
  assert.is((await rig.post('/login', { token: TOKEN.reader })).status, 303, 'a right one passes')
  assert.is((await rig.get(`/login?token=${TOKEN.admin}`)).status, 200, 'none is taken from a URL')
})

test('requests of other sites, and forms of other sessions, change nothing', async () => {
  const { cookie, csrf } = await rig.login(TOKEN.admin)
  const other = await rig.login(TOKEN.admin)
  const form = { csrf, name: 'boss2', role: 'admin' }
  const refused = [
    await rig.post('/settings/tokens', form, { cookie, 'sec-fetch-site': 'cross-site' }),
    await rig.post('/settings/tokens', form, { cookie, 'sec-fetch-site': 'same-site' }),
    await rig.post('/settings/tokens', form, { cookie, origin: 'http://evil.example' }),
    await rig.post('/settings/tokens', form, { cookie, origin: 'null' }),
    await rig.post('/settings/tokens', { ...form, csrf: other.csrf }, { cookie }),
    await rig.post('/settings/tokens', { ...form, csrf: '' }, { cookie }),
    await rig.post('/login', { token: TOKEN.admin }, { origin: 'http://evil.example' }),
  ]
  assert.equal(
    refused.map(({ status }) => status),
    refused.map(() => 403),
  )
  const json = { cookie, 'content-type': 'application/json' }
  assert.is((await rig.post('/settings/tokens', form, json)).status, 415, 'only forms')
  assert.is(rig.tokens.length, 4)
  assert.is((await rig.post('/settings/tokens', form, { cookie })).status, 200)
  assert.is(rig.tokens.length, 5)
})

test("host names other than the dashboard's own are refused (DNS rebinding)", async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  for (const host of ['evil.example', '10.0.0.1:4400', '']) {
    assert.is((await rig.get('/', { cookie, host })).status, 421, host)
  }
  for (const host of ['localhost:4400', '[::1]:4400', '127.0.0.1:9']) {
    assert.is((await rig.get('/', { cookie, host })).status, 200, host)
  }
})

test('every answer forbids frames, foreign scripts and guessing of types', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  for (const path of ['/', '/login', '/nothing', '/overview.json', '/healthz', '/overview/-/map']) {
    const { headers } = await rig.get(path, { cookie })
    const csp = headers.get('content-security-policy') ?? ''
    for (const rule of [
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "frame-ancestors 'none'",
      "base-uri 'none'",
      "form-action 'self'",
    ]) {
      assert.ok(csp.split('; ').includes(rule), `${path}: ${rule}`)
    }
    assert.not.match(csp, /unsafe|\*/)
    assert.is(headers.get('x-content-type-options'), 'nosniff')
    assert.is(headers.get('cache-control'), 'no-store')
    assert.is(headers.get('strict-transport-security'), null, 'it is plain http here')
  }
})

test('no page has a script, style or handler inside, nor names another host', async () => {
  const { cookie } = await rig.login(TOKEN.admin)
  const check = async (page: (typeof PAGES)[number]): Promise<void> => {
    const html = await (await rig.get(filled(page.path), { cookie })).text()
    assert.not.match(html, /<script(?![^>]*\ssrc="\/assets\/)/, page.path)
    assert.not.match(html, /<style|\sstyle=|\son\w+=|javascript:/, page.path)
    assert.not.match(html, /(?:src|href|action)="(?:https?:)?\/\//, page.path)
  }
  await Promise.all(PAGES.map(check))
})

test('a session ends by logout, and with its token', async () => {
  const isOpen = async (cookie: string) => (await rig.get('/', { cookie })).status === 200
  const first = await rig.login(TOKEN.reader)
  assert.is((await rig.post('/logout', { csrf: 'wrong' }, first)).status, 403)
  await rig.post('/logout', { csrf: first.csrf }, first)
  assert.not(await isOpen(first.cookie))

  const revoked = await rig.login(TOKEN.reader)
  rig.auth.replaceTokens(rig.tokens.filter(({ name }) => name !== 'r'))
  assert.not(await isOpen(revoked.cookie))
})

test('a login ends after 8 idle hours, however often its page updates itself', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  const statusOf = async (path: string) => (await rig.get(path, { cookie })).status
  rig.nowMs += 8 * HOUR
  assert.is(await statusOf('/'), 200)
  for (let hour = 0; hour < 8; hour++) {
    rig.nowMs += HOUR
    assert.equal([await statusOf('/overview/-/health'), await statusOf('/status.json')], [200, 200])
  }
  rig.nowMs += 1
  assert.equal([await statusOf('/overview/-/health'), await statusOf('/')], [401, 303])
})

test('a login ends after 24 hours, however often it is used', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  for (let hour = 0; hour < 24; hour++) {
    rig.nowMs += HOUR
    assert.is((await rig.get('/runbook', { cookie })).status, 200)
  }
  rig.nowMs += 1
  assert.is((await rig.get('/runbook', { cookie })).status, 303)
})

test('a session ends when its token is given another role, or fewer keys', async () => {
  const tokens = rig.tokens
  for (const change of [{ role: 'reader' as const }, { prefix: 'tenant/' }]) {
    rig.auth.replaceTokens(tokens)
    const { cookie } = await rig.login(TOKEN.writer)
    assert.is((await rig.get('/', { cookie })).status, 200)
    rig.auth.replaceTokens(
      tokens.map(token => (token.name === 'w' ? { ...token, ...change } : token)),
    )
    assert.is((await rig.get('/', { cookie })).status, 303, Object.keys(change)[0])
  }
})

test('the startup link logs in once, and the next link differs', async () => {
  const link = () => new URL(readFileSync(rig.linkFile, 'utf8').trim())
  const first = link()
  const path = first.pathname + first.search
  const head = { method: 'HEAD', headers: { host: '127.0.0.1:4400' } }
  const looked = await rig.dashboard.app.hono.fetch(new Request(first, head))
  assert.is(looked.status, 200, 'a look does not spend it')
  const response = await rig.get(path)
  assert.is(response.status, 303)
  const cookie = response.headers.get('set-cookie')?.split(';')[0] ?? ''
  assert.is((await rig.get('/settings', { cookie })).status, 200)
  assert.is((await rig.get(path)).status, 403, 'it is spent')
  assert.is((await rig.get('/login?once=')).status, 403)
  assert.is.not(link().search, first.search)
})

test('the token in use and the last admin token cannot be revoked', async () => {
  const { cookie, csrf } = await rig.login(TOKEN.admin)
  const asked = await rig.post('/settings/revoke', { csrf, name: 'p' }, { cookie })
  assert.match(
    await asked.text(),
    /Revoke this token\?.*<b>p<\/b>, with the role writer.*tenant\//s,
  )
  assert.is(rig.tokens.length, 4, 'a question changes nothing')
  const revoke = async (name: string) => {
    return (await rig.post('/settings/revoke', { csrf, name, sure: 'yes' }, { cookie })).status
  }
  assert.is(await revoke('boss'), 409)
  assert.is(await revoke('nobody'), 404)
  assert.is(await revoke('r'), 303)
  assert.equal(
    rig.tokens.map(({ name }) => name),
    ['boss', 'w', 'p'],
  )
  const made = await rig.post('/settings/tokens', { csrf, name: 'w', role: 'reader' }, { cookie })
  assert.is(made.status, 409, 'a name is there once')
  const wide = { csrf, name: 'x', role: 'admin', prefix: 'a/' }
  assert.is((await rig.post('/settings/tokens', wide, { cookie })).status, 400)
  const log = await (await rig.get('/settings', { cookie })).text()
  assert.match(log, /revoke the token r</)
  assert.not.match(log, new RegExp(TOKEN.admin))
})

test('a route matches whole segments, and its JSON and parts have the guards of its page', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  const expected = {
    200: ['/groups/%31', '/groups/1.json', '/configs/2..2.json', '/overview/-/map'],
    400: ['/groups/1?a=%ff', '/groups/1.json?a=%ff'],
    403: ['/settings', '/settings.json', '/settings/-/live', '/settings/-/any'],
    404: ['/groups/', '/groups/1/', '/groups/1/8', '/Groups/1', '/groups/%zz', '/groups/%2531'],
  }
  for (const [status, paths] of Object.entries(expected)) {
    for (const path of paths) assert.is((await rig.get(path, { cookie })).status, +status, path)
  }
  for (const path of ['/nothing', '//', '/a%0Ab', '/groups//1']) {
    assert.is((await rig.get(path)).status, 303, path)
    assert.is((await rig.get(path, { host: 'other.example' })).status, 421, path)
  }
})

test('only GET, HEAD and POST are known', async () => {
  for (const method of ['PUT', 'DELETE', 'PATCH', 'OPTIONS']) {
    const request = new Request('http://127.0.0.1:4400/', {
      method,
      headers: { host: '127.0.0.1:4400' },
    })
    const response = await rig.dashboard.app.hono.fetch(request)
    assert.is(response.status, 405)
    assert.is(response.headers.get('allow'), 'GET, HEAD, POST')
    assert.is(response.headers.get('access-control-allow-origin'), null)
  }
  const { cookie, csrf } = await rig.login(TOKEN.admin)
  const got = await rig.get('/reconfigure/apply', { cookie })
  assert.equal([got.status, got.headers.get('allow')], [405, 'POST'])
  const posted = await rig.post('/overview', { csrf }, { cookie })
  assert.equal([posted.status, posted.headers.get('allow')], [405, 'GET, HEAD'])
})

test('a form that is too large, or a body that is no form, is refused as such', async () => {
  const { cookie, csrf } = await rig.login(TOKEN.admin)
  const large = { csrf, token: 'a'.repeat(65 * 1024) }
  assert.is((await rig.post('/login', large)).status, 413)
  assert.is((await rig.post('/logout', large, { cookie })).status, 413)
  const text = { 'content-type': 'text/plain' }
  assert.is((await rig.post('/login', { token: TOKEN.admin }, text)).status, 415)
})

test.run()
