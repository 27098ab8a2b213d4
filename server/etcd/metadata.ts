// Makes an RPC from what its metadata says about its caller. The gateway passes its headers as metadata.

import type { EventEmitter } from 'node:events'
import { TIMER_MS_MAX } from '../client/calls/deadline-list.ts'
import type { CallContext } from '../client/keyspaces/keyspace-client.ts'
import { sampled } from '../client/trace/context.ts'
import { failoverOf } from './failover.ts'
import type { Rpc } from './method.ts'

/** Each has all values of its name, joined by commas as Node joins them. */
export type Metadata = {
  readonly [Name in 'token' | 'authorization' | 'hasleader' | 'traceparent' | 'tracestate']?:
    | string
    | undefined
}

/** What a transport knows when a call or stream begins. */
export type Arrival = {
  readonly authority: string
  readonly metadata: Metadata
  readonly timeoutMs: number | null
  /** Emits `close` once the response has left, or its client has gone. */
  readonly carrier: EventEmitter & { readonly destroyed: boolean }
  isCancelled(): boolean
}

const UNIT_MS = new Map(
  Object.entries({ H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 }),
)
const TIMEOUT = /^\d+.$/

export function rpcOf(
  { front, connection }: Pick<Rpc, 'front' | 'connection'>,
  arrival: Arrival,
): Rpc {
  const { authority, metadata, carrier } = arrival
  const token = firstOf(metadata.token) ?? firstOf(metadata.authorization)
  const needsLeader = firstOf(metadata.hasleader) === 'true'
  let ended: Promise<void> | undefined
  return {
    front,
    connection,
    authority,
    password: token?.replace(/^Bearer /i, '') ?? null,
    needsLeader,
    context: contextOf(arrival, needsLeader),
    // Few calls ask, so the others add no listener.
    ended: () => (ended ??= closeOf(carrier)),
  }
}

/** Calls `end` at the RPC's deadline, if it has one. The caller clears the timer. */
export function atDeadline({ context }: Rpc, end: () => void): NodeJS.Timeout | undefined {
  if (context.deadlineAt === undefined) return undefined
  // Node keeps one list of timers for each duration.
  const leftMs = Math.ceil(context.deadlineAt - performance.now())
  return setTimeout(end, Math.min(Math.max(0, leftMs), TIMER_MS_MAX))
}

/** The ms of a `grpc-timeout`, such as `500m`; null if it is malformed. */
export function parseTimeout(text: string): number | null {
  const unitMs = UNIT_MS.get(text.slice(-1))
  return unitMs !== undefined && TIMEOUT.test(text) ? Number.parseInt(text, 10) * unitMs : null
}

function contextOf(arrival: Arrival, needsLeader: boolean): CallContext {
  const { metadata, timeoutMs, isCancelled } = arrival
  const parent = firstOf(metadata.traceparent)
  const trace = parent === null ? null : sampled(parent, metadata.tracestate)
  const { withoutLeader, writes } = failoverOf(needsLeader)
  if (timeoutMs === null) return { trace, isCancelled, withoutLeader, writes }
  return { trace, isCancelled, withoutLeader, writes, deadlineAt: performance.now() + timeoutMs }
}

function closeOf(carrier: Arrival['carrier']): Promise<void> {
  return new Promise(resolve => (carrier.destroyed ? resolve() : carrier.once('close', resolve)))
}

/** The first value counts, as in etcd: python-etcd3 sends its token twice. */
function firstOf(values: string | undefined): string | null {
  if (values === undefined) return null
  const comma = values.indexOf(',')
  return (comma < 0 ? values : values.slice(0, comma)) || null
}
