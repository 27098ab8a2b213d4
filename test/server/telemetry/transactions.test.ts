// A transaction across groups is one trace, whichever node responds and whichever dies meanwhile.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { atomicIds } from '../../../server/telemetry/otlp/span-model.ts'
import type { Span } from '../../../server/telemetry/traces/span.ts'
import { DirectedShards, KEYS } from '../../support/core/directed-shards.ts'
import { SpanCollector, steps } from '../../support/traces/span-collector.ts'

const test = suite('spans of transactions')

/** What both groups tell when group 1 is asked to add 1 to these keys: it has `d` and `e`, group 2 `f` and `g`. */
function changed(keys: readonly string[], first = '10'): readonly (readonly Span[])[] {
  const collectors = [1, 2].map(gid => new SpanCollector(gid))
  const world = new DirectedShards(2, {}, () => RULES.length - 1)
  world.onTold = (gid, events, now) => collectors[gid - 1]?.events.onEvents(events, now)
  for (const { events } of collectors) {
    const ballot = { round: 1, replica: 0, incarnation: 'one' }
    const now = { micros: world.micros, wallMs: world.wallMs }
    events.onEvents([{ type: 'leaderChanged', leader: 0, ballot }], now)
  }
  world.configure(1, 1, 2, 2)
  world.settle()
  for (const [shard, key] of KEYS.entries())
    world.put(shard < 2 ? 1 : 2, key, key === 'd' ? first : '10')
  world.settle()
  const items = keys.map(key => {
    return {
      key,
      condition: { type: 'none' },
      write: { op: 'add', value: Buffer.from('1') },
    } as const
  })
  world.request(1, { type: 'atomic', items, session: { client: 'c', number: 7, acked: 0 } })
  world.settle()
  world.pass(300)
  return collectors.map(collector => collector.named('shardkv.atomic'))
}

const outcomes = (spans: readonly (Span | undefined)[]) =>
  spans.map(
    span => `${span?.attributes['shardglass.side']} ${span?.attributes['shardglass.outcome']}`,
  )

test("each shard that locks keys adds a span to the transaction's trace", () => {
  const [own = [], foreign = []] = changed(['d', 'f', 'g'])
  const [home, first, second] = [...own, ...foreign]
  const { traceId, spanId } = atomicIds('test', { client: 'c', number: 7 })
  assert.equal([home?.traceId, home?.spanId, home?.parentSpanId], [traceId, spanId, null])
  assert.equal([own.length, foreign.length], [1, 2])
  for (const part of foreign) assert.equal([part.traceId, part.parentSpanId], [traceId, spanId])
  assert.is.not(first?.spanId, second?.spanId)
  assert.equal([steps(home), steps(first)], [['decided'], ['held', 'finished']])
  assert.equal(outcomes([home, first, second]), ['home done', 'other done', 'other done'])
  assert.ok((home?.start ?? 0) <= (first?.start ?? 0), 'home begins with the request')
})

test('an aborted transaction is traced as such, and a single-group one adds no spans', () => {
  const [own = [], foreign = []] = changed(['d', 'g'], 'no number')
  assert.equal(outcomes([...own, ...foreign]), ['home failed', 'other undone'])
  assert.equal(changed(['d', 'e']), [[], []])
})

test.run()
