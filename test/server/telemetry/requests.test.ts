// Which requests leave a trace, what it says, and how it joins the caller's and the instance's.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { CompletedRequest } from '../../../server/http/request-trace.ts'
import { atomicIds, instanceIds } from '../../../server/telemetry/otlp/span-model.ts'
import { keySecretOf, RequestSpans } from '../../../server/telemetry/traces/request-spans.ts'
import { KvNode, TOKENS } from '../../support/http/kv-node.ts'
import { SpanCollector } from '../../support/traces/span-collector.ts'

const test = suite('spans of requests')

const BALLOT = { round: 1, replica: 1, incarnation: 'a1' }
const CALLER = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`

function tracer(random: () => number = () => 1, peerToken = 'p', ratio = 0.01) {
  const collector = new SpanCollector(1, 0)
  const { context } = collector
  context.formed({ id: 'f', members: [] })
  collector.tell([{ type: 'leaderChanged', leader: 1, ballot: BALLOT }])
  const requests = new RequestSpans({
    context,
    instances: collector.events.instances,
    ratio,
    slowMs: 250,
    reads: 'lease',
    keySecret: () => keySecretOf(peerToken),
    random,
  })
  return { collector, requests }
}

function answered(more: Partial<CompletedRequest> = {}): CompletedRequest {
  return {
    op: 'put',
    startedAt: performance.now() - 10,
    traceParent: null,
    outcome: 'ok',
    isFailed: false,
    key: 'k',
    shard: 3,
    config: 2,
    gid: 1,
    slot: 17,
    read: null,
    attempts: [],
    tries: 1,
    ...more,
  }
}

test('only requests that are sampled, slow, failed, or flagged by their caller are traced', () => {
  const { requests } = tracer(() => 0.01)
  const now = performance.now()
  assert.not(requests.isKept(now, now, false, null))
  assert.not(requests.isKept(now - 200, now, false, null))
  assert.not(
    requests.isKept(now, now, false, CALLER.replace(/1$/, '0')),
    'the caller does not keep it',
  )
  assert.ok(requests.isKept(now, now, false, CALLER))
  assert.ok(requests.isKept(now, now, true, null))
  assert.ok(requests.isKept(now - 251, now, false, null))
  const drawn = tracer(() => 0.009_99)
  assert.ok(drawn.requests.isKept(now, now, false, null))
})

test('when all requests are slow, a hundred a second are traced, besides the sampled ones', () => {
  let now = 1_000
  const { requests } = tracer()
  const kept = () => Array.from({ length: 500 }, () => requests.isKept(now - 300, now, false, null))
  assert.is(kept().filter(Boolean).length, 100)
  assert.not(requests.isKept(now, now, true, null))
  assert.ok(requests.isKept(now - 300, now, false, CALLER), 'its caller keeps it')
  now += 1_000
  assert.is(kept().filter(Boolean).length, 100)
})

test('five rejections a second are traced of each token, and fifty of all', () => {
  const { requests } = tracer()
  const kept = (token: string, now: number) =>
    Array.from({ length: 20 }, () => requests.isRejectionKept(token, now)).filter(Boolean).length
  const counts = Array.from({ length: 11 }, (_, token) => kept(`t${token}`, 1_000))
  assert.equal(counts, [...new Array(10).fill(5), 0])
  assert.ok(requests.isKept(1_000, 1_000, true, null), "the cluster's failures have their own")
  assert.is(kept('t10', 2_000), 5)
})

for (const [how, random] of Object.entries({ unsampled: () => 1, sampled: () => 0 })) {
  test(`a client's own failure has one span, which says so, when ${how}`, async () => {
    const { collector, requests } = tracer(random, 'p', 1)
    // As in a node, a span is built only after its response.
    const sources = []
    collector.context.spans = source => sources.push(source)
    const node = new KvNode({ trace: requests })
    const json = { 'content-type': 'application/json' }
    const batch = JSON.stringify({ ops: [{ op: 'add', key: 'text', amount: 1 }] })
    await node.request('PUT', '/v1/kv/text', { body: 'x' })
    for (const [line, init, status, expected] of [
      ['PUT /v1/kv/a', { token: TOKENS.prefixed }, 403, ['p forbidden']],
      ['PUT /v1/kv/a?ttl=soon', {}, 400, ['boss bad-request']],
      ['POST /v1/add/text', { body: '1' }, 409, ['boss conflict']],
      ['POST /v1/batch', { body: batch, headers: json }, 200, ['boss conflict']],
      ['PUT /v1/kv/text', { headers: { 'if-none-match': '*' } }, 412, []],
      ['GET /v1/kv/absent', {}, 404, []],
      ['PUT /v1/kv/a', { token: 'no-such-token-0123456789' }, 401, []],
    ]) {
      sources.length = 0
      const response = await node.request(...line.split(' '), init)
      const spans = sources.map(source => source.span())
      const failures = spans
        .filter(span => span.status === 'error')
        .map(({ attributes }) => `${attributes['shardglass.token']} ${attributes['error.type']}`)
      assert.equal([response.status, failures], [status, expected], line)
      assert.ok(spans.length <= 1)
      if (failures.length > 0) assert.match(response.headers.get('traceparent'), spans[0].traceId)
    }
  })
}

