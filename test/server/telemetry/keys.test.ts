// Hot and contended keys, from the requests of real replicas to metrics, spans and `/v1/top`.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { TASK_TIMEOUT_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { Traffic } from '../../../server/http/traffic.ts'
import { LOCK_WAIT_TIMEOUTS } from '../../../server/shardkv/atomic/lock-waits.ts'
import { SAMPLES_PER_SECOND, Sampler } from '../../../server/shardkv/load/sampler.ts'
import { KEYS_PER_SECOND_MAX, KeyActivity } from '../../../server/telemetry/keys/key-activity.ts'
import { topRoute } from '../../../server/telemetry/keys/top-route.ts'
import { EventMetrics } from '../../../server/telemetry/metrics/event-metrics.ts'
import { keySources } from '../../../server/telemetry/metrics/key-metrics.ts'
import { atomicIds } from '../../../server/telemetry/otlp/span-model.ts'
import { DirectedShards } from '../../support/core/directed-shards.ts'
import { KvNode, TOKENS } from '../../support/http/kv-node.ts'
import { SpanCollector } from '../../support/traces/span-collector.ts'

const LOCK_WAIT_MS = LOCK_WAIT_TIMEOUTS * TASK_TIMEOUT_MS

const test = suite('hot and contended keys')
const SECOND = 1e6
const ONE = Buffer.from('1')

/** Ten seconds of reads at this rate. */
function sampled(perSecond, keyAt) {
  const [sampler, activity] = [new Sampler(), new KeyActivity()]
  let samples = 0
  for (let index = 0; index < 10 * perSecond; index++) {
    const micros = (index * SECOND) / perSecond
    const weight = sampler.weigh(micros)
    if (weight === 0) continue
    samples += 1
    activity.on({ type: 'keySampled', shard: 0, key: keyAt(index), isWrite: false, weight }, micros)
  }
  return { samples, activity, ...activity.report({ limit: 100 }, 10 * SECOND - 1) }
}

function near(found, expected, tolerance) {
  assert.ok(Math.abs(found / expected - 1) <= tolerance, `${found}, expected ${expected}`)
}

test('a hot key is measured at any load from a bounded sample, whatever its place in a cycle', () => {
  for (const perSecond of [100, 2_000, 80_000]) {
    for (const place of [0, 1]) {
      const keyAt = index => (index % 2 === place ? 'hot' : `cold ${index}`)
      const { hottest, shards, samples } = sampled(perSecond, keyAt)
      assert.is(hottest[0].key, 'hot')
      near(hottest[0].reads, perSecond / 2, 0.15)
      near(shards[0].reads, perSecond, 0.1)
      assert.ok(samples < 15 * SAMPLES_PER_SECOND, `${samples} samples`)
    }
  }
})

test('an even load inflates no key, and keys are forgotten once they are idle', () => {
  const { hottest, activity } = sampled(50_000, index => `key ${index % 50_000}`)
  assert.equal(
    hottest.filter(({ reads }) => reads > 1),
    [],
  )
  const later = activity.report({ limit: 9 }, 20 * SECOND)
  assert.equal([later.hottest, later.shards], [[], []])
})

test('conflicts on very many keys take bounded memory, and do not hide the hot key', () => {
  const activity = new KeyActivity()
  for (let index = 0; index < 9_000; index++) {
    activity.on({ type: 'keyConflicted', shard: 1, key: `key ${index}` }, 0)
  }
  activity.on({ type: 'keySampled', shard: 1, key: 'hot', isWrite: true, weight: 1 }, 0)
  const { contended, hottest, shards } = activity.report({ limit: 9_000 }, 0)
  assert.equal([contended.length, hottest[0].key], [KEYS_PER_SECOND_MAX, 'hot'])
  near(shards[0].conflicts, 1_000, 0.001)
})

