// The spans of requests. A request is traced if it is sampled at random, is slow, has failed, or
// was sampled by its caller. An untraced request costs only one clock reading and one random
// number.

import { createHmac } from 'node:crypto'
import { idsOf } from '../../client/trace/callers.ts'
import {
  type Attempt,
  type CompletedRequest,
  isSampledByCaller,
  type RequestSummary,
  type RequestTrace,
} from '../../http/request-trace.ts'
import { formatBallot } from '../../paxos/ballot.ts'
import { ATTR, atomicIds, EVENT, instanceIds, SPAN } from '../otlp/span-model.ts'
import type { Instances } from './instances.ts'
import {
  type Attributes,
  type AttributeValue,
  randomSpanId,
  randomTraceId,
  type Span,
  type SpanEvent,
  type SpanSource,
} from './span.ts'
import type { SpanContext } from './span-context.ts'

export type RequestSpanOptions = {
  readonly context: SpanContext
  readonly instances: Instances
  /** The share of requests to sample, from 0 to 1. */
  readonly ratio: number
  /** Requests that took longer are always kept. */
  readonly slowMs: number
  /** How linearizable reads are confirmed. */
  readonly reads: 'quorum' | 'lease'
  /**
   * Returns the cluster's secret for hashing keys. A reader of traces who lacks the secret cannot
   * test guessed keys against the hashes.
   */
  readonly keySecret: () => string
  readonly random?: () => number
}

/** The most slow or failed requests traced per second. Beyond it, only random sampling applies. */
const TROUBLED_PER_SECOND = 100

/**
 * The most rejected retries traced per second. Some are needed, since a client may give up after
 * any attempt; few suffice, since it retries several times per second.
 */
const REFUSED_RETRIES_PER_SECOND = 2
/**
 * The most refused or rejected requests traced per second. A broken client repeats one mistake, so
 * a few of each token suffice, and leave room for the other tokens.
 */
const REJECTIONS_PER_SECOND = { all: 50, ofToken: 5 } as const
/** Bounds the hashing of keys in batches and transactions to a few ms per second. */
const HASHES_PER_SECOND = 1_000
/** The most key hashes, and the most shard numbers, that one span lists. */
const HASHES_MAX = 128
const SHARDS_MAX = 256

/**
 * The least time between randomly sampled requests, unless the ratio is 1. More samples would cost
 * a busy node CPU and show nothing new.
 */
const SAMPLE_INTERVAL_MS = 50

/** Matches a W3C `traceparent` header: `00-<trace>-<span>-<flags>`. */
const TRACE_PARENT = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-/

export class RequestSpans implements RequestTrace {
  /** No request is traced before this time, in ms of `performance.now`. */
  pausedUntil = Number.NEGATIVE_INFINITY
  private readonly options: RequestSpanOptions
  private readonly random: () => number
  /** Limits the spans of slow and failed requests, which would slow an overloaded node further. */
  private readonly troubled = new Budget(TROUBLED_PER_SECOND)
  /**
   * Limits the spans of retries that succeed. It is separate, so that the failures of an outage do
   * not crowd them out.
   */
  private readonly servedRetries = new Budget(TROUBLED_PER_SECOND)
  private readonly refusedRetries = new Budget(REFUSED_RETRIES_PER_SECOND)
  private readonly rejections = new Budget(REJECTIONS_PER_SECOND.all)
  /** Token name → its budget. It is emptied each second. */
  private readonly rejectionsByToken = new Map<string, Budget>()
  private rejectionsEndAt = Number.NEGATIVE_INFINITY
  private readonly hashes = new Budget(HASHES_PER_SECOND)
  private nextSampleAt = Number.NEGATIVE_INFINITY

  constructor(options: RequestSpanOptions) {
    this.options = options
    this.random = options.random ?? Math.random
  }

  now(): number {
    return performance.now()
  }

  isKept(startedAt: number, now: number, isFailed: boolean, traceParent: string | null): boolean {
    if (now < this.pausedUntil) return false
    if (this.isSampled(now)) return true
    if (traceParent !== null && isSampledByCaller(traceParent)) return true
    return (isFailed || now - startedAt > this.options.slowMs) && this.troubled.take(1, now)
  }

  private isSampled(now: number): boolean {
    const { ratio } = this.options
    if (this.random() >= ratio) return false
    if (ratio === 1) return true
    if (now < this.nextSampleAt) return false
    this.nextSampleAt = now + SAMPLE_INTERVAL_MS
    return true
  }

  isRetryKept(callMs: number, now: number, { reason, slot }: RequestSummary): boolean {
    if (now < this.pausedUntil || callMs <= this.options.slowMs) return false
    const isServed = slot !== null && reason === undefined
    return (isServed ? this.servedRetries : this.refusedRetries).take(1, now)
  }

