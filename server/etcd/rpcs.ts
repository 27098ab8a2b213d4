// Runs calls and streams for both transports: their limits, the decoding of their requests, and the
// end of a stream whose credentials have ended.

import type { EventEmitter } from 'node:events'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { collectAfter } from '../process/young-garbage.ts'
import { CODES, ERRORS, type EtcdError, ownError } from './errors.ts'
import { finalError } from './failover.ts'
import { revisionOf } from './front-state.ts'
import { atDeadline } from './metadata.ts'
import { type Method, presentedGrant, type Rpc, requiredGrant } from './method.ts'
import type { CallCounts } from './metrics.ts'
import type { Outlet, StreamHandler } from './stream.ts'
import { WireError } from './wire/descriptor.ts'

export type MethodOf<Type> = Extract<Method, { type: Type }>

/** A stream's way to its client. */
export type Sink = {
  /** Emits `close` when the stream has ended, from either side. */
  readonly carrier: Pick<EventEmitter, 'once'>
  /** The bytes around each encoded response, which the metrics leave out. */
  readonly framingBytes: number
  encode(response: object): readonly Uint8Array[]
  /** Calls `done` once all pieces have left. */
  write(pieces: readonly Uint8Array[], done: () => void): void
  end(error: EtcdError | null): void
}

/** Calls and streams in progress on one connection. */
export const OPEN_CALLS_MAX = 10_000
/** From this many unsent bytes on, a stream is congested. */
const UNSENT_BYTES_MAX = 2 * 1024 * 1024
/** The memory of an unsent write beside its bytes. */
const WRITE_BYTES = 256
const OK: number = 0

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

/** Rejects only with an EtcdError. */
export async function runUnary(
  method: MethodOf<'unary'>,
  rpc: Rpc,
  decode: () => unknown,
  requestBytes = 0,
): Promise<object> {
  const { front, connection } = rpc
  const { op } = method
  const startedAt = front.options.environment.nowMs()
  const counts = countStart(method, rpc)
  let request: unknown = null
  let response: object | null = null
  let code = OK
  connection.open += 1
  try {
    if (connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
    request = decoded(decode)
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

function noteResponse({ front, grant }: Rpc, response: object | null): void {
  if (grant) front.statuses.onResponse(grant.keyspace.id, response ? revisionOf(response) : 0)
}

/** Counts the bytes of a call, or of a part of a stream. */
export function countBytes(rpc: Rpc, direction: 'bytesIn' | 'bytesOut', bytes: number): void {
  // A request leaves its bytes behind as garbage, whereas a response may share them.
  if (direction === 'bytesIn') collectAfter(bytes)
  const totals = rpc.front.usage.totalsOf(rpc)
  if (totals !== null) totals[direction] += bytes
  if (rpc.metrics !== undefined) rpc.metrics[direction] += bytes
}

/** Null without valid credentials: such a call is no keyspace's. */
function countStart(method: Method, rpc: Rpc): CallCounts | null {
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

function isRefusedAtOnce({ front, grant, needsLeader, context }: Rpc): boolean {
  return needsLeader && grant !== undefined && front.clientOf(grant, true).lacksLeader(context)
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

export class OpenStream implements Outlet<object> {
  isEnded = false
  private readonly rpc: Rpc
  private readonly sink: Sink
  private readonly op: string
  private readonly counts: CallCounts | null
  private readonly startedAt: number
  private readonly deadline: NodeJS.Timeout | undefined
  private handler: StreamHandler<never> | null = null
  private unsentBytes = 0
  private onDrained: (() => void)[] = []
  private stopChecks = (): void => undefined

  constructor(method: MethodOf<'stream'>, rpc: Rpc, sink: Sink) {
    this.rpc = rpc
    this.sink = sink
    this.op = method.op
    const { tokens, environment } = rpc.front.options
    this.counts = countStart(method, rpc)
    this.startedAt = environment.nowMs()
    rpc.connection.open += 1
    rpc.front.streams.add(this)
    this.deadline = atDeadline(rpc, () => this.end(ERRORS.deadline))
    sink.carrier.once('close', () => this.close(CODES.cancelled))
    this.guarded(() => {
      if (rpc.connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
      this.handler = method.open(rpc, this)
      if (rpc.grant) rpc.front.usage.streams.set(this.handler, rpc.grant)
      if (isRefusedAtOnce(rpc)) throw ERRORS.noLeader
      // A stream of the health service has no grant, since it needs no credentials.
      const check = (): unknown => rpc.grant && requiredGrant(rpc)
      if (tokens !== 'open') this.stopChecks = tokens.onChange(() => this.guarded(check))
    })
  }

  get isCongested(): boolean {
    return this.unsentBytes > UNSENT_BYTES_MAX && !this.isEnded
  }

  onRequest(decode: () => unknown, bytes: number): void {
    if (!this.isEnded) countBytes(this.rpc, 'bytesIn', bytes)
    const totals = this.isEnded ? null : this.rpc.front.usage.totalsOf(this.rpc)
    if (totals !== null) totals.requests += 1
    this.guarded(() => this.handler?.onRequest(decoded(decode) as never))
  }

  onRequestsEnd(): void {
    this.guarded(() => this.handler?.onRequestsEnd())
  }

  send(response: object): void {
    if (this.isEnded) return
    const { front, grant = null } = this.rpc
    noteResponse(this.rpc, response)
    const pieces = this.sink.encode(front.stamped(response, grant))
    const bytes = sizeOf(pieces)
    this.unsentBytes += WRITE_BYTES + bytes
    countBytes(this.rpc, 'bytesOut', bytes - this.sink.framingBytes)
    this.sink.write(pieces, () => {
      this.unsentBytes -= WRITE_BYTES + bytes
      if (!this.isCongested) this.wake()
    })
  }

  async drained(): Promise<void> {
    if (this.isCongested) await new Promise<void>(resolve => this.onDrained.push(resolve))
  }

  end(error: EtcdError | null): void {
    if (this.isEnded) return
    if (error !== null) this.rpc.front.usage.onError(this.rpc, this.op, error)
    this.close(error?.code ?? OK)
    this.sink.end(error)
  }

  private close(code: number): void {
    if (this.isEnded) return
    this.isEnded = true
    this.counts?.onHandled(code, this.rpc.front.options.environment.nowMs() - this.startedAt)
    this.rpc.connection.open -= 1
    this.rpc.front.streams.delete(this)
    this.stopChecks()
    clearTimeout(this.deadline)
    if (this.handler !== null) this.rpc.front.usage.streams.delete(this.handler)
    this.handler?.close()
    this.wake()
  }

  private wake(): void {
    if (this.onDrained.length > 0) for (const resolve of this.onDrained.splice(0)) resolve()
  }

  private guarded(work: () => unknown): void {
    try {
      if (!this.isEnded) work()
    } catch (error) {
      this.end(this.rpc.front.toError(error))
    }
  }
}
