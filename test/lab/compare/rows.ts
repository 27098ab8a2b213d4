// The rows of the comparison: the system and load on each side, and the target ratio ours ÷ theirs.

import type { Drive, Figures } from './drive.ts'
import { type Beside, crowd, probe } from './watchers.ts'

export const SYSTEMS = [
  ...(['shardglass', 'etcd', 'redis', 'bare', 'bare-log'] as const),
  ...(['shardglass-5', 'shardglass-split', 'shardglass-filled'] as const),
  ...(['shardglass-other', 'shardglass-split-other'] as const),
  ...(['deployed', 'deployed-2', 'deployed-8', 'etcd-tls'] as const),
  ...(['deployed-other', 'deployed-2-other', 'deployed-8-other'] as const),
  ...(['keyspace', 'keyspace-other'] as const),
] as const
export type SystemName = (typeof SYSTEMS)[number]

export type Wanted = {
  /** `perSecond` of operations; `p99` of requests; `systemMicros`: processor time of an operation. */
  readonly figure: keyof Pick<Figures, 'perSecond' | 'p99' | 'systemMicros' | 'corePercent'>
  /** Null: stated, not wanted. */
  readonly ratio: { readonly least: number } | { readonly most: number } | null
  /** What our own figure is to stay below, whatever theirs is. */
  readonly below?: number
  /** … or to reach. */
  readonly from?: number
  readonly work: string
}

export type Row = {
  readonly name: string
  readonly clients: number
  readonly ours: RowSide
  readonly theirs: RowSide
  readonly wanted: readonly Wanted[]
  /** So many times the pairs of other rows, where a ratio close to 1 is wanted. */
  readonly times?: number
  /** The rate of both is this part of what `theirs` reaches by itself. */
  readonly load?: number
  /** … or that of each, of what it reaches itself. */
  readonly isLoadOfEach?: boolean
  /** Both sides run at once, at a low fixed rate or idle, and their CPU is compared (quiet.ts). */
  readonly isQuiet?: boolean
  /** It leaves so many keys that later rows are given new systems. */
  readonly isFilling?: boolean
  /** A replica of `ours` is looked at and started again afterwards. */
  readonly replica?: { readonly anonymousBytesMost: number; readonly startMsMost: number }
}

/** Of the large state; the small one has as many as all other rows. */
export const FILLED_KEYS = 10_000_000
export const FILLED_VALUE_BYTES = 100
/** Puts in one request, where a row has many. */
const BATCH = 64
const LISTED_KEYS = 1_000_000
const IMPORTED_KEYS = 1_000_000
/** The most that etcd takes in one transaction. */
const ETCD_BATCH_MAX = 128

export type RowSide = {
  readonly system: SystemName
  readonly load: Drive
  /**
   * Whether it is traced and its metrics are read while it has its turn. Two clusters of one build
   * differ by 4 %, so what this costs shows in one that is switched.
   */
  readonly isSeen?: boolean
  readonly beside?: Beside
}

const least = (ratio: number): { readonly least: number } => ({ least: ratio })
const most = (ratio: number): { readonly most: number } => ({ most: ratio })

function http(system: SystemName, op: Drive['op'], clients: number): RowSide {
  const target = system === 'etcd' ? 'etcd' : system.startsWith('bare') ? 'http' : 'shardglass'
  return { system, load: { target, op, clients } }
}

/** Puts by our generator, which alone keeps a rate: so also where it is found out. */
function ownHttp(system: SystemName): RowSide {
  return { system, load: { ...http(system, 'put', 64).load, isOwn: true } }
}

function clerk(op: Drive['op'], clients: number): RowSide {
  return { system: 'shardglass', load: { target: 'clerk', op, clients } }
}

/** By our generator on both sides: wrk would have to hold all requests in memory. */
function ofKeys(system: SystemName, keys: number): RowSide {
  const load = { target: 'shardglass', op: 'put', clients: 64, keys, isOwn: true } as const
  return { system, load: { ...load, valueBytes: FILLED_VALUE_BYTES } }
}

