// Runs calls and streams for both transports: their limits, the decoding of their requests, and the
// end of a stream whose credentials have ended.

import type { Writable } from 'node:stream'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../base/limits.ts'
import { ERRORS, type EtcdError, ownError } from './errors.ts'
import { type Method, requiredGrant, type Visit } from './methods.ts'
import type { Outlet, StreamHandler } from './stream.ts'
import { WireError } from './wire/descriptor.ts'

type MethodOf<Type> = Extract<Method, { type: Type }>

/** A stream's way to its client. `write` gets each response, encoded. */
export type Sink = {
  readonly writable: Pick<Writable, 'write' | 'once'>
  encode(response: object): Iterable<Buffer>
  end(error: EtcdError | null): void
}

/** Calls and streams in progress on one connection. */
export const OPEN_CALLS_MAX = 10_000
/** From this many unsent bytes on, a stream is congested. */
const UNSENT_BYTES_MAX = 2 * 1024 * 1024
/** The memory of an unsent write beside its bytes. */
const WRITE_BYTES = 256

/** A header's first value, as in etcd: python-etcd3 sends its token twice. Node joins them by commas. */
export function firstOf(header: unknown): string | null {
  return (typeof header === 'string' && header.split(',', 1)[0]) || null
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
): Promise<object> {
  const { hub, connection } = visit
  connection.open += 1
  try {
    if (connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
    return hub.stamped(await method.run(visit, decoded(decode) as never))
  } catch (error) {
    throw hub.toError(error)
  } finally {
    connection.open -= 1
  }
}

export class OpenStream implements Outlet<object> {
  isEnded = false
  private readonly visit: Visit
  private readonly sink: Sink
  private handler: StreamHandler<never> | null = null
  private unsentBytes = 0
  private onDrained: (() => void)[] = []
  private stopChecks = (): void => undefined

  constructor(method: MethodOf<'stream'>, visit: Visit, sink: Sink) {
    this.visit = visit
    this.sink = sink
    const { tokens } = visit.hub.options
    visit.connection.open += 1
    visit.hub.streams.add(this)
    sink.writable.once('close', () => this.close())
    this.guarded(() => {
      if (visit.connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
      this.handler = method.open(visit, this)
      if (tokens !== 'open')
        this.stopChecks = tokens.onChange(() => this.guarded(() => requiredGrant(visit)))
    })
  }

  get isCongested(): boolean {
    return this.unsentBytes > UNSENT_BYTES_MAX && !this.isEnded
  }

  onRequest(decode: () => unknown): void {
    this.guarded(() => this.handler?.onRequest(decoded(decode) as never))
  }

  onRequestsEnd(): void {
    this.guarded(() => this.handler?.onRequestsEnd())
  }

  send(response: object): void {
    if (this.isEnded) return
    for (const bytes of this.sink.encode(this.visit.hub.stamped(response))) {
      const size = WRITE_BYTES + bytes.length
      this.unsentBytes += size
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
    this.close()
    this.sink.end(error)
  }

  private close(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.visit.connection.open -= 1
    this.visit.hub.streams.delete(this)
    this.stopChecks()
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
