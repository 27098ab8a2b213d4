// The interface between the routes and tracing (telemetry/traces/). Whether to keep a request's
// span is decided at response time, from its duration and outcome. Until then tracing costs only a
// timestamp.

import type { ByteString } from '../base/bytes.ts'
import type { Retried } from '../client/calls/retry-report.ts'
import type { CallTrace } from '../client/trace/callers.ts'
import type { RequestId } from '../replica/session.ts'
import type { Ending } from './clients/endings.ts'
import type { BatchCaller } from './spans/sampled-calls.ts'

/** One attempt to run a request at one replica. */
export type Attempt = {
  /** The attempt's start, relative to the start of the request. */
  readonly afterMs: number
  readonly tookMs: number
  readonly gid: number
  readonly replica: number
  /** The type of the reply, or `unreachable` if there was none. */
  readonly outcome: string
}

export type CompletedRequest = RequestSummary & {
  /** ms of `performance.now()`. */
  readonly startedAt: number
  /** The request's W3C traceparent. */
  readonly traceParent: string | null
  /** The request's W3C tracestate, unchanged. */
  readonly traceState?: string | null
  readonly isFailed: boolean
  /** The client's report of its earlier attempts. */
  readonly retried?: Retried | null
  /** Names the span if the caller has sampled the request, and has the wait that it reports. */
  readonly childTrace?: CallTrace | null
  /** How long this node has waited for a lock or a change. */
  readonly waitedMs?: number
  readonly http?: HttpFacts
}

/** `route` is a path template, and so has no key. The other fields are set with the response. */
export type HttpFacts = {
  readonly method: string
  readonly route: string
  status: number | null
  /** How the request has failed for its client, if its route has reported no failure. */
  rejection?: Ending
}

/** One caller's part of a shared batch. */
export type CallSummary = RequestSummary & {
  readonly caller: BatchCaller
  readonly isFailed: boolean
}

/** The span attributes that a route supplies when it responds. */
export type RequestSummary = {
  /** The operation, such as `get`, `put`, `batch` or `join`. */
  readonly op: string
  /** By default that of the request's token. */
  readonly tokenName?: string | undefined
  /** `ok`, or the reason for the failure. */
  readonly outcome: string
  readonly key: ByteString | null
  readonly shard: number | null
  /** The keyspace of an etcd call. */
  readonly keyspace?: string | undefined
  /** The keys of a batch or transaction. */
  readonly keys?: () => readonly { readonly key: ByteString; readonly shard: number }[]
  /** The number of operations in a batch. */
  readonly operations?: number
  /** The sampled calls that share a batch. Each gets a span in its caller's trace. */
  readonly calls?: readonly CallSummary[]
  /** The error code of a rejection, or of an operation of a batch that was not served. */
  readonly reason?: string | undefined
  readonly config: number | null
  /** The group and slot that decided a write, or the last slot that a read saw. */
  readonly gid: number | null
  readonly slot: number | null
  /** Null unless the request is a read. */
  readonly read: 'linearizable' | 'stale' | null
  /** The first few attempts and the last one. */
  readonly attempts: readonly Attempt[]
  /** The number of attempts, successful or not. */
  readonly tries: number
  /** For a transaction: the id under which the participating groups report it. */
  readonly atomic?: Pick<RequestId, 'client' | 'number'>
}

export interface RequestTrace {
  /** Whether to keep the span of a request that ends now. Times are ms of `performance.now()`. */
  isKept(startedAt: number, now: number, isFailed: boolean, traceParent: string | null): boolean
  /** Like `isKept` for a client's retry, judged by the duration of the client's whole call. */
  isRetryKept(callMs: number, now: number, summary: RequestSummary): boolean
  /** Like `isKept` for a request that the cluster has refused or rejected. */
  isRejectionKept(tokenName: string, now: number): boolean
  /** Records the request's span and returns its traceparent. */
  keep(request: CompletedRequest): string
}

/** The summary fields of a request that has no single key. */
export const KEYLESS = {
  key: null,
  shard: null,
  config: null,
  gid: null,
  slot: null,
  read: null,
} as const

/** Whether the traceparent's `sampled` flag is set. */
export function isSampledByCaller(traceParent: string): boolean {
  return (Number.parseInt(traceParent.slice(-2), 16) & 1) === 1
}