test('a busy node samples no more than twenty a second, unless all are wanted', () => {
  const keptOf = ({ requests }: ReturnType<typeof tracer>): number => {
    let now = 1_000
    let kept = 0
    for (; now < 2_000; now += 0.5) if (requests.isKept(now, now, false, null)) kept += 1
    return kept
  }
  assert.is(keptOf(tracer(() => 0)), 20)
  assert.is(keptOf(tracer(() => 0, 'p', 1)), 2_000)
})

test('traces sampled one after the other are neighbours in an index, and no two are the same', () => {
  const { collector, requests } = tracer()
  const before = Date.now() * 1000
  for (let count = 0; count < 100; count++) requests.keep(answered())
  const ids = collector.spans.map(({ traceId }) => traceId)
  const times = ids.map(id => Number.parseInt(id.slice(0, 12), 16))
  assert.equal(
    ids.map(id => /^[0-9a-f]{32}$/.test(id)),
    new Array(100).fill(true),
  )
  assert.is(new Set(ids.map(id => id.slice(12))).size, 100)
  assert.equal(
    times,
    [...times].sort((one, other) => one - other),
  )
  assert.ok(Math.abs((times[0] ?? 0) - (before % 2 ** 48)) < 60e6, 'they begin with the time')
})

test('a request links to the slot that decided it, and names it for tools that cannot compute the link', () => {
  const { collector, requests } = tracer()
  const traceParent = requests.keep(answered())
  const [span] = collector.spans
  assert.is(traceParent, `00-${span?.traceId}-${span?.spanId}-01`)
  const log = { cluster: 'test', gid: 1, formation: 'f' }
  assert.equal(span?.links, [instanceIds(log, 17, '1.1')], "the leader's span, by its ballot")
  assert.is(span?.attributes['shardglass.decided.slot'], 17)
  assert.is(span?.attributes['shardglass.decided.group'], 1)
  requests.keep(answered({ gid: 2 }))
  requests.keep(answered({ op: 'get', read: 'linearizable' }))
  assert.equal(collector.spans[1]?.links, [], 'another group has another log')
  assert.equal(collector.spans[2]?.links, [], 'a read is decided nowhere')
  assert.is(collector.spans[2]?.attributes['shardglass.read_path'], 'lease')
  const atomic = { client: 'c', number: 7 }
  requests.keep(answered({ op: 'atomic', gid: null, slot: null, atomic }))
  assert.equal(collector.spans[3]?.links, [atomicIds('test', atomic)], 'what its groups tell')
})

test("the caller's trace goes on: same trace, below its span", () => {
  const { collector, requests } = tracer()
  const traceParent = requests.keep(answered({ traceParent: CALLER }))
  const [span] = collector.spans
  assert.is(span?.traceId, 'a'.repeat(32))
  assert.is(span?.parentSpanId, 'b'.repeat(16))
  assert.is(traceParent, `00-${'a'.repeat(32)}-${span?.spanId}-01`)
})

test("the caller's tracestate is kept with its trace, and with no other", () => {
  const { collector, requests } = tracer()
  const traceState = 'vendor=one,other=two'
  requests.keep(answered({ traceParent: CALLER, traceState }))
  requests.keep(answered({ traceState }))
  requests.keep(answered({ traceParent: CALLER }))
  const states = collector.spans.map(span => span.traceState)
  assert.equal(states, [traceState, undefined, undefined])
})

test('a key is there as a hash that only those with the peer credential can make', () => {
  const { collector, requests } = tracer()
  requests.keep(answered({ key: 'secret-key' }))
  requests.keep(answered({ key: 'secret-key' }))
  const [first, second] = collector.spans
  assert.not.match(JSON.stringify(first), /secret-key/)
  assert.match(String(first?.attributes['shardglass.key_hash']), /^[0-9a-f]{16}$/)
  assert.is(first?.attributes['shardglass.key_hash'], second?.attributes['shardglass.key_hash'])
  const other = tracer(() => 1, 'another')
  other.requests.keep(answered({ key: 'secret-key' }))
  const [foreign] = other.collector.spans
  assert.is.not(
    foreign?.attributes['shardglass.key_hash'],
    first?.attributes['shardglass.key_hash'],
  )
})

test('a failed request is traced attempt by attempt', () => {
  const { collector, requests } = tracer()
  const attempts = [
    { afterMs: 1, tookMs: 2, gid: 1, replica: 0, outcome: 'notLeader' },
    { afterMs: 4, tookMs: 900, gid: 1, replica: 2, outcome: 'unreachable' },
  ]
  requests.keep(
    answered({
      tokenName: 'web',
      outcome: 'timeout',
      isFailed: true,
      attempts,
      tries: 3,
      slot: null,
    }),
  )
  const [span] = collector.spans
  assert.is(span?.attributes['shardglass.attempts'], 3, 'the last one was cut off')
  assert.is(span?.attributes['shardglass.token'], 'web')
  assert.is(span?.status, 'error')
  assert.equal(
    span?.events.map(({ at, attributes }) => [
      at - (span?.start ?? 0),
      attributes['shardglass.peer'],
      attributes['shardglass.outcome'],
      attributes['shardglass.took_us'],
    ]),
    [
      [1_000, 0, 'notLeader', 2_000],
      [4_000, 2, 'unreachable', 900_000],
    ],
  )
})

test.run()
