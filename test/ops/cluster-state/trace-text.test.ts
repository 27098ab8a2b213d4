import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { archivedSpan, handoffLine, instanceLine } from '../../../ops/archive/lines.ts'
import { ProtobufDecoder } from '../../../ops/archive/otlp-protobuf.ts'
import { pauseOf } from '../../../ops/archive/pause.ts'
import { bytesText, durationText, timeText } from '../../../ops/cluster-state/format.ts'
import {
  handoffText,
  instanceText,
  mainRequest,
  requestText,
  slowestPart,
} from '../../../ops/cluster-state/trace-text.ts'
import { waterfall } from '../../../ops/cluster-state/waterfall.ts'
import type { ArchivedSpan } from '../../../server/telemetry/otlp/archive-responses.ts'
import type { OtlpSpan } from '../../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, EVENT, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import {
  event,
  handoffSpans,
  instanceSpan,
  nodeResource,
  protobufBody,
  readableSpan,
} from '../../support/traces/archive-spans.ts'

const test = suite('trace text')
const MICROS = Date.UTC(2026, 10, 25, 10, 42, 1) * 1000 + 123_456

function stored(...spans: Parameters<typeof protobufBody>[0]): readonly OtlpSpan[] {
  return new ProtobufDecoder().decode(protobufBody(spans)).spans
}

function archived(...spans: Parameters<typeof protobufBody>[0]): readonly ArchivedSpan[] {
  return stored(...spans).map(archivedSpan)
}

/** An instance with round times: queued, 3 ms later sent, a quorum, one late. */
function plainInstance(more: object = {}) {
  const accepted = (acceptor: number, at: number, durable: number, isQuorum: boolean) =>
    event(EVENT.accepted, MICROS + at, {
      [ATTR.acceptor]: acceptor,
      [ATTR.durable]: durable,
      [ATTR.answered]: durable + 50,
      [ATTR.isQuorum]: isQuorum,
    })
  return readableSpan({
    name: SPAN.instance,
    ...{
      traceId: 'a'.repeat(32),
      spanId: 'b'.repeat(16),
      startMicros: MICROS,
      durationMicros: 9_000,
    },
    resource: nodeResource(1, 0),
    attributes: {
      [ATTR.slot]: 4_711,
      [ATTR.ballot]: '3.0',
      [ATTR.origin]: 'own',
      [ATTR.path]: 'accept_only',
      [ATTR.commands]: 12,
      [ATTR.bytes]: 3_482,
      [ATTR.quorum]: 2,
      [ATTR.members]: 3,
      [ATTR.outcome]: 'ok',
    },
    events: [
      event(EVENT.queued, MICROS),
      event(EVENT.proposed, MICROS + 3_000),
      accepted(2, 5_000, 1_500, false),
      accepted(0, 6_000, 2_900, true),
      event(EVENT.decided, MICROS + 6_000),
      event(EVENT.applied, MICROS + 6_250),
      accepted(1, 9_000, 5_100, false),
    ],
    ...more,
  })
}

test('an instance is shown step by step, in words and to scale', () => {
  const text = instanceText(1, 4_711, archived(plainInstance()), 94, () => new Map([[1, 'kv1b']]))
  assert.is(
    text,
    `slot 4711 of group 1: decided after 6.00 ms, applied after 6.25 ms
12 commands (3.40 KiB), its own, ballot 3.0, phase 1 done before, quorum 2 of 3
2026-11-25 10:42:01.123456 UTC, led by kv1a, trace ${'a'.repeat(32)}

0.00 ms  the oldest command of the batch arrived                              |*             |
3.00 ms  accepts sent: a batch of 12 commands, batched over 3.00 ms           |----*         |
5.00 ms  acceptor 2: durable in 1.50 ms, answered in 1.55 ms                  |    ---*      |
6.00 ms  kv1a (leader): durable in 2.90 ms, answered in 2.95 ms; quorum of 2  |    -----*    |
6.00 ms  decided                                                              |    -----*    |
6.25 ms  applied                                                              |         *    |
9.00 ms  kv1b: durable in 5.10 ms, answered in 5.15 ms                        |    ---------*|`,
  )
})

test('an acceptor that was asked later is marked so', () => {
  const attributes = { [ATTR.acceptor]: 1, [ATTR.asked]: 14_000, [ATTR.durable]: 300 }
  const events = [event(EVENT.proposed, MICROS), event(EVENT.accepted, MICROS + 15_000, attributes)]
  const text = instanceText(1, 4_711, archived(plainInstance({ events })), 100)
  assert.match(text, /acceptor 1: asked 14\.00 ms later, durable in 0\.30 ms +\| +--\*\|/)
})

