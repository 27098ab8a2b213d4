// Counters of a node's HTTP traffic, read when metrics are scraped. Every request updates them, so
// they are plain numbers and updating them allocates nothing.

import { assert } from '../base/assert.ts'
import { ExemplarHistogram, LATENCY_SECONDS } from '../base/histogram.ts'
import { OPERATION_NAMES } from '../base/operations.ts'
import type { Outcomes } from './clients/client-report.ts'
import { ClientTable, type RefusedRequest } from './clients/client-table.ts'
import { classOf, type Ending } from './clients/endings.ts'
import { Excesses } from './clients/excess.ts'
import { FrontReports } from './clients/front-reports.ts'
import type { HttpResponse } from './exchange.ts'
import { ForwardedTraffic } from './forwarded.ts'
import type { Grant } from './gate/auth.ts'
import { PROBLEM_CODES, type ProblemCode } from './gate/problem.ts'
import { ResponseBudget } from './responses/budget.ts'

/** The requests that a shardkv group serves. */
export const GROUP_OPS = [...OPERATION_NAMES, 'atomic', 'batch', 'list'] as const

/** Operations for metrics. `other` covers routes without an `op`, and unknown paths. */
export const REQUEST_OPS = [
  ...GROUP_OPS,
  ...([
    'config',
    'history',
    'watch',
    'wait',
    'lock',
    'join',
    'leave',
    'move',
    'moves',
    'address',
    'cancel',
    'reopen',
    'abandon',
    'restore',
    'other',
  ] as const),
] as const
export type RequestOp = (typeof REQUEST_OPS)[number]

/**
 * Whether an operation has a latency histogram. Watches, waits and locks last as long as their
 * clients want, and `other` mixes unrelated requests.
 */
export function isTimed(op: string): boolean {
  return op !== 'watch' && op !== 'wait' && op !== 'lock' && op !== 'other'
}

/** The operations of a batch. JSON batches also have `cas`: a put with an expected version. */
const KEY_BATCH_OPS = OPERATION_NAMES.flatMap(op =>
  op === 'delete' ? ([op, 'cas'] as const) : [op],
)
/** `etcd` is a call in a batch on a keyspace. */
export const BATCH_OPS = [...KEY_BATCH_OPS, 'etcd'] as const
export type BatchOpName = (typeof KEY_BATCH_OPS)[number]

/** `ok`, or the problem's code. */
export const RESPONSE_CODES: readonly string[] = ['ok', ...PROBLEM_CODES]
const CODE_INDEXES = new Map(RESPONSE_CODES.map((code, index) => [code, index]))

/** Problems that result from running the operation, and so count towards its latency. */
const RESULT_CODES = new Set(['no-such-key', 'condition-failed'])

/** The number of responses with each code, indexed like RESPONSE_CODES. */
type Codes = Float64Array

/** The fields of an exchange that are counted when it ends. */
type EndedRequest = RefusedRequest & {
  readonly grant: Grant | null
  readonly operations: number
  readonly retries: number
  readonly operationProblems: readonly { readonly code: ProblemCode }[] | null
  readonly outcomes: Outcomes | null
  readonly methods: ReadonlyMap<string, number> | null
  header(name: string): string | undefined
  readonly ending: Ending | null
  readonly isClientGone: boolean
  readonly mayChange: boolean
  readonly path: string
  readonly op: RequestOp
  readonly owner: number | null
  /** ms of `performance.now()`. */
  readonly startedAt: number
  /** The size of the request body. */
  readonly heldBytes: number
}

/** The fields of a response that are counted. */
type Result = Pick<HttpResponse, 'problem' | 'slot' | 'group'>

export const WATCH_STATES = ['live', 'catching-up', 'stalled'] as const

/** The changes that a watch has buffered for its client, and the age of the oldest. */
export type WatchBacklog = {
  readonly state: (typeof WATCH_STATES)[number]
  readonly bytes: number
  readonly lagMs: number
}

/**
 * Returns the code under which a batch is counted, given its operations' codes (undefined: ok). A
 * batch always has status 200 and the Clerk batches automatically, so an outage would otherwise
 * count as success.
 */
export function codeOfBatch(codes: ReadonlySet<ProblemCode | undefined>): ProblemCode | undefined {
  const all = [...codes]
  const failure = all.find(code => code !== undefined && classOf(code) === 'failed')
  return (
    failure ?? (all.some(code => code === undefined || RESULT_CODES.has(code)) ? undefined : all[0])
  )
}

