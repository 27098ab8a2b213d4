// Runs calls and streams for both transports: their limits, the decoding of their requests, and the
// end of a stream whose credentials have ended.

import type { EventEmitter } from 'node:events'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { CODES, ERRORS, type EtcdError, ownError } from './errors.ts'
import { finalError } from './failover.ts'
import { type Method, presentedGrant, requiredGrant, type Visit } from './method.ts'
import type { CallCounts } from './metrics.ts'
import type { Outlet, StreamHandler } from './stream.ts'
import { WireError } from './wire/descriptor.ts'

type MethodOf<Type> = Extract<Method, { type: Type }>

/** A stream's way to its client. `write` gets each response, encoded. */
export type Sink = {
  readonly writable: {
    write(bytes: Buffer, done: () => void): void
    once(event: 'close', listener: () => void): void
  }
  encode(response: object): Iterable<Buffer>
  end(error: EtcdError | null): void
}

/** Calls and streams in progress on one connection. */
export const OPEN_CALLS_MAX = 10_000
/** From this many unsent bytes on, a stream is congested. */
const UNSENT_BYTES_MAX = 2 * 1024 * 1024
/** The memory of an unsent write beside its bytes. */
const WRITE_BYTES = 256
const OK: number = 0

/** A visit's `ended`. It listens only when asked, and only once. */
export function endOf(
  emitter: Pick<EventEmitter, 'once'>,
  event: string,
  isOver: () => boolean,
): Visit['ended'] {
  let ended: Promise<void> | undefined
  return () => {
    ended ??= new Promise(resolve => (isOver() ? resolve() : emitter.once(event, () => resolve())))
    return ended
  }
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
  visit: Visit,
  decode: () => unknown,
  requestBytes = 0,
): Promise<object> {
  const { hub, connection } = visit
  const op = opOf(method)
  const startedAt = hub.options.environment.nowMs()
  const counts = countStart(method, visit)
  let request: unknown = null
  let code = OK
  connection.open += 1
  try {
    if (connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
    request = decoded(decode)
    const response = await method.run(visit, request as never)
    hub.usage.onCall(visit, { op, startedAt, request, response })
    if (visit.context.isCancelled?.()) hub.usage.onFailure(visit, op, 'abandoned')
    return hub.stamped(response, presentedGrant(visit))
  } catch (error) {
    hub.usage.onCall(identified(visit), { op, startedAt, request, response: null }, error)
    const final = errorOf(error, visit)
    code = codeOf(final, visit)
    throw final
  } finally {
    const ms = hub.options.environment.nowMs() - startedAt
    // A login has its keyspace only now.
    const known = counts ?? countStart(method, visit)
    known?.onHandled(code, ms)
    countBytes(visit, 'bytesIn', requestBytes)
    connection.open -= 1
  }
}

/** Counts the bytes of a call, or of a part of a stream. */
export function countBytes(visit: Visit, direction: 'bytesIn' | 'bytesOut', bytes: number): void {
  const totals = visit.hub.usage.totalsOf(visit)
  if (totals !== null) totals[direction] += bytes
  if (visit.metrics !== undefined) visit.metrics[direction] += bytes
}

/** Null without valid credentials: such a call is no keyspace's. */
function countStart(method: Method, visit: Visit): CallCounts | null {
  const grant = presentedGrant(visit)
  if (grant === null) return null
  visit.metrics = visit.hub.metricsOf(grant)
  return visit.metrics.onStarted(method)
}

function errorOf(cause: unknown, { context, hub }: Visit): EtcdError {
  const error = finalError(hub.toError(cause), context)
  const isOverdue =
    hub.options.environment.nowMs() >= (context.deadlineAt ?? Number.POSITIVE_INFINITY)
  return error === ERRORS.timeout && isOverdue ? ERRORS.deadline : error
}

/** A call that its client has given up is no failure of the server, and must raise no alert. */
function codeOf(error: EtcdError, { context }: Visit): number {
  return error !== ERRORS.deadline && context.isCancelled?.() ? CODES.cancelled : error.code
}

function opOf({ path }: Method): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

function isRefusedAtOnce({ hub, grant, needsLeader, context }: Visit): boolean {
  return needsLeader && grant !== undefined && hub.clientOf(grant, true).lacksLeader(context)
}

/** Finds the token of a call that has failed before it needed one. */
function identified(visit: Visit): Visit {
  try {
    if (visit.grant === undefined) requiredGrant(visit)
  } catch {
    // Without a token, the failure counts for nobody.
  }
  return visit
}

export class OpenStream implements Outlet<object> {
  isEnded = false
  private readonly visit: Visit
  private readonly sink: Sink
  private readonly op: string
  private readonly counts: CallCounts | null
  private readonly startedAt: number
  private handler: StreamHandler<never> | null = null
  private unsentBytes = 0
  private onDrained: (() => void)[] = []
  private stopChecks = (): void => undefined

  constructor(method: MethodOf<'stream'>, visit: Visit, sink: Sink) {
    this.visit = visit
    this.sink = sink
    this.op = opOf(method)
    const { tokens, environment } = visit.hub.options
    this.counts = countStart(method, visit)
    this.startedAt = environment.nowMs()
    visit.connection.open += 1
    visit.hub.streams.add(this)
    sink.writable.once('close', () => this.close(CODES.cancelled))
    this.guarded(() => {
      if (visit.connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
      this.handler = method.open(visit, this)
      if (visit.grant) visit.hub.usage.streams.set(this.handler, visit.grant)
      if (isRefusedAtOnce(visit)) throw ERRORS.noLeader
      // A stream of the health service has no grant, since it needs no credentials.
      const check = (): unknown => visit.grant && requiredGrant(visit)
      if (tokens !== 'open') this.stopChecks = tokens.onChange(() => this.guarded(check))
    })
  }

  get isCongested(): boolean {
    return this.unsentBytes > UNSENT_BYTES_MAX && !this.isEnded
  }

  onRequest(decode: () => unknown, bytes: number): void {
    if (!this.isEnded) countBytes(this.visit, 'bytesIn', bytes)
    const totals = this.isEnded ? null : this.visit.hub.usage.totalsOf(this.visit)
    if (totals !== null) totals.requests += 1
    this.guarded(() => this.handler?.onRequest(decoded(decode) as never))
  }

  onRequestsEnd(): void {
    this.guarded(() => this.handler?.onRequestsEnd())
  }

  send(response: object): void {
    if (this.isEnded) return
    const { hub, grant = null } = this.visit
    for (const bytes of this.sink.encode(hub.stamped(response, grant))) {
      const size = WRITE_BYTES + bytes.length
      this.unsentBytes += size
      countBytes(this.visit, 'bytesOut', bytes.length)
      this.sink.writable.write(bytes, () => {
        this.unsentBytes -= size
        if (!this.isCongested) this.wake()
      })
    }
  }

  async drained(): Promise<void> {
    if (this.isCongested) await new Promise<void>(resolve => this.onDrained.push(resolve))
  }

  end(error: EtcdError | null): void {
    if (this.isEnded) return
    if (error !== null) this.visit.hub.usage.onError(this.visit, this.op, error)
    this.close(error?.code ?? OK)
    this.sink.end(error)
  }

  private close(code: number): void {
    if (this.isEnded) return
    this.isEnded = true
    this.counts?.onHandled(code, this.visit.hub.options.environment.nowMs() - this.startedAt)
    this.visit.connection.open -= 1
    this.visit.hub.streams.delete(this)
    this.stopChecks()
    if (this.handler !== null) this.visit.hub.usage.streams.delete(this.handler)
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
      this.end(this.visit.hub.toError(error))
    }
  }
}
