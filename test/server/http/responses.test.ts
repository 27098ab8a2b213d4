// The budget for responses, on every route whose response grows with values or with waiters.

import { setMaxListeners } from 'node:events'
import { connect } from 'node:net'
import { Writable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Body, CHUNK_BYTES } from '../../../server/http/responses/body.ts'
import { ResponseBudget } from '../../../server/http/responses/budget.ts'
import { sendBody } from '../../../server/http/responses/sender.ts'
import { Traffic } from '../../../server/http/traffic.ts'
import { readChanges } from '../../../server/http/watch/change-page.ts'
import { parseCursor } from '../../../server/http/watch/cursor.ts'
import { keyEvents } from '../../../server/http/watch/key-events.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { LiveApi } from '../../support/http/live-api.ts'
import { until } from '../../support/until.ts'
import { cursorAt, Groups, ORIGIN } from './watch/groups.ts'

const test = suite('the budget for responses')
const MIB = 1024 * 1024
const JSON_TYPE = { 'content-type': 'application/json' }
const times = (count, make) => Array.from({ length: count }, (_, index) => make(index))
const gets = keys => JSON.stringify({ ops: keys.map(key => ({ op: 'get', key })) })
/** Fills the budget until the returned function is called. */
function fill(budget) {
  const pieces = [{ text: '', size: budget.bytesMax, holders: 0 }]
  budget.hold(pieces)
  return () => budget.release(pieces)
}

/** A node whose keys all have this value. It counts the values that it reads. */
function nodeWith(value, budget) {
  const node = new KvNode({ traffic: new Traffic(1, budget) })
  const ok = () => ({ type: 'ok', version: ++node.reads, value, slot: 1 })
  node.reads = 0
  const each = keys => keys.map((_, at) => (at < 8 ? ok() : { type: 'overloaded' }))
  node.backend.submit = ({ keys }, done) =>
    setImmediate(done, keys === undefined ? ok() : { type: 'each', replies: each(keys) })
  return node
}

test('each large read waits for room beside small ones, and gives its room back', async () => {
  const { hasRoom } = ResponseBudget.prototype
  const budgets = new Set()
  ResponseBudget.prototype.hasRoom = function (bytes) {
    budgets.add(this)
    return hasRoom.call(this, bytes)
  }
  const api = await LiveApi.start()
  try {
    const value = `é${'\u0001'.repeat(100_000)}`
    const { cursor } = (await api.send('GET /v1/changes?prefix=k')).json
    await api.clerk.put('k', value)
    await api.clerk.put('small', 'x')
    budgets.clear()
    await api.send('GET /v1/kv/small')
    const [budget] = budgets
    const post = { ...JSON_TYPE, body: gets(['k', 'absent']) }
    const base64 = Buffer.from(value).toString('base64')
    const escaped = JSON.stringify(value)
    const lines = { accept: 'application/x-ndjson' }
    const reads = [
      ['GET /v1/kv/k', {}, value],
      ['GET /v1/kv/k?consistency=stale', {}, value],
      ['GET /v1/kv/k?wait=1h', { 'if-none-match': '"0"' }, value],
      ['POST /v1/batch', { ...post, body: gets(['k']) }, escaped],
      ['POST /v1/atomic', post, base64],
      ['GET /v1/keys?values=true', {}, escaped],
      ['GET /v1/keys?values=true', lines, escaped],
      ['GET /v1/keys?values=true&consistency=snapshot', {}, base64],
      ['GET /v1/changes?prefix=k', {}, escaped],
      ['GET /v1/changes?key=k', {}, escaped],
    ]
    const patient = { 'shardglass-timeout-ms': '60000' }
    for (const [line, options, expected] of reads) {
      const release = fill(budget)
      const { delayedReads } = budget
      const response = api.send(line, { ...options, ...patient })
      await until(`${line} waits`, () => budget.delayedReads > delayedReads)
      assert.is((await api.send('GET /v1/kv/small', patient)).text, 'x')
      release()
      assert.ok((await response).text.includes(expected), line)
      await until(`${line} leaves nothing`, () => budget.bytes === 0)
    }
    const { json } = await api.send(`GET /v1/changes?prefix=k&after=${cursor}`, patient)
    assert.is(json.changes[0].value, value)
  } finally {
    ResponseBudget.prototype.hasRoom = hasRoom
    await api.stop()
  }
})

test('without room in time a read is overloaded, and the result of a write is still sent', async () => {
  const budget = new ResponseBudget(MIB)
  const node = nodeWith(Buffer.alloc(MIB), budget)
  fill(budget)
  const headers = { ...JSON_TYPE, 'shardglass-timeout-ms': '100' }
  const single = await node.request('GET', '/v1/kv/k', { headers })
  assert.equal([single.status, single.headers.get('retry-after')], [503, '1'])
  const batch = await node.request('POST', '/v1/batch', { headers, body: gets(['a', 'b']) })
  assert.equal(
    (await batch.json()).results.map(({ status }) => status),
    [503, 503],
  )
  const written = await node.request('POST', '/v1/puthash/k', { body: 'x' })
  assert.is((await written.arrayBuffer()).byteLength, MIB)
})

