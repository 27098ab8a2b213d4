// The span, log line and counter of each entry in the fleet's history.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { timelineText } from '../../../ops/archive/timeline-text.ts'
import { eventLines } from '../../../server/telemetry/logs/event-lines.ts'
import { EventMetrics } from '../../../server/telemetry/metrics/event-metrics.ts'
import { configTraceId, fleetTraceId, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { CLUSTER, SpanCollector, WALL_MS } from '../../support/traces/span-collector.ts'

const test = suite('steps of the controller')
const ballot = { round: 1, replica: 0, incarnation: 'a' }
const NOW = { micros: 0, wallMs: WALL_MS }

function changed(revision: number, op: string, fields = {}, isLeader = true) {
  const entry = { revision, slot: 7, at: WALL_MS, op, purpose: 'repair', actor: 'controller' }
  return {
    type: 'fleetChanged',
    entry: { ...entry, reason: 'm2 died', ...fields },
    gid: 2,
    isLeader,
  }
}

const DRAIN = changed(6, 'drain', { purpose: null, actor: 'ann' })

test('each step has a trace, linked to its slot and to the configuration that it made', () => {
  const master = new SpanCollector(0)
  master.tell([
    { type: 'formed', formation: { id: 'log', members: [{ replica: 0, incarnation: 'a' }] } },
    { type: 'leaderChanged', leader: 0, ballot },
  ])
  const at = master.micros
  const slot = { slot: 7, ballot, origin: 'own', commands: 1, bytes: 1, resends: [], acceptors: [] }
  const cause = { op: 'address', gid: 2, servers: [], actor: 'controller', reason: '' }
  const steps = [changed(4, 'place'), changed(5, 'stop')]
  master.tell([
    { type: 'slotDecided', ...slot, queuedAt: at, proposedAt: at, decidedAt: at },
    { type: 'configDecided', num: 3, slot: 7, loggedMs: WALL_MS, cause, isLeader: true },
    ...steps,
    changed(1, 'serve', { at: WALL_MS - 3_600_000 }),
  ])
  master.events.stop()
  const spans = master.named(SPAN.fleet)
  assert.deepEqual(
    spans.map(({ traceId }) => traceId),
    steps.map(({ entry }) => fleetTraceId(CLUSTER, entry)),
  )
  assert.notEqual(spans[0].traceId, spans[1].traceId)
  const [instance] = master.named(SPAN.instance)
  assert.deepEqual(
    spans.map(({ links }) => links.map(({ traceId }) => traceId)),
    [[instance.traceId, configTraceId(CLUSTER, 3)], [instance.traceId]],
  )
  assert.equal(timelineText(spans[0]), 'repair, place by controller in slot 7: m2 died')
})

test('the leader logs a step with its slot, and a refusal as a warning', () => {
  const lines = []
  const log = (level, text, fields) => lines.push([level, text, fields.slot, fields.reason])
  const sink = eventLines({ log, gid: 0, replica: 0, incarnation: 'a' })
  sink([changed(4, 'place'), changed(5, 'note'), DRAIN, changed(7, 'note', {}, false)], NOW)
  assert.deepEqual(lines, [
    ['info', 'the controller took a step', 7, 'm2 died'],
    ['warn', 'the controller cannot act', 7, 'm2 died'],
    ['info', 'changed the machines', 7, 'm2 died'],
    ['debug', 'the controller cannot act', 7, 'm2 died'],
  ])
})

test("only the leader counts steps, and an operator's action is none", () => {
  const { sink, shards } = new EventMetrics(0, () => 0)
  sink([changed(4, 'place'), changed(5, 'place', {}, false), DRAIN], NOW)
  assert.deepEqual([...shards.steps.entries()], [['place repair', 1]])
})

test.run()
