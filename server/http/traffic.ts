// What goes through a node's HTTP side, counted in plain numbers that are read when metrics are asked
// for. On the path of every request: no object is made.

import { assert } from '../base/assert.ts'
import { ExemplarHistogram, LATENCY_SECONDS } from '../base/histogram.ts'
import { OPERATION_NAMES } from '../base/operations.ts'
import type { Answer } from './exchange.ts'
import { PROBLEM_CODES, type ProblemCode } from './gate/problem.ts'

/** The requests that a shardkv group serves. */
export const GROUP_OPS = [...OPERATION_NAMES, 'atomic', 'batch', 'list'] as const

/** What a request asks for; `other` is all that no route has a name for, and what does not exist. */
export const REQUEST_OPS = [
  ...GROUP_OPS,
  ...([
    'config',
    'history',
    'watch',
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

/** A JSON batch also has `cas`: a put with an expected version. */
export const BATCH_OPS = OPERATION_NAMES.flatMap(op =>
  op === 'delete' ? ([op, 'cas'] as const) : [op],
)
export type BatchOpName = (typeof BATCH_OPS)[number]

/** `ok`, or the problem's code. */
export const ANSWER_CODES: readonly string[] = ['ok', ...PROBLEM_CODES]
const CODE_PLACES = new Map(ANSWER_CODES.map((code, place) => [code, place]))

/** Problems that are ours: the request was right, and was not served. Alerts count them. */
export const FAILURES: readonly ProblemCode[] = [
  'internal',
  'no-leader',
  'no-group',
  'shard-moving',
  'overloaded',
  'not-ready',
  'timeout',
  'disk-full',
]

/** Problems of an operation that was run: their time is that of the operation. */
const RUN = new Set(['no-such-key', 'condition-failed'])

/** How often each code was answered, by its place in ANSWER_CODES. */
type Codes = Float64Array

/** One request that ends, as its exchange knows it. */
type Passing = {
  readonly op: RequestOp
  /** ms of `performance.now()`. */
  readonly startedAt: number
  /** Of its body. */
  readonly heldBytes: number
}

/** What counts of an answer. */
type Result = Pick<Answer, 'problem' | 'slot' | 'group'>

export const WATCH_STATES = ['live', 'catching-up', 'stalled'] as const

/** The changes that a watch has buffered for its client, and the age of the oldest. */
export type WatchBacklog = {
  readonly state: (typeof WATCH_STATES)[number]
  readonly bytes: number
  readonly lagMs: number
}

/**
 * What a batch is counted as, given the codes of its operations (undefined: ok). Its status is 200 in any case, and a
 * Clerk batches by itself, so an outage would otherwise count as success.
 */
export function codeOfBatch(codes: ReadonlySet<ProblemCode | undefined>): ProblemCode | undefined {
  const all = [...codes]
  const failure = all.find(code => code !== undefined && FAILURES.includes(code))
  return failure ?? (all.some(code => code === undefined || RUN.has(code)) ? undefined : all[0])
}

export class Traffic {
  /** Requests that got in, and those that ended in whatever way. */
  begun = 0
  ended = 0
  /** Event streams under way; aborting them ends them. */
  readonly streams = new Set<AbortController>()
  /** Those of them that the cluster's own processes hold. */
  readonly internalStreams = new Set<AbortController>()
  /** reason → `reset` events sent to watches. */
  readonly watchResets = new Map<string, number>()
  readonly watches = new Set<{ backlog(): WatchBacklog }>()
  bytesIn = 0
  bytesOut = 0
  /** Key operations that were run for this node's clients. */
  reads = 0
  writes = 0
  /** Of the reads, those that ask for no safety. */
  staleReads = 0
  /** op → duration in seconds, each marked with the slot that decided it where this group did. */
  readonly durations: ReadonlyMap<RequestOp, ExemplarHistogram>
  /** shard → reads and writes. */
  readonly shardOps = new Map<number, number>()
  private readonly gid: number
  private readonly codes = codesOf(REQUEST_OPS)
  private readonly batchCodes = codesOf(BATCH_OPS)

  /** `gid`: the group whose slots mark durations. */
  constructor(gid = -1) {
    this.gid = gid
    this.durations = new Map(REQUEST_OPS.map(op => [op, new ExemplarHistogram(LATENCY_SECONDS)]))
  }

  /** `bytesOut`: of its answer's body. */
  end(passing: Passing, answer: Result, bytesOut: number, nowMs = performance.now()): void {
    const { problem, slot, group } = answer
    const { op, startedAt, heldBytes } = passing
    this.ended += 1
    this.bytesIn += heldBytes
    this.bytesOut += bytesOut
    count(this.codes.get(op), problem)
    if (problem !== undefined && !RUN.has(problem)) return
    const durations = this.durations.get(op)
    assert(durations !== undefined, 'all operations are counted')
    const seconds = (nowMs - startedAt) / 1000
    if (slot === undefined || group !== this.gid) durations.add(seconds)
    else durations.addMarked(seconds, slot, nowMs)
  }

  /** A request that no handler saw: Node's parser refused it. */
  refused(code: string): void {
    this.begun += 1
    this.ended += 1
    count(this.codes.get('other'), code)
  }

  /** A key operation that was run, whether asked for alone or in a batch. */
  ran(shard: number, isRead: boolean, isStale: boolean): void {
    this.shardOps.set(shard, (this.shardOps.get(shard) ?? 0) + 1)
    if (!isRead) this.writes += 1
    else {
      this.reads += 1
      if (isStale) this.staleReads += 1
    }
  }

  /** One operation of a batch request. */
  batchOp(op: BatchOpName, code: string | undefined): void {
    count(this.batchCodes.get(op), code)
  }

  /** Pairs of op and code that came up. */
  answered(): Iterable<Answered> {
    return answeredOf(this.codes)
  }

  batchOps(): Iterable<Answered> {
    return answeredOf(this.batchCodes)
  }
}

export type Answered = { readonly op: string; readonly code: string; readonly count: number }

function codesOf<Op extends string>(ops: readonly Op[]): ReadonlyMap<Op, Codes> {
  return new Map(ops.map(op => [op, new Float64Array(ANSWER_CODES.length)]))
}

/** `code`: of a problem; absent when all is well. */
function count(codes: Codes | undefined, code?: string): void {
  const place = code === undefined ? 0 : CODE_PLACES.get(code)
  assert(codes !== undefined && place !== undefined, 'all operations and codes are counted')
  codes[place] = (codes[place] ?? 0) + 1
}

function* answeredOf(codes: ReadonlyMap<string, Codes>): Iterable<Answered> {
  for (const [op, counts] of codes) {
    for (const [place, count] of counts.entries()) {
      if (count > 0) yield { op, code: ANSWER_CODES[place] ?? '', count }
    }
  }
}
