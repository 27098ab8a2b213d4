// The way of spans to a receiver: waiting, sending again, thinning, dropping, and what arrives.

import '../../support/steady-clock.ts'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SPAN, type SpanName } from '../../../server/telemetry/otlp/span-model.ts'
import { archiveSender } from '../../../server/telemetry/traces/archive-sender.ts'
import { EventSpans } from '../../../server/telemetry/traces/event-spans.ts'
import { collectorSender } from '../../../server/telemetry/traces/open-telemetry.ts'
import { made, type Span, type SpanSource } from '../../../server/telemetry/traces/span.ts'
import { SpanContext } from '../../../server/telemetry/traces/span-context.ts'
import { type Sent, SpanExport } from '../../../server/telemetry/traces/span-export.ts'
import { type Queued, SpanQueue } from '../../../server/telemetry/traces/span-queue.ts'
import { decodeRequest, encodeRequest } from '../../support/traces/otlp-definitions.ts'
import { OtlpReceiver } from '../../support/traces/otlp-receiver.ts'

const test = suite('export of spans')

function span(name: SpanName, more: Partial<Span> = {}): Span {
  return {
    name,
    kind: 'internal',
    traceId: 'ab'.repeat(16),
    spanId: 'cd'.repeat(8),
    parentSpanId: null,
    start: 1_790_000_000_123_456,
    end: 1_790_000_000_123_999,
    status: 'ok',
    attributes: {},
    events: [],
    links: [],
    ...more,
  }
}

function source(name: SpanName = SPAN.instance, isOrdinary = true): SpanSource {
  return {
    name,
    isOrdinary,
    span: isThin => span(name, { attributes: { 'shardglass.slot': isThin ? 0 : 1 } }),
  }
}

const SENT: Sent = { type: 'sent', rejected: 0, reason: '' }
const AWAY: Sent = { type: 'away', reason: 'ECONNREFUSED', isSilent: false, retryMs: null }
const REFUSED: Sent = { type: 'refused', reason: '400' }

/** Takes what it is sent as long as it answers; notes what it was sent. */
class Receiver {
  readonly got: Span[][] = []
  answer = SENT
  tries = 0

  readonly send = (batch: readonly Queued[]) => async (): Promise<Sent> => {
    this.tries += 1
    if (this.answer.type === 'sent') this.got.push(batch.map(one => one.source.span(one.isThin)))
    return this.answer
  }

  get count(): number {
    return this.got.reduce((sum, batch) => sum + batch.length, 0)
  }
}

function queued(spans: readonly Span[]): readonly Queued[] {
  return spans.map(one => ({ source: made(one), isThin: false }))
}

async function until(isTrue: () => boolean): Promise<void> {
  const end = performance.now() + 5_000
  while (!isTrue()) {
    if (performance.now() > end) throw new Error('it did not come to pass')
    await new Promise(resolve => setTimeout(resolve, 2))
  }
}

test('spans that come together are sent together, in order, and many at once in batches', async () => {
  const receiver = new Receiver()
  const out = new SpanExport({ send: receiver.send, delayMs: 5 })
  for (let count = 0; count < 3; count++) out.add(source())
  await until(() => receiver.count === 3)
  assert.is(receiver.got.length, 1)
  for (let count = 0; count < 1_000; count++) out.add(source())
  await until(() => receiver.count === 1_003)
  assert.ok(receiver.got.every(batch => batch.length <= 512))
  assert.equal(out.queue.counters[SPAN.instance], {
    exported: 1_003,
    thinned: 0,
    dropped: 0,
    failed: 0,
  })
  await out.stop(10)
})

test('while the receiver is away, spans wait; when it is back, each arrives once', async () => {
  const receiver = new Receiver()
  const heard: (string | null)[] = []
  const onAway = (reason: string | null) => heard.push(reason)
  const options = { send: receiver.send, delayMs: 1, retryMsMin: 2, quietMs: 0, onAway }
  const out = new SpanExport(options)
  receiver.answer = AWAY
  for (let count = 0; count < 200; count++) out.add(source())
  await until(() => receiver.tries >= 3)
  assert.is(receiver.count, 0)
  receiver.answer = SENT
  await until(() => receiver.count === 200)
  assert.equal(heard, ['ECONNREFUSED', null])
  assert.is(out.queue.counters[SPAN.instance].dropped, 0)
  await out.stop(10)
})

