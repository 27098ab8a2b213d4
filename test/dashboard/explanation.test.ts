import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { rowsOf } from '../../dashboard/requests/rows.ts'
import { parseRetried } from '../../server/client/calls/retry-report.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { archivedForm } from '../../server/telemetry/traces/archived-form.ts'
import { RequestSpans } from '../../server/telemetry/traces/request-spans.ts'
import { KvNode } from '../support/http/kv-node.ts'

const test = suite('from a slow request to one sentence')

/** A node's tracer, whose clock stands at `endMs`. */
function tracer(endMs = 0) {
  const spans = []
  const context = {
    ...{ cluster: 'c', gid: 1, leader: null, clock: () => 1000 * endMs, time: { of: at => at } },
    spans: source => spans.push(archivedForm(source.span(), { name: 'kv1a', gid: 1 })),
  }
  const options = { ratio: 0, slowMs: 250, reads: 'quorum', keySecret: () => 'secret' }
  return { spans, trace: new RequestSpans({ context, instances: { of: () => null }, ...options }) }
}

/** It began at 0. Attempts: [start, duration, outcome, gid]. */
function request(ms, attempts = [], more = {}) {
  const { spans, trace } = tracer(ms)
  trace.now = () => ms
  trace.keep({
    ...{ op: 'put', outcome: 'ok', key: 'k', shard: 1, config: 1, gid: 1, slot: 9, read: null },
    ...{ startedAt: more.retried?.waitedMs ?? 0, traceParent: null, isFailed: false, tries: 1 },
    attempts: attempts.map(([afterMs, tookMs, outcome, gid = 1]) => ({
      afterMs,
      tookMs,
      outcome,
      gid,
      replica: 2,
    })),
    ...more,
  })
  return spans[0]
}

function instance(proposedMs, syncMs, decidedMs, appliedMs = decidedMs) {
  const event = (name, ms, attributes = {}) => ({ name, atMicros: 1000 * ms, attributes })
  const vote = { [ATTR.acceptor]: 2, [ATTR.isQuorum]: true, [ATTR.durable]: 1000 * syncMs }
  const events = [
    event('proposed', proposedMs),
    event('accepted', decidedMs, vote),
    event('decided', decidedMs),
    event('applied', appliedMs),
  ]
  return { name: SPAN.instance, node: 'kv1a', gid: 1, startMicros: 0, attributes: {}, events }
}

async function sentences(spans, related = null, events = []) {
  const found = name => async () =>
    related?.name === name ? { type: 'found', value: { spans: [related] } } : { type: 'absent' }
  const archive = { instance: found(SPAN.instance), trace: found(SPAN.atomic) }
  const nodes = [{ name: 'kv1c', status: { gid: 1, replica: 2 } }]
  return (await rowsOf(spans, { archive, nodes, events })).map(({ sentence }) => sentence)
}

const failed = outcome => ({ outcome, isFailed: true, slot: null })
const retried = (waitedMs, cause) => ({ retried: { waitedMs, cause } })
const WAIT = {
  name: SPAN.atomic,
  durationMicros: 8e5,
  attributes: { [ATTR.side]: 'waiter', [ATTR.shard]: 4 },
}