  isRejectionKept(tokenName: string, now: number): boolean {
    if (now < this.pausedUntil) return false
    if (now >= this.rejectionsEndAt) {
      this.rejectionsEndAt = now + 1_000
      this.rejectionsByToken.clear()
    }
    const own = this.rejectionsByToken.getOrInsertComputed(
      tokenName,
      () => new Budget(REJECTIONS_PER_SECOND.ofToken),
    )
    return own.take(1, now) && this.rejections.take(1, now)
  }

  keep({ calls = [], ...request }: CompletedRequest): string {
    const { startedAt, tokenName, http } = request
    const callers = calls.map(({ caller: { traceParent, traceState, childTrace }, ...call }) => {
      const own = { startedAt, tokenName, traceParent, traceState, childTrace }
      return idsOf(this.emit({ ...call, ...own, ...(http && { http }) }, null))
    })
    return this.emit(request, callers)
  }

  /** `callers` is null for one call of a batch, which another call's rejection does not concern. */
  private emit({ keys, ...request }: CompletedRequest, callers: Span['links'] | null): string {
    const [, traceId = randomTraceId(), parentSpanId = null] =
      TRACE_PARENT.exec(request.traceParent ?? '') ?? []
    const { childTrace } = request
    const spanId = childTrace ? idsOf(childTrace.traceParent).spanId : randomSpanId()
    const { context } = this.options
    // Convert the time at once: by the export, the clock offset may differ from that of the slot.
    const endedAt = context.time.of(context.clock())
    const tookMs = this.now() - request.startedAt + clientMsOf(request)
    const startedAt = Math.round(endedAt - tookMs * 1000)
    const isTroubled = request.isFailed || tookMs > this.options.slowMs
    const ofKeys = keys !== undefined && isTroubled ? this.keyAttributes(keys()) : {}
    // Build the span lazily: the linked instance may be recorded only at the end of this turn.
    const ids = { traceId, spanId, parentSpanId, startedAt, endedAt }
    const span = (): Span =>
      this.span(callers === null ? request : withRejection(request), ids, ofKeys, callers ?? [])
    const source: SpanSource = { name: SPAN.request, isOrdinary: false, span }
    context.spans(source)
    return `00-${traceId}-${spanId}-01`
  }

  private span(
    request: CompletedRequest,
    ids: {
      readonly traceId: string
      readonly spanId: string
      readonly parentSpanId: string | null
      readonly startedAt: number
      readonly endedAt: number
    },
    ofKeys: Readonly<Record<string, AttributeValue>>,
    callers: Span['links'],
  ): Span {
    const { cluster } = this.options.context
    const isError = request.isFailed || isRefusedRetry(request)
    const { traceId, spanId, parentSpanId, startedAt: start, endedAt: end } = ids
    const receivedAt = start + 1000 * clientMsOf(request)
    return {
      name: SPAN.request,
      kind: 'server',
      traceId,
      spanId,
      parentSpanId,
      // The caller's tracestate applies only if the span continues the caller's trace.
      ...(parentSpanId !== null && request.traceState ? { traceState: request.traceState } : {}),
      start,
      end,
      status: isError ? 'error' : 'ok',
      attributes: {
        ...this.attributes(request),
        ...ofKeys,
        ...waitAttributes(request),
        ...conventionalAttributes(request, cluster, isError),
      },
      events: request.attempts.map(attempt => eventOf(receivedAt, attempt)),
      links: [...this.links(request), ...callers],
    }
  }

  /** Links to the instance that decided a write in this group, or to the trace of a transaction. */
  private links({ gid, slot, read, atomic }: CompletedRequest): Span['links'] {
    const { context, instances } = this.options
    if (atomic !== undefined) return [atomicIds(context.cluster, atomic)]
    if (read !== null || slot === null || gid !== context.gid) return []
    const record = instances.of(slot)
    if (record !== null) return [record.ids]
    // The request was forwarded to this group's leader, whose span id depends on its ballot.
    const { leader, log } = context
    return leader === null ? [] : [instanceIds(log, slot, formatBallot(leader))]
  }

