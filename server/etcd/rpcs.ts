// Runs unary calls for both transports: their turn and their limits, the decoding of their requests,
// and their counts. Streams share some of this (open-stream.ts).

import { BODY_TIMEOUT_MS, KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import type { Meter } from '../http/gate/meters.ts'
import { collectAfter } from '../process/young-garbage.ts'
import { CODES, ERRORS, type EtcdError, ownError } from './errors.ts'
import { finalError } from './failover.ts'
import { revisionOf } from './front-state.ts'
import { type Method, presentedGrant, type Rpc, requiredGrant } from './method.ts'
import type { CallCounts } from './metrics.ts'
import { CALL_BYTES, checkConnection, checkRates } from './shares/admission.ts'
import type { Claim } from './shares/claim.ts'
import { WireError } from './wire/descriptor.ts'

export type MethodOf<Type> = Extract<Method, { type: Type }>

/** A whole request of a unary call. */
export type Incoming<Bytes extends { readonly length: number }> = {
  /** It is compressed, or has over LARGE_BYTES. */
  readonly isLarge: boolean
  /** Expands it. It is called at most once, and not after the call's claim is lost. */
  take(): Bytes
  decode(bytes: Bytes): unknown
}

/** Calls and streams in progress on one connection. */
export const OPEN_CALLS_MAX = 10_000
export const LARGE_BYTES = 16 * 1024
export const OK: number = 0
/** A client that reads nothing for this long is stuck, as at the native API. */
export const UNREAD_MS = 5_000
/** A request, its encoding for the leader, and its batch. */
const REQUEST_COPIES = 3
/** After a reset, the writes of a stream end within this time unless its connection is stuck. */
const RESET_MS = 1_000

export function sizeOf(pieces: readonly { readonly length: number }[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0)
}

export function checkSize(bytes: number): void {
  if (bytes > KEYSPACE_REQUEST_BYTES_MAX) throw ERRORS.tooLarge
}

/** Throws what `decode` finds wrong as an EtcdError. */
export function decoded<T>(decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    throw error.isBound ? ERRORS.tooManyOps : ownError('invalidArgument', error.message)
  }
}

/**
 * Claims the memory of a call whose request begins to arrive. That needs no credentials so far.
 * `refuse` must let go of what has arrived.
 */
export function beginCall(rpc: Rpc, refuse: () => void): Claim {
  const { budget, options } = rpc.front
  const claim = budget.accountOf(presentedGrant(rpc)).claim('requests', refuse)
  claim.dueAt = options.environment.nowMs() + BODY_TIMEOUT_MS
  claim.resize(CALL_BYTES)
  rpc.claim = claim
  return claim
}

/** Rejects only with an EtcdError. */
export async function runUnary<Bytes extends { readonly length: number }>(
  method: MethodOf<'unary'>,
  rpc: Rpc,
  claim: Claim,
  incoming: Incoming<Bytes>,
): Promise<object> {
  const { front, connection } = rpc
  const { op } = method
  const { share } = claim
  const startedAt = front.options.environment.nowMs()
  const counts = countStart(method, rpc)
  const lane = incoming.isLarge ? share.lanes.large : share.lanes.small
  let request: unknown = null
  let response: object | null = null
  let requestBytes = 0
  let code = OK
  connection.open += 1
  try {
    if (connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
    checkRates(metersFor(rpc), startedAt)
    claim.dueAt = Number.POSITIVE_INFINITY
    if (lane.isBusy) await claim.turn(lane)
    if (claim.isOver && rpc.context.isCancelled?.()) throw ERRORS.hungUp
    if (claim.isOver || !share.admits('calls')) throw ERRORS.noMemory
    const bytes = incoming.take()
    requestBytes = bytes.length
    lane.spend(1, REQUEST_COPIES * requestBytes)
    claim.become('calls', CALL_BYTES + REQUEST_COPIES * requestBytes, null)
    request = decoded(() => incoming.decode(bytes))
    const rights = rpc.admitted?.rights
    if (rights && !method.isAllowed(rights, request as never)) throw ERRORS.denied
    response = await method.run(rpc, request as never)
    front.usage.onCall(rpc, { op, startedAt, request, response })
    if (rpc.context.isCancelled?.()) front.usage.onFailure(rpc, op, 'abandoned')
    return front.stamped(response, rpc.admitted ?? presentedGrant(rpc))
  } catch (error) {
    front.usage.onCall(identified(rpc), { op, startedAt, request, response: null }, error)
    const final = errorOf(error, rpc)
    code = codeOf(final, rpc)
    throw final
  } finally {
    const ms = front.options.environment.nowMs() - startedAt
    // A login has its keyspace only now.
    const known = counts ?? countStart(method, rpc)
    known?.onHandled(code, ms)
    countBytes(rpc, 'bytesIn', requestBytes)
    if (op !== 'Status') noteResponse(rpc, response)
    if (op === 'Compact' && rpc.grant) front.statuses.forget(rpc.grant.keyspace.id)
    connection.open -= 1
  }
}

/** The meters of a call or stream that has begun. Throws if its connection is beyond their limit. */
export function metersFor(rpc: Rpc): readonly Meter[] {
  rpc.meters = rpc.admitted === undefined ? [] : rpc.front.metersOf(rpc.admitted)
  checkConnection(rpc.meters, rpc.connection)
  return rpc.meters
}

/** TLS keeps what a stream has written until the connection takes it, also after a reset. */
export function closeIfStuck({ connection }: Rpc, hasUnsent: () => boolean): void {
  setTimeout(() => hasUnsent() && connection.socket.destroy(), RESET_MS).unref()
}

export function noteResponse({ front, grant }: Rpc, response: object | null): void {
  if (grant) front.statuses.onResponse(grant.keyspace.id, response ? revisionOf(response) : 0)
}

/** Counts the bytes of a call, or of a part of a stream. */
export function countBytes(rpc: Rpc, direction: 'bytesIn' | 'bytesOut', bytes: number): void {
  // A request leaves its bytes behind as garbage, whereas a response may share them.
  if (direction === 'bytesIn') collectAfter(bytes)
  rpc.front.usage.onBytes(rpc, direction, bytes)
  for (const meter of rpc.meters ?? []) meter.bytes.add(bytes)
  if (rpc.metrics !== undefined) rpc.metrics[direction] += bytes
}

/** Null without valid credentials: such a call is no keyspace's. */
export function countStart(method: Method, rpc: Rpc): CallCounts | null {
  const grant = presentedGrant(rpc)
  if (grant === null) return null
  rpc.admitted = grant
  rpc.metrics = rpc.front.metricsOf(grant)
  return rpc.metrics.onStarted(method)
}

function errorOf(cause: unknown, { context, front }: Rpc): EtcdError {
  const error = finalError(front.toError(cause), context)
  const isOverdue =
    front.options.environment.nowMs() >= (context.deadlineAt ?? Number.POSITIVE_INFINITY)
  return error === ERRORS.timeout && isOverdue ? ERRORS.deadline : error
}

/** A call that its client has given up is no failure of the server, and must raise no alert. */
function codeOf(error: EtcdError, { context }: Rpc): number {
  return error !== ERRORS.deadline && context.isCancelled?.() ? CODES.cancelled : error.code
}

/** Finds the token of a call that has failed before it needed one. */
function identified(rpc: Rpc): Rpc {
  try {
    if (rpc.grant === undefined) requiredGrant(rpc)
  } catch {
    // Without a token, the failure counts for nobody.
  }
  return rpc
}
