// Queries over segments of several retention classes, which overlap in time.

import Database from 'better-sqlite3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { parseCursor } from '../../../ops/archive/cursor.ts'
import { runQuery } from '../../../ops/archive/query.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { storedSpan, storedSpans } from '../../support/traces/stored-spans.ts'
import { ANY_TIME, DAY_MS, TestSegmentStore } from '../../support/traces/test-segment-store.ts'

const test = suite('queries across classes')
let rig: TestSegmentStore

test.before.each(() => {
  rig = new TestSegmentStore()
  rig.bytesMax = 16 * 1024 ** 2
  rig.open()
})
test.after.each(() => rig.remove())

const idsOf = spans => spans.map(span => span.spanId)

/** Ids on all pages of a list. */
function listed(
  type,
  { filter = {}, limit = 7, order = 'newest', isTimeUp = false, ...more } = {},
) {
  const ids = []
  let before = null
  for (let pages = 0; pages < 1_000; pages++) {
    const page = { order, limit, before }
    const question = { type, filter: { ...ANY_TIME, ...filter }, page, ...more }
    const found = runQuery(rig.search, question, () => isTimeUp)
    ids.push(...idsOf(found.spans ?? found.requests))
    if (found.next === null) return ids
    before = parseCursor(found.next)
  }
  throw new Error('the pages do not end')
}

/** Three days of spans of all classes in turn, oldest first. */
function interleaved() {
  return Array.from({ length: 120 }, (_, at) => {
    rig.nowMs += DAY_MS / 40
    const span = storedSpan(['ordinary', 'slow', 'election', 'failed'][at % 4], rig.nowMs)
    rig.store([span])
    return span
  })
}

test('pages list every span once and in order, even if each runs out of time', () => {
  const spans = interleaved().reverse()
  const requests = spans.filter(span => span.name === SPAN.request)
  for (const isTimeUp of [false, true]) {
    assert.equal(listed('spans', { isTimeUp }), idsOf(spans))
    assert.equal(listed('slowRequests', { isTimeUp }), idsOf(requests))
  }
})

test('a match is found behind hundreds of small blocks', () => {
  const wanted = storedSpan('ordinary', rig.nowMs, {
    durationMicros: 1,
    attributes: [ATTR.group, 2],
  })
  rig.store([wanted])
  for (let at = 1; at <= 300; at++) rig.store([storedSpan('ordinary', rig.nowMs + at)])
  for (const order of ['newest', 'slowest']) {
    assert.equal(listed('spans', { order, filter: { gid: 2 } }), [wanted.spanId])
    assert.is(new Set(listed('spans', { order, limit: 200 })).size, 301)
  }
})

test('slow and failed requests are found by kind, duration, shard, key hash and token', () => {
  const [key, other] = ['a'.repeat(16), 'b'.repeat(16)]
  const request = (kind, attributes, more = {}) =>
    storedSpan(kind, rig.nowMs--, { attributes, ...more })
  const spans = {
    slow: request('slow', [ATTR.shard, 5, ATTR.keyHash, key]),
    failed: request('failed', [ATTR.shard, 5, ATTR.keyHash, other]),
    both: request('failed', [ATTR.shard, 6, ATTR.token, 'shop'], { durationMicros: 9e6 }),
    sampled: request('slow', [ATTR.shard, 5, ATTR.keyHash, key], { durationMicros: 900 }),
    batch: request('slow', [
      'shardglass.shards',
      '5,16',
      'shardglass.key_hashes',
      `${other},${key}`,
    ]),
    large: request('slow', ['shardglass.shards', '4,5']),
  }
  rig.store([...Object.values(spans), storedSpan('ordinary', rig.nowMs, { durationMicros: 9e6 })])
  for (const [query, expected] of [
    [{}, 'slow failed both batch large'],
    [{ only: 'failed' }, 'failed both'],
    [{ only: 'failed', order: 'slowest' }, 'both failed'],
    [{ only: 'slow' }, 'slow both batch large'],
    [{ filter: { minMicros: 1e6 } }, 'failed both'],
    [{ filter: { shard: 6 } }, 'both'],
    [{ tokenName: 'shop' }, 'both'],
    [{ keyHash: key, filter: { shard: 5 } }, 'slow batch large'],
    [{ keyHash: key, filter: { minMicros: 0 } }, 'slow sampled batch large'],
  ]) {
    const ids = expected.split(' ').map(name => spans[name].spanId)
    assert.equal(listed('slowRequests', { ...query, limit: 1 }), ids, JSON.stringify(query))
  }
})

test('failed requests in the overflow are found too', () => {
  rig.store(storedSpans('failed', rig.nowMs, 4_000))
  assert.ok(rig.retention.overflow.spans > 0)
  assert.is(new Set(listed('slowRequests', { only: 'failed', limit: 1_000 })).size, 4_000)
})

test('a scan returns each span of an interval once, in either direction', () => {
  const wanted = interleaved().slice(10, 100)
  const interval = { fromMicros: wanted[0].startMicros, toMicros: wanted.at(-1).startMicros }
  for (const options of [{ limit: 1 }, { limit: 7 }, { isTimeUp: () => true }]) {
    const { spans, gaps } = rig.scan(interval, options)
    assert.equal([idsOf(spans).sort(), gaps], [idsOf(wanted), []])
    assert.equal(rig.scan(interval, { ...options, isReverse: true }).spans, spans.reverse())
  }
})

test('a scan reports damaged and evicted segments, and returns the rest', () => {
  const spans = interleaved()
  const [first] = rig.shelf.segments()
  const db = new Database(first.path)
  db.exec("UPDATE blocks SET data = x'ff'")
  db.close()
  const found = rig.scan()
  assert.is(found.spans.length, spans.length - first.spans)
  assert.match(found.gaps.join(), 'segment 1 is unreadable')
  rig.nowMs += 5 * DAY_MS
  rig.shelf.maintain()
  const resumed = { type: 'scan', filter: ANY_TIME, limit: 5, after: { segment: 1, id: 1 } }
  assert.match(runQuery(rig.search, resumed).gaps.join(), 'evicted')
})

test.run()