test('a receiver that starts a little later than the node causes no warning', async () => {
  const receiver = new Receiver()
  const heard: (string | null)[] = []
  const onAway = (reason: string | null) => heard.push(reason)
  const out = new SpanExport({ send: receiver.send, delayMs: 1, retryMsMin: 2, onAway })
  receiver.answer = AWAY
  out.add(source())
  await until(() => receiver.tries >= 3)
  receiver.answer = SENT
  await until(() => receiver.count === 1)
  assert.equal(heard, [])
  await out.stop(10)
})

test('a batch that the receiver refuses for good is counted, and does not block the rest', async () => {
  const receiver = new Receiver()
  const out = new SpanExport({ send: receiver.send, delayMs: 1 })
  receiver.answer = REFUSED
  out.add(source())
  await until(() => out.queue.counters[SPAN.instance].failed === 1)
  receiver.answer = SENT
  out.add(source())
  await until(() => receiver.count === 1)
  await out.stop(10)
})

test('a full queue thins ordinary instances first, drops many next, and keeps space for rare spans', () => {
  const queue = new SpanQueue({ thinFrom: 2, many: 4, max: 6 })
  for (let count = 0; count < 3; count++) queue.add(source())
  queue.add(source(SPAN.instance, false))
  queue.add(source(SPAN.request, false))
  queue.add(source(SPAN.accept, false))
  queue.add(source(SPAN.handoff, false))
  queue.add(source(SPAN.election, false))
  queue.add(source(SPAN.handoff, false))
  const taken = queue.take(100)
  assert.equal(
    taken.map(({ source: { name }, isThin }) => [name, isThin]),
    [
      [SPAN.instance, false],
      [SPAN.instance, false],
      [SPAN.instance, true],
      [SPAN.instance, false],
      [SPAN.handoff, false],
      [SPAN.election, false],
    ],
  )
  queue.count(taken, 'sent')
  const { counters } = queue
  assert.equal(counters[SPAN.instance], { exported: 3, thinned: 1, dropped: 0, failed: 0 })
  assert.is(counters[SPAN.request].dropped, 1)
  assert.is(counters[SPAN.accept].dropped, 1, 'while all look deep, each instance has some')
  assert.equal(counters[SPAN.handoff], { exported: 1, thinned: 0, dropped: 1, failed: 0 })
  assert.is(queue.size, 0)
})

test('at shutdown queued spans are sent within the grace period, and the rest are counted', async () => {
  const receiver = new Receiver()
  const out = new SpanExport({ send: receiver.send, delayMs: 60_000 })
  for (let count = 0; count < 300; count++) out.add(source())
  await out.stop(1_000)
  assert.is(receiver.count, 300)
  const away = new Receiver()
  away.answer = AWAY
  const lost = new SpanExport({ send: away.send, delayMs: 60_000 })
  for (let count = 0; count < 300; count++) lost.add(source())
  await lost.stop(200)
  assert.is(lost.queue.counters[SPAN.instance].dropped, 300)
  assert.is(lost.queue.size, 0)
})

test('a stop does not wait for an attempt that hangs: the batch is tried once more', async () => {
  const got: number[] = []
  let tries = 0
  const send = (spans: readonly Queued[]) => (): Promise<Sent> => {
    tries += 1
    if (tries === 1) return new Promise(() => undefined)
    got.push(spans.length)
    return Promise.resolve(SENT)
  }
  const out = new SpanExport({ send, delayMs: 1 })
  for (let count = 0; count < 5; count++) out.add(source())
  await until(() => tries === 1)
  out.add(source())
  await out.stop(1_000)
  assert.equal(got, [5, 1])
  assert.is(out.queue.counters[SPAN.instance].exported, 6)
  const stuck = new SpanExport({ send: () => () => new Promise(() => undefined), delayMs: 1 })
  stuck.add(source())
  await until(() => stuck.queue.size === 0)
  stuck.add(source())
  await stuck.stop(50)
  assert.is(stuck.queue.counters[SPAN.instance].dropped, 2)
})

