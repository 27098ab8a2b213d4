// The request's side of tracing, as far as the routes know it: which requests leave a trace is decided
// when they are answered, from two times and the outcome; until then a request costs a number.

import type { ByteString } from '../base/bytes.ts'
import type { Retried } from '../client/retry-report.ts'
import type { RequestId } from '../replica/session.ts'

/** A replica that refused or did not answer, and what it was asked after it. */
export type Attempt = {
  /** Since the request began, and how long it took; ms. */
  readonly afterMs: number
  readonly tookMs: number
  readonly gid: number
  readonly replica: number
  /** Type of its reply; `unreachable` when there was none. */
  readonly outcome: string
}

export type AnsweredRequest = Told & {
  /** ms of `performance.now()`. */
  readonly startedAt: number
  /** W3C traceparent that came with it. */
  readonly traceParent: string | null
  /** W3C tracestate that came with it, as it was. */
  readonly traceState?: string | null
  readonly isFailed: boolean
  /** What the client reports of its earlier attempts. */
  readonly retried?: Retried | null
}

/** What a request tells of itself when it is answered. */
export type Told = {
  /** get | put | puthash | delete | batch | join | leave | move. */
  readonly op: string
  /** `ok`, or why it was not done. */
  readonly outcome: string
  readonly key: ByteString | null
  readonly shard: number | null
  /** Of a batch or transaction. */
  readonly keys?: () => readonly { readonly key: ByteString; readonly shard: number }[]
  /** Of a batch: the error code of an operation that was not served. */
  readonly reason?: string | undefined
  readonly config: number | null
  /** The group and slot that decided a write, or up to which a read saw. */
  readonly gid: number | null
  readonly slot: number | null
  /** Null: not a read. */
  readonly read: 'linearizable' | 'stale' | null
  /** The first few, and the last. */
  readonly attempts: readonly Attempt[]
  /** How often a replica was asked, whatever it said. */
  readonly tries: number
  /** Of an atomic change: by which groups that take part tell of it. */
  readonly atomic?: Pick<RequestId, 'client' | 'number'>
}

export interface RequestTrace {
  /** Whether a request that is answered now is to be kept. Both times in ms of `performance.now()`. */
  isKept(startedAt: number, now: number, isFailed: boolean, traceParent: string | null): boolean
  /** The same for a client's retry, which is as slow as its whole call. */
  isRetryKept(callMs: number, now: number, told: Told): boolean
  /** Keeps it. Returns the traceparent of its span. */
  keep(request: AnsweredRequest): string
}

/** Of requests that concern no key. */
export const PLACELESS = {
  key: null,
  shard: null,
  config: null,
  gid: null,
  slot: null,
  read: null,
} as const

/** Whether who sent the traceparent keeps its own part of the trace. */
export function isSampledByCaller(traceParent: string): boolean {
  return (Number.parseInt(traceParent.slice(-2), 16) & 1) === 1
}