export class Traffic {
  /** The number of requests that have begun. */
  begun = 0
  /** The number of requests that have ended, with or without a response. */
  ended = 0
  /** Open event streams. Aborting a controller ends its stream. */
  readonly streams = new Set<AbortController>()
  /** The subset of `streams` opened by the cluster's own processes. */
  readonly internalStreams = new Set<AbortController>()
  /** Requests that wait for a change or a lock. Aborting a controller ends its wait. */
  readonly waits = new Set<AbortController>()
  /** reason → `reset` events sent to watches. */
  readonly watchResets = new Map<string, number>()
  readonly watches = new Set<{ backlog(): WatchBacklog }>()
  readonly clients: ClientTable
  readonly fronts: FrontReports
  readonly forwarded: ForwardedTraffic
  readonly excesses = new Excesses()
  /** The fronts' polls for changes that are in flight. */
  polls = 0
  readonly responses: ResponseBudget
  bytesIn = 0
  bytesOut = 0
  /** The number of key reads that were run for this node's clients. */
  reads = 0
  /** The number of key writes that were run for this node's clients. */
  writes = 0
  /** The subset of `reads` with `consistency=stale`. */
  staleReads = 0
  /** op → durations in seconds. Exemplars name the deciding slot, if this group decided. */
  readonly durations: ReadonlyMap<RequestOp, ExemplarHistogram>
  /** shard → reads and writes. */
  readonly shardOps = new Map<number, number>()
  /** Those of all replicas of the process, which share its memory and file descriptors. */
  readonly inProcess: ReadonlySet<Traffic>
  private readonly gid: number
  private readonly codes = codesOf(REQUEST_OPS)
  private readonly batchCodes = codesOf(BATCH_OPS)

  /** `gid` is the local group, whose slots serve as exemplars. */
  constructor(gid = -1, responses = new ResponseBudget(), inProcess = new Set<Traffic>()) {
    this.inProcess = inProcess.add(this)
    this.responses = responses
    this.gid = gid
    this.forwarded = new ForwardedTraffic(gid)
    this.clients = new ClientTable(gid !== 0)
    this.fronts = new FrontReports(this.clients, this.excesses)
    this.durations = new Map(REQUEST_OPS.map(op => [op, new ExemplarHistogram(LATENCY_SECONDS)]))
  }

  /** The requests in flight that wait on purpose, and so are no load. */
  get waiting(): number {
    return this.waits.size + this.polls
  }

  /** Counts a finished request. `bytesOut` is the size of the response body. */
  end(request: EndedRequest, response: Result, bytesOut: number, nowMs = performance.now()): void {
    const { problem, slot, group } = response
    const { op, startedAt, heldBytes } = request
    this.ended += 1
    this.bytesIn += heldBytes
    this.bytesOut += bytesOut
    count(this.codes.get(op), problem)
    if (op !== 'batch') this.forwarded.count(request.owner, problem)
    if (problem === undefined || classOf(problem) !== 'refused')
      this.countClient(request, problem, bytesOut, nowMs)
    else this.clients.refuse(request, problem === 'forbidden', nowMs)
    if (problem !== undefined && !RESULT_CODES.has(problem)) return
    const durations = this.durations.get(op)
    assert(durations !== undefined, 'all operations are counted')
    const seconds = (nowMs - startedAt) / 1000
    this.forwarded.time(request.owner, seconds)
    if (slot === undefined || group !== this.gid) durations.add(seconds)
    else durations.addMarked(seconds, slot, nowMs)
  }

  private countClient(
    request: EndedRequest,
    problem: ProblemCode | undefined,
    bytesOut: number,
    nowMs: number,
  ): void {
    if (request.grant === null) return this.countUnrouted(request, problem, nowMs)
    const client = this.clients.of(request.grant)
    if (client === null) return
    client.advance(nowMs)
    client.usedAt = nowMs
    // Status requests and scrapes are no load, and a redirected request is counted where it ends.
    if (request.op === 'other' || (problem === 'wrong-group' && !request.operationProblems)) return
    const { totals } = client
    totals.requests += request.operations
    if (!request.methods) client.addCalls(request.op, 1)
    else for (const [op, calls] of request.methods) client.addCalls(op, calls)
    totals.retries += request.retries
    totals.bytesIn += request.heldBytes
    totals.bytesOut += bytesOut
    countOutcomes(totals, request, problem)
    if (problem === 'lock-held') totals.lockRefusals += 1
    if (problem === undefined || RESULT_CODES.has(problem)) {
      if (isTimed(request.op)) client.latency.add((nowMs - request.startedAt) / 1000)
    }
    if (problem !== undefined || request.operationProblems?.length || request.isClientGone)
      this.countFailures(request, problem, nowMs)
  }

