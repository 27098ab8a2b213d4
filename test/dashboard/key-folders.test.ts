// Folders, search, new keys, prefix deletes and exports, on the keys of a real cluster.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { Readable } from 'node:stream'
import { suite } from 'uvu'
import { pairsIn } from '../../ops/shardctl/import/files.ts'
import { ShardmasterClient } from '../../server/client/clerk.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { startHttpServer } from '../../server/http/server.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { startKeyRig } from '../support/dashboard/key-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { until } from '../support/until.ts'

const test = suite('working with keys')
const ODD = '<img src=x>"\r\n\u202e&%0A/'
const JSON_VALUE = '{"id":9007199254740993,"tag":"<img src=x>\u202e"}'
const { rig, cluster, clerk, stop } = await startKeyRig()
const { services, http } = rig.dashboard
const server = await startHttpServer({ ...http, host: '127.0.0.1', port: 0 })
const logins = {}
/** Sees each exchange with a node first, and may answer it. */
let intercept = null

test.before(async () => {
  await put(['store', 'store/a', 'store/b/c', 'storefront/a', 'tenant/a', `${ODD}x`])
  await put(numbered('many/', 1_100), 'v'.repeat(100))
  await clerk.put('users/Ada', JSON_VALUE)
  await clerk.put('users/bin', Buffer.from([255, 0]))
  for (const connections of [services.connections, services.bulkConnections]) {
    const exchange = connections.exchange.bind(connections)
    connections.exchange = async (...call) => (await intercept?.(call[1])) ?? exchange(...call)
  }
  for (const [role, token] of Object.entries(TOKEN)) logins[role] = await rig.login(token)
})
test.after.each(() => {
  intercept = null
  assert.deepEqual(rig.faults, [])
})
test.after(() => server.close({ graceMs: 0 }).then(stop))

const numbered = (prefix, count) => Array.from({ length: count }, (_, at) => prefix + (10_000 + at))
const put = (keys, value = 'v') => clerk.batch(keys.map(key => ({ op: 'put', key, value })))
const get = async (path, role = 'writer') =>
  (await rig.get(path, { cookie: logins[role].cookie })).text()
const post = (path, fields, role = 'writer') =>
  rig.post(path, { csrf: logins[role].csrf, ...fields }, { cookie: logins[role].cookie })