/** Group 1 serves `d…` and `e…`, group 2 `f…` and `g…`. */
function cluster() {
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  const nowMicros = () => world.micros
  const [first, second] = world.gids.map(gid => {
    const metrics = new EventMetrics(gid, nowMicros)
    const spans = new SpanCollector(gid)
    const ballot = { round: 1, replica: 0, incarnation: 'one' }
    spans.events.onEvents([{ type: 'leaderChanged', leader: 0, ballot }], world)
    const keys = metrics.shards.byKey
    const expiryBacklog = () => world.life(gid).machine.dueKeys.backlog(world.micros)
    const gauge = name =>
      keySources(keys, { traffic: new Traffic(), nowMicros, expiryBacklog })[name]()
    return {
      metrics,
      spans,
      keys,
      gauge,
      top: () => keys.activity.report({ limit: 9 }, world.micros),
    }
  })
  world.onTold = (gid, events, now) => {
    const { metrics, spans } = gid === 1 ? first : second
    metrics.sink(events, now)
    spans.events.onEvents(events, now)
  }
  world.configure(1, 1, 2, 2)
  world.settle()
  return { world, first, second }
}

const add = (key, condition = { type: 'none' }) => ({
  key,
  condition,
  write: { op: 'add', value: ONE },
})
const transact = (world, client, ...items) =>
  world.request(1, { type: 'atomic', items, session: { client, number: 1, acked: 0 } })
const countOf = ({ counts }) => counts.reduce((sum, count) => sum + count)

/** Locks a key of shard 3; returns what releases it. */
function lock(world, key) {
  const of = { txn: { client: 'holder', number: 1, acked: 0, fingerprint: 7, home: 0 }, shard: 3 }
  const decide = task => world.decide(2, { type: 'task', time: 0, task: { ...task, ...of } })
  decide({ type: 'hold', items: [add(key)] })
  return () => decide({ type: 'finish', isDone: false })
}

test('a transaction is load on the shard of each of its keys, once', () => {
  const { world, first, second } = cluster()
  transact(world, 'c', add('d'), add('e'), { ...add('f'), write: null }, add('g'))
  world.pass(300)
  const shards = [...first.top().shards, ...second.top().shards]
  const counts = shards.map(row => [
    row.shard,
    ...[row.reads, row.writes].map(rate => Math.round(rate * 10)),
  ])
  assert.equal(counts.sort().join(' '), '0,0,1 1,0,1 2,1,0 3,0,1')
})

test("the dashboard's probes are no load", () => {
  const { world, first } = cluster()
  for (const key of ['d.shardglass-probe', 'e']) assert.is(world.read(1, key), 'noSuchKey')
  assert.equal(
    first.top().shards.map(({ shard }) => shard),
    [1],
  )
})

test('a lost version check is a conflict; a taken lock, a claimed job and a counter are not', () => {
  const { world, first, second } = cluster()
  const put = { op: 'put', value: ONE }
  const condition = { type: 'ifVersion', version: 1 }
  world.put(2, 'g job', '1')
  for (let worker = 0; worker < 20; worker++) {
    world.write(2, 'g job', { op: 'delete' }, { condition })
    world.write(2, 'g lock', put, { condition: { type: 'ifAbsent' } })
    world.write(2, 'f', { op: 'add', value: ONE })
  }
  world.settle()
  assert.equal([second.keys.conflicts, second.gauge('contended_key_shard')], [0, -1])
  const session = { client: 'retried', number: 1 }
  for (const _ of [1, 2]) world.write(2, 'f', put, { condition, session })
  transact(world, 'c', add('d'), add('f', condition))
  world.pass(300)
  assert.equal([second.keys.conflicts, second.gauge('contended_key_shard')], [2, 2])
  assert.equal([first.keys.conflicts, [...first.keys.aborts]], [0, [['check-failed', 1]]])
})

test('reads and writes report their lock waits, and a batch that waited counts once as load', () => {
  const { world, second } = cluster()
  const release = lock(world, 'g')
  world.put(2, 'g', '5')
  world.pass(LOCK_WAIT_MS, [2])
  world.request(2, { type: 'gets', keys: ['f', 'g'] })
  world.pass(100, [2])
  release()
  const { waits, timeouts } = second.keys
  assert.equal([waits.read.sum, waits.write.sum], [0.1, LOCK_WAIT_MS / 1000])
  assert.equal(timeouts, { read: 0, write: 1, transaction: 0 })
  assert.equal(
    second.top().hottest.map(({ reads }) => Math.round(reads * 10)),
    [1, 1],
  )
})

