// The Clients page, a lock's key and the last use in Settings, over an in-process cluster.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createDashboard } from '../../dashboard/assembly.ts'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { Clerk, ShardmasterClient } from '../../server/client/clerk.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { until } from '../support/cluster/cluster.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('the Clients page')
const LOCK = 'jobs/<b>nightly'
const KEY_PAGE = `/keys?key=${encodeURIComponent(LOCK)}`
const NAMES = [
  'checkout',
  'billing',
  'worker',
  'prometheus',
  'x'.repeat(64),
  ...Array.from({ length: 55 }, (_, at) => `tenant-${at}`),
]
const secretOf = (name: string) => `secret-of-${name}`
const stop = new AbortController()
let cluster: DevCluster
let rig: DashboardRig
let clerk: Clerk
let background: Promise<unknown>

async function call(url: string, token: string, method: string, body: unknown) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) })
  await response.text()
  return response.status
}
const put = (name: string) => call(`${cluster.access.url}/v1/kv/${name}`, secretOf(name), 'PUT', 1)

async function keepSending() {
  const ops = Array.from({ length: 100 }, (_, at) => ({ op: 'get', key: NAMES[at % 50] }))
  while (!stop.signal.aborted) {
    await call(`${cluster.access.url}/v1/batch`, secretOf('checkout'), 'POST', { ops })
    await put('billing')
    await call(`${cluster.access.url}/v1/kv/a?ttl=soon`, secretOf('tenant-1'), 'PUT', 1)
    await new Promise(resolve => setTimeout(resolve, 1_000))
  }
}

async function textOf(path: string, token: string = TOKEN.admin) {
  const html = await (
    await rig.get(path, { authorization: `Bearer ${token}`, ...(await rig.login(token)) })
  ).text()
  return html.replace(/<textarea.*?<\/textarea>|<[^>]+>/gs, ' ').replace(/\s+/g, ' ')
}

prepare(test, async () => {
  cluster = await DevCluster.start({ groups: 1, token: TOKEN.admin })
  const { shardmasters } = cluster.access
  const entries = NAMES.map(name => ({
    name,
    role: name === 'prometheus' ? 'monitor' : 'writer',
    hash: hashToken(secretOf(name)),
    created: { at: 1, by: 'boss' },
  }))
  assert.is(
    await call(`${shardmasters[0]}/v1/tokens/import`, TOKEN.admin, 'POST', { entries }),
    200,
  )
  await until('the tokens arrive', async () => (await put('worker')) === 204)
  for (const name of NAMES.slice(4, -1)) await put(name)
  const admin = new ShardmasterClient({ shardmasters, token: TOKEN.admin, timeoutMs: 60_000 })
  await admin.tokens.revoke('billing').finally(() => admin.close())
  clerk = new Clerk({ shardmasters, token: secretOf('worker'), timeoutMs: 60_000 })
  const lock = () => clerk.lock(LOCK, { ttlMs: 600_000, signal: stop.signal })
  await lock()
  background = Promise.allSettled([keepSending(), ...Array.from({ length: 5 }, lock)])
  rig = new DashboardRig()
  await rig.dashboard.close()
  rig.auth.replaceTokens([
    ...entries,
    { name: 'boss', role: 'admin', hash: hashToken(TOKEN.admin) },
  ])
  rig.dashboard = createDashboard({
    ...{ auth: rig.auth, advertise: 'http://127.0.0.1:4400', shardmasters, nodes: [] },
    ...{ archive: null, grafana: null, data: rig.folder, loginLink: null },
    nowMs: Date.now,
    ownToken: () => TOKEN.admin,
    onFault: error => void rig.faults.push(error),
  })
})

test.after(async () => {
  stop.abort()
  await background
  await Promise.all([clerk.close(), rig.stop()])
  await cluster.stop()
})

const shows = (path: string, pattern: RegExp, token?: string) =>
  until(`${path} shows ${pattern}`, async () => {
    await rig.poll()
    return pattern.test(await textOf(path, token))
  })

test('the page names the busiest client, a refused one, and the holder of a lock', async () => {
  await shows(
    '/clients',
    /checkout sends \d+ % .* Rows 1 to 25\. Next page .*&lt;b&gt;nightly worker .* 5 worker/,
  )
  await shows(
    '/clients?sort=name&skipNow=50',
    / worker .* Rows 51 to (\d+) of \1\. Previous page (?!Next)/,
  )
  await shows('/clients?token=billing', /put from 127.* its token was revoked at/)
  await shows('/clients?token=nobody', /No node has seen such a token/)
  await shows('/clients?sort=size', /Sort by one of/)
})

test('a client whose requests are rejected is named with the cause', async () => {
  await shows('/clients?sort=errors', /Last used tenant-1 .* bad-request/)
  await shows(
    '/clients?token=tenant-1',
    /tenant-1: \d+ % of its requests are rejected.* Last error put, .*: invalid key/,
  )
})

test('a monitor sees the names of tokens, but not those of locks', async () => {
  await shows('/clients', /checkout .* need the role reader/, secretOf('prometheus'))
  assert.not.match(await textOf('/clients.json', secretOf('prometheus')), 'nightly')
})

test("a lock's key shows holder, age and queue in place of its UUID", () =>
  shows(KEY_PAGE, /Lock held by worker Held for \d.* Queue 5 waiters \(worker\) Version/))

test('Settings finds tokens by name, and says which were not seen', () =>
  shows(
    '/settings?search=TENANT-5',
    /Last used tenant-5 .* tenant-53 writer all native never (now|\d).* tenant-54 writer all native never not seen/,
  ))

test('the keyboard searches, sorts and opens a client', () =>
  inBrowser(rig, async open => {
    const page = await open('/clients')
    await tabTo(page, 'input[name=search]')
    await page.keyboard.type('Bill\n')
    await page.waitForURL(/search=Bill/)
    for (const [link, url] of [
      ['th a:text("Refused/s")', /search=Bill&sort=refused/],
      ['.client-table tbody a', /token=billing/],
    ]) {
      await tabTo(page, link)
      await page.keyboard.press('Enter')
      await page.waitForURL(url)
    }
  }))

test('the pages pass axe and fit a phone', async () => {
  await checkPages(rig, [
    '/clients',
    '/clients?token=tenant-1',
    KEY_PAGE,
    '/settings?search=x',
    `/clients?token=${'x'.repeat(64)}`,
  ])
  assert.equal(rig.faults, [])
})

test('the locks can be read to their end', async () => {
  const authorization = `Bearer ${secretOf('worker')}`
  const hold = async (_, at) => {
    const url = `${cluster.access.url}/v1/locks/many/${at}?ttl=600`
    const taken = await fetch(url, { method: 'POST', headers: { authorization } })
    await taken.text()
    // A lock without waiters is listed once it has been renewed.
    const headers = { authorization, 'if-match': taken.headers.get('etag') }
    assert.ok((await fetch(url, { method: 'PUT', headers })).ok)
  }
  await Promise.all(Array.from({ length: 105 }, hold))
  await shows('/clients', /Rows 1 to 100 of 106\. Next page/)
  await shows('/clients?skipLocks=100', /Waiters( many\/\d+ worker [^/]*){6} Rows 101 to 106 of/)
})

test.run()