const textOf = html => html.replace(/<\/(p|li|td)>/g, ' ').replace(/<[^>]+>/g, '')
const namesIn = html => [...html.matchAll(/class="entry.*?"key">(.*?)</g)].map(([, name]) => name)
const linkIn = (html, label) =>
  new RegExp(`href="([^"]+)">${label}`).exec(html)[1].replaceAll('&amp;', '&')
const answer = (status, json) => ({
  type: 'answer',
  status,
  headers: {},
  body: Buffer.from(JSON.stringify(json)),
})
const refusal = (status, code, more = {}) =>
  answer(status, { type: `urn:shardglass:${code}`, detail: `it is ${code}`, ...more })

async function imported(file: string) {
  const pairs = []
  for await (const batch of pairsIn(Readable.from([Buffer.from(file)]), {})) pairs.push(...batch)
  return pairs
}

/** Resolves to the response of an export over a real connection, still unread. */
async function exportOf(prefix: string) {
  const { cookie, csrf } = logins.reader
  const headers = { cookie, 'content-type': 'application/x-www-form-urlencoded' }
  const sent = request(`http://127.0.0.1:${server.port}/keys/export`, { method: 'POST', headers })
  sent.end(new URLSearchParams({ csrf, prefix }).toString())
  return (await once(sent, 'response'))[0]
}

test('the page has folders by default; its JSON form has none', async () => {
  assert.deepEqual(namesIn(await get('/keys?prefix=store/')), ['a', 'b/'])
  assert.match(textOf(await get('/keys?prefix=store/&sizes=true')), /b\/ folder 1 10 B/)
  const { list } = JSON.parse(await get('/keys.json?prefix=store/'))
  assert.equal(list.keys.map(({ key }) => key).join(), 'store/a,store/b/c')
})

test('the largest folders come first on request', async () => {
  const names = namesIn(await get('/keys?order=size'))
  assert.deepEqual([names[0], names[1], names.at(-1)], ['many/', 'users/', 'tenant/'])
  assert.match(await get('/keys'), /href="[^"]*order=size">Largest folders/)
  assert.match(await get('/keys?order=size'), /largest folders, at most 50\. Sort by name for all/)
})

test('a search finds beginnings, and otherwise any part of a name, page by page', async () => {
  assert.deepEqual(namesIn(await get('/keys?q=sto')), ['store', 'store/', 'storefront/'])
  assert.deepEqual(namesIn(await get('/keys?prefix=store/&q=store/b')), ['b/'])
  assert.deepEqual(namesIn(await get('/keys?prefix=users/&q=aDA')), ['Ada'])
  assert.match(
    textOf(await get('/keys?prefix=users/&q=ser')),
    /No name contains ser. Searched 2 keys/,
  )
  const found = []
  let page = await get('/keys?prefix=many/&q=99')
  for (; page.includes('Search further'); page = await get(linkIn(page, 'Search further')))
    found.push(...namesIn(page))
  assert.deepEqual(
    [...found, ...namesIn(page)],
    numbered('', 1_100).filter(name => name.includes('99')),
  )
  const first = await get('/keys?prefix=many/&q=0')
  assert.equal(namesIn(await get(linkIn(first, 'Search further')))[0], '10050')
})

test('a new key overwrites nothing, whatever the form says, and a refusal keeps what was typed', async () => {
  const response = await post('/keys/new', { key: 'store', value: 'typed', condition: 'any' })
  assert.equal(response.status, 409)
  assert.match(textOf(await response.text()), /store already exists.*typed/s)
  assert.equal((await clerk.get('store')).value.toString(), 'v')
  assert.equal((await post('/keys/new', { key: 'users/', prefix: 'users/' })).status, 400)
})

test('a preview counts, and warns that store also matches storefront/', async () => {
  const wide = await get('/keys/delete?prefix=store')
  assert.match(textOf(wide), /Warning.*such as storefront\/\..*deletes 4 keys of 37 B.*store\/b\/c/)
  const narrow = textOf(await get(linkIn(wide, 'Preview only')))
  assert.match(narrow, /deletes 2 keys/)
  assert.doesNotMatch(narrow, /storefront|also matches/)
  intercept = ({ path }) => (path.startsWith('/v1/sizes') ? refusal(409, 'conflict') : null)
  assert.match(await get('/keys/delete?prefix=many/'), /Delete more than 1,000 keys/)
  assert.equal((await post('/keys/delete', { prefix: 'store' })).status, 303, 'not confirmed')
  assert.equal((await post('/keys/delete', { prefix: '', sure: 'yes' })).status, 400)
  assert.equal(await clerk.count({ prefix: 'store' }), 4)
})

test('a delete that breaks off says how many keys are gone, also in the audit log', async () => {
  const answers = [
    answer(200, { deleted: 10_000, next: 'secret/1' }),
    refusal(504, 'timeout', { deleted: 7, outcome: 'unknown' }),
  ]
  intercept = () => answers.shift()
  const response = await post('/keys/delete', { prefix: 'secret/', sure: 'yes', deleted: '20' })
  assert.match(textOf(await response.text()), /did not finish. At least 10,027 keys were deleted/)
  const [{ what, result }] = services.audit.newest(1)
  assert.equal(what, 'delete of the keys with a prefix of 7 B')
  assert.equal(result, 'broke off: at least 10,007 keys deleted')
})

test('a prefix token works within its prefix, and learns and changes nothing outside', async () => {
  const as = 'prefixed'
  assert.deepEqual(namesIn(await get('/keys?q=A', as)), ['a'])
  assert.equal(
    await (await post('/keys/export', {}, as)).text(),
    '{"key":"tenant/a","value":"v"}\n',
  )
  assert.match(await get('/keys/delete?prefix=tenant/', as), /Delete 1 key</)
  for (const page of [
    await get('/keys?prefix=store&q=f', as),
    await get('/keys/delete?prefix=store', as),
    await (await post('/keys/export', { prefix: 'store' }, as)).text(),
    await (await post('/keys/delete', { prefix: 'store', sure: 'yes' }, as)).text(),
    await (await post('/keys/new', { key: 'store2' }, as)).text(),
  ]) {
    assert.match(page, /outside the prefix of this token/)
    assert.doesNotMatch(page, /storefront/)
  }
  assert.equal(await clerk.count({ prefix: 'store' }), 4)
})

test('a token is offered no change of keys that it may only read', async () => {
  const permissions = [
    { access: 'readwrite', prefix: 'tenant/' },
    { access: 'read', prefix: 'store/' },
  ]
  const masters = new ShardmasterClient({
    shardmasters: cluster.access.shardmasters,
    token: TOKEN.admin,
  })
  const record = { name: 'team', role: 'writer', permissions }
  const { token } = await masters.tokens.create(record).finally(() => masters.close())
  rig.auth.replaceTokens([...rig.tokens, { ...record, hash: hashToken(token) }])
  logins.team = await rig.login(token)
  await until('the token arrives', async () => namesIn(await get('/keys', 'team')).length > 0)
  const offers = async (query: string) =>
    (await get(`/keys?${query}`, 'team')).match(/Delete all|>Edit<|New key/g)
  assert.deepEqual(await offers('prefix=tenant/'), ['New key', 'Delete all'])
  assert.deepEqual(await offers('key=tenant/a'), ['New key', '>Edit<'])
  assert.deepEqual([await offers('prefix=store/'), await offers('key=store/a')], [null, null])
})

test('a long name, a long value and the keys of a preview can be read to their ends', async () => {
  const key = `long/\t${'k'.repeat(300)}end`
  await clerk.put(key, JSON.stringify(numbered('v', 9_000)))
  const page = await get(`/keys?key=${encodeURIComponent(key)}`)
  assert.match(textOf(page), /… \(309 characters\).*Keylong\/\\u\{9\}k{300}end/s)
  assert.doesNotMatch(page, /v18999/)
  assert.match(await get(linkIn(page, 'Show all')), /v18999/)
  const listed = await get(linkIn(await get('/keys/delete?prefix=many/'), 'and more'))
  assert.deepEqual([namesIn(listed).length, listed.includes('Next page')], [50, true])
  await clerk.delete(key)
})

test('an export is that of shardctl, and can be imported', async () => {
  const { shardmasters, token } = cluster.access
  const env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
  const file = await (await post('/keys/export', {}, 'reader')).text()
  assert.equal(file, String((await runShardctl(['export'], env)).out))
  assert.equal((await imported(file)).length, await clerk.count())
})

test('an export that breaks off is a failed download, and no part of it can be imported whole', async () => {
  const { promise, resolve } = deferred()
  intercept = ({ path }) => (path.includes('after=') ? promise : null)
  const response = await exportOf('many/')
  let file = ''
  response.on('data', piece => {
    file += piece
  })
  await until('a piece has arrived', () => file.length > 65_000 && file.endsWith('"'))
  await assert.rejects(imported(file), /not valid JSON/, 'as if the dashboard were killed now')
  resolve(refusal(409, 'shard-lost'))
  await assert.rejects(once(response, 'end'), /aborted/)
  assert.match(file, /"}\nINCOMPLETE EXPORT: "it is shard-lost"\n$/)
  await assert.rejects(imported(file), /line 1001 is not valid JSON/)
})

function deferred() {
  let resolve = null
  const promise = new Promise(settle => {
    resolve = settle
  })
  return { promise, resolve }
}

test('an export reads no further than its reader, and four run at a time', async () => {
  let pages = 0
  intercept = () => {
    pages += 1
    return answer(200, { keys: [{ key: 'k', version: 1, value: 'v'.repeat(70_000) }], next: 'k' })
  }
  const responses = await Promise.all([1, 2, 3, 4, 5].map(() => post('/keys/export', {})))
  assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 200, 200, 200, 503])
  assert.equal(pages, 4)
  await Promise.all(responses.map(({ body }) => body.cancel()))
  const again = await post('/keys/export', {})
  assert.equal(again.status, 200)
  await again.body.cancel()
})

test('without scripts, the keyboard creates a key in an odd folder, exports it and deletes it', () =>
  inBrowser(rig, async open => {
    const page = await open('/keys', { hasScripts: false })
    const press = async selector => {
      await tabTo(page, selector)
      await page.keyboard.press('Enter')
    }
    const sees = hasText => page.locator('main', { hasText }).waitFor()
    await press('.entry.folder')
    await sees('Export folder')
    await page.getByText('New key').click()
    await page.locator('[name=key]').press('End')
    await page.keyboard.type('new')
    await page.locator('textarea').fill(JSON_VALUE)
    await press('button.primary')
    await sees('Written.')
    const shown = '{\n  "id": 9007199254740993,\n  "tag": "<img src=x>\\u{202e}"\n}'
    assert.equal(await page.textContent('pre'), shown)
    await page.locator('.key-path a').last().click()
    await page.getByText('Delete folder').click()
    const saved = page.waitForEvent('download')
    await page.getByText('Export them first').click()
    const [first] = await imported(readFileSync(await (await saved).path(), 'utf8'))
    assert.deepEqual([first.key, first.value], [`${ODD}new`, JSON_VALUE])
    assert.equal(await page.locator('main img').count(), 0)
    await page.getByText('Delete 2 keys').press('Enter')
    await sees('2 keys deleted.')
    assert.equal(await clerk.count({ prefix: ODD }), 0)

    // With scripts, the page of an unfinished delete starts the next round.
    const scripted = await open('/keys/delete?prefix=many/')
    const round = answer(200, { deleted: 100_000, next: 'many/11089' })
    intercept = ({ method, path }) =>
      method === 'DELETE' && !path.includes('after=') ? round : null
    await scripted.locator('button.danger').click()
    await scripted.locator('main', { hasText: '100,010 keys deleted.' }).waitFor()
    assert.match(services.audit.newest(2)[1].result, /100,000 keys deleted, and more remain/)
  }))

test('the pages fit a phone, also with a name of 111 characters, and pass axe', async () => {
  const key = `users/${'W'.repeat(105)}`
  await clerk.put(key, JSON_VALUE)
  await checkPages(rig, ['/keys', `/keys?key=${key}`, '/keys/new', `/keys/delete?prefix=${key}`])
})

test.run()