/** Two clients: one process of Node's gRPC client is the limit before etcd is. */
function grpc(op: Drive['op'], clients: number, batch?: number): RowSide {
  const processes = clients >= 64 ? 2 : 1
  const load: Drive = { target: 'etcd-grpc', op, clients, processes }
  return { system: 'etcd', load: batch === undefined ? load : { ...load, batch } }
}

function throughput(work: string, ratio: number): Wanted {
  return { figure: 'perSecond', ratio: least(ratio), work }
}

const PUT_RATIOS = { 1: 2, 16: 3.2, 64: 4.2, 256: 4.2 } as const
const GET_RATIOS = { 1: 3, 16: 5, 64: 5, 256: 5 } as const
const CLERK_RATIOS = { 64: 4, 256: 8, 1024: 10 } as const

function entries(ratios: Readonly<Record<number, number>>): readonly (readonly [number, number])[] {
  return Object.entries(ratios).map(([clients, ratio]) => [Number(clients), ratio] as const)
}

const HTTP_ROWS: readonly Row[] = [
  ...entries(PUT_RATIOS).map(([clients, ratio]) => {
    const p99 = { figure: 'p99', ratio: most(1), work: 'p99 latency' } as const
    const cpu = {
      figure: 'systemMicros',
      ratio: most(0.35),
      work: 'CPU per put',
    } as const
    return {
      ...{ name: `put-${clients}`, clients },
      ours: http('shardglass', 'put', clients),
      theirs: http('etcd', 'put', clients),
      wanted: [throughput('puts', ratio), p99, ...(clients === 64 ? [cpu] : [])],
    }
  }),
  ...entries(GET_RATIOS).map(([clients, ratio]) => ({
    ...{ name: `get-${clients}`, clients },
    ours: http('shardglass', 'get', clients),
    theirs: http('etcd', 'get', clients),
    wanted: [throughput('linearizable gets', ratio)],
  })),
  {
    ...{ name: 'mix-64', clients: 64 },
    ours: http('shardglass', 'mix', 64),
    theirs: http('etcd', 'mix', 64),
    wanted: [throughput('puts and gets', 3.7)],
  },
  {
    ...{ name: 'open-64', clients: 64, load: 0.7 },
    ours: http('shardglass', 'put', 64),
    theirs: http('etcd', 'put', 64),
    wanted: [{ figure: 'p99', ratio: most(0.5), work: "p99 latency at 70 % of etcd's rate" }],
  },
]

const stated = (work: string): Wanted => ({ figure: 'perSecond', ratio: null, work })

const SPREAD_KEYS = 20_000
const SPREAD_WORKS = {
  put: 'puts',
  get: 'linearizable gets',
  mix: 'gets and puts with options',
} as const

type Shape = { readonly name: string; readonly system: SystemName; readonly nodes: number }

/** The clients ask any node. Those of etcd are always spread over its three members. */
function spread(shape: Shape, op: keyof typeof SPREAD_WORKS, ratio?: number): Row {
  const clients = shape.nodes * Math.ceil(63 / shape.nodes)
  const side = (system: SystemName, nodes: number): RowSide => {
    const { load } = http(system, op, clients)
    return { system, load: { ...load, nodes, keys: SPREAD_KEYS, hasOptions: op === 'mix' } }
  }
  const work = SPREAD_WORKS[op]
  return {
    ...{ name: `${shape.name}-${op}-${clients}`, clients },
    ours: side(shape.system, shape.nodes),
    theirs: side('etcd', 3),
    wanted: [ratio === undefined ? stated(work) : throughput(work, ratio)],
  }
}

const ONE_GROUP: Shape = { name: 'spread', system: 'shardglass', nodes: 3 }
const TWO_GROUPS: Shape = { name: 'groups', system: 'shardglass-split', nodes: 3 }
const SIX_NODES: Shape = { name: 'six', system: 'shardglass-split', nodes: 6 }

const SPREAD_ROWS: readonly Row[] = [
  ...(['put', 'get', 'mix'] as const).map(op => spread(ONE_GROUP, op)),
  spread(TWO_GROUPS, 'put', 2.5),
  spread(TWO_GROUPS, 'get', 4),
  spread(TWO_GROUPS, 'mix'),
  ...(['put', 'get'] as const).map(op => spread(SIX_NODES, op)),
]

