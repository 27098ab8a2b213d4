// The Settings page, compared with a real cluster whose tokens the test has made.

import assert from 'node:assert/strict'
import { appendFileSync } from 'node:fs'
import { suite } from 'uvu'
import { ShardglassError, ShardmasterClient } from '../../server/client/clerk.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { startKeyRig } from '../support/dashboard/key-rig.ts'
import { until } from '../support/until.ts'

const test = suite('Settings')
const { rig, cluster, stop } = await startKeyRig({ groups: 1 })
const { shardmasters } = rig.dashboard.services.clients.of(TOKEN.admin)
const masters = new ShardmasterClient({
  shardmasters: cluster.access.shardmasters,
  token: TOKEN.admin,
})
const { tokens } = masters
Object.assign(shardmasters, { tokens })
const { cookie, csrf } = await rig.login(TOKEN.admin)

test.after.each(() => assert.deepEqual(rig.faults, []))
test.after(() => masters.close().then(stop))

const get = async (path: string) => (await rig.get(path, { cookie })).text()
const textOf = (html: string) =>
  html
    .replace(/<[^>]+>/g, ' ')
    .replace(/\s+/g, ' ')
    .trim()

/** The cells of a table, on this page and all those to which its "Next" leads. */
async function rowsOf(label: string, path: string): Promise<string[][]> {
  const html = await get(path)
  const [, body = '', after = ''] =
    new RegExp(
      `aria-label="${label}".*?<tbody>(.*?)</tbody>(.*?</section>.*?)</section>`,
      's',
    ).exec(html) ?? []
  const rows = body
    .split('</tr>')
    .slice(0, -1)
    .map(row =>
      row
        .split(/<\/t[dh]>/)
        .slice(0, -1)
        .map(textOf),
    )
  const next = /href="([^"#]+)[^"]*">Next \w+</.exec(after)?.[1].replaceAll('&amp;', '&')
  return next === undefined ? rows : [...rows, ...(await rowsOf(label, next))]
}

test('each token is listed with the keys that it reaches', async () => {
  const keyspaces = [{ name: 'default', id: 1 }]
  const permissions = [
    { access: 'read', prefix: '' },
    { access: 'readwrite', prefix: 'a/' },
  ]
  for (const [token, keys] of [
    [{ role: 'monitor' }, 'none'],
    [{ role: 'backup' }, 'all, as a backup'],
    [{ role: 'reader' }, 'all native'],
    [{ role: 'admin' }, 'all'],
    [{ role: 'writer', prefix: 'a/' }, 'a/…'],
    [{ role: 'writer', permissions }, 'read all readwrite a/…'],
    [{ role: 'keyspace', keyspaces }, 'all in default'],
    [{ role: 'keyspace', keyspaces, permissions }, 'read all readwrite a/… in default'],
  ]) {
    const name = `reach-${hashToken(keys).slice(0, 8)}`
    await tokens.create({ ...token, name })
    const [row] = await rowsOf('Tokens', `/settings?search=${name}`)
    assert.deepEqual(row.slice(0, 4), [name, token.role, keys, 'never'])
  }
})

test('an expired token is listed with its last refused call, until it is replaced or revoked', async () => {
  const { token } = await tokens.create({ name: 'old-a', role: 'reader', ttlMs: 1000 })
  await tokens.create({ name: 'old-b', role: 'reader', ttlMs: 1000 })
  const expired = async () => (await tokens.list()).filter(({ state }) => state === 'expired')
  await until('their expiry', async () => (await expired()).length === 2)
  const headers = { authorization: `Bearer ${token}` }
  const call = async () => (await fetch(`${cluster.access.url}/v1/kv/a`, { headers })).text()
  await until('a refused call', async () => (await call()).includes('old-a is expired'))
  const listed = async () =>
    (await rowsOf('Tokens', '/settings?search=old-')).map(row => `${row[0]} ${row[3]} ${row[4]}`)
  const [first, second] = await listed()
  assert.match(first, /^old-a expired \d{4}-\d\d-\d\d [\d:]+ .*refused (now|.* ago)$/)
  assert.match(second, /^old-b expired .* not seen$/)
  assert.deepEqual(JSON.parse(await get('/settings.json?search=old-')).tokens, [])
  const revoke = (more = {}) =>
    rig.post('/settings/revoke', { csrf, name: 'old-b', ...more }, { cookie })
  assert.match(await (await revoke()).text(), /has expired, so its clients are rejected already/)
  await revoke({ sure: 'yes' })
  await tokens.create({ name: 'old-a', role: 'reader' })
  assert.match((await listed()).join(), /^old-a never [^,]*$/)
})

test('the list of tokens can be read to its end, and says if it is not known', async () => {
  const names = Array.from({ length: 120 }, (_, index) => `many-${100 + index}`)
  try {
    const list = async () => names.map(name => ({ name, role: 'reader', state: 'valid' }))
    Object.assign(shardmasters, { tokens: { list } })
    assert.deepEqual(
      (await rowsOf('Tokens', '/settings')).map(([name]) => name),
      names,
    )
    assert.equal((await rowsOf('Tokens', '/settings?search=MANY-1')).length, 100)
    assert.match(await get('/settings?search=few'), /No token has this in its name/)
    const timeout = { code: 'timeout', detail: 'no leader', outcome: 'not_applied' }
    shardmasters.tokens.list = () => Promise.reject(new ShardglassError(timeout))
    assert.match(textOf(await get('/settings')), /cannot be listed: no leader\. Create a token/)
  } finally {
    Object.assign(shardmasters, { tokens })
  }
})

test('the audit log can be searched and read to its end', async () => {
  const { audit } = rig.dashboard.services
  const entries = Array.from({ length: 250 }, (_, index) => ({
    id: `entry/${index}`,
    at: rig.nowMs - 1000 - Math.floor(index / 7),
    who: index % 2 ? 'Ann' : 'bob',
    what: `drain m${index}`,
    result: index === 249 ? 'begun' : 'done',
  }))
  await audit.merge(entries.toReversed())
  const found = async (words: string) =>
    (await rowsOf('Audit log', `/settings?audit=${words}`)).map(([, , , what]) => what)
  const drains = entries.map(({ what }) => what)
  assert.deepEqual(
    await found('DRAIN+ann'),
    drains.filter((_, index) => index % 2),
  )
  assert.deepEqual(await found('outcome+unknown'), ['drain m249'])
  assert.deepEqual(await found('drain'), drains)
  assert.match(await get('/settings?audit=nobody'), /No entry matches this search/)
  assert.doesNotMatch(await get('/settings?audit=nobody'), /Older entries/)
})

test('the audit log says that its file has older entries', async () => {
  const other = new DashboardRig()
  try {
    const { path } = other.dashboard.services.audit
    const line = { id: 'a', at: 1, who: 'ann', what: 'x'.repeat(2 ** 24), result: 'done' }
    appendFileSync(path, `${JSON.stringify(line)}\n`)
    await other.restart()
    Object.assign(other.dashboard.services.clients.of(TOKEN.admin).shardmasters, { tokens })
    const page = textOf(await (await other.get('/settings', await other.login(TOKEN.admin))).text())
    assert.ok(page.includes('Older entries are only in the export.'))
    assert.match(page, / boss admin all never unknown /, 'no node reports the uses of tokens')
  } finally {
    await other.stop()
  }
})

test.run()
