// An application with the OpenTelemetry SDK and one shared Clerk, against two groups.

import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { trace } from '@opentelemetry/api'
import { NodeSDK } from '@opentelemetry/sdk-node'
import { NoopSpanProcessor } from '@opentelemetry/sdk-trace'
import { suite } from 'uvu'
import { Clerk } from '../../../server/client/clerk.ts'
import { ATTR, EVENT, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { sized } from '../../support/size.ts'
import { OtlpReceiver, type ReceivedSpan } from '../../support/traces/otlp-receiver.ts'
import { until } from '../../support/until.ts'

const test = suite("an application's traces")
const CALLS = 100
const LONG = { ttlMs: 600_000 }
const sdk = new NodeSDK({
  spanProcessors: [new NoopSpanProcessor()],
  metricReaders: [],
  logRecordProcessors: [],
  autoDetectResources: false,
})
let receiver: OtlpReceiver
let cluster: TestCluster
let shop: Clerk
const clerks: Record<string, Clerk> = {}

test.before(async () => {
  receiver = await OtlpReceiver.start()
  cluster = await TestCluster.start({
    shardmasters: 1,
    storage: sized('memory', 'disk'),
    groups: [3, 3],
    flags: ['--archive', receiver.url],
  })
  const { token } = await cluster.shardmasters().tokens.create({ name: 'shop', role: 'writer' })
  const timeoutMs = 60_000
  shop = new Clerk({ shardmasters: cluster.shardmasterUrls, token, timeoutMs })
  for (const { url } of cluster.nodes) {
    const headers = { authorization: `Bearer ${token}` }
    await until('the token is known', async () => (await fetch(`${url}/v1/status`, { headers })).ok)
  }
  const leader = await cluster.leader(1)
  const endpoints = [cluster.group(1).find(node => node !== leader)!.url]
  clerks.shardmasters = cluster.clerk()
  clerks.endpoints = new Clerk({ endpoints, token: TOKEN, timeoutMs })
  sdk.start()
})

test.after(async () => {
  await Promise.all([shop.close(), clerks.endpoints.close(), sdk.shutdown()])
  await cluster.stop()
  await receiver.goAway()
})

type Parent = { readonly traceId: string; readonly spanId: string }
const byTrace = new Map<string, ReceivedSpan[]>()
let indexed = 0

function spansOf({ traceId }: Parent): readonly ReceivedSpan[] {
  for (const span of receiver.spans.slice(indexed))
    byTrace.set(span.traceId, [...(byTrace.get(span.traceId) ?? []), span])
  indexed = receiver.spans.length
  return byTrace.get(traceId) ?? []
}

const below = (parent: Parent, name: string) =>
  spansOf(parent).filter(span => span.parentSpanId === parent.spanId && span.name === name)
const requestsOf = (parent: Parent, op: string) =>
  below(parent, SPAN.request).filter(({ attributes }) => attributes['db.operation.name'] === op)
const ofLeader = (parent: Parent, op: string, name: string) =>
  requestsOf(parent, op).flatMap(request => below(request, name))

function hasSyncs(parent: Parent, op: string): boolean {
  return ofLeader(parent, op, SPAN.write).some(
    ({ events, links }) =>
      events.filter(one => one.name === EVENT.accepted && ATTR.durable in one.attributes).length >=
        2 && spansOf(links[0]).some(({ name }) => name === SPAN.instance),
  )
}

const waitedForShop = (parent: Parent, op: string) =>
  ofLeader(parent, op, SPAN.lockWait).some(span => span.attributes[ATTR.lockHolder] === 'shop')

/** Starts concurrent calls, each under a span of its own. */
function start<T>(call: (index: number) => Promise<T>, length = CALLS) {
  const parents: Parent[] = []
  const results = Array.from({ length }, (_, index) =>
    trace.getTracer('test').startActiveSpan('call', span => {
      parents.push(span.spanContext())
      return call(index).finally(() => span.end())
    }),
  )
  const each = (what: string, holds: (parent: Parent) => boolean) =>
    until(`each call has ${what}`, () => parents.every(holds))
  return { parents, each, done: Promise.all(results) }
}

async function first(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return
}

const twoPuts = (key: string) => [key, `${key}b`].map(key => ({ op: 'put', key, value: 'secret' }))

/** The operations that a kind of call may show, of which it must show the first; and whether it writes. */
const KINDS: [string[], boolean, (clerk: Clerk, key: string) => Promise<unknown>][] = [
  [['put'], true, (clerk, key) => clerk.put(key, '1')],
  [['get'], false, (clerk, key) => clerk.get(key)],
  [['add'], true, (clerk, key) => clerk.add(key)],
  [['touch'], true, (clerk, key) => clerk.touch(key, LONG.ttlMs)],
  [['puthash'], true, (clerk, key) => clerk.putHash(key, 'secret')],
  [['delete'], true, (clerk, key) => clerk.delete(key)],
  [['put'], true, (clerk, key) => clerk.cas(key, 'secret', null)],
  [['atomic'], true, (clerk, key) => clerk.atomic([], twoPuts(key))],
  [
    ['atomic', 'get'],
    true,
    (clerk, key) => clerk.transact(async t => t.put(key, await t.get(key))),
  ],
  [['list'], false, (clerk, prefix) => first(clerk.list({ prefix }))],
  [['list'], false, (clerk, prefix) => clerk.count({ prefix })],
  [['watch'], false, (clerk, key) => first(clerk.watch({ key }))],
  [['list', 'get'], false, (clerk, key) => clerk.lockInfo(key)],
  [['delete', 'list'], true, (clerk, key) => clerk.deletePrefix(`${key}b`, { fast: true })],
]

for (const mode of ['shardmasters', 'endpoints']) {
  const keyOf = (index: number, kind = 'key') => `secret/${mode}/${kind}/${index}/`

  test(`with ${mode}, concurrent calls of each kind are under their own parents`, async () => {
    const clerk = clerks[mode]
    const runs = []
    for (const [ops, isWrite, call] of KINDS) {
      // Calls that have requests of their own cost far more, and cannot get mixed up in a batch.
      const count = ops.some(op => /atomic|list|watch/.test(op)) ? sized(10, CALLS) : CALLS
      runs.push({ ops, isWrite, ...start(index => call(clerk, keyOf(index)), count) })
      await runs.at(-1).done
    }
    const batches = start(index => clerk.batch(twoPuts(keyOf(index))))
    await batches.done
    const sizes = start(index => clerk.sizes({ prefix: keyOf(index) }), 2)
    await sizes.done
    await batches.each('its batch', parent => hasSyncs(parent, 'batch') || hasSyncs(parent, 'put'))
    await sizes.each('its sizes', parent => requestsOf(parent, 'sizes').length > 0)
    for (const { ops, isWrite, parents, each } of runs) {
      const [op] = ops
      await each(op, parent => (isWrite ? hasSyncs(parent, op) : requestsOf(parent, op).length > 0))
      for (const { attributes } of parents.flatMap(parent => below(parent, SPAN.request)))
        assert.ok(ops.includes(attributes[ATTR.op]), `${attributes[ATTR.op]} under ${op}`)
    }
    const [puts, gets] = runs
      .slice(0, 2)
      .map(({ parents }) =>
        parents.flatMap(parent => [
          ...new Set(below(parent, SPAN.request).map(span => span.attributes[ATTR.keyHash])),
        ]),
      )
    assert.deepEqual([puts, puts.length, new Set(puts).size], [gets, CALLS, CALLS])
    const shared = runs[0].parents
      .flatMap(parent => requestsOf(parent, 'put'))
      .filter(({ attributes }) => attributes['http.route'] === '/v1/batch')
    assert.ok(shared.length > CALLS / 2, 'traced calls still share requests')
    await until('each batch links to its callers', () => {
      const linked = new Set(receiver.spans.flatMap(span => span.links.map(link => link.spanId)))
      return shared.every(({ spanId }) => linked.has(spanId))
    })
  })

  test(`with ${mode}, 100 waits for a lock name its holder, and 100 for a change say so`, async () => {
    const clerk = clerks[mode]
    const held = await start(index => shop.lock(keyOf(index, 'lock'), LONG)).done
    const locks = start(async index => (await clerk.lock(keyOf(index, 'lock'), LONG)).release())
    const waits = start(index => clerk.waitForChange(keyOf(index, 'wait'), null))
    await locks.each('begun to wait', parent => requestsOf(parent, 'watch').length > 0)
    await waits.each('read its key', parent =>
      requestsOf(parent, 'get').some(span => ATTR.decidedSlot in span.attributes),
    )
    await Promise.all(held.flatMap((lock, at) => [lock.release(), shop.put(keyOf(at, 'wait'), '')]))
    await Promise.all([locks.done, waits.done])
    await locks.each(
      'its wait',
      parent => waitedForShop(parent, 'put') && hasSyncs(parent, 'delete'),
    )
    await waits.each('its wait', parent =>
      requestsOf(parent, 'get').some(span => span.attributes[ATTR.waitedFor] === 'change'),
    )
  })
}

function http(method: string, path: string) {
  return start(async () => {
    const { traceId, spanId } = trace.getActiveSpan()!.spanContext()
    const headers = {
      authorization: `Bearer ${TOKEN}`,
      traceparent: `00-${traceId}-${spanId}-01`,
      ...(method === 'GET' && { 'if-none-match': '"0"' }),
    }
    await (await fetch(cluster.group(2)[0].url + path, { method, headers })).text()
  }, 1)
}

test('HTTP locks, waits, changes and rejections have spans with the conventional attributes', async () => {
  const held = await shop.lock('secret', LONG)
  const lock = http('POST', '/v1/locks/secret?wait=60')
  const others = [
    [http('GET', '/v1/kv/secret2?wait=20ms'), 'wait', 'GET', '/v1/kv/{key}', 304, 'change'],
    [http('GET', '/v1/changes?key=secret2'), 'changes', 'GET', '/v1/changes', 200, 'change'],
    [http('GET', '/v1/locks/secret'), 'lockInfo', 'GET', '/v1/locks/{key}', 200, undefined],
    [http('PUT', '/v1/kv/secret3?ttl=soon'), 'put', 'PUT', '/v1/kv/{key}', 400, undefined],
  ]
  await lock.each('tried, queued and tried again', parent => spansOf(parent).length >= 3)
  await held.release()
  await lock.each('its wait', parent => waitedForShop(parent, 'lock') && hasSyncs(parent, 'lock'))
  const all = [...others, [lock, 'lock', 'POST', '/v1/locks/{key}', 200, 'lock']]
  for (const [{ each, parents, done }, op, ...expected] of all) {
    await Promise.all([done, each(op, parent => requestsOf(parent, op).length === 1)])
    const [{ attributes }] = requestsOf(parents[0], op)
    const names = ['http.request.method', 'http.route', 'http.response.status_code', ATTR.waitedFor]
    assert.deepEqual(
      [...names, 'db.system.name'].map(name => attributes[name]),
      [...expected, 'shardglass'],
    )
  }
})

test('no span has a key or a value', () => {
  assert.ok(!receiver.spans.some(span => JSON.stringify(span).includes('secret')))
})

test.run()
