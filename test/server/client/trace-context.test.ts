// Which trace context each request of a Clerk carries.

import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import http from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { context, createTraceState, propagation, trace } from '@opentelemetry/api'
import { NodeSDK } from '@opentelemetry/sdk-node'
import { NoopSpanProcessor } from '@opentelemetry/sdk-trace'
import { suite } from 'uvu'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import {
  CALLERS_BYTES_MAX,
  CALLERS_HEADER,
  formatCallers,
  parseCallers,
} from '../../../server/client/trace/callers.ts'
import { until } from '../../support/until.ts'

const test = suite('the trace context of a call')
const { request } = http
let sent: { method: string; path: string; headers: Record<string, string> }[] = []
let cluster: DevCluster
let clerk: Clerk

const traceIdOf = (id: number) => String(id).padStart(32, 'a')
const parentOf = (id: number) => `00-${traceIdOf(id)}-${'b'.repeat(16)}-01`
const parentsAt = (path: RegExp) => [
  ...new Set(sent.filter(one => path.test(one.path)).map(({ headers }) => headers.traceparent)),
]

function under<T>(id: number, work: () => T, more = {}): T {
  const span = { traceId: traceIdOf(id), spanId: 'b'.repeat(16), traceFlags: 1, ...more }
  return context.with(trace.setSpanContext(context.active(), span), work)
}

test.before(async () => {
  cluster = await DevCluster.start({ groups: 1, replicas: 1 })
  new NodeSDK({
    autoDetectResources: false,
    metricReaders: [],
    logRecordProcessors: [],
    spanProcessors: [new NoopSpanProcessor()],
  }).start()
  // Injects the active context, as the SDK's instrumentation of node:http does.
  http.request = (options, ...rest) => {
    const headers = { ...options.headers }
    propagation.inject(context.active(), headers)
    if (headers.authorization?.endsWith(cluster.access.token)) sent.push({ ...options, headers })
    return request({ ...options, headers }, ...rest)
  }
  syncBuiltinESMExports()
})
test.before.each(() => {
  const { shardmasters, token } = cluster.access
  sent = []
  clerk = under(99, () => new Clerk({ shardmasters, token, refreshMs: 50 }))
})
test.after.each(() => clerk.close())
test.after(() => cluster.stop())

test("a call's own context goes with all its requests, in place of the active one", async () => {
  const options = { traceParent: parentOf(2), traceState: 'a=b', timeoutMs: 60_000 }
  await under(1, async () => {
    await clerk.put('k', '1', options)
    await clerk.transact(async t => t.put('k', await t.get('k')), options)
    await clerk.waitForChange('k', null, options)
    await (await clerk.lock('own', options)).release()
    await clerk.lockInfo('own', options)
    await clerk.deletePrefix('k', options)
  })
  assert.deepEqual(parentsAt(/kv|keys|atomic|batch/), [parentOf(2)])
  assert.ok(sent.every(({ headers }) => !headers.traceparent || headers.tracestate === 'a=b'))
})

test('renewals and refreshes of the configuration belong to no trace', async () => {
  const lock = await under(1, () => clerk.lock('renewed', { ttlMs: 1_500 }))
  await until('a renewal', () => parentsAt(/touch/).length > 0)
  await under(2, () => lock.release())
  assert.deepEqual([parentsAt(/touch/), parentsAt(/config/)], [[undefined], [undefined]])
  assert.deepEqual(parentsAt(/kv/), [parentOf(1), parentOf(2)])
})

test('an absent, unsampled, refused or invalid context adds no header', async () => {
  await Promise.all([
    clerk.put('a', ''),
    under(1, () => clerk.put('b', ''), { traceFlags: 0 }),
    under(1, () => clerk.put('c', '', { traceParent: '' })),
    clerk.put('d', '', { traceParent: `${parentOf(1)}\n` }),
  ])
  assert.doesNotMatch(sent.flatMap(({ headers }) => Object.keys(headers)).join(), /trace|callers/)
})

test('batches name every caller, and stay within the limit of the header', async () => {
  const state = `a=${';'.repeat(100)},b=c`
  const more = { traceState: createTraceState(state) }
  await Promise.all(
    Array.from({ length: 100 }, (_, id) => [
      under(id, () => (id % 2 ? clerk.get(`k${id}`) : clerk.put(`k${id}`, '')), more),
      clerk.put(`other${id}`, ''),
    ]).flat(),
  )
  const named = sent.flatMap(({ headers }) => [
    ...parseCallers(headers[CALLERS_HEADER] ?? '').map(one => one.traceParent + one.traceState),
    ...(headers.traceparent ? [headers.traceparent + headers.tracestate] : []),
  ])
  const all = Array.from({ length: 100 }, (_, id) => parentOf(id) + state)
  assert.deepEqual(new Set(named), new Set(all))
})

test('a list of callers keeps their positions, and an invalid one names nobody', () => {
  const one = { traceParent: parentOf(1), traceState: 'a=%,b=;', waitedMs: 7 }
  assert.deepEqual(parseCallers(formatCallers([null, null, one, one, null, { ...one }, null])), [
    { ...one, first: 2, count: 2 },
    { ...one, first: 5, count: 1 },
  ])
  const item = `1;${parentOf(1)}`
  for (const text of ['', `-${item}`, `x,${item}`, '1;00', item + ',1'.repeat(CALLERS_BYTES_MAX)])
    assert.deepEqual(parseCallers(text), [])
  assert.deepEqual(parseCallers(`${item};-1;%0a%ff%`), [
    { ...one, first: 0, count: 1, traceState: '', waitedMs: 0 },
  ])
})

test.run()