test("a transaction's lock wait is one span, with the shard and the holder but not the key", () => {
  const { world, second } = cluster()
  const release = lock(world, 'g secret')
  const id = transact(world, 'waiter', add('d'), add('g secret'))
  world.settle()
  world.pass(300)
  release()
  world.pass(200)
  assert.is(world.said(id), 'ok()')
  assert.equal([countOf(second.keys.waits.transaction), second.keys.timeouts.transaction], [1, 0])
  assert.is(second.top().contended[0].key, 'g secret')
  const spans = second.spans.named('shardkv.atomic')
  const [wait, ...others] = spans.filter(span => span.attributes['shardglass.side'] === 'waiter')
  const idsOf = client => atomicIds('test', { client, number: 1 })
  assert.equal([wait.traceId, wait.links, others], [idsOf('waiter').traceId, [idsOf('holder')], []])
  assert.is(wait.attributes['shardglass.shard'], 3)
  near(wait.end - wait.start, 300_000, 0.2)
  assert.not.match(JSON.stringify(spans), 'secret')
})

test('a transaction that never gets its lock counts as a timed-out wait and as an abort', () => {
  const { world, first, second } = cluster()
  lock(world, 'g')
  const deliver = world.deliver.bind(world)
  world.deliver = matches => {
    world.drop(({ message }) => message.task?.type === 'settle')
    return deliver(matches)
  }
  const id = transact(world, 'waiter', add('d'), add('g'))
  world.pass(9_000)
  assert.is(world.said(id), 'givenUp')
  assert.equal([second.keys.timeouts.transaction, [...first.keys.aborts]], [1, [['timeout', 1]]])
})

test('an expired key that cannot be deleted is a backlog until it is', () => {
  const { world, second } = cluster()
  const backlog = () =>
    ['shards', 'seconds'].map(unit => Math.round(second.gauge(`expiry_backlog_${unit}`)))
  world.write(2, 'g', { op: 'put', value: ONE, ttlMs: 1_000 })
  world.settle()
  const release = lock(world, 'g')
  assert.equal(backlog(), [0, 0])
  world.pass(4_000, [2])
  assert.equal(backlog(), [1, 3])
  release()
  world.pass(500)
  assert.equal(backlog(), [0, 0])
})

test('the steps of a recovery reach their counters', () => {
  const { shards, sink } = new EventMetrics(1, () => 0)
  const events = [
    { type: 'shardsReconciled', outcome: 'lost', shards: [1, 2] },
    { type: 'transactionResolved', outcome: 'aborted' },
  ]
  sink(events, { micros: 0, wallMs: 0 })
  assert.equal([shards.reconciled.lost, shards.resolved.aborted], [2, 1])
})

test('/v1/top names only the keys that the token may read, and rejects bad parameters', async () => {
  const activity = new KeyActivity()
  for (const [shard, name] of [
    [1, 'other'],
    [1, 'other'],
    [2, 'tenant/café'],
  ]) {
    const key = Buffer.from(name).toString('latin1')
    activity.on({ type: 'keySampled', shard, key, isWrite: true, weight: 1 }, 0)
    activity.on({ type: 'keyConflicted', shard, key }, 0)
  }
  const options = { report: query => activity.report(query, 0), shardCount: () => 16 }
  const node = new KvNode({ moreRoutes: [topRoute()], top: options })
  const top = async (query, token = TOKENS.reader) => {
    const response = await node.request('GET', `/v1/top${query}`, { token })
    const { shards, hottest, contended } = await response.json()
    if (!response.ok) return response.status
    return [...shards, ...hottest, ...contended].map(row => row.key ?? row.shard).join(' ')
  }
  assert.is(await top('?limit=1'), '1 other other')
  assert.is(await top('?shard=2'), '2 tenant/café tenant/café')
  assert.is(await top('?limit=1', TOKENS.prefixed), 'tenant/café tenant/café')
  assert.is(await top('?shard=1', TOKENS.prefixed), '')
  for (const token of [null, TOKENS.peer]) assert.is(await top('', token), 401)
  for (const query of ['limit=0', 'limit=101', 'limit=x', 'shard=16', 'shard=-1', 'shard=']) {
    assert.is(await top(`?${query}`), 400, query)
  }
})

test.run()