test('nothing is kept of a batch that was sent', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const out = new SpanExport({ send: () => () => Promise.resolve(SENT), batchSpans: 1 })
  const heapAfter = async (batches: number): Promise<number> => {
    for (let count = 0; count < batches; count++) {
      out.add(source())
      await new Promise(setImmediate)
    }
    collect()
    return process.memoryUsage().heapUsed
  }
  const before = await heapAfter(2_000)
  const bytes = ((await heapAfter(10_000)) - before) / 10_000
  assert.ok(bytes < 100, `${Math.round(bytes)} bytes of each`)
})

const RESOURCE = {
  cluster: 'c',
  kind: 'shardkv',
  name: 'kv1a',
  gid: 1,
  replica: 2,
  version: '1',
} as const

test('over OTLP a span arrives as it was made, under its own ids, from its own process', async () => {
  const receiver = await OtlpReceiver.start()
  const to = { type: 'archive', url: receiver.url, peerTokens: (): [string] => ['secret'] } as const
  const send = archiveSender(to, RESOURCE)
  const parentSpanId = 'ef'.repeat(8)
  const links = [{ traceId: '12'.repeat(16), spanId: '34'.repeat(8) }]
  const attributes = { 'shardglass.slot': 9_007_199_254_740_991, word: 'ö', is: true, part: 0.5 }
  const events = [{ name: 'decided', at: 1_790_000_000_123_789, attributes: { n: 1 } }]
  const more = { parentSpanId, links, attributes, events } as const
  const one = span(SPAN.request, { kind: 'server', status: 'error', ...more })
  const two = span(SPAN.instance, { traceId: '56'.repeat(16), spanId: '78'.repeat(8) })
  assert.equal(await send(queued([one, two]))(), SENT)
  const [first, second] = receiver.spans
  assert.equal(first, {
    name: SPAN.request,
    kind: 2,
    traceId: one.traceId,
    spanId: one.spanId,
    parentSpanId,
    start: one.start,
    end: one.end,
    status: 2,
    attributes,
    resource: {
      'service.namespace': 'c',
      'service.name': 'shardkv',
      'service.version': '1',
      'service.instance.id': 'kv1a',
      'shardglass.group': 1,
      'shardglass.replica': 2,
    },
    events,
    links,
  })
  assert.equal([second?.traceId, second?.spanId], [two.traceId, two.spanId])
  assert.is(second?.parentSpanId, undefined)
  assert.is(receiver.headers[0]?.authorization, 'Bearer secret')
  receiver.status = 400
  assert.equal((await send(queued([two]))()).type, 'refused')
  await receiver.goAway()
  assert.equal((await send(queued([two]))()).type, 'away')
})

const LINKS = [{ traceId: '12'.repeat(16), spanId: '34'.repeat(8) }]
const ODD = {
  ...{ slot: 9_007_199_254_740_991, word: 'ö', is: false, part: 0.5, zero: 0, below: -3 },
  ...{ long: 'x'.repeat(300), ['key'.repeat(60)]: 1, most: 2 ** 35 + 127, bytes: 2 ** 31 },
}

/** Every kind of span as it may be, down to instances that are half known. */
function allKinds(): readonly Queued[] {
  const events = [{ name: 'decided', at: 1_790_000_000_123_789, attributes: ODD }]
  const more = { attributes: ODD, events, links: LINKS, parentSpanId: 'ef'.repeat(8) }
  const whole = Object.values(SPAN).map(name => span(name, { kind: 'client', ...more }))
  const bare = [span(SPAN.request, { status: 'error', kind: 'server' }), span(SPAN.accept)]
  return [...queued([...whole, ...bare, span(SPAN.election)]), ...instances()]
}