  private attributes(request: CompletedRequest): Record<string, AttributeValue> {
    const { op, outcome, key, shard, config, gid, slot, read, tries, reason, retried } = request
    const attributes: Record<string, AttributeValue> = {
      [ATTR.op]: op,
      [ATTR.outcome]: outcome,
      [ATTR.attempts]: tries,
    }
    if (request.tokenName !== undefined) attributes[ATTR.token] = request.tokenName
    if (request.keyspace !== undefined) attributes[ATTR.keyspace] = request.keyspace
    if (key !== null) attributes[ATTR.keyHash] = this.hash(key)
    if (shard !== null) attributes[ATTR.shard] = shard
    if (config !== null) attributes[ATTR.config] = config
    if (slot !== null && gid !== null) {
      attributes[ATTR.decidedGroup] = gid
      attributes[ATTR.decidedSlot] = slot
    } else if (gid !== null) attributes[ATTR.targetGroup] = gid
    if (reason !== undefined) attributes[ATTR.reason] = reason
    if (retried) {
      attributes[ATTR.retried] = 1000 * retried.waitedMs
      attributes[ATTR.retryCause] = retried.cause
    }
    if (read !== null) attributes[ATTR.readPath] = read === 'stale' ? read : this.options.reads
    return attributes
  }

  /**
   * The attributes that describe the keys of a batch or transaction. They are computed at once, so
   * that a span waiting for export does not keep the operations in memory.
   */
  private keyAttributes(
    keys: ReturnType<NonNullable<RequestSummary['keys']>>,
  ): Record<string, AttributeValue> {
    const attributes: Record<string, AttributeValue> = { [ATTR.keys]: keys.length }
    const shards = new Set(keys.map(({ shard }) => shard))
    if (shards.size <= SHARDS_MAX) attributes[ATTR.shards] = [...shards].join()
    if (keys.length <= HASHES_MAX && this.hashes.take(keys.length, this.now())) {
      const secret = this.options.keySecret()
      attributes[ATTR.keyHashes] = keys.map(({ key }) => this.hash(key, secret)).join()
    }
    return attributes
  }

  hash(key: string, secret = this.options.keySecret()): string {
    return createHmac('sha256', secret).update(key, 'latin1').digest('hex').slice(0, 16)
  }
}

function withRejection(request: CompletedRequest): CompletedRequest {
  const reason = request.http?.rejection
  return reason === undefined ? request : { ...request, isFailed: true, reason }
}

/** The time that the client spent before this request, with which the span begins. */
function clientMsOf({ retried, childTrace }: CompletedRequest): number {
  return (retried?.waitedMs ?? 0) + (childTrace?.waitedMs ?? 0)
}

function waitAttributes({ op, waitedMs = 0, childTrace }: CompletedRequest): Attributes {
  const micros = Math.floor(1000 * (waitedMs + (childTrace?.waitedMs ?? 0)))
  if (micros === 0) return {}
  const isRead = op === 'get' || op === 'wait' || op === 'changes'
  return { [ATTR.waited]: micros, [ATTR.waitedFor]: isRead ? 'change' : 'lock' }
}

/** OpenTelemetry's semantic conventions, except `url.*` and `db.query.*`, which would hold keys. */
function conventionalAttributes(
  { op, operations, outcome, reason, http }: CompletedRequest,
  cluster: string,
  isError: boolean,
): Attributes {
  return {
    'db.system.name': 'shardglass',
    'db.namespace': cluster,
    'db.operation.name': op,
    ...(operations !== undefined && { 'db.operation.batch.size': operations }),
    ...(http && { 'http.request.method': http.method, 'http.route': http.route }),
    ...(http && http.status !== null && { 'http.response.status_code': http.status }),
    ...(isError && { 'error.type': reason ?? outcome }),
  }
}

/**
 * Whether a retry was rejected or redirected. That counts as a failure, whereas a redirect of the
 * first attempt is normal.
 */
function isRefusedRetry({ retried, reason, outcome }: CompletedRequest): boolean {
  if (!retried) return false
  return reason !== undefined || outcome === 'notLeader' || outcome === 'wrongGroup'
}

/** A rate limit with fixed windows of one second. */
class Budget {
  private readonly perSecond: number
  private left = 0
  private secondEnd = Number.NEGATIVE_INFINITY

  constructor(perSecond: number) {
    this.perSecond = perSecond
  }

  take(count: number, now: number): boolean {
    if (now >= this.secondEnd) {
      this.secondEnd = now + 1_000
      this.left = this.perSecond
    }
    if (count > this.left) return false
    this.left -= count
    return true
  }
}

function eventOf(start: number, { afterMs, tookMs, gid, replica, outcome }: Attempt): SpanEvent {
  return {
    name: EVENT.attempt,
    at: start + Math.round(afterMs * 1000),
    attributes: {
      [ATTR.peerGroup]: gid,
      [ATTR.peer]: replica,
      [ATTR.outcome]: outcome,
      [ATTR.took]: Math.round(tookMs * 1000),
    },
  }
}

/** Derives the secret for key hashes from the peer token, without revealing the token. */
export function keySecretOf(peerToken: string): string {
  return createHmac('sha256', peerToken)
    .update('shardglass: hashes of keys in traces')
    .digest('hex')
}
