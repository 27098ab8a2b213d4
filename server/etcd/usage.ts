// Counts the front's calls, refusals and watchers by token and by keyspace, and reports them to one
// node, which shows them with its own clients (http/clients/front-reports.ts). So the cluster's own
// monitoring scrapes no front.

import { Histogram, LATENCY_SECONDS } from '../base/histogram.ts'
import type { Environment } from '../client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../client/problem.ts'
import { classOf, type Ending, isEnding } from '../http/clients/endings.ts'
import type { Resource } from '../http/clients/excess.ts'
import {
  type Calls,
  type Excess,
  type Failures,
  type FrontReport,
  type Refusals,
  type Totals,
  WATCHERS_REPORT_MS,
  type Watchers,
} from '../http/clients/front-reports.ts'
import { type Caller, type Grant, hashOf, isRefusal } from './access.ts'
import { CODES, ERRORS, EtcdError } from './errors.ts'
import { LimitError } from './shares/admission.ts'
import type { StreamHandler } from './stream.ts'
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from './wire/messages.ts'

type Tally = {
  readonly totals: Totals
  readonly latency: Histogram
  readonly failures: Map<string, Failures>
}
type TokenTally = Tally & { readonly methods: Map<string, number> }
type Counted = Pick<Caller, 'grant'>

/** `request` is null if it was malformed, and `response` if the call has failed. */
export type EndedCall = {
  readonly op: string
  readonly startedAt: number
  readonly request: unknown
  readonly response: unknown
}

export const REPORT_MS = 1_000
/** The distinct credentials in one report. Further ones count as unknown. */
const REFUSALS_MAX = 64

const ENDINGS_BY_ERROR = new Map<EtcdError, Ending>([
  [ERRORS.keyNotFound, 'no-such-key'],
  [ERRORS.leaseNotFound, 'no-such-key'],
  [ERRORS.leaseExists, 'condition-failed'],
  [ERRORS.compacted, 'condition-failed'],
  [ERRORS.future, 'condition-failed'],
  [ERRORS.denied, 'forbidden'],
  [ERRORS.noSpace, 'quota-full'],
  [ERRORS.noMemory, 'over-share'],
  [ERRORS.responseTooLarge, 'over-share'],
  [ERRORS.streamTooLarge, 'over-share'],
  [ERRORS.missing, 'no-keyspace'],
  [ERRORS.importing, 'restoring'],
  [ERRORS.restoring, 'restoring'],
  [ERRORS.tooLarge, 'too-large'],
  [ERRORS.tooManyOps, 'too-large'],
  [ERRORS.tooMuchWork, 'too-large'],
  [ERRORS.noLeader, 'no-leader'],
  [ERRORS.timeout, 'timeout'],
  [ERRORS.stopped, 'node-closing'],
])
const ENDINGS_BY_CODE: Readonly<Record<number, Ending>> = {
  [CODES.cancelled]: 'abandoned',
  [CODES.unknown]: 'condition-failed',
  [CODES.resourceExhausted]: 'overloaded',
  [CODES.unimplemented]: 'unsupported',
  [CODES.unavailable]: 'not-ready',
  [CODES.dataLoss]: 'shard-lost',
  [CODES.internal]: 'internal',
}

export class Usage {
  /** The open streams. */
  readonly streams = new Map<Pick<StreamHandler<never>, 'watching'>, Grant>()
  private readonly environment: Environment
  private readonly front: number
  private readonly tallies = new Map<string, TokenTally>()
  /** By keyspace and method. */
  private readonly keyspaces = new Map<string, Map<string, Tally>>()
  private readonly excesses = new Map<string, Excess>()
  private readonly refusals = new Map<string, Refusals>()
  /** The watchers of the last report: when they were listed, and their checksum then. */
  private listed = { at: 0, checksum: 0, watchers: [] as Watchers[] }

  constructor(environment: Environment) {
    this.environment = environment
    this.front = environment.randomId()
  }

  onBytes(caller: Counted, direction: 'bytesIn' | 'bytesOut', bytes: number): void {
    for (const { totals } of this.talliesOf(caller, '')) totals[direction] += bytes
  }

  /** The node counts a refused call with its refusal. */
  onCall(caller: Caller, call: EndedCall, error: unknown = null): void {
    if (error !== null) this.onError(caller, call.op, error)
    if (error !== null && isRefusal(error)) return
    const seconds = (this.environment.nowMs() - call.startedAt) / 1000
    for (const { totals, latency } of this.onMessage(caller, call.op)) {
      if (call.request !== null) countOutcome(totals, call)
      if (error === null) latency.add(seconds)
    }
  }

  /** Counts a call, or a request on a stream. Returns the tallies that it counts in. */
  onMessage(caller: Counted, op: string): readonly Tally[] {
    const tallies = this.talliesOf(caller, op)
    for (const { totals } of tallies) totals.requests += 1
    const methods = tallies[1]?.methods
    methods?.set(op, (methods.get(op) ?? 0) + 1)
    return tallies
  }

  onExcess(keyspace: string | null, resource: Resource): void {
    this.excesses.set(`${keyspace} ${resource}`, { keyspace, resource })
  }

  onError(caller: Caller, op: string, error: unknown): void {
    if (isRefusal(error)) this.onRefusal(caller, op)
    else this.onFailure(caller, op, endingOf(error))
  }

  onFailure(caller: Counted, op: string, cause: Ending): void {
    for (const { failures } of this.talliesOf(caller, op))
      failures.set(cause, { cause, op, count: 1 + (failures.get(cause)?.count ?? 0) })
  }

