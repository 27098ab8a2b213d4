import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { MASTERS, simulated, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('keys of the dashboard')
let rig: DashboardRig
let node: Server
let url = ''
/** What the one key holds at version 7, and the requests that came for it. */
let value = Buffer.alloc(0)
let status = 200
let writeStatus: number | null = null
let version = 7
let asked: string[] = []
/** The last list that was asked for. */
let listed = ''
/** Keys that were asked for, and bodies that came with them. */
let keys: (string | null)[] = []
let bodies: Buffer[] = []
/** Seconds that it has left; '': it stays. */
let ttl = ''
/** What writes say of that. */
let lives: (string | null)[] = []

test.before.each(async () => {
  value = Buffer.from('old')
  status = 200
  writeStatus = null
  version = 7
  asked = []
  keys = []
  bodies = []
  ttl = ''
  lives = []
  node = createServer((request, response) => {
    if (/^\/v1\/(history|locks|clients)/.test(request.url)) return response.writeHead(404).end()
    if (request.url?.startsWith('/v1/keys?') === true) {
      listed = request.url
      const folder = { key: 'a/b/<&/', version: 0, isFolder: true }
      const entry = listed.includes('delimiter') ? folder : { key: 'a<b', version: 7 }
      return response.end(JSON.stringify({ keys: [entry], next: entry.key }))
    }
    asked.push(`${request.method} ${request.headers['if-match'] ?? '-'}`)
    keys.push(new URL(request.url ?? '', 'http://node').searchParams.get('key'))
    const isRead = request.method === 'GET'
    if (!isRead) lives.push(new URL(request.url ?? '', 'http://node').searchParams.get('ttl'))
    const chunks: Buffer[] = []
    request
      .on('data', chunk => chunks.push(chunk))
      .on('end', () => bodies.push(Buffer.concat(chunks)))
    // A read tells how far the log is, a write the slot that decided it.
    const slot = isRead ? 500 + asked.length : 41
    const life = isRead && ttl !== '' ? { 'shardglass-ttl': ttl } : {}
    const place = { 'shardglass-shard': 3, 'shardglass-group': 1, 'shardglass-slot': slot, ...life }
    response.writeHead(isRead ? status : (writeStatus ?? status), {
      etag: isRead ? `"${version}"` : '"8"',
      ...place,
    })
    response.end(status === 200 && request.method === 'GET' ? value : undefined)
  })
  await new Promise<void>(done => node.listen(0, '127.0.0.1', done))
  url = `http://127.0.0.1:${(node.address() as AddressInfo).port}`
  const cluster = simulated(16, 2)
  for (const other of urlsOf(1)) cluster.statuses.delete(other)
  const groups = { ...cluster.config.groups, 1: [url] }
  cluster.config = { ...cluster.config, num: 3, groups }
  cluster.statuses.set(url, statusOf(1, 0, []))
  const closed = { name: 'closed', url: 'http://127.0.0.1:9' }
  const nodes = [{ name: 'sm1', url: MASTERS[0] ?? '' }, closed, { name: 'kv1a', url }]
  rig = new DashboardRig(cluster, null, nodes)
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
  node.close()
  node.closeAllConnections()
})

test('without a key, all are listed, page by page', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  const page = await (await rig.get('/keys?prefix=a&delimiter=&after=a%3C', { cookie })).text()
  assert.is(listed, '/v1/keys?prefix=a&after=a%3C&limit=50')
  assert.match(page, 'a&lt;b')
  assert.match(page, 'href="/keys?prefix=a&amp;delimiter=&amp;after=a%3Cb"')
})

test('the links to folders, their parents and the next page keep delimiter and order', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  const page = await (
    await rig.get('/keys?prefix=a/b/&delimiter=/&reverse=true', { cookie })
  ).text()
  assert.is(listed, '/v1/keys?prefix=a%2Fb%2F&delimiter=%2F&limit=50&reverse=true')
  const links = [
    ...page.matchAll(/href="\/keys\?prefix=([^"]*)&amp;delimiter=%2F&amp;reverse=true"/g),
  ]
  assert.equal(
    links.map(([, link]) => decodeURIComponent(link)),
    ['', 'a/', 'a/b/', 'a/b/<&/'],
  )
  assert.match(page, 'delimiter=%2F&amp;reverse=true&amp;after=a%2Fb%2F%3C%26%2F"')
})

