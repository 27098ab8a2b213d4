// What the trace of one instance costs, in µs of processor time: told by events, encoded, and in the
// archive decoded and stored, in batches of so many. One process, no network.
// Run: npm run lab -- span-cost [batch]

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ProtobufDecoder } from '../../ops/archive/otlp-protobuf.ts'
import { Shelf } from '../../ops/archive/segment-store.ts'
import type { Event } from '../../server/base/contract.ts'
import { EventSpans } from '../../server/telemetry/traces/event-spans.ts'
import type { SpanSource } from '../../server/telemetry/traces/span.ts'
import { SpanContext } from '../../server/telemetry/traces/span-context.ts'
import { SpanEncoder } from '../../server/telemetry/traces/span-encoder.ts'

const BATCH = Number(process.argv[2] ?? 256)
const BATCHES = 100
const ROUNDS = 8
const BALLOT = { round: 3, replica: 0, incarnation: 'a' }

const told: SpanSource[] = []
const context = new SpanContext({
  cluster: 'c',
  gid: 1,
  replica: 0,
  spans: source => told.push(source),
  clock: () => 0,
})
const events = new EventSpans(context, 0)
const members = [0, 1, 2].map(replica => ({ replica, incarnation: 'a' }))
context.formed({ id: 'f', members })
const startMs = Date.now()
let slot = 0

function instance(): void {
  slot += 1
  const at = slot * 1_000
  const timing = (replica: number, after: number) => {
    return {
      replica,
      askedAt: at,
      at: at + after + ((slot * 7_919) % 997),
      durableMicros: 300,
      answeredMicros: 320,
    }
  }
  const decided: Event = {
    type: 'slotDecided',
    slot,
    ballot: BALLOT,
    origin: 'own',
    commands: 20,
    bytes: 6_000,
    queuedAt: at + 1,
    proposedAt: at + 100,
    acceptors: [timing(0, 500), timing(1, 600)],
    resends: [],
    decidedAt: at + 700,
    isLearned: false,
  }
  const now = { micros: at + 999, wallMs: startMs + slot }
  events.onEvents([decided, { type: 'applied', from: slot, to: slot }], now)
  events.onEvents([{ type: 'acceptedLate', slot, ballot: BALLOT, timing: timing(2, 800) }], now)
}

function processorMicros(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}

const folder = mkdtempSync(join(tmpdir(), 'span-cost-'))
const shelf = new Shelf({
  ...{ folder, sync: 'normal', bytesMax: 2 ** 32, ageMsMax: 7 * 24 * 3_600_000 },
  nowMs: Date.now,
})
const encoder = new SpanEncoder({ resource: { 'service.name': 'kv' }, scope: 's', version: '1' })
const decoder = new ProtobufDecoder()
const rounds: number[][] = []
for (let round = 0; round < ROUNDS; round++) {
  const used = [0, 0, 0, 0]
  for (let batch = 0; batch < BATCHES; batch++) {
    told.length = 0
    const times = [processorMicros()]
    for (let count = 0; count < BATCH; count++) instance()
    times.push(processorMicros())
    const bytes = encoder.encode(told.map(source => ({ source, isThin: false })))
    times.push(processorMicros())
    const { spans } = decoder.decode(bytes)
    times.push(processorMicros())
    shelf.store([spans])
    times.push(processorMicros())
    for (const place of used.keys()) {
      used[place] = (used[place] ?? 0) + (times[place + 1] ?? 0) - (times[place] ?? 0)
    }
  }
  rounds.push(used.map(micros => micros / BATCHES / BATCH))
}
shelf.close()
rmSync(folder, { recursive: true })
const least = (place: number): string =>
  Math.min(...rounds.slice(1).map(used => used[place] ?? 0)).toFixed(1)
console.log(`told ${least(0)}, encoded ${least(1)}, decoded ${least(2)}, stored ${least(3)} µs`)