for (const [sentence, ...evidence] of [
  [
    '7.0 of 8.4 s: group 1 had no leader',
    request(8400, [
      [0, 1, 'notLeader'],
      [1, 1, 'unreachable'],
      [7000, 1400, 'ok'],
    ]),
  ],
  [
    '3.0 of 3.0 s: group 1 could not be reached',
    request(
      3000,
      [
        [0, 1, 'wrongGroup', 2],
        [1, 1, 'unreachable'],
        [2900, 1, 'wrongGroup', 2],
      ],
      failed('wrongGroup'),
    ),
  ],
  [
    '1.0 of 1.1 s: kv1c did not respond',
    request(1100, [
      [0, 1, 'notLeader'],
      [1, 1000, 'unreachable'],
    ]),
  ],
  [
    '900 of 910 ms: its shard was moving',
    request(910, [
      [0, 1, 'shardMoving'],
      [900, 10, 'ok', 2],
    ]),
  ],
  ['2 of 2 ms: the disks of group 1 were full', request(2, [], failed('diskFull'))],
  ['5.0 of 5.0 s: group 1 did not finish it in time', request(5000, [], failed('timeout'))],
  [
    '590 of 600 ms: kv1c was syncing it to disk',
    request(600, [], retried(400, 'timeout')),
    instance(1, 590, 595),
  ],
  [
    '500 of 600 ms: it was queued behind earlier writes at kv1a',
    request(600),
    instance(500, 90, 595),
  ],
  [
    '590 of 600 ms: group 1 waited for a quorum, which kv1c completed',
    request(600),
    instance(1, 4, 595),
  ],
  [
    '400 of 450 ms: it was redirected between nodes',
    request(450, [
      [0, 399, 'notLeader'],
      [400, 50, 'ok'],
    ]),
  ],
  [
    '400 of 450 ms: it was redirected between nodes',
    request(450, [
      [0, 1, 'wrongGroup', 2],
      [1, 9, 'notLeader'],
      [400, 50, 'ok'],
    ]),
  ],
  [
    '3 of 3 ms: it was redirected between nodes',
    request(3, [], { outcome: 'notLeader', slot: null }),
  ],
  ['590 of 600 ms: it waited for a change', request(600, [], { op: 'wait', waitedMs: 590 })],
  [
    '500 of 600 ms: it waited for a lock held by another client',
    request(600, [], { op: 'lock', waitedMs: 500 }),
    instance(1, 90, 95),
  ],
  [
    '2 of 2 ms: it was rejected: value or request too large (too-large)',
    request(2, [], { outcome: 'too-large', slot: null, http: { status: 413 } }),
  ],
  [
    '90 of 110 ms: kv1c was syncing it to disk',
    request(600, [], { startedAt: 490 }),
    instance(500, 90, 595),
  ],
  ['600 of 600 ms: it waited for the leader of group 1', request(600), instance(1, 1, 3)],
  [
    '800 of 900 ms: another transaction had locked a key in shard 4',
    request(900, [], { op: 'atomic', atomic: { client: 'c', number: 1 } }),
    WAIT,
  ],
  ['2.0 of 2.1 s: group 1 could not be reached', request(2100, [], retried(2000, 'unreachable'))],
  [
    '2.0 of 2.1 s: group 1 had no leader',
    request(2100, [], retried(2000, 'unreachable')),
    null,
    [{ kind: 'election', gids: [1], at: 4000 }],
  ],
  ['3.0 of 3.1 s: group 1 did not finish it in time', request(3100, [], retried(3000, 'timeout'))],
  [
    '3.0 of 3.1 s: group 1 had no leader',
    request(3100, [], retried(3000, 'timeout')),
    null,
    [{ kind: 'election', gids: [1], at: 4000 }],
  ],
  [
    '400 of 600 ms: kv1c was syncing it to disk',
    request(600, [], retried(500, 'timeout')),
    instance(1, 400, 405),
    [{ kind: 'election', gids: [1], at: 500 }],
  ],
]) {
  test(sentence, async () => {
    const [span, ...rest] = evidence
    assert.equal(await sentences([span], ...rest), [sentence])
  })
}

test('the attempts of one call are one row', async () => {
  const spans = [
    request(400, [], failed('timeout')),
    request(400, [], { ...failed('timeout'), key: 'other' }),
    request(900, [], retried(890, 'no-leader')),
  ]
  assert.equal(
    (await sentences(spans)).map(text => text.split(':')[0]),
    ['890 of 900 ms', '400 of 400 ms'],
  )
})

test('a fast retry of a slow call is traced, and an invalid report is ignored', async () => {
  const { spans, trace } = tracer()
  const node = new KvNode({ trace })
  for (const report of ['7000; no-leader', '5; wrong-group', '-1', '9000; My Key']) {
    const headers = { 'shardglass-retried': report }
    assert.is((await node.request('PUT', '/v1/kv/k', { headers, body: 'x' })).status, 204)
  }
  assert.equal(await sentences(spans), ['7.0 of 7.0 s: group 1 had no leader'])
  assert.is(parseRetried('9999999999; timeout').waitedMs, 600_000)
})

test('a node hashes at most 1,000 keys of batches per second, and then names only shards', async () => {
  const { spans, trace } = tracer()
  const node = new KvNode({ trace })
  const ops = Array.from({ length: 100 }, (_, index) => ({
    op: 'put',
    key: `k${index}`,
    value: '',
  }))
  const headers = { 'shardglass-retried': '900; no-leader', 'content-type': 'application/json' }
  for (let count = 0; count < 12; count++)
    await node.request('POST', '/v1/batch', { headers, body: JSON.stringify({ ops }) })
  const having = name => spans.filter(({ attributes }) => name in attributes).length
  assert.equal([having(ATTR.keyHashes), having(ATTR.shards)], [10, 12])
  assert.ok(spans[0].attributes[ATTR.keyHashes].split(',').includes(trace.hash('k99')))
})

test.run()