  /** The watchers of one keyspace, of all tokens. */
  watchersOf({ keyspace: { id } }: Grant): number {
    const nowMs = this.environment.nowMs()
    let count = 0
    for (const [stream, { keyspace }] of this.streams)
      if (keyspace.id === id) count += stream.watching?.(nowMs).count ?? 0
    return count
  }

  /** Null if there is no news. */
  takeReport(): FrontReport | null {
    const { front, tallies, listed } = this
    const at = this.environment.nowMs()
    const checksum = this.watchersChecksum(at)
    const isDue = listed.watchers.length > 0 && at - listed.at > WATCHERS_REPORT_MS - REPORT_MS / 2
    const isListedAnew = isDue || checksum !== listed.checksum
    const news = this.keyspaces.size + this.refusals.size + this.excesses.size
    if (news === 0 && !isListedAnew) return null
    if (isListedAnew) this.listed = { at, checksum, watchers: this.watchers(at) }
    const { watchers } = this.listed
    const clients = [...tallies].map(([name, tally]) => callsOf(name, tally))
    const refusals = [...this.refusals.values()]
    const tenants = {
      methods: [...tallies].flatMap(([token, { methods }]) =>
        [...methods].map(([method, count]) => ({ token, method, count })),
      ),
      keyspaces: [...this.keyspaces].flatMap(([name, byMethod]) =>
        [...byMethod].map(([method, tally]) => callsOf(`${name}/${method}`, tally)),
      ),
      excesses: [...this.excesses.values()],
    }
    for (const counted of [tallies, this.refusals, this.keyspaces, this.excesses]) counted.clear()
    return { front, clients, refusals, watchers, tenants }
  }

  private onRefusal(caller: Caller, op: string): void {
    const own = hashOf(caller)
    const hash = this.refusals.has(own) || this.refusals.size < REFUSALS_MAX ? own : ''
    const count = 1 + (this.refusals.get(hash)?.count ?? 0)
    const address = caller.connection.address.replace(/^::ffff:/, '')
    this.refusals.set(hash, { hash, op, address, count })
  }

  /** Costs far less than the list. A change that it misses is reported when the list is due. */
  private watchersChecksum(nowMs: number): number {
    let sum = 0
    for (const [stream, { keyspace }] of this.streams) {
      const own = stream.watching?.(nowMs)
      if (own?.count) sum = (Math.imul(sum + keyspace.id, 31) + own.count + own.behindMs) | 0
    }
    return sum
  }

  private watchers(nowMs: number): Watchers[] {
    const sums = new Map<string, Watchers>()
    for (const [stream, { tokenName: token, keyspace }] of this.streams) {
      const own = stream.watching?.(nowMs)
      if (!own?.count) continue
      const id = `${token} ${keyspace.name}`
      const sum = sums.get(id) ?? { token, keyspace: keyspace.name, count: 0, behindMs: 0 }
      sum.count += own.count
      sum.behindMs = Math.max(sum.behindMs, Math.round(own.behindMs))
      sums.set(id, sum)
    }
    return [...sums.values()]
  }

  /** The tallies of the keyspace's method and of the token, as far as the caller has those. */
  private talliesOf(
    { grant }: Counted,
    op: string,
  ): readonly [] | readonly [Tally] | readonly [Tally, TokenTally] {
    if (grant === undefined) return []
    const byMethod = this.keyspaces.getOrInsertComputed(grant.keyspace.name, () => new Map())
    const own = byMethod.getOrInsertComputed(op, newTally)
    if (grant.tokenName === null) return [own]
    return [own, this.tallies.getOrInsertComputed(grant.tokenName, newTokenTally)]
  }
}

function newTally(): Tally {
  return {
    totals: { requests: 0, reads: 0, misses: 0, writes: 0, conflicts: 0, bytesIn: 0, bytesOut: 0 },
    latency: new Histogram(LATENCY_SECONDS),
    failures: new Map(),
  }
}

function newTokenTally(): TokenTally {
  return { ...newTally(), methods: new Map() }
}

function callsOf(name: string, { totals, latency, failures }: Tally): Calls {
  return { name, totals, latency: [...latency.counts], failures: [...failures.values()] }
}

function countOutcome(totals: Totals, { op, request, response }: EndedCall): void {
  if (op === 'Put' || op === 'DeleteRange') totals.writes += 1
  else if (op === 'Range') {
    const isLone = (request as RangeRequest).range_end === ''
    totals.reads += 1
    if (isLone && (response as RangeResponse | null)?.count === 0) totals.misses += 1
  } else if (op === 'Txn') {
    const { compare, success } = request as TxnRequest
    const isWrite = success.some(one => !one.request_range)
    totals[isWrite ? 'writes' : 'reads'] += 1
    if (!isWrite || (response as TxnResponse | null)?.succeeded !== false) return
    // A transaction that finds a key which it was to create only waits for its turn.
    if (compare.some(one => one.mod_revision || one.version || one.value.length > 0))
      totals.conflicts += 1
  }
}

export function endingOf(error: unknown): Ending {
  if (error instanceof LimitError) return 'over-limit'
  if (error instanceof EtcdError)
    return ENDINGS_BY_ERROR.get(error) ?? ENDINGS_BY_CODE[error.code] ?? 'bad-request'
  if (!(error instanceof ShardglassError) || !isEnding(error.code)) return 'internal'
  if (error.code === 'aborted') return 'abandoned'
  // A redirect, or a refusal of the front's own token, is no fault of the client.
  return ['expected', 'refused'].includes(classOf(error.code)) ? 'unreachable' : error.code
}