async function formFor(cookie: string) {
  const page = await (await rig.get('/keys?key=a', { cookie })).text()
  const chosen = /<select name="condition".*?<option value="([^"]*)" selected/s.exec(page)?.[1]
  const isHex =
    /<option value="hex" selected[^>]*>\s*hexadecimal\s*<\/option>\s*<\/select>\s*<\/label>\s*<label>\s*TTL/.test(
      page,
    )
  const text = /<textarea[^>]*>\n?(.*?)<\/textarea>/s.exec(page)?.[1] ?? ''
  return { page, chosen, isHex, text }
}

/** The fields of the page's form for changing a key, as a browser reads them and sends them back. */
async function fieldsOf(path: string, cookie: string): Promise<Record<string, string>> {
  const page = await (await rig.get(path, { cookie })).text()
  const form =
    /<form class="stack" method="post" action="\/keys">(.*?)<\/form>/s.exec(page)?.[1] ?? ''
  const read = (text: string) =>
    text
      .replace(/\r\n?/g, '\n')
      .replaceAll('\0', '\ufffd')
      .replace(/&(?:lt|gt|quot|amp|#39);/g, sign => ENTITIES[sign] ?? sign)
  const hidden = [...form.matchAll(/<input (?:type="hidden" )?name="(\w+)" value="([^"]*)"/g)]
  const sent = hidden.map(([, name = '', text = '']) => [name, read(text)])
  const value = /<textarea[^>]*>\n?(.*?)<\/textarea>/s.exec(form)?.[1] ?? ''
  const all = [...sent, ['value', read(value)]].map(([name, text = '']) => {
    return [name, text.replace(/\r\n|\r|\n/g, '\r\n')]
  })
  return Object.fromEntries(all)
}

const ENTITIES: Readonly<Record<string, string>> = {
  ...{ '&lt;': '<', '&gt;': '>', '&quot;': '"', '&amp;': '&', '&#39;': "'" },
}

const ODD_KEYS = [
  ...['two\nlines', 'two\r\nlines', 'two\rlines', ' ', '  a  b ', 'a\u00a0b', 'tab\tbed', 'a\0b'],
  ...['"\'<>&amp;', '%0A', '%', 'a+b', 'a&as=hex', '../b/', 'a\u202eb\u200f', '\ufeffa', '\ufffd'],
  ...['\n'.repeat(1_024), 'é🙂'.repeat(170)],
]

test('the key that was opened is the key that is read, written and deleted', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  for (const key of ODD_KEYS) {
    const path = `/keys?key=${encodeURIComponent(key)}`
    const fields = await fieldsOf(path, cookie)
    const put = { ...fields, op: 'put', condition: '7', as: 'text', value: 'new' }
    const written = await rig.post('/keys', put, { cookie })
    const question = await rig.post('/keys', { ...put, op: 'delete' }, { cookie })
    assert.match(await question.text(), /Delete this key\?/)
    await rig.post('/keys', { ...put, op: 'delete', sure: 'yes' }, { cookie })
    await rig.get(written.headers.get('location') ?? '', { cookie })
    const twin = await rig.get(path.replace('?', '.json?'), { cookie })
    assert.is(((await twin.json()) as { key: string }).key, key)
    assert.equal([...new Set(keys)], [key], JSON.stringify(key))
    const [last] = rig.dashboard.services.audit.newest(1)
    const size = Buffer.byteLength(key)
    assert.match(last?.what ?? '', size === 1_024 ? /^delete of a key of 1 KiB/ : `of ${size} B`)
    keys = []
  }
  assert.is(asked.filter(line => line === 'DELETE "7"').length, ODD_KEYS.length, 'once it is sure')
})

test('an odd key is shown and looked up encoded', async () => {
  const { cookie } = await rig.login(TOKEN.reader)
  const page = await (await rig.get('/keys?key=two%0Alines', { cookie })).text()
  assert.match(page, /Key, encoded<\/dt><dd class="mono">two%0Alines/)
  const form = await (await rig.get('/keys?prefix=two%0Alines', { cookie })).text()
  assert.match(form, /<input name="key" value="two%0Alines".*<option value="url" selected/)
  await rig.get('/keys?key=two%250Alines&keyAs=url', { cookie })
  assert.equal([...new Set(keys)], ['two\nlines'])
  for (const wrong of [
    'key=%ff',
    'key=caf%E9',
    'key=%25ff&keyAs=url',
    `key=${'a'.repeat(1_025)}`,
  ]) {
    keys = []
    await rig.get(`/keys?${wrong}`, { cookie })
    assert.equal(keys, [], `${wrong}: another key than the one meant`)
  }
  assert.is((await rig.get('/keys?key=%ff', { cookie })).status, 400)
  const twin = await rig.get(`/keys.json?key=${'a'.repeat(1_025)}`, { cookie })
  assert.match(await twin.text(), /"problem":"A key must have 1 to 1024 bytes/)
})

test('a value that was not edited keeps its bytes, whatever it is said to be written as', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const values = ['', 'a', '\n\na\n', 'a\r\nb', '\0\xff', '6869', '\ufeffa\u2028', '<textarea>&lt;']
  for (const text of values) {
    value = Buffer.from(text, text === '\0\xff' ? 'latin1' : 'utf8')
    for (const as of ['text', 'hex']) {
      const fields = await fieldsOf('/keys?key=a', cookie)
      bodies = []
      await rig.post('/keys', { ...fields, op: 'put', condition: '7', as }, { cookie })
      assert.equal(bodies[0], value, `${JSON.stringify(text)} as ${as}`)
    }
  }
})

test('typed input survives a rejection, and a condition is then chosen anew', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const fields = await fieldsOf('/keys?key=a', cookie)
  const wrong = { ...fields, op: 'put', condition: '7', as: 'hex', value: 'my long\r\ntext' }
  const page = await (await rig.post('/keys', wrong, { cookie })).text()
  assert.match(page, /not hexadecimal/)
  assert.match(page, /<textarea[^>]*>\nmy long\ntext<\/textarea>/)
  assert.match(page, /<option value="" selected[^>]*>\s*choose one/)
})

