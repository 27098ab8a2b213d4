// Browsing keyspaces, and reverting their keys, on a real cluster.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { keyspaceUrl } from '../../dashboard/model/keyspace-form.ts'
import { HEADER_BYTES_MAX, KEYSPACE_KEY_BYTES_MAX } from '../../server/base/limits.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import { decodeCalls, kindOf, spanOfKey } from '../../server/shardkv/keyspaces/calls.ts'
import { encode } from '../../server/shardkv/keyspaces/form.ts'
import { resultsForm } from '../../server/shardkv/keyspaces/results.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { startKeyRig } from '../support/dashboard/key-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { entriesIn, keyspaceOf, loadKeys, putOp, txnOf } from '../support/keyspace-calls.ts'

const test = suite('keyspaces on the Keys page')
const PATH = '/keys/keyspace'
const { rig, clerk, stop } = await startKeyRig()
const { connections, audit } = rig.dashboard.services
const keyspace = keyspaceOf(clerk)
const { shardmasters } = rig.dashboard.services.clients.of(TOKEN.admin)
const logins = {}
/** Sees each call on a keyspace before it is sent. */
let intercept = null
let isCatalogDown = false

test.before(async () => {
  shardmasters.query = async () => rig.cluster.config
  shardmasters.tokens.list = async () => []
  const exchange = connections.exchange.bind(connections)
  connections.exchange = async (...call) => {
    if (isCatalogDown && call[1].path.endsWith('keyspace-calls?id=0')) {
      const problem = { type: 'urn:shardglass:no-leader', detail: 'group 1 has no leader' }
      return {
        type: 'answer',
        status: 503,
        headers: {},
        body: Buffer.from(JSON.stringify(problem)),
      }
    }
    if (call[1].path.endsWith('keyspace-calls?id=1'))
      await intercept?.(decodeCalls(call[1].body)[0])
    return exchange(...call)
  }
  for (const [role, token] of Object.entries(TOKEN)) logins[role] = await rig.login(token)
})
test.after.each(() => {
  intercept = null
  isCatalogDown = false
  assert.deepEqual(rig.faults, [])
})
test.after(stop)

const put = async (key, value, lease = 0n) =>
  (await keyspace.call(txnOf(putOp(key, value, lease)))).revision
const remove = async key =>
  (await keyspace.call(txnOf({ type: 'delete', ...spanOfKey(key), wantsPrevious: false }))).revision
const stored = async key => (await entriesIn(keyspace)).find(entry => entry.key === key)
const get = async (path, role = 'admin') =>
  (await rig.get(path, { cookie: logins[role].cookie })).text()
const post = (fields, role = 'admin') =>
  rig.post(PATH, { ...fields, csrf: logins[role].csrf }, { cookie: logins[role].cookie })
