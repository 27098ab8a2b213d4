// Requests that wait: a read with `wait`, `/v1/changes`, and what ends a wait of any kind.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ResponseBudget } from '../../../../server/http/responses/budget.ts'
import { UNKNOWN } from '../../../../server/http/watch/cursor.ts'
import { KeyListener } from '../../../../server/http/watch/key-listener.ts'
import { KvNode } from '../../../support/http/kv-node.ts'
import { LiveApi } from '../../../support/http/live-api.ts'
import { prepare } from '../../../support/prepare.ts'
import { until } from '../../../support/until.ts'

const test = suite('waiting requests')
let api: LiveApi

prepare(test, async () => {
  api = await LiveApi.start()
})
test.after(() => api?.stop())

const read = (key, etag, wait = '1h', more = {}) =>
  api.send(`GET /v1/kv/${key}?wait=${wait}`, { 'if-none-match': etag, ...more })
const changes = async (query, node = 0) =>
  (await api.send(`GET /v1/changes?${query}`, { node })).json

test('a read and a Clerk wait for a key to be created, changed after a move, and to expire', async () => {
  const { clerk } = api
  let etag = '"0"'
  for (const [change, value] of [
    [() => clerk.put('mode', 'a'), 'a'],
    [() => api.move('mode').then(() => clerk.put('mode', 'b')), 'b'],
    [() => clerk.touch('mode', 1), undefined],
  ]) {
    const version = Number(JSON.parse(etag))
    assert.equal(await read('mode', `W/${etag}`, '20ms'), {
      status: 304,
      etag,
      text: '',
      json: null,
    })
    assert.is((await clerk.waitForChange('mode', version, { waitMs: 20 }))?.version ?? 0, version)
    const waits = [read('mode', etag), clerk.waitForChange('mode', version)]
    await api.untilWaiting(1)
    await clerk.put('mode-of-another', 'x')
    await change()
    const [response, entry] = await Promise.all(waits)
    assert.is(entry?.value.toString(), value)
    assert.equal([response.status, response.etag], [value ? 200 : 404, `"${entry?.version ?? 0}"`])
    assert.is((await read('mode', etag)).etag, response.etag)
    etag = response.etag
  }
})

test('a write that races with the start of a wait is never missed', async () => {
  let etag = '"0"'
  for (let round = 0; round < 30; round++) {
    const waits = [0, 1].map(node => read('race', etag, '1h', { node }))
    await new Promise(resolve => setTimeout(resolve, round % 5))
    etag = `"${(await api.clerk.put('race', String(round))).version}"`
    for (const { text } of await Promise.all(waits)) assert.is(text, String(round))
  }
})

test('a key is read again whenever the feed may have missed its change', async () => {
  const causes = {
    'gets its first position': feed => Object.assign(feed, { versionOf: () => 7 }),
    'loses changes': (_, listener) => listener.onLost('expired', 3),
    stalls: feed => feed.stalled.add(3),
  }
  for (const [name, cause] of Object.entries(causes)) {
    const feed = {
      join() {},
      versionOf: () => UNKNOWN,
      stalled: new Set(),
      budget: new ResponseBudget(),
    }
    const listener = new KeyListener(feed, 'k', 3, new AbortController().signal)
    const next = listener.next()
    cause(feed, listener)
    listener.onChanges([{ key: 'k' }])
    assert.is(await next, null, `the feed ${name}`)
  }
})

test('pages of changes report each change once, at alternating nodes and through a move', async () => {
  await api.clerk.put('log/a', '0')
  let page = await changes('prefix=log/&after=&wait=1h')
  assert.equal([page.reset, page.reason, page.current], [true, 'start', true])
  const seen = page.changes
  const values = Array.from({ length: 20 }, (_, index) => String(index))
  const write = async () => {
    for (const value of values.slice(1)) {
      if (value === '10') await api.move('log/a')
      await api.clerk.put('log/a', value)
    }
    await api.clerk.delete('log/a')
  }
  const writing = write()
  for (let turn = 0; !seen.at(-1).deleted; turn++) {
    page = await changes(`prefix=log/&after=${page.cursor}&wait=1h`, turn % 2)
    assert.is(page.reset, false)
    seen.push(...page.changes)
  }
  await writing
  assert.equal(
    seen.map(({ value }) => value),
    [...values, undefined],
  )
  await api.clerk.put('elsewhere', 'x')
  const { json } = await api.send('POST /v1/changes?prefix=log/&wait=50ms', { body: page.cursor })
  assert.equal([json.changes, json.reset, json.current], [[], false, true])
  assert.is.not(json.cursor, page.cursor, 'an idle cursor keeps up, or it would expire')
})