test('a put that meets a conflict keeps its TTL, also if the key has lost its own', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const ttlAfter = async (typed, current) => {
    ttl = '60'
    const fields = await fieldsOf('/keys?key=k', cookie)
    ttl = current
    writeStatus = 412
    const put = { ...fields, op: 'put', condition: '7', as: 'text', value: '', ...typed }
    const page = await (await rig.post('/keys', put, { cookie })).text()
    assert.match(page, /Nothing was changed.*<textarea[^>]*>\n<\/textarea>/s)
    const kept = /name="keepTtl"[^>]* checked/.test(page) ? ', kept' : ''
    return /name="ttl" value="(.*?)"/.exec(page)[1] + kept
  }
  assert.is(await ttlAfter({ ttl: '5 min' }, '50'), '5 min')
  assert.is(await ttlAfter({ ttl: '' }, '50'), '')
  assert.is(await ttlAfter({}, '50'), '50 s')
  assert.is(await ttlAfter({}, ''), '60 s')
  assert.is(await ttlAfter({ keepTtl: 'true' }, '50'), '50 s, kept')
})

test('PutHash asks before it replaces a value', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const fields = await fieldsOf('/keys?key=k', cookie)
  const hash = { ...fields, op: 'puthash', condition: '7', as: 'text', value: 'new' }
  const page = await (await rig.post('/keys', hash, { cookie })).text()
  assert.match(page, /will lose its value of 3 B, version 7/)
  assert.not.ok(asked.some(line => !line.startsWith('GET')))
  bodies = []
  const inputs = page.split('<main')[1].matchAll(/type="hidden" name="(\w+)" value="(.*?)"/g)
  const confirmed = Object.fromEntries([...inputs].map(match => match.slice(1)))
  assert.is((await rig.post('/keys', confirmed, { cookie })).status, 303)
  assert.equal(bodies, [Buffer.from('new')])
})