/** A deployment beside etcd with TLS and its own client. Both get one address per machine. */
function deployed(
  client: 'http' | 'clerk',
  clients: number,
  ratios: Readonly<Record<'put' | 'get', number>>,
  system: SystemName = 'deployed',
): readonly Row[] {
  return (['put', 'get'] as const).map(op => {
    const load = { op, clients, keys: SPREAD_KEYS }
    const byGo = { ...load, nodes: 3, isGo: true }
    return {
      ...{ name: `${system}-${client}-${op}-${clients}`, clients },
      ours: {
        system,
        load:
          client === 'http'
            ? { ...byGo, target: 'shardglass' }
            : { ...load, target: 'clerk', warmup: 3 },
      },
      theirs: { system: 'etcd-tls', load: { ...byGo, target: 'etcd' } },
      wanted: [throughput(SPREAD_WORKS[op], ratios[op])],
    }
  })
}

/** The CPU of the default deployment at `rate` puts a second, or idle for 0. */
function quiet(name: string, rate: number, ratio: Wanted['ratio']): Row {
  const clients = rate === 0 ? 0 : 16
  const load = { op: 'put', clients, rate, keys: SPREAD_KEYS, nodes: 3, isGo: true } as const
  const work = rate === 0 ? 'CPU at idle' : `CPU at ${rate} puts a second`
  return {
    name,
    clients,
    isQuiet: true,
    ours: { system: 'deployed', load: { ...load, target: 'shardglass' } },
    theirs: { system: 'etcd-tls', load: { ...load, target: 'etcd' } },
    wanted: [{ figure: 'corePercent', ratio, work }],
  }
}

/** Idle comes first, so that no work that a load leaves behind falls into it. */
const DEPLOYED_ROWS: readonly Row[] = [
  quiet('deployed-cpu-idle', 0, most(2)),
  ...deployed('http', 1, { put: 1.1, get: 1.8 }),
  ...deployed('http', 64, { put: 1.6, get: 2 }),
  quiet('deployed-cpu-100', 100, null),
  ...deployed('clerk', 64, { put: 3, get: 4 }),
  ...deployed('clerk', 256, { put: 5, get: 8 }),
  ...deployed('http', 64, { put: 1.3, get: 1.6 }, 'deployed-2'),
  ...deployed('http', 64, { put: 1, get: 1.4 }, 'deployed-8'),
]

/** etcd's Go client makes the same calls to a deployment's fronts and to etcd. */
function keyspace(name: string, work: Partial<Drive>, wanted: Wanted): Row {
  const puts = { target: 'etcd', op: 'put', clients: 64, keys: SPREAD_KEYS } as const
  const load = { ...puts, nodes: 3, isGo: true, ...work }
  return {
    name: `keyspace-${name}-${load.clients}`,
    clients: load.clients,
    ours: { system: 'keyspace', load },
    theirs: { system: 'etcd-tls', load },
    wanted: [wanted],
  }
}

const KEYSPACE_ROWS: readonly Row[] = [
  keyspace('put', {}, throughput('puts', 1.5)),
  keyspace('get', { op: 'get' }, throughput('linearizable gets', 1.5)),
  keyspace('put', { clients: 1 }, throughput('puts', 1.1)),
  keyspace('get', { op: 'get', clients: 1 }, throughput('linearizable gets', 1.2)),
  keyspace('txn', { op: 'swap', keys: 10 }, throughput('commits on 10 contended keys', 1)),
  keyspace('watch', { watchers: 100 }, throughput('events to 100 watchers', 2)),
]