const pageOf = key => get(keyspaceUrl('default', { key }))
const allIn = (html, pattern) => [...html.matchAll(pattern)].map(([, found]) => found)
const namesIn = html => allIn(html, /class="entry.*?"key">(.*?)</g)
const cellsIn = html => allIn(html, /<td.*?>(.*?)<\/td>/g).map(cell => cell.replace(/<.*?>/g, ''))
const revisionsIn = html => allIn(html, /<h3>Revision (\d+)/g).map(Number)
const linkIn = (html, label) =>
  new RegExp(`href="([^"]+)">${label}`).exec(html)?.[1].replaceAll('&amp;', '&')
const formsIn = html =>
  allIn(html, /<form method="post" action="\/keys\/keyspace"(.*?)<\/form>/g).map(form =>
    Object.fromEntries([...form.matchAll(/name="(\w+)" value="(.*?)"/g)].map(one => one.slice(1))),
  )

/** Presses one of the page's Revert buttons. */
async function ask(key, button = 0) {
  const html = await (await post(formsIn(await pageOf(key))[button])).text()
  return { html, confirm: () => post(formsIn(html)[0]) }
}

test('only an admin sees keyspaces, or reverts their keys', async () => {
  await put('secret', 'old')
  await put('secret', 'new')
  assert.deepEqual(namesIn(await get(linkIn(await get('/keys'), 'etcd keyspaces'))), ['default'])
  const [form] = formsIn(await pageOf('secret'))
  for (const role of ['writer', 'reader', 'prefixed']) {
    assert.doesNotMatch(await get('/keys', role), /keyspace|secret/)
    for (const path of [PATH, `${PATH}.json`])
      assert.equal((await rig.get(`${path}?name=default`, logins[role])).status, 403)
    assert.equal((await post({ ...form, sure: 'yes' }, role)).status, 403)
  }
})

test('a folder is listed in pages, and the keys of its folders are skipped', async () => {
  const numbered = (prefix, count) => Array.from({ length: count }, (_, at) => prefix + (100 + at))
  const keys = [...numbered('/r/a/', 300), ...numbered('/r/k', 49), '/r/z/1', '/r/z/2', '/s']
  for (let at = 0; at < keys.length; at += 100)
    await keyspace.call(txnOf(...keys.slice(at, at + 100).map(key => putOp(key, 'v'))))
  let calls = 0
  intercept = () => void calls++
  const first = await get(keyspaceUrl('default', { prefix: '/r/' }))
  assert.deepEqual(namesIn(first), ['a/', ...numbered('k', 49)])
  assert.equal(calls, 1)
  const second = await get(linkIn(first, 'Next page'))
  assert.deepEqual([namesIn(second), linkIn(second, 'Next page')], [['z/'], undefined])
  assert.deepEqual(
    namesIn(await get(`${PATH}?name=default&key=/r/k14&list=true`)),
    numbered('k', 49).slice(40),
  )
})

test('the keyspaces are listed with their figures, and folders are measured on request', async () => {
  const { keys, revision } = await keyspace.call({ type: 'status' })
  const figures = new RegExp(`^default,1,${keys},[\\d.]+ KiB,2 GiB,${revision},128,1.5 MiB$`)
  assert.match(cellsIn(await get(PATH)).join(), figures)
  const list = await get(keyspaceUrl('default', { prefix: '/r/' }))
  const sizes = linkIn(list, 'Measure the folders')
  assert.deepEqual(cellsIn(await get(sizes)).slice(0, 3), ['a/', '300', '2.6 KiB'])
  await checkPages(rig, [PATH, sizes])
})

test('a folder that is too large to measure is listed without sizes', async () => {
  const { exchange } = connections
  const entries = [{ ...(await stored('/s')), value: Buffer.alloc(2 ** 22) }]
  const page = { revision: 2, entries, count: 1, next: { key: '/s', hop: null } }
  const outcome = {
    type: 'txn',
    isMet: true,
    outcomes: [{ type: 'op', revision: 2, page, deleted: 0 }],
  }
  const body = encode(resultsForm, [{ type: 'done', revision: 2, isDeleting: false, outcome }])
  connections.exchange = async (...call) =>
    call[1].path.endsWith('id=1') && decodeCalls(call[1].body)[0].type === 'txn'
      ? { type: 'answer', status: 200, headers: {}, body }
      : exchange(...call)
  const html = await get(`${PATH}?name=default&prefix=/&sizes=true`)
  connections.exchange = exchange
  assert.match(html, /up to 200,000 keys or 128 MiB.*shardctl du/)
  assert.deepEqual(namesIn(html), ['r/', 's'])
})

test('a byte and the text of its escape look different', async () => {
  for (const name of ['\xff', '\\xff', '\n', '\\u{a}', 'a\\b']) await put(`/odd/${name}`, '')
  assert.deepEqual(namesIn(await get(keyspaceUrl('default', { prefix: '/odd/' }))), [
    ...['\\u{a}', '\\x5cu{a}', '\\x5cxff', 'a\\b', '\\xff'],
  ])
})

test('keys and values of any bytes stay text, and are reverted byte for byte', async () => {
  const key = '\xff<img src=x>"\r\n%'
  const value = Buffer.from('\0<img src=x>\xfe', 'latin1')
  await put(key, value)
  await put(key, '<img src=x>\u202e')
  const list = await get(keyspaceUrl('default', { prefix: '\xff' }))
  assert.deepEqual(namesIn(list), ['\\xff&lt;img src=x&gt;&quot;\\x0d\\x0a%'])
  const page = await get(linkIn(list, '<code class="key">.xff&lt;'))
  assert.ok(page.includes('<del>- \\x00&lt;img src=x&gt;</del>'))
  const { html, confirm } = await ask(key)
  for (const shown of [list, page, html]) assert.doesNotMatch(shown, /<img src=x|\u202e/)
  await confirm()
  assert.deepEqual((await stored(key)).value, value)
})

test('the longest keys are listed and reverted, by URLs within the limit on headers', async () => {
  const prefix = '\xfe'.repeat(KEYSPACE_KEY_BYTES_MAX - 1)
  const keys = Array.from({ length: 51 }, (_, at) => prefix + String.fromCharCode(128 + at))
  await keyspace.call(txnOf(...keys.map(key => putOp(key, 'old'))))
  const next = linkIn(await get(keyspaceUrl('default', { prefix })), 'Next page')
  assert.ok(next.length < HEADER_BYTES_MAX - 4_096)
  assert.equal(allIn(await get(next), /(class="entry)/g).length, 1)
  await put(keys[0], 'new')
  await (await ask(keys[0])).confirm()
  assert.equal(`${(await stored(keys[0])).value}`, 'old')
})

test('a mistake in the URL gets a message', async () => {
  for (const [query, message] of [
    ['name=other', 'no keyspace named other'],
    ['name=Other', 'no keyspace of this name'],
    ['name=default&key=%25&keyAs=url', 'not percent-encoded'],
    [`name=default&key=${'k'.repeat(1881)}`, 'this one has 1881'],
    ['name=default&key=secret&at=x', 'not a revision'],
    ['name=default&key=other&at=2.0', 'No revision is kept'],
  ])
    assert.ok((await get(`${PATH}?${query}`)).includes(message), query)
})

test('while the catalog is down, the keyspaces of valid tokens are found', async () => {
  const shop = keyspaceOf(clerk, 2)
  await shop.call({ type: 'configure', creates: true, quota: null, retentionMs: null })
  await shop.call(txnOf(putOp('kept', 'value')))
  shardmasters.tokens.list = async () => [
    { state: 'valid', keyspaces: [{ name: 'shop', id: shop.id }] },
    { state: 'revoked', keyspaces: [{ name: 'gone', id: 7 }] },
  ]
  isCatalogDown = true
  const cause = /those without a token are missing\. Group 1 has no leader\./
  assert.deepEqual(namesIn(await get(PATH)), ['default', 'shop'])
  assert.match(await get(PATH), cause)
  assert.equal(revisionsIn(await get(keyspaceUrl('shop', { key: 'kept' }))).length, 1)
  assert.match(await get(keyspaceUrl('gone')), /No token names gone.*group 1 has no leader/)
})

test('while the shardmasters are down, the keyspaces are listed without figures', async () => {
  const { query } = shardmasters
  shardmasters.query = async () => {
    throw new ShardglassError({ code: 'timeout', detail: 'no response', outcome: 'not_applied' })
  }
  const html = await get(PATH)
  isCatalogDown = true
  const withoutCatalog = await get(PATH)
  shardmasters.query = query
  assert.match(withoutCatalog, /The keyspaces cannot be listed\. Group 1 has no leader/)
  assert.deepEqual([namesIn(html), html.includes('figures cannot be read')], [['default'], true])
})

test('a revert needs confirmation, fails if the key has changed, and is audited', async () => {
  const first = await put('flag', 'off')
  await put('flag', 'on')
  const stale = await ask('flag')
  assert.match(stale.html, /<del>- on<\/del><ins>\+ off</)
  assert.equal(String((await stored('flag')).value), 'on')
  await put('flag', 'newer')
  assert.match(await (await stale.confirm()).text(), /has changed since it was shown/)
  const overtaken = await ask('flag', 1)
  intercept = call => kindOf(call) === 'write' && put('flag', 'raced')
  assert.equal((await overtaken.confirm()).status, 409)
  assert.equal(String((await stored('flag')).value), 'raced')
  intercept = null
  assert.equal((await (await ask('flag', 2)).confirm()).status, 303)
  assert.equal(String((await stored('flag')).value), 'off')
  const lines = audit.newest(20).map(({ who, what, result }) => `${who}: ${what}: ${result}`)
  const what = `boss: revert of a key of 4 B in keyspace default to revision ${first}`
  for (const result of ['done', 'refused: the key has changed'])
    assert.ok(lines.includes(`${what}: ${result}`), lines.join('\n'))
  await (await ask('flag', 4)).confirm()
  assert.equal(await stored('flag'), undefined)
})

test('a revert keeps the current lease, or returns to a former one that still exists', async () => {
  for (const lease of [7n, 8n]) await keyspace.call({ type: 'grant', lease, seconds: 600 })
  const revert = async text => {
    const { html, confirm } = await ask('leased')
    assert.match(html, text)
    await confirm()
    return (await stored('leased')).lease
  }
  await put('leased', 'former holder', 7n)
  await put('leased', 'one', 8n)
  // Neither the former holder's value nor a deletion may end this holder's lock.
  const forms = formsIn(await pageOf('leased'))
  assert.equal(forms.length, 2)
  for (const form of forms)
    assert.match(await (await post({ ...form, sure: 'yes' })).text(), /may be a lock that is held/)
  assert.equal(String((await stored('leased')).value), 'one')
  await put('leased', 'two', 8n)
  assert.equal(await revert(/keeps its current lease/), 8n)
  await remove('leased')
  assert.equal(await revert(/former lease again/), 8n)
  await remove('leased')
  const { confirm } = await ask('leased')
  await keyspace.call({ type: 'revoke', lease: 8n })
  assert.match(await (await confirm()).text(), /The lease has ended/)
  assert.equal(await revert(/will now not expire/), 0n)
})

test('a history is paged across deletions and large values, and ends at the compaction', async () => {
  const revisions = []
  for (let at = 0; at < 13; at++) {
    const value = at > 9 ? Buffer.alloc(900_000, at) : `value ${at}`
    revisions.unshift(await (at === 5 ? remove('long') : put('long', value)))
  }
  const first = await pageOf('long')
  assert.deepEqual(revisionsIn(first), revisions.slice(0, 10))
  assert.ok(first.length < 50_000 && first.includes('are not compared'))
  const older = linkIn(first, 'Older revisions')
  assert.deepEqual(revisionsIn(await get(older)), revisions.slice(10))
  await keyspace.call({ type: 'compact', revision: revisions[11] })
  const compacted = await get(older)
  assert.deepEqual(revisionsIn(compacted), revisions.slice(10, 12))
  assert.match(compacted, /Earlier values are compacted/)
  const json = JSON.parse(await get(`${PATH}.json?name=default&key=long`))
  assert.equal(json.revisions.find(one => one.isDeleted).revision, revisions[7])
})

test('a long diff can be read to its end, and a key that is absent has no lease', async () => {
  await put('long-diff', 'first')
  await put('long-diff', Array.from({ length: 300 }, (_, at) => `line ${at}`).join('\n'))
  await remove('long-diff')
  const html = await pageOf('long-diff')
  assert.match(html, /Key not found.*<dt>Lease<\/dt><dd>–/)
  assert.doesNotMatch(html, /line 299/)
  const links = allIn(html, /href="([^"]+)">Show all differences/g)
  const pages = await Promise.all(links.map(link => get(link.replaceAll('&amp;', '&'))))
  assert.deepEqual(
    pages.map(page => page.match(/[-+] line 299/g)),
    [['- line 299'], ['+ line 299']],
  )
})

test('in a browser, a key is found and reverted', async () => {
  const key = '/service/config'
  const config = ttl => JSON.stringify({ loop_wait: 10, ttl, postgresql: { use_slots: true } })
  await put(key, config(30))
  await put(key, config(3))
  await inBrowser(rig, async open => {
    const page = await open('/keys')
    for (const name of ['etcd keyspaces', 'default', '/', 'service/', 'config'])
      await page.click(`main a:text-is("${name}"), .entry:has(:text-is("${name}"))`)
    assert.equal(await page.innerText('.diff ins'), '+   "ttl": 3,')
    await page.click('button:text("Revert to this value")')
    await page.click('button:text("Revert key")')
    await page.waitForSelector('.notice:has-text("Reverted")')
  })
  assert.equal(String((await stored(key)).value), config(30))
  await checkPages(rig, [keyspaceUrl('default', { key }), keyspaceUrl('default')])
})

test('an imported or restored key is not shown as new, and no revert deletes it', async () => {
  const verbs = { importing: 'Imported from etcd', restoring: 'Restored from a backup' }
  for (const [purpose, verb] of Object.entries(verbs)) {
    await loadKeys(keyspace, purpose, { once: 1, often: 5 })
    for (const key of ['once', 'often']) {
      const html = await pageOf(key)
      assert.ok(html.includes(`${verb}. The writer`), `${purpose} ${key}`)
      assert.doesNotMatch(html, /did not exist|are compacted|Revert|<ins>/)
    }
    await put('once', 'changed')
    const html = await pageOf('once')
    assert.match(html, new RegExp(`Written\\..*${verb}\\.`))
    assert.deepEqual(allIn(html, /name="op" value="(\w+)"/g), ['put'])
    await put('new', 'value')
    assert.match(await pageOf('new'), /Created\..*did not exist.*Revert: delete the key/)
  }
  const key = 'W'.repeat(111)
  await loadKeys(keyspace, 'importing', { [key]: 1 })
  await checkPages(rig, [keyspaceUrl('default', { key })])
})

test.run()
