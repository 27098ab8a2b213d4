// A simulated dashboard whose archive holds slow requests, a Paxos instance and a handoff.

import { archivedSpan, handoffLine, instanceLine, spanLine } from '../../../ops/archive/lines.ts'
import { ProtobufDecoder } from '../../../ops/archive/otlp-protobuf.ts'
import { ATTR, EVENT, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { event, nodeResource, protobufBody, readableSpan } from '../traces/archive-spans.ts'
import { DashboardRig, TOKEN } from './dashboard-rig.ts'
import { MASTERS, simulated, urlsOf } from './simulated-nodes.ts'

const START = 1_699_999_900_000_000

type Events = readonly (readonly [name: string, afterMs: number, attributes?: object])[]
type Fields = { id: number; name: string; gid?: number; startMs?: number; ms: number }

export const traceIdOf = (id: number): string => id.toString(16).padStart(32, 'a')

function span({ id, name, gid = 1, startMs = 0, ms }: Fields, attributes, events: Events) {
  const startMicros = START + 1000 * startMs
  const made = readableSpan({
    ...{ name, traceId: traceIdOf(id), spanId: traceIdOf(id).slice(16), attributes },
    ...{ startMicros, durationMicros: 1000 * ms, resource: nodeResource(gid, 0) },
    events: events.map(([kind, after, more]) => event(kind, startMicros + 1000 * after, more)),
  })
  return new ProtobufDecoder().decode(protobufBody([made])).spans[0]
}

const accepted = (acceptor: number, afterMs: number, diskMs: number): Events[number] => [
  EVENT.accepted,
  afterMs,
  {
    [ATTR.acceptor]: acceptor,
    [ATTR.durable]: 1000 * diskMs,
    [ATTR.answered]: 1000 * diskMs + 40,
    [ATTR.isQuorum]: acceptor === 1,
  },
]

const INSTANCE = span(
  { id: 100, name: SPAN.instance, startMs: 215, ms: 82 },
  {
    [ATTR.slot]: 7,
    [ATTR.ballot]: '3.0',
    [ATTR.commands]: 1,
    [ATTR.bytes]: 140,
    [ATTR.origin]: 'own',
    [ATTR.quorum]: 2,
    [ATTR.members]: 3,
    [ATTR.outcome]: 'ok',
  },
  [
    [EVENT.queued, 0],
    [EVENT.proposed, 12],
    accepted(0, 34, 21),
    accepted(1, 56, 31),
    [EVENT.decided, 56],
    [EVENT.applied, 70],
    accepted(2, 82, 48),
  ],
)

const SHARD = {
  [ATTR.shard]: 1,
  [ATTR.config]: 2,
  [ATTR.from]: 1,
  [ATTR.to]: 2,
  [ATTR.keys]: 9_000,
  [ATTR.shardBytes]: 4e6,
  [ATTR.outcome]: 'ok',
}
const HANDOFF = [
  span({ id: 101, name: SPAN.handoff, ms: 400 }, { ...SHARD, [ATTR.side]: 'giver' }, [
    [EVENT.planned, 0],
    [EVENT.chunk, 40],
    [EVENT.frozen, 280],
    [EVENT.chunk, 285],
    [EVENT.acknowledged, 310],
    [EVENT.released, 325],
    [EVENT.swept, 400],
  ]),
  span(
    { id: 102, name: SPAN.handoff, gid: 2, startMs: 5, ms: 297 },
    { ...SHARD, [ATTR.side]: 'taker' },
    [
      [EVENT.awaited, 0],
      [EVENT.chunk, 50],
      [EVENT.installed, 297],
    ],
  ),
]

const ELECTIONS = [
  span({ id: 103, name: SPAN.election, startMs: 90, ms: 120 }, { [ATTR.outcome]: 'won' }, []),
  span({ id: 104, name: SPAN.election, gid: 2, ms: 40 }, { [ATTR.outcome]: 'behind' }, []),
]

const attempt = (afterMs: number, ms: number, outcome: string): Events[number] => [
  EVENT.attempt,
  afterMs,
  { [ATTR.peerGroup]: 1, [ATTR.peer]: 0, [ATTR.outcome]: outcome, [ATTR.took]: 1000 * ms },
]

const REQUESTS = [
  ...[1, 2, 3, 4, 5, 6].map(id =>
    span(
      { id, name: SPAN.request, gid: 2, ms: 280 + 10 * id },
      {
        [ATTR.op]: 'put',
        [ATTR.outcome]: 'ok',
        [ATTR.token]: id % 2 ? 'billing' : 'checkout',
        [ATTR.decidedGroup]: 1,
        [ATTR.decidedSlot]: 7,
      },
      [attempt(0, 1, 'notLeader'), attempt(100, 1, 'notLeader'), attempt(210, 80, 'ok')],
    ),
  ),
  span(
    { id: 7, name: SPAN.request, ms: 500 },
    { [ATTR.op]: 'get', [ATTR.outcome]: 'shard-moving' },
    [],
  ),
]

/** One trace of an application: a put that waited for a lock, a delete in the same slot, and a get. */
const DECIDED = { [ATTR.outcome]: 'ok', [ATTR.decidedGroup]: 1, [ATTR.decidedSlot]: 7 }
const WAITED = { [ATTR.waited]: 210_000, [ATTR.waitedFor]: 'lock' }
const APPLICATION = [
  span({ id: 20, name: SPAN.request, ms: 290 }, { ...DECIDED, ...WAITED, [ATTR.op]: 'put' }, []),
  span({ id: 21, name: SPAN.lockWait, ms: 210 }, { [ATTR.lockHolder]: 'shop' }, []),
  span({ id: 22, name: SPAN.write, startMs: 215, ms: 70 }, DECIDED, []),
  span(
    { id: 23, name: SPAN.request, startMs: 225, ms: 65 },
    { ...DECIDED, [ATTR.op]: 'delete' },
    [],
  ),
  span(
    { id: 24, name: SPAN.request, startMs: 295, ms: 5 },
    { ...DECIDED, [ATTR.op]: 'get', [ATTR.readPath]: 'lease' },
    [],
  ),
].map(one => ({
  ...archivedSpan(one),
  traceId: traceIdOf(20),
  parentSpanId: one.name === SPAN.request ? null : traceIdOf(20).slice(16),
}))

export function rigWithTraces(): DashboardRig {
  const cluster = simulated(16, 2)
  const { config } = cluster
  cluster.earlier = [
    { ...config, num: 1, shards: config.shards.with(1, 1), cause: { op: 'join', gid: 1 } },
    { ...config, num: 0, shards: config.shards.map(() => 0), groups: {}, cause: { op: 'init' } },
  ]
  const nodes = [1, 2].flatMap(gid =>
    urlsOf(gid).map((url, id) => ({ url, name: `kv${gid}${'abc'[id]}` })),
  )
  // The archive's URL is never dialled, because the client's methods are replaced below.
  const rig = new DashboardRig(cluster, MASTERS[0], nodes)
  const found = async (value: object) => ({ type: 'found', value: { next: null, ...value } })
  Object.assign(rig.dashboard.services.clients.of(TOKEN.admin).archive, {
    status: async () => ({ type: 'absent' }),
    spans: ({ name = SPAN.election }) =>
      found({ spans: name === SPAN.election ? ELECTIONS.map(spanLine) : [] }),
    request: () => found({ instances: [] }),
    trace: (id: string) =>
      found({
        spans: [...[...REQUESTS, ...ELECTIONS].map(archivedSpan), ...APPLICATION].filter(
          one => one.traceId === id,
        ),
      }),
    slowRequests: () => found({ requests: REQUESTS.map(archivedSpan) }),
    instance: () => found({ spans: [archivedSpan(INSTANCE)] }),
    instances: () => found({ instances: [instanceLine(INSTANCE)] }),
    handoff: () => found({ spans: HANDOFF.map(archivedSpan) }),
    handoffs: ({ config: num = 2 }) =>
      found({ handoffs: num === 2 ? [handoffLine(2, 1, HANDOFF)] : [] }),
  })
  return rig
}