test('an acceptor that wrote a span of its own stands among the steps', () => {
  const { traceId } = plainInstance().spanContext()
  const refusal = readableSpan({
    name: SPAN.accept,
    ...{ traceId, spanId: 'c'.repeat(16), startMicros: MICROS + 4_000, durationMicros: 0 },
    resource: nodeResource(1, 1),
    attributes: {
      [ATTR.slot]: 4_711,
      [ATTR.ballot]: '3.0',
      [ATTR.acceptor]: 1,
      [ATTR.outcome]: 'ballot',
      [ATTR.promised]: '4.1',
    },
  })
  const text = instanceText(1, 4_711, archived(plainInstance(), refusal), 120)
  assert.match(
    text,
    /4\.00 ms {2}kv1b itself: refused ballot 3\.0 \(ballot, it had promised 4\.1\)/,
  )
  const alone = instanceText(1, 4_711, archived(refusal), 120)
  assert.match(alone, /no leader's span, only acceptors' own/)
})

test('an acceptance that the leader reports after the decision is not shown as a refusal', () => {
  const { traceId } = plainInstance().spanContext()
  const late = readableSpan({
    name: SPAN.accept,
    ...{ traceId, spanId: 'd'.repeat(16), startMicros: MICROS + 3_000, durationMicros: 9_000 },
    resource: nodeResource(1, 0),
    attributes: {
      [ATTR.slot]: 4_711,
      [ATTR.ballot]: '3.0',
      [ATTR.acceptor]: 1,
      [ATTR.outcome]: 'late',
      [ATTR.durable]: 5_100,
      [ATTR.answered]: 5_150,
    },
    events: [event(EVENT.accepted, MICROS + 12_000)],
  })
  const text = instanceText(1, 4_711, archived(plainInstance(), late), 120)
  assert.match(
    text,
    /12\.00 ms {2}acceptor 1 accepted after the decision: durable in 5\.10 ms, answered in 5\.15 ms/,
  )
  assert.not.match(text, /refused/)
})

test('every leader that proposed in a slot is shown, and logs of other incarnations are named', () => {
  const first = instanceSpan({ slot: 9, startMicros: MICROS, ballot: '3.0' })
  const second = instanceSpan({
    slot: 9,
    startMicros: MICROS + 9,
    ballot: '4.1',
    origin: 'inherited',
  })
  const other = instanceSpan({ slot: 9, startMicros: MICROS - 9e9, formation: 'f0' })
  const text = instanceText(1, 9, archived(first, second, other), 100)
  assert.match(text, /ballot 3\.0[\s\S]*inherited from an earlier leader, ballot 4\.1/)
  assert.match(text, /an older log of group 1, slot 9/)
  assert.match(text, /2 incarnations/)
})

test('lines stay within the width, whatever the span says, and nothing escapes to the terminal', () => {
  const hostile = `\u001b[31m${'x'.repeat(3_000)}`
  const span = readableSpan({
    name: hostile,
    ...{
      traceId: 'd'.repeat(32),
      spanId: 'e'.repeat(16),
      startMicros: MICROS,
      durationMicros: 5e9,
    },
    resource: nodeResource(2, 1),
    attributes: { [ATTR.outcome]: hostile },
    events: [event(hostile, MICROS + 1, { [hostile]: hostile })],
  })
  for (const width of [undefined, 10, 72, 100, 5_000]) {
    const answer = {
      traceId: 'd'.repeat(32),
      spans: [...archived(span)],
      instances: [],
      isPartial: true,
    }
    const text = requestText(answer, width)
    assert.match(text, /search timed out: some instances may be missing/)
    assert.not(text.includes('\u001b'))
    const picture = text.split('\n').slice(4)
    const longest = Math.max(...picture.map(line => line.length))
    assert.ok(longest <= Math.min(160, Math.max(72, width ?? 110)), `${longest} at ${width}`)
  }
})

test('a request that changed keys in several groups shows what each of them did', () => {
  const ids = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16) }
  const request = { name: SPAN.request, ...ids, startMicros: MICROS, durationMicros: 9_000 }
  const part = (gid: number, shard: number, outcome: string, events: readonly [string, number][]) =>
    readableSpan({
      name: SPAN.atomic,
      ...{ traceId: 'c'.repeat(32), spanId: `${gid}`.repeat(16) },
      ...{ startMicros: MICROS + 500, durationMicros: 6_000, resource: nodeResource(gid, 0) },
      attributes: { [ATTR.shard]: shard, [ATTR.outcome]: outcome },
      events: events.map(([name, at]) => event(name, MICROS + at, { [ATTR.slot]: 70 + gid })),
    })
  const other = (outcome: string) => [
    part(1, 3, outcome, [[EVENT.decided, 4_000]]),
    part(2, 9, outcome, [
      [EVENT.held, 2_000],
      [EVENT.finished, 6_500],
    ]),
  ]
  const textOf = (outcome: string) => {
    const spans = [...archived(readableSpan({ ...request, resource: nodeResource(1, 0) }))]
    const instances = [...archived(...other(outcome))]
    return requestText({ traceId: ids.traceId, spans, instances, isPartial: false }, 120)
  }
  const done =
    /shard 9 locks its keys in slot 72[\s\S]*shard 3 coordinator decision: done in slot 71[\s\S]*shard 9 commits its writes in slot 72/
  assert.match(textOf('done'), done)
  assert.match(textOf('failed'), /shard 9 unlocks its keys, unchanged in slot 72/)
})