  /** Counts each operation at most once. One that has not failed is abandoned if its client is gone. */
  private countFailures(
    request: EndedRequest,
    problem: ProblemCode | undefined,
    nowMs: number,
  ): void {
    const { operations, operationProblems } = request
    const endings = operationProblems?.map(({ code }) => code) ?? [request.ending ?? problem]
    const each = operationProblems ? 1 : operations
    let left = operations
    for (const ending of endings) {
      if (ending === undefined || classOf(ending) === 'expected') continue
      this.clients.note(request, ending, each, nowMs)
      left -= each
    }
    if (request.isClientGone) this.clients.note(request, 'abandoned', left, nowMs)
  }

  /** Counts a request that was rejected before its token was checked, as for a wrong path. */
  private countUnrouted(
    request: EndedRequest,
    problem: ProblemCode | undefined,
    nowMs: number,
  ): void {
    if (problem === undefined || classOf(problem) !== 'rejected') return
    // Tools read routes to learn a node's kind and release.
    if (problem === 'not-found' && !request.mayChange && request.path.startsWith('/v1/')) return
    const grant = this.clients.tokens?.entryOf(request) ?? null
    const client = this.clients.of(grant)
    if (client === null) return
    client.advance(nowMs)
    client.totals.requests += 1
    this.clients.note({ grant, op: request.op }, problem, 1, nowMs)
  }

  /** Counts a request that Node's parser rejected. */
  rejected(code: string): void {
    this.begun += 1
    this.ended += 1
    count(this.codes.get('other'), code)
  }

  /** Counts a key operation that ran, alone or in a batch. */
  ran(shard: number, isRead: boolean, isStale: boolean): void {
    this.shardOps.set(shard, (this.shardOps.get(shard) ?? 0) + 1)
    if (!isRead) this.writes += 1
    else {
      this.reads += 1
      if (isStale) this.staleReads += 1
    }
  }

  /** Counts one operation of a batch. `owner` is as in `Exchange`. */
  batchOp(
    op: (typeof BATCH_OPS)[number],
    code: ProblemCode | undefined,
    owner: number | null,
  ): void {
    this.forwarded.count(owner, code)
    count(this.batchCodes.get(op), code)
  }

  /** The response count of each pair of op and code that has occurred. */
  responseCounts(): Iterable<ResponseCount> {
    return responseCountsOf(this.codes)
  }

  batchOps(): Iterable<ResponseCount> {
    return responseCountsOf(this.batchCodes)
  }
}

const WRITE_OPS: ReadonlySet<string> = new Set([
  ...OPERATION_NAMES.filter(op => op !== 'get'),
  'atomic',
])

function countOutcomes(totals: Outcomes, request: EndedRequest, problem?: ProblemCode): void {
  const { op, outcomes } = request
  if (outcomes !== null) {
    totals.reads += outcomes.reads
    totals.misses += outcomes.misses
    totals.writes += outcomes.writes
    totals.conflicts += outcomes.conflicts
  } else if (op === 'get') {
    totals.reads += 1
    if (problem === 'no-such-key') totals.misses += 1
  } else if (WRITE_OPS.has(op)) {
    totals.writes += 1
    if (problem === 'condition-failed' && request.header('if-none-match') === undefined)
      totals.conflicts += 1
  }
}

export type ResponseCount = { readonly op: string; readonly code: string; readonly count: number }

function codesOf<Op extends string>(ops: readonly Op[]): ReadonlyMap<Op, Codes> {
  return new Map(ops.map(op => [op, new Float64Array(RESPONSE_CODES.length)]))
}

/** `code` is a problem's code, or undefined for success. */
function count(codes: Codes | undefined, code?: string): void {
  const index = code === undefined ? 0 : CODE_INDEXES.get(code)
  assert(codes !== undefined && index !== undefined, 'all operations and codes are counted')
  codes[index] = (codes[index] ?? 0) + 1
}

function* responseCountsOf(codes: ReadonlyMap<string, Codes>): Iterable<ResponseCount> {
  for (const [op, counts] of codes) {
    for (const [index, count] of counts.entries()) {
      if (count > 0) yield { op, code: RESPONSE_CODES[index] ?? '', count }
    }
  }
}
