import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { until } from '../support/until.ts'

/** Listeners that are no streams. */
const RECORDERS = 1

const test = suite('live parts of the dashboard')
let rig: DashboardRig
let cookie = ''

test.before.each(async () => {
  rig = new DashboardRig()
  cookie = (await rig.login(TOKEN.reader)).cookie
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

type Listener = { text: string; isOver: boolean; leave(): Promise<void> }

async function listen(path: string): Promise<Listener> {
  const response = await rig.get(path, { cookie })
  assert.is(response.status, 200)
  assert.is(response.headers.get('content-type'), 'text/event-stream')
  const reader = response.body!.getReader()
  const listener: Listener = { text: '', isOver: false, leave: () => reader.cancel() }
  const read = async (): Promise<void> => {
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      listener.text += Buffer.from(next.value).toString()
    }
    listener.isOver = true
  }
  void read()
  return listener
}

async function look(): Promise<void> {
  rig.nowMs += 2_000
  await rig.poll()
}

test('changed parts are sent whole, and unchanged ones are not resent', async () => {
  const listener = await listen('/overview/-/live')
  await until('the first beat', () => listener.text.includes('event: beat'))
  await look()
  await until('all parts', () => listener.text.includes('#p-events'))
  for (const part of ['health', 'map', 'groups', 'config', 'events']) {
    assert.match(
      listener.text,
      new RegExp(`<hx-partial hx-target="#p-${part}" hx-swap="outerMorph"><div id="p-${part}"`),
    )
  }
  listener.text = ''
  rig.cluster.statuses.delete(urlsOf(1)[1] ?? '')
  await look()
  await until('the news', () => listener.text.includes('#p-health'))
  assert.match(listener.text, /127\.0\.1\.2:4000 does not respond/)
  assert.not.match(listener.text, /#p-config/, 'the configuration is as it was')
  await listener.leave()
})

test('a part has the links that its viewer may follow, also below a path', async () => {
  await rig.stop()
  rig = new DashboardRig(undefined, null, [], 'http://127.0.0.1:4400/kv')
  const listeners: Listener[] = []
  for (const token of [TOKEN.admin, TOKEN.reader]) {
    cookie = (await rig.login(token)).cookie
    listeners.push(await listen('/kv/overview/-/live'))
  }
  await look()
  await until('all parts', () => listeners.every(({ text }) => text.includes('#p-config')))
  assert.match(listeners[0].text, 'href="/kv/configs/2/undo"')
  assert.not.match(listeners[1].text, /undo/i)
  assert.not.match(await (await rig.get('/kv/overview/-/config', { cookie })).text(), /undo/i)
  await Promise.all(listeners.map(listener => listener.leave()))
})

test('a client that leaves is forgotten, and one that returns is served', async () => {
  for (let times = 0; times < 3; times++) {
    const listener = await listen('/groups/1/-/live')
    await until('a beat', () => listener.text.includes('event: beat'))
    await listener.leave()
    await look()
  }
  assert.is(rig.dashboard.services.reader.changes.listenerCount('poll') - RECORDERS, 0)
})

test('a stream ends with its token, also where nobody looks any more', async () => {
  const listener = await listen('/overview/-/live')
  rig.auth.replaceTokens([])
  await until('its end', () => listener.isOver, 15_000)
})

test('a logout ends the streams of its session, and of no other', async () => {
  const own = await rig.login(TOKEN.reader)
  const other = await listen('/overview/-/live')
  cookie = own.cookie
  const listener = await listen('/overview/-/live')
  assert.is((await rig.post('/logout', { csrf: own.csrf }, { cookie })).status, 303)
  await until('its end', () => listener.isOver, 15_000)
  assert.not(other.isOver)
  await other.leave()
})

test("a HEAD gets a stream's headers, and opens no stream", async () => {
  const head = { method: 'HEAD', headers: { host: '127.0.0.1:4400', cookie } }
  const request = new Request('http://127.0.0.1:4400/overview/-/live', head)
  const response = await rig.dashboard.app.hono.fetch(request)
  assert.is(response.headers.get('content-type'), 'text/event-stream')
  assert.is(rig.dashboard.services.reader.changes.listenerCount('poll') - RECORDERS, 0)
})

test('streams are limited, and beyond the limit the page polls', async () => {
  const listeners = await Promise.all(Array.from({ length: 300 }, () => listen('/nodes/-/live')))
  assert.is((await rig.get('/nodes/-/live', { cookie })).status, 503)
  assert.is((await rig.get('/nodes/-/nodes', { cookie })).status, 200)
  rig.dashboard.app.endStreams()
  await until('all ended', () => listeners.every(({ isOver }) => isOver))
})

test.run()
