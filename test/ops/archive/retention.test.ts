import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { classOf, SHARES } from '../../../ops/archive/retention.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { sized } from '../../support/size.ts'
import { storedSpan, storedSpans } from '../../support/traces/stored-spans.ts'
import { DAY_MS, TestSegmentStore } from '../../support/traces/test-segment-store.ts'

const test = suite('retention')
const MB = 1024 ** 2
let rig: TestSegmentStore

test.before.each(() => {
  rig = new TestSegmentStore().open()
})
test.after.each(() => rig.remove())

function resize(bytesMax: number): void {
  rig.bytesMax = bytesMax
  rig.open()
}

/** Stores one span of each class, and returns a function that names those still there. */
function plant() {
  const kinds = ['election', 'failed', 'slow', 'ordinary'] as const
  const spans = kinds.map(kind => storedSpan(kind, rig.nowMs))
  rig.store(spans)
  return () => kinds.filter((_, at) => rig.has(spans[at]))
}

test('spans are classified by name, outcome and duration', () => {
  for (const [name, outcome, status, durationMicros, expected] of [
    [SPAN.instance, 'ok', 1, 49_999, 'ordinary'],
    [SPAN.instance, 'ok', 1, 50_000, 'slow'],
    [SPAN.instance, 'ballot', 0, 10, 'failed'],
    [SPAN.accept, 'late', 0, 10, 'ordinary'],
    [SPAN.request, 'conditionFailed', 1, 10, 'ordinary'],
    [SPAN.request, 'timeout', 2, 9e6, 'failed'],
    [SPAN.atomic, 'undone', 1, 10, 'ordinary'],
    [SPAN.catchUp, 'ok', 1, 10, 'slow'],
    [SPAN.leadership, 'noQuorum', 2, 9e6, 'rare'],
    ['GET /cart', 'ok', 2, 9e6, 'ordinary'],
  ]) {
    const fields = { name, status, durationMicros, attributes: [ATTR.outcome, outcome] }
    assert.is(classOf(storedSpan('ordinary', 0, fields)), expected, `${name} ${outcome}`)
  }
})

test('a wait for a lock or a change does not make a request slow', () => {
  const classAfter = (waited: number) =>
    classOf(
      storedSpan('ordinary', 0, {
        name: 'request',
        durationMicros: 9e6,
        attributes: [ATTR.waited, waited],
      }),
    )
  assert.equal([8.99e6, 8e6].map(classAfter), ['ordinary', 'slow'])
})

test('after ordinary instances have filled the archive several times, the first election is there', () => {
  const startMicros = rig.nowMs * 1000
  const left = plant()
  rig.flood(['ordinary'], sized(1.5, 5))
  rig.nowMs += DAY_MS // seals the election's segment
  rig.open()
  rig.flood(['ordinary'], sized(1.5, 5))
  assert.ok(rig.diskBytes <= rig.bytesMax, `${rig.diskBytes} bytes`)
  assert.equal(left(), ['election', 'failed', 'slow'])
  assert.is(rig.retention.rare.oldestMicros, startMicros)
  assert.ok(rig.retention.ordinary.oldestMicros > startMicros)
  assert.ok(rig.retention.ordinary.bytes > rig.bytesMax / 2, 'unused shares are not wasted')
})

test('a flood of slow and failed spans evicts neither rare spans nor earlier slow and failed ones', () => {
  const left = plant()
  rig.nowMs += DAY_MS
  rig.shelf.maintain()
  for (let restarts = 0; restarts < 4; restarts++) rig.open().flood(['slow', 'failed'], 0.5)
  assert.equal(left(), ['election', 'failed', 'slow'])
  assert.is(plant()().length, 4, 'new spans are still stored')
})

test('a flood leaves room for the important spans of its own class', () => {
  resize(16 * MB)
  for (let batch = 0; batch < 24; batch++) {
    rig.nowMs += 1
    rig.store([...storedSpans('handoff', rig.nowMs, 500), ...storedSpans('slow', rig.nowMs, 500)])
  }
  const before = rig.retention
  const stall = storedSpan('slow', rig.nowMs, { durationMicros: 8e6 })
  const flood = [...storedSpans('handoff', rig.nowMs, 500), ...storedSpans('slow', rig.nowMs, 500)]
  const important = [storedSpan('election', rig.nowMs), stall]
  rig.store([...flood, ...important])
  assert.ok(rig.retention.overflow.spans > before.overflow.spans + 900)
  const kept = rig.scan({ classes: ['rare', 'slow'] }).spans.map(span => span.spanId)
  for (const { spanId, name } of important) assert.ok(kept.includes(spanId), name)
  assert.is(rig.store(flood).duplicate, 1_000, 'overflow is deduplicated too')
})

test("a client that is refused all the time leaves room for an outage's requests", () => {
  resize(16 * MB)
  const requests = (reason: string, count: number) =>
    Array.from({ length: count }, () =>
      storedSpan('failed', rig.nowMs, { name: SPAN.request, attributes: [ATTR.reason, reason] }),
    )
  for (let batch = 0; batch < 24; batch++) {
    rig.nowMs += 1
    rig.store(requests('forbidden', 500))
  }
  const outage = requests('no-leader', 100)
  rig.store([...requests('forbidden', 500), ...outage])
  const kept = new Set(rig.scan({ classes: ['failed'] }).spans.map(span => span.spanId))
  assert.ok(rig.retention.overflow.spans > 0 && outage.every(({ spanId }) => kept.has(spanId)))
})

test('a flood that lasts for nine days is sampled on every day, within its share', () => {
  resize(16 * MB)
  for (let hour = 0; hour < 9 * 24; hour += 6) {
    rig.nowMs += DAY_MS / 4
    rig.store(storedSpans('failed', rig.nowMs, 800))
    assert.ok(rig.retention.failed.bytes <= rig.bytesMax * SHARES.failed, `hour ${hour}`)
  }
  const { spans } = rig.scan({ classes: ['failed'] })
  const ages = new Set(
    spans.map(span => Math.floor((rig.nowMs - span.startMicros / 1000) / DAY_MS)),
  )
  for (let days = 0; days < 7; days++) assert.ok(ages.has(days), `${days} days ago`)
})

test('every class lasts for the retention period, and restarts do not extend it', () => {
  const left = plant()
  for (let day = 1; day <= 9; day++) {
    rig.nowMs += DAY_MS - 60_000
    rig.open().shelf.maintain()
    if (day <= 7) assert.is(left().length, 4, `day ${day}`)
  }
  assert.equal(left(), [])
})

test('a lowered size limit is met at the expense of the class that exceeds its share', () => {
  resize(64 * MB)
  const left = plant()
  for (let batch = 0; batch < 15; batch++) rig.store(storedSpans('slow', ++rig.nowMs, 2_000))
  assert.ok(rig.retention.slow.bytes > 2 * MB)
  resize(2 * MB)
  rig.shelf.maintain()
  assert.ok(rig.diskBytes <= 2 * MB)
  assert.equal(left(), ['election', 'failed', 'ordinary'])
})

test.run()