/** How much of a ratio Node, its HTTP, the disk and this machine's cores allow: see bare-log.ts. */
const LIMIT_ROWS: readonly Row[] = [
  ...(['put', 'get'] as const).flatMap(op =>
    [1, 16, 64, 256].map(clients => ({
      ...{ name: op === 'put' ? `limit-${clients}` : `limit-get-${clients}`, clients },
      ours: http('bare-log', op, clients),
      theirs: http('etcd', op, clients),
      wanted: [stated(`${op}s of a bare replicated log on Node`)],
    })),
  ),
  {
    ...{ name: 'log-64', clients: 64 },
    ours: http('shardglass', 'put', 64),
    theirs: http('bare-log', 'put', 64),
    wanted: [throughput('puts, against a bare replicated log on Node', 0.75)],
  },
  {
    ...{ name: 'limit-delay-64', clients: 64, load: 0.5, isLoadOfEach: true },
    ours: ownHttp('bare-log'),
    theirs: ownHttp('shardglass'),
    wanted: [
      { figure: 'p99', ratio: null, work: 'p99 of puts at half load: a bare log, and ours' },
    ],
  },
  {
    ...{ name: 'limit-batch-16', clients: 16 },
    ours: { system: 'bare-log', load: { target: 'http', op: 'put', clients: 16, batch: BATCH } },
    theirs: grpc('put', 16, BATCH),
    wanted: [stated('puts of a bare log, 64 in a request, against gRPC')],
  },
]

const CLIENT_ROWS: readonly Row[] = [
  ...entries({ 64: 2.7, 256: 2.3 }).map(([clients, ratio]) => ({
    ...{ name: `put-grpc-${clients}`, clients },
    ours: http('shardglass', 'put', clients),
    theirs: grpc('put', clients),
    wanted: [throughput("puts by HTTP against etcd's gRPC", ratio)],
  })),
  ...entries(CLERK_RATIOS).map(([clients, ratio]) => ({
    ...{ name: `clerk-put-${clients}`, clients },
    ours: clerk('put', clients),
    theirs: grpc('put', clients),
    wanted: [throughput('puts, Clerk against gRPC', ratio)],
  })),
  {
    ...{ name: 'clerk-get-256', clients: 256 },
    ours: clerk('get', 256),
    theirs: grpc('get', 256),
    wanted: [throughput('gets, Clerk against gRPC', 25)],
  },
  {
    ...{ name: 'batch-16', clients: 16 },
    ours: {
      system: 'shardglass',
      load: { target: 'shardglass', op: 'put', clients: 16, batch: BATCH },
    },
    theirs: grpc('put', 16, BATCH),
    wanted: [throughput('puts, 64 in a request, against gRPC', 3.7)],
  },
]

/** The same request to both, by the same generator. */
function ofMany(op: 'atomic' | 'list', clients: number, more: Partial<Drive>) {
  const side = (system: 'shardglass' | 'etcd'): RowSide => {
    return { system, load: { target: system, op, clients, ...more } }
  }
  return { clients, ours: side('shardglass'), theirs: side('etcd') }
}

const MANY_ROWS: readonly Row[] = [
  {
    name: 'atomic-64',
    ...ofMany('atomic', 64, { batch: 2 }),
    wanted: [throughput('puts, two in a transaction', 2)],
  },
  {
    name: 'atomic-groups-64',
    ...ofMany('atomic', 64, { batch: 2 }),
    ours: {
      system: 'shardglass-split',
      load: { target: 'shardglass', op: 'atomic', clients: 64, batch: 2 },
    },
    wanted: [throughput('puts, two in a transaction over two groups', 1)],
  },
  {
    ...{ name: 'list-16', isFilling: true },
    ...ofMany('list', 16, { batch: 1_000, keys: LISTED_KEYS, valueBytes: FILLED_VALUE_BYTES }),
    wanted: [throughput('keys, 1,000 of 10⁶ in a page', 3)],
  },
  {
    ...{ name: 'import-1', clients: 1, isFilling: true },
    ours: {
      system: 'shardglass',
      load: { ...clerk('put', 1).load, count: IMPORTED_KEYS, isImport: true },
    },
    theirs: {
      system: 'etcd',
      load: { ...grpc('put', 16, ETCD_BATCH_MAX).load, keys: IMPORTED_KEYS, valueBytes: 12 },
    },
    wanted: [{ ...stated('10⁶ new keys by shardctl, against batches by gRPC'), from: 50_000 }],
  },
]

