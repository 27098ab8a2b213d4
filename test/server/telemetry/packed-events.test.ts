// Instances are sent to the archive with their events packed as numbers, and read back unchanged.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { archivedSpan } from '../../../ops/archive/lines.ts'
import { ProtobufDecoder } from '../../../ops/archive/otlp-protobuf.ts'
import type { ProposalStats } from '../../../server/paxos/event.ts'
import { ATTR } from '../../../server/telemetry/otlp/span-model.ts'
import { archivedForm } from '../../../server/telemetry/traces/archived-form.ts'
import { type GroupInfo, InstanceRecord } from '../../../server/telemetry/traces/instance-record.ts'
import { SpanEncoder } from '../../../server/telemetry/traces/span-encoder.ts'

const test = suite('packed events')

const RESOURCE = {
  ...{ cluster: 'c', name: 'kv1a', gid: 1, replica: 2, version: '1' },
  kind: 'shardkv',
} as const
const GROUP: GroupInfo = {
  log: { cluster: 'c', gid: 1, formation: 'f' },
  ...{ quorum: 2, members: 3, voters: '0, 1, 2', offset: 1_790_000_000_000_000 },
}
const BALLOT = { round: 3, replica: 2, incarnation: 'a' }

function timing(replica: number, at: number, askedAt = 200) {
  return { replica, askedAt, at, durableMicros: 300, answeredMicros: 20_000 }
}

const FACTS: ProposalStats = {
  ...{ slot: 7, ballot: BALLOT, origin: 'own', commands: 2, bytes: 100 },
  ...{ queuedAt: 100, proposedAt: 200, acceptors: [timing(2, 800), timing(0, 900)], resends: [] },
}

function record(more: Partial<ProposalStats>, appliedAt = 1_000): InstanceRecord {
  const ends = {
    decidedAt: 900,
    isLearned: false,
    recordedAt: 1_000,
    phase1: null,
    abandoned: null,
  }
  const made = new InstanceRecord({ facts: { ...FACTS, ...more }, group: GROUP, ...ends })
  made.appliedAt = appliedAt
  return made
}

/** As the archive has it, and how many events came over the network. */
function sent(source: InstanceRecord) {
  const attributes = {
    ...{ 'service.name': 'shardkv', 'service.instance.id': 'kv1a' },
    ...{ [ATTR.group]: 1, [ATTR.replica]: 2 },
  }
  const encoder = new SpanEncoder({ resource: attributes, scope: 's', version: '1' })
  const body = encoder.encode([{ source, isThin: false }])
  const [span] = new ProtobufDecoder().decode(body).spans
  assert.ok(span)
  return { span: archivedSpan(span!), events: span!.events.length }
}

test('the archive shows the same events for an instance as its leader does', () => {
  const late = record({})
  late.addLate(timing(1, 20_950, 20_200))
  const sources = [
    record({}),
    late,
    record({ queuedAt: 0, origin: 'noop', commands: 0 }),
    record({ queuedAt: 200 }),
    record({}, 0),
    // An answer that came before another one that was told first, and one in the moment of the decision.
    record({ acceptors: [timing(1, 900), timing(2, 800, 250)] }),
    record({ bytes: 2 ** 31, acceptors: [timing(1, 2 ** 33), timing(2, 900)] }),
  ]
  for (const source of sources) {
    const { span, events } = sent(source)
    assert.equal(span, archivedForm(source.span(false), RESOURCE))
    assert.is(events, 0)
  }
})

test('events without a packed form are sent unchanged', () => {
  const source = record({ resends: [{ to: 1, at: 700 }] })
  const { span, events } = sent(source)
  assert.equal(span, archivedForm(source.span(false), RESOURCE))
  assert.is(events, 7)
})

test.run()