function instances(): readonly Queued[] {
  const found: Queued[] = []
  const spans = (source: SpanSource): void => {
    found.push({ source, isThin: false }, { source, isThin: true })
  }
  const context = new SpanContext({ cluster: 'c', gid: 1, replica: 0, spans, clock: () => 0 })
  const events = new EventSpans(context, 0)
  const ballot = { round: 3, replica: 0, incarnation: 'a' }
  const timing = (replica: number, at: number) => {
    return {
      replica,
      askedAt: replica === 1 ? 450 : 200,
      at,
      durableMicros: 300,
      answeredMicros: 20_000,
    }
  }
  const facts = { ballot, commands: 2, bytes: 100, queuedAt: 100, proposedAt: 200 } as const
  const resends = [{ to: 2, at: 700 }]
  // An answer that came before another one that was told first.
  const acceptors = [timing(1, 900), timing(0, 800)]
  const told = { ...facts, acceptors, resends } as const
  const ends = { decidedAt: 900, isLearned: false } as const
  const now = { micros: 1_000, wallMs: 1_790_000_000_000 }
  context.formed({ id: 'f', members: [0, 1, 2].map(replica => ({ replica, incarnation: 'a' })) })
  events.onEvents(
    [
      { type: 'slotDecided', slot: 1, origin: 'own', ...told, ...ends },
      { type: 'slotDecided', slot: 2, origin: 'noop', ...told, ...ends, queuedAt: 0 },
      { type: 'slotAbandoned', slot: 3, origin: 'inherited', ...told, reason: 'ballot' },
      { type: 'applied', from: 1, to: 1 },
      { type: 'acceptedLate', slot: 1, ballot, timing: timing(2, 950) },
    ],
    now,
  )
  events.stop()
  return found
}

test('a collector gets OTLP by its own definitions, and the archive the same, field by field', async () => {
  const receiver = await OtlpReceiver.start()
  const batch = allKinds()
  process.env.OTEL_EXPORTER_OTLP_ENDPOINT = receiver.url
  const toCollector = await collectorSender({
    ...{ resource: RESOURCE, encoding: 'json', log: () => undefined, onReload: () => undefined },
  })
  delete process.env.OTEL_EXPORTER_OTLP_ENDPOINT
  assert.equal(await toCollector(batch)(), SENT)
  const archive = { type: 'archive', url: receiver.url, peerTokens: (): [string] => ['p'] } as const
  assert.equal(await archiveSender(archive, RESOURCE)(batch)(), SENT)
  const [first, second] = receiver.bodies.map(body => withBytes(body))
  // What the definitions do not know, or know as another type, would be gone or changed.
  assert.equal(plain(decodeRequest(encodeRequest(first as object))), plain(first))
  assert.equal(byId(second), byId(first))
  assert.is(byId(first).length, batch.length)
  await receiver.goAway()
})

/** Each span with its resource and scope, in an order of their own: batches may be put together otherwise. */
function byId(request: unknown): readonly string[] {
  const { resourceSpans } = plain(request) as { resourceSpans: Parts[] }
  return resourceSpans
    .flatMap(({ resource, scopeSpans = [] }) =>
      scopeSpans.flatMap(({ scope, spans = [] }) =>
        spans.map(one => JSON.stringify(sorted({ resource, scope, one }))),
      ),
    )
    .sort()
}

type Parts = {
  readonly resource: unknown
  readonly scopeSpans?: readonly { readonly scope: unknown; readonly spans?: readonly unknown[] }[]
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted)
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1))
  return Object.fromEntries(entries.map(([name, of]) => [name, sorted(of)]))
}

/** OTLP/JSON writes ids in hex, where protobuf has bytes. */
function withBytes(value: unknown, key = ''): unknown {
  if (/^(trace|span|parentSpan)Id$/.test(key)) return Buffer.from(String(value), 'hex')
  if (Array.isArray(value)) return value.map(item => withBytes(item))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, of]) => [name, withBytes(of, name)]))
}

/** Numbers as texts, bytes as hex, and without what is nothing in protobuf: no text, 0, no list. */
function plain(value: unknown, isChosen = false): unknown {
  if (Buffer.isBuffer(value)) return value.toString('hex')
  if (Array.isArray(value)) return value.map(item => plain(item))
  if (typeof value === 'number') return String(value)
  if (typeof value !== 'object' || value === null) return value
  const isOneof = isChosen
  return Object.fromEntries(
    Object.entries(value)
      .map(([name, of]) => [name, plain(of, name === 'value')] as const)
      .filter(([, of]) => isOneof || !(of === '' || of === '0' || isEmpty(of))),
  )
}

function isEmpty(value: unknown): boolean {
  return value === null || value === undefined || (Array.isArray(value) && value.length === 0)
}

test.run()