test('a foreign cursor gets a reset, and a large listing comes in pages', async () => {
  const keys = [...'abcde'].map(letter => `large/${letter}`)
  for (const key of keys) await api.clerk.put(key, 'x'.repeat(600_000))
  const { cursor } = await changes('prefix=large/&list=false&wait=1h')
  const pages = [{ cursor: `botherone${cursor.slice(9)}` }]
  while (!pages.at(-1).current)
    pages.push(await changes(`prefix=large/&wait=1h&after=${pages.at(-1).cursor}`))
  assert.equal(
    pages.slice(1).map(({ reason }) => reason),
    ['other-cluster', undefined, undefined],
  )
  assert.equal(
    pages.flatMap(page => page.changes ?? []).map(({ key }) => key),
    keys,
  )
})

test('a mistaken wait is refused with its cause', async () => {
  for (const [etag, wait, cause] of [
    ['7', '1', 'in quotes'],
    ['"7"', '2h', 'up to 1h'],
    ['"7"', '-1', 'up to 1h'],
    ['"7"', '5mo', 'ambiguous'],
    ['"7"', '1&consistency=stale', 'linearizable'],
  ]) {
    const { status, json } = await read('k', etag, wait)
    assert.is(status, 400)
    assert.match(json.detail, cause)
  }
})

test('a full node refuses waits and watches, and still serves reads', async () => {
  const node = new KvNode()
  // This fills the capacity, and the reserve for tokens that have few.
  for (let count = 0; count < 12_000; count++) node.app.shared.traffic.waits.add({})
  const headers = { 'if-none-match': '"0"' }
  const statusOf = async line => (await node.request(...line.split(' '), { headers })).status
  const lines = [
    'GET /v1/kv/k?wait=1',
    'GET /v1/changes',
    'POST /v1/locks/k?wait=1',
    'GET /v1/watch',
  ]
  assert.equal(
    await Promise.all([...lines, 'GET /v1/kv/k'].map(statusOf)),
    [503, 503, 503, 503, 404],
  )
})

/** Starts a wait of each kind, calls `end`, and returns their statuses. */
async function endWaits(name, options, end) {
  const key = `${name}/job`
  const { version } = await api.clerk.put(key, 'held')
  const { cursor } = await changes(`prefix=${name}/`)
  const waits = Promise.allSettled([
    read(key, `"${version}"`, '1h', options),
    api.send(`GET /v1/changes?prefix=${name}/&wait=1h&after=${cursor}`, options),
    api.send(`POST /v1/locks/${key}?wait=1h`, options),
  ])
  await api.untilWaiting(3)
  await until('it is queued', async () => (await api.clerk.lockInfo(key)).waiting === 1)
  await end()
  return (await waits).map(({ value }) => value?.status)
}

test('a disconnect ends each kind of wait, and leaves the queue', async () => {
  const control = new AbortController()
  await endWaits('gone', { signal: control.signal }, () => control.abort())
  await api.untilWaiting(0)
  await until('it has left', async () => (await api.clerk.lockInfo('gone/job')).waiting === 0)
})

test('a token waits only within its prefix, and only until it is revoked', async () => {
  const token = await api.tenant('ada')
  const locks = ['POST', 'PUT', 'DELETE', 'GET'].flatMap(method => [
    `${method} /v1/locks/x`,
    `${method} /v1/locks?key=x`,
  ])
  for (const line of ['GET /v1/kv/x?wait=1', 'GET /v1/changes?prefix=x', ...locks]) {
    assert.is((await api.send(line, { token })).status, 403, line)
  }
  assert.equal(
    await endWaits('ada', { token }, () => api.masters.tokens.revoke('ada')),
    [401, 401, 401],
  )
})

test('a wait that loses its token is given the same reason as a new request', async () => {
  const token = await api.tenant('bob')
  await api.untilWaiting(0)
  const waiting = read('bob/key', '"0"', '1h', { token })
  await api.untilWaiting(1)
  await api.masters.tokens.revoke('bob')
  assert.is(
    (await waiting).json.detail,
    (await api.send('GET /v1/kv/bob/key', { token })).json.detail,
  )
})

test('waits count neither as slow nor as failed', async () => {
  const { text } = await api.send('GET /metrics')
  assert.match(text, /requests_total\{.*op="wait"/)
  assert.not.match(text, /request_duration.*op="(wait|lock)"/)
  assert.not.match(text, /requests_total\{.*code="not-ready".*\} [1-9]/)
})

test('a node that shuts down sends its waiting clients elsewhere', async () => {
  assert.equal(await endWaits('stop', {}, () => api.cluster.stopNode(api.urls[0])), [503, 503, 503])
})

test.run()