test('batches that each exceed the budget all finish, and read little more than they return', async () => {
  const budget = new ResponseBudget(20 * MIB)
  const node = nodeWith(Buffer.alloc(MIB, 'x'), budget)
  const route = node.app.routes.find(({ path }) => path === '/v1/batch')
  const { handle } = route
  let peak = 0
  route.handle = async (...request) => {
    const response = await handle(...request)
    peak = Math.max(peak, budget.bytes)
    assert.is(response.body.pieces.filter(piece => piece.length === MIB).length, 32)
    return { ...response, body: '{"results":[]}' }
  }
  const headers = { ...JSON_TYPE, 'shardglass-timeout-ms': '60000' }
  const send = () => node.request('POST', '/v1/batch', { headers, body: gets(times(1000, String)) })
  await send()
  assert.is(node.reads, 40)
  for (const { status } of await Promise.all(times(5, send))) assert.is(status, 200)
  assert.ok(peak >= 32 * MIB && peak <= (20 + 40) * MIB, String(peak))
})

for (const isPlainServed of [true, false]) {
  test(`a client that stops reading is closed once another needs its room (fast: ${isPlainServed})`, async () => {
    const budget = new ResponseBudget(32 * MIB, 50)
    const node = nodeWith(Buffer.alloc(MIB, 1), budget)
    const body = gets(times(32, String))
    const head = `Host: x\r\nAuthorization: Bearer ${TOKENS.reader}\r\nContent-Type: application/json`
    const work = async ({ port }) => {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket.write(
        `POST /v1/batch HTTP/1.1\r\n${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      )
      try {
        // The 192 MiB of its JSON are never in memory.
        await until('it blocks', () => budget.blocked.size === 1 && budget.bytes < 33 * MIB)
        assert.is(budget.evictions, 0)
        const headers = { authorization: `Bearer ${TOKENS.reader}`, 'shardglass-timeout-ms': 60000 }
        const response = await fetch(`http://127.0.0.1:${port}/v1/kv/k`, { headers })
        assert.is((await response.arrayBuffer()).byteLength, MIB)
        assert.is(budget.evictions, 1)
        await until('nothing is held', () => budget.bytes === 0)
      } finally {
        socket.destroy()
      }
    }
    await withServer(node.app, work, { isPlainServed })
  })
}

test('a body is written one chunk ahead of its reader, and is counted once for all of them', async () => {
  const budget = new ResponseBudget(4 * MIB)
  const shared = { traffic: new Traffic(1, budget), responseTimeoutMs: 60_000 }
  const piece = { text: Buffer.alloc(MIB), size: MIB, holders: 0 }
  const sinks = times(200, () => new Writable({ write() {} }))
  const sent = sinks.map(sink => sendBody(sink, new Body([piece]), shared))
  await until('all block', () => budget.blocked.size === 200)
  assert.ok(budget.bytes >= MIB && budget.bytes < 1.01 * MIB)
  for (const sink of sinks) assert.is(sink.destroy().writableLength, CHUNK_BYTES)
  await Promise.all(sent)
  assert.is(budget.bytes, 0)
})

function watching({ feed, permits }) {
  const sources = { feed, permits, cluster: ORIGIN.cluster }
  const watched = { prefix: 'a', after: parseCursor(cursorAt(0, 0)), hasListing: false, ping: '' }
  return [{ ...sources, open: new Set() }, watched]
}

test('400 pollers and a stream get the same bytes of a change, and are woken over several turns', async () => {
  const groups = new Groups()
  const [sources, watched] = watching(groups)
  const control = new AbortController()
  setMaxListeners(0, control.signal)
  const limits = { waitMs: 600_000, deadlineMs: 60_000, signal: control.signal }
  let turn = 0
  const turns = new Set()
  const pages = times(400, () =>
    readChanges(sources, watched, limits).finally(() => turns.add(turn)),
  )
  const event = (async () => {
    for await (const body of keyEvents(sources, watched, control.signal))
      if (body instanceof Body) return { body }
  })()
  const isLive = one => one.backlog().state === 'live'
  await until('all wait', () => [...sources.open].filter(isLive).length === 401)
  groups.write('a', 'x'.repeat(MIB / 2))
  const all = Promise.all([...pages, event])
  for (let isDone = false; !isDone; turn++) isDone = await Promise.race([all, nextTurn(false)])
  const bodies = (await all).map(({ body }) => body)
  assert.is(new Set(bodies.map(({ pieces }) => pieces.find(piece => piece.size))).size, 1)
  assert.is(JSON.parse(bodies[0]).changes[0].value.length, MIB / 2)
  assert.ok(turns.size >= 3, `${turns.size} turns`)
  assert.is(groups.feed.budget.bytes, 0)
})

test('a catch-up takes no large changes while the budget is exhausted', async () => {
  const budget = new ResponseBudget(MIB)
  const groups = new Groups({ budget })
  groups.write('a', 'x'.repeat(MIB / 2))
  const release = fill(budget)
  const client = groups.watch({ prefix: 'a', after: cursorAt(0, 0), list: false })
  await until('the groups were asked often', () => groups.requests > 50)
  assert.equal(client.texts, [])
  release()
  await client.has('a=xxxxxxxxx')
  client.end()
})

test.run()
