// Elections and leaderships as spans.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { DirectedGroup } from '../../support/core/directed-group.ts'
import { SpanCollector } from '../../support/traces/span-collector.ts'

const test = suite('spans of elections')

const BALLOT = { round: 3, replica: 0, incarnation: 'a0' }

test('one ballot may lose and then win, and each attempt has a span of its own', () => {
  const collector = new SpanCollector()
  const asked = { ballot: BALLOT, preparedAt: 0, promises: [] }
  const won = { inherited: 0, noops: 0, barrier: 1 }
  collector.tell([{ type: 'electionLost', reason: 'leader', startedAt: 1_000_000, ...asked }])
  collector.tell([{ type: 'electionLost', reason: 'leader', startedAt: 2_000_000, ...asked }])
  collector.tell([{ type: 'electionWon', startedAt: 3_000_000, ...asked, ...won }], 3_000_900)
  collector.tell([{ type: 'steppedDown', ballot: BALLOT, reason: 'ballot' }], 4_000_000)
  const elections = collector.named(SPAN.election)
  assert.is(new Set(elections.map(({ traceId }) => traceId)).size, 1)
  assert.is(new Set(elections.map(({ spanId }) => spanId)).size, 3)
  const [leadership] = collector.named(SPAN.leadership)
  assert.is(leadership?.parentSpanId, elections.at(-1)?.spanId, 'below the one that was won')
})

test('a change of members is one span, of the leader that proposed it', () => {
  const quick = { electionMax: 900_000, promoteAfter: 0, replaceAfter: 0 }
  const group = new DirectedGroup(3, quick)
  const collectors = [0, 1, 2].map(replica => new SpanCollector(1, replica))
  group.onTold = (replica, events, micros) => collectors[replica]?.tell(events, micros)
  group.pass(3_000)
  const leader = group.lives.findIndex((_, replica) => group.status(replica).role === 'leader')
  const staying = [leader, (leader + 1) % 3].toSorted()
  group.wanted = staying
  group.request(leader, 'x')
  group.pass(1_000)
  const spans = collectors.flatMap(collector => collector.named(SPAN.members))
  assert.is(spans.length, 1)
  const { attributes = {}, start = 0, end = 0 } = spans[0] ?? {}
  assert.is(attributes[ATTR.voters], staying.join(', '))
  assert.is(attributes[ATTR.votersBefore], '0, 1, 2')
  assert.ok(start <= end)
})

test.run()