test('a key that expires says so, and keeps its TTL when its value is edited', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  ttl = '3541.5'
  const text = await (await rig.get('/keys?key=k', { cookie })).text()
  assert.match(text, /Expires in<\/dt><dd>59 min 1 s/)
  const fields = { ...(await fieldsOf('/keys?key=k', cookie)), op: 'put', condition: '7' }
  const edited = { ...fields, as: 'text', value: 'new' }
  await rig.post('/keys', edited, { cookie })
  await rig.post('/keys', { ...edited, ttl: '' }, { cookie })
  assert.equal(lives, ['3541.5 s', null])
  const wrong = await rig.post('/keys', { ...edited, ttl: 'soon' }, { cookie })
  assert.match(await wrong.text(), /Error<\/b> <div>The TTL must be seconds/)
  const hashed = await rig.post('/keys', { ...edited, op: 'puthash' }, { cookie })
  assert.match(await hashed.text(), /PutHash takes no TTL/)
  const kept = await rig.post('/keys', { ...edited, keepTtl: 'true' }, { cookie })
  assert.is(kept.status, 303)
  assert.equal(lives, ['3541.5 s', null, null])
})

test('the slot that is shown with a value is the one that wrote it', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const told = async () => {
    const page = await (await rig.get('/keys?key=a', { cookie })).text()
    assert.not.match(page, />50\d</, 'how far the log was at the read is not shown as a slot')
    const [, href, text] =
      /Written in slot<\/dt><dd>(?:<a href="([^"]+)"|([^<:]+))/.exec(page) ?? []
    return href ?? text
  }
  assert.is(await told(), 'not known', 'nodes do not keep it')
  const fields = await fieldsOf('/keys?key=a', cookie)
  await rig.post('/keys', { ...fields, op: 'put', condition: '7', as: 'text' }, { cookie })
  version = 8
  assert.equal([await told(), await told()], Array(2).fill('/groups/1/instances/41'))
  version = 9
  assert.is(await told(), 'not known', 'somebody else wrote it')
})

test('a value is edited as it is: as text, or as hexadecimal where a text field would change it', async () => {
  const { cookie } = await rig.login(TOKEN.writer)
  const told = async (text: string) => {
    value = Buffer.from(text, 'latin1')
    const { chosen, isHex, text: shown } = await formFor(cookie)
    assert.is(chosen, '7')
    return isHex ? `hex ${shown}` : shown
  }
  assert.is(await told('a\tb\nc'), 'a\tb\nc')
  for (const text of ['a\0b', 'a\r\nb', 'a\x1bb', 'a\x7f', '\xff'])
    assert.is(await told(text), `hex ${Buffer.from(text, 'latin1').toString('hex')}`)
})

test('a value that is not shown is not replaced until a condition is chosen', async () => {
  const { cookie, csrf } = await rig.login(TOKEN.writer)
  value = Buffer.alloc(64 * 1024 + 1, 'a')
  const large = await formFor(cookie)
  assert.is(large.chosen, '')
  assert.is(large.text, '')
  assert.match(large.page, /too large to be edited here; Put replaces the entire value/)
  status = 503
  const unknown = await formFor(cookie)
  assert.is(unknown.chosen, '')
  assert.match(unknown.page, /is not known; Put replaces the entire value/)
  status = 200
  const put = { csrf, key: 'a', op: 'put', value: '', as: 'text' }
  assert.is((await rig.post('/keys', { ...put, condition: '' }, { cookie })).status, 400)
  assert.is((await rig.post('/keys', put, { cookie })).status, 400)
  assert.not.ok(asked.some(line => line.startsWith('PUT')))
  assert.is((await rig.post('/keys', { ...put, condition: 'any' }, { cookie })).status, 303)
  assert.is((await rig.post('/keys', { ...put, condition: '7' }, { cookie })).status, 303)
  assert.equal(
    asked.filter(line => line.startsWith('PUT')),
    ['PUT -', 'PUT "7"'],
  )
})

test('a prefix token finds its keys even when no user who may read the cluster is logged in', async () => {
  const { cookie } = await rig.login(TOKEN.prefixed)
  const { page } = await formFor(cookie)
  assert.match(page, /<pre[^>]*>old<\/pre>/)
  assert.equal(asked, ['GET -'])
})

test.run()