function probed(name: string, from: 'request' | 'answer'): Row {
  const work = `p99 from a put's ${from} to its watcher, each at half load`
  return {
    ...{ name, clients: 64, load: 0.5, isLoadOfEach: true },
    ours: { ...ownHttp('shardglass'), beside: probe('shardglass', from) },
    theirs: { ...ownHttp('etcd'), beside: probe('etcd', from) },
    wanted: [{ figure: 'p99', ratio: null, below: 10, work }],
  }
}

const WATCH_ROWS: readonly Row[] = [
  probed('watch-told-64', 'answer'),
  probed('watch-delay-64', 'request'),
  {
    ...{ name: 'watch-crowd-64', clients: 64 },
    ours: { ...http('shardglass', 'put', 64), beside: crowd },
    theirs: http('shardglass', 'put', 64),
    wanted: [throughput('puts with 1,000 watchers, against without', 0.8)],
  },
]

const OTHER_ROWS: readonly Row[] = [
  ...[16, 64].map(clients => ({
    ...{ name: `redis-${clients}`, clients },
    ours: http('shardglass', 'put', clients),
    theirs: { system: 'redis', load: { target: 'redis', op: 'put', clients } } as const,
    wanted: [throughput('puts, against Redis', 1)],
  })),
  {
    ...{ name: 'bare-256', clients: 256 },
    ours: http('shardglass', 'put', 256),
    theirs: http('bare', 'put', 256),
    wanted: [throughput('puts, against a server that does nothing', 0.6)],
  },
  {
    ...{ name: 'seen-64', clients: 64, times: 4 },
    ours: { ...http('shardglass', 'put', 64), isSeen: true },
    theirs: { ...http('shardglass', 'put', 64), isSeen: false },
    wanted: [throughput('puts with traces and metrics, against without', 0.93)],
  },
  {
    ...{ name: 'keys-64', clients: 64 },
    ours: ofKeys('shardglass-filled', FILLED_KEYS),
    theirs: ofKeys('shardglass', 1_000),
    wanted: [throughput('puts among 10⁷ keys, against 10³', 0.8)],
    replica: { anonymousBytesMost: 400e6, startMsMost: 3_000 },
  },
  {
    ...{ name: 'replicas-64', clients: 64 },
    ours: http('shardglass-5', 'put', 64),
    theirs: http('shardglass', 'put', 64),
    wanted: [throughput('puts with 5 replicas, against 3', 0.75)],
  },
]

export const ROWS: readonly Row[] = [
  ...DEPLOYED_ROWS,
  ...KEYSPACE_ROWS,
  ...HTTP_ROWS,
  ...SPREAD_ROWS,
  ...LIMIT_ROWS,
  ...CLIENT_ROWS,
  ...MANY_ROWS,
  ...WATCH_ROWS,
  ...OTHER_ROWS,
]

const OTHER_BUILD: Partial<Record<SystemName, SystemName>> = {
  deployed: 'deployed-other',
  'deployed-2': 'deployed-2-other',
  'deployed-8': 'deployed-8-other',
  keyspace: 'keyspace-other',
  shardglass: 'shardglass-other',
  'shardglass-split': 'shardglass-split-other',
}

/** What a change is worth: the rows that load a cluster as it is by default, on two builds of it. */
export function againstOther(rows: readonly Row[]): readonly Row[] {
  const wanted: readonly Wanted[] = [
    { figure: 'perSecond', ratio: null, work: 'this build against the other' },
    { figure: 'systemMicros', ratio: null, work: 'CPU of an operation, all processes' },
  ]
  return rows.flatMap(row => {
    const system = OTHER_BUILD[row.ours.system]
    if (system === undefined || row.theirs.system === 'shardglass') return []
    const own = row.wanted.map(one => ({ ...one, ratio: null }))
    return { ...row, theirs: { ...row.ours, system }, wanted: row.isQuiet ? own : wanted }
  })
}

/** Those whose name is, or begins with, one of these; all for none. */
export function rowsNamed(names: readonly string[]): readonly Row[] {
  if (names.length === 0) return ROWS
  return ROWS.filter(({ name }) =>
    names.some(wanted => name === wanted || name.startsWith(`${wanted}-`)),
  )
}