test('a diagram is drawn even for zero duration or far too many steps', () => {
  const step = (atMicros: number) => ({ atMicros, sinceMicros: atMicros, actor: 'x', text: 'y' })
  assert.match(waterfall([step(5)], { isActorShown: true }), /^0 µs {2}x {2}y {2}\|\* +\|$/)
  const many = waterfall(
    Array.from({ length: 1_000 }, (_, at) => step(at)),
    { isActorShown: false },
  )
  assert.is(many.split('\n').length, 401)
  assert.match(many, /… and 600 more$/)
})

test("a handoff is one story of both sides, and says which side's span is missing", () => {
  const spans = stored(
    ...handoffSpans({ config: 3, shard: 17, from: 1, to: 2, startMicros: MICROS }),
  )
  const line = handoffLine(3, 17, spans)
  const text = handoffText(line, spans.map(archivedSpan), 110)
  assert.match(
    text,
    /^shard 17 from group 1 to group 2 at configuration 3: ok, clients waited 21\.00 ms/,
  )
  const order = [
    'froze shard 17',
    'part 1 sent',
    'part 1 committed',
    'serves the shard',
    'released the shard',
  ]
  const places = order.map(words => text.indexOf(words))
  assert.equal(
    places,
    [...places].sort((one, other) => one - other),
  )
  assert.ok(places.every(place => place > 0))
  const [giver] = spans
  const half = handoffText(handoffLine(3, 17, [giver!]), [archivedSpan(giver!)], 110)
  assert.match(half, /ok, pause unknown\n[\s\S]*no span of the destination/)
})

test('clients wait from the freeze until the destination serves, whenever the source hears of it', () => {
  const told = (...events: readonly (readonly [string, number])[]) => ({
    events: events.map(([name, seconds]) => ({ name, atMicros: MICROS + seconds * 1e6 })),
  })
  const giver = told([EVENT.frozen, 1], [EVENT.acknowledged, 6.73], [EVENT.released, 7])
  const taker = told([EVENT.awaited, 0.2], [EVENT.installed, 2.56])
  assert.is(pauseOf([giver, taker]), 1.56e6)
  assert.is(pauseOf([taker, giver]), 1.56e6)
  assert.is(pauseOf([giver]), null)
  assert.is(pauseOf([taker]), null)
  assert.is(pauseOf([told([EVENT.frozen, 3]), taker]), 0, 'by clocks that differ')
})

test('the slowest phase of an instance is named', () => {
  const of = (...events: ReturnType<typeof event>[]) =>
    slowestPart(instanceLine(stored(plainInstance({ events }))[0]!))
  const answer = (acceptor: number, at: number, durable: number, isQuorum = false) =>
    event(EVENT.accepted, MICROS + at, {
      [ATTR.acceptor]: acceptor,
      [ATTR.durable]: durable,
      [ATTR.isQuorum]: isQuorum,
    })
  const decided = (at: number) => event(EVENT.decided, MICROS + at)
  const applied = (at: number) => event(EVENT.applied, MICROS + at)
  assert.match(
    of(answer(1, 8_000, 7_500, true), decided(8_000), applied(8_100)),
    /acceptor 1, .*its disk 7\.50 ms/,
  )
  assert.match(of(answer(1, 8_000, 500, true), decided(8_000), applied(8_100)), /not its disk/)
  assert.match(of(answer(1, 100, 50, true), decided(100), applied(8_900)), /^applying, 8\.80 ms/)
  assert.match(
    of(answer(1, 100, 50, true), decided(100), applied(200), answer(2, 9_000, 1)),
    /late response from acceptor 2; decided after 100 µs/,
  )
  const sent = event(EVENT.proposed, MICROS + 7_000)
  assert.match(
    of(sent, answer(1, 8_000, 900, true), decided(8_000), applied(9_000)),
    /^waiting for a slot, 7\.00 ms/,
  )
  assert.match(of(event(EVENT.abandoned, MICROS + 9)), /^not decided/)
})

test('figures have a unit and three digits that matter', () => {
  const rows: readonly (readonly [number, string])[] = [
    [0, '0 µs'],
    [734, '734 µs'],
    [1_234, '1.23 ms'],
    [63_700, '63.7 ms'],
    [871_000, '871 ms'],
    [12_340_000, '12.3 s'],
    [312e6, '5 min 12 s'],
    [7 * 86_400e6, '7 days'],
  ]
  for (const [micros, text] of rows) assert.is(durationText(micros), text)
  assert.is(bytesText(512), '512 B')
  assert.is(bytesText(2 * 1024 ** 3), '2.00 GiB')
  assert.is(timeText(MICROS), '2026-11-25 10:42:01.123456 UTC')
})

test('a trace is headed by its longest request that was not redirected', () => {
  const spans = [
    [9, 'wrong-group'],
    [1, 'noSuchKey'],
    [5, 'ok'],
  ].map(([durationMicros, outcome]) => ({
    name: 'request',
    durationMicros,
    attributes: { 'shardglass.outcome': outcome },
  }))
  assert.ok(mainRequest(spans) === spans[2])
})

test.run()
