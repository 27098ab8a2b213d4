import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { registerHooks } from 'node:module'
import { suite } from 'uvu'
import { ATTR, configTraceId, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { ChangeRig } from '../support/dashboard/change-rig.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { OtlpReceiver } from '../support/traces/otlp-receiver.ts'
import { until } from '../support/until.ts'

const test = suite('previews and traces of actions')
const HTMX = { 'hx-request': 'true' }
const MOVE = '/reconfigure/plan?op=move&gid=2&shard=4'
const ADD = '/reconfigure/machines?op=addGroup'
let archive: OtlpReceiver
let rig: ChangeRig
let session: { readonly cookie: string; readonly csrf: string }

test.before.each(async () => {
  archive = await OtlpReceiver.start()
  rig = await ChangeRig.start(archive.url)
  session = await rig.login(TOKEN.admin)
})

test.after.each(async () => {
  await rig.stop()
  await archive.goAway()
  assert.deepEqual(rig.faults, [])
})

const htmlOf = async (path: string) => (await rig.get(path, { ...session, ...HTMX })).text()

/** Previews a change, and returns the function that applies it, each time as from a new page. */
async function previewed(path: string) {
  const html = await htmlOf(path)
  const inputs = html.matchAll(/type="hidden" name="(\w+)" value="(.*?)"/g)
  const fields = Object.fromEntries([...inputs].map(match => match.slice(1)))
  return (at = rig, { cookie, csrf } = session) => {
    const form = { ...fields, csrf, confirm: 'group 1', formId: crypto.randomUUID() }
    return at.post(/hx-post="(.*?)"/.exec(html)[1], form, { cookie })
  }
}

async function actions(count: number) {
  await until(`${count} spans`, () => archive.named(SPAN.action).length >= count)
  return archive.named(SPAN.action)
}

test("the first action loads the SDK, and only an applied one is in its configuration's trace", async () => {
  const loaded = []
  registerHooks({
    load(url, context, next) {
      loaded.push(url)
      return next(url, context)
    },
  })
  const isLoaded = () => loaded.some(url => url.includes('sdk-node'))
  const apply = await previewed(MOVE)
  assert.ok(!isLoaded())
  assert.deepEqual([(await apply()).status, (await apply()).status], [303, 412])
  assert.ok(isLoaded())
  const [applied, stale] = await actions(2)
  assert.equal(applied.traceId, configTraceId('simulated', 3))
  assert.equal(applied.resource['service.name'], 'dashboard')
  assert.deepEqual(applied.attributes, {
    'http.request.method': 'POST',
    'http.route': '/reconfigure/apply',
    'http.response.status_code': 303,
    [ATTR.actor]: 'boss',
    [ATTR.op]: 'moves',
    [ATTR.outcome]: 'ok',
    [ATTR.config]: 3,
  })
  assert.notEqual(stale.traceId, applied.traceId)
  assert.equal(stale.attributes[ATTR.outcome], 'rejected')
  assert.match(await htmlOf('/configs/3'), new RegExp(`href="/traces/${applied.traceId}"`))
})

test('the click that adds a group is in the trace of its join, or in its own if none follows', async () => {
  const apply = await previewed(ADD)
  await apply()
  for (const cause of [
    { op: 'join', gid: 4 },
    { op: 'join', gid: 3 },
  ]) {
    rig.decide(cause)
    await rig.poll()
  }
  await apply()
  rig.nowMs += 15 * 60_000
  await rig.poll()
  const [joined, alone] = await actions(2)
  assert.equal(joined.traceId, configTraceId('simulated', 4))
  assert.equal(alone.attributes[ATTR.config], undefined)
})

test("a write passes its span's context to the node, and the span has no key or value", async () => {
  const parents = []
  rig.dashboard.services.connections.exchange = async (_url, { headers }) => {
    parents.push(headers.traceparent)
    return { type: 'answer', status: 204, headers: {}, body: Buffer.alloc(0) }
  }
  await rig.post(
    '/keys',
    { csrf: session.csrf, op: 'put', condition: 'any', key: 'secret', value: 'secret' },
    session,
  )
  const [span] = await actions(1)
  assert.deepEqual(parents, [`00-${span.traceId}-${span.spanId}-01`])
  assert.doesNotMatch(JSON.stringify(span), /secret/)
})

test('any dashboard applies a preview, but only with the effects that it showed', async () => {
  const other = await ChangeRig.start()
  try {
    const login = await other.login(TOKEN.admin)
    const plans = [await previewed('/reconfigure/plan?op=leave&gid=1'), await previewed(ADD)]
    Object.assign(other, { movedShard: 2, placement: 'group 3 starts on m1, m2, m3' })
    for (const apply of plans) assert.equal((await apply(other, login)).status, 412)
    assert.deepEqual(other.made, [])
    Object.assign(other, { movedShard: rig.movedShard, placement: rig.placement })
    for (const apply of plans) assert.equal((await apply(other, login)).status, 303)
  } finally {
    await other.stop()
  }
})

test('an address that is still being typed gets no token', async () => {
  let requests = 0
  const stranger = createServer((_request, response) => response.end(String(++requests)))
  await once(stranger.listen(0, '127.0.0.1'), 'listening')
  try {
    const join = '/reconfigure/plan?op=join&gid=3&servers='
    const typed = `${join}http://127.0.0.1:${stranger.address().port}`
    assert.match(await htmlOf(typed), /to contact these servers/)
    assert.equal(requests, 0)
    assert.match(await htmlOf(`${typed}&contact=yes`), /^<h3>Plan: join group 3/)
    assert.match(await htmlOf(join + urlsOf(2)), /^<h3>Plan: join group 3/)
  } finally {
    stranger.close().closeAllConnections()
  }
})

test.run()
