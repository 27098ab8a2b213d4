// Runs a stream for both transports: the turns of its requests, the memory that it holds, and its end
// once its credentials have ended.

import type { EventEmitter } from 'node:events'
import { BODY_TIMEOUT_MS } from '../base/limits.ts'
import { CODES, ERRORS, type EtcdError } from './errors.ts'
import { atDeadline } from './metadata.ts'
import { type Rpc, requiredGrant } from './method.ts'
import type { CallCounts } from './metrics.ts'
import {
  closeIfStuck,
  countBytes,
  countStart,
  decoded,
  type Incoming,
  type MethodOf,
  metersFor,
  noteResponse,
  OK,
  OPEN_CALLS_MAX,
  sizeOf,
  UNREAD_MS,
} from './rpcs.ts'
import { CALL_BYTES } from './shares/admission.ts'
import { type Claim, onHeap } from './shares/claim.ts'
import type { Lane } from './shares/lanes.ts'
import type { Outlet, StreamHandler } from './stream.ts'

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
  /** Ends the stream without a status, and drops what is unsent. */
  reset(): void
  /** Drops the part of a request that has arrived. */
  dropRequest(): void
}

/** From this many unsent bytes on, a stream is congested. */
const UNSENT_BYTES_MAX = 2 * 1024 * 1024
/** The memory of an unsent write or a waiting request, beside its bytes. */
const MESSAGE_BYTES = onHeap(256)

export class OpenStream implements Outlet<object> {
  isEnded = false
  private readonly rpc: Rpc
  private readonly sink: Sink
  private readonly op: string
  private readonly counts: CallCounts | null
  private readonly startedAt: number
  private readonly deadline: NodeJS.Timeout | undefined
  private readonly lane: Lane
  /** What the stream and its handler keep, what has arrived of its requests, and what is unsent. */
  private readonly claims: Readonly<Record<'kept' | 'arrived' | 'unsent', Claim>>
  private handler: StreamHandler<never> | null = null
  /** The size of the request that is still incomplete. */
  private partialBytes = 0
  private unsentBytes = 0
  private onDrained: (() => void)[] = []
  /** Runs while a limit on bytes holds the stream back. */
  private pause: NodeJS.Timeout | undefined
  private stopChecks = (): void => undefined

  constructor(method: MethodOf<'stream'>, rpc: Rpc, sink: Sink) {
    this.rpc = rpc
    this.sink = sink
    this.op = method.op
    const { tokens, environment } = rpc.front.options
    this.counts = countStart(method, rpc)
    this.startedAt = environment.nowMs()
    const account = rpc.front.budget.accountOf(rpc.admitted ?? null)
    const { share } = account
    const isRenewal = method.op === 'LeaseKeepAlive'
    this.lane = isRenewal ? share.lanes.renewals : share.lanes.small
    this.claims = {
      kept: account.claim(isRenewal ? 'calls' : 'watchers', () => this.end(ERRORS.streamTooLarge)),
      arrived: account.claim('requests', () => this.end(this.lossOfRequests())),
      unsent: account.claim('events', () => this.cutOff()),
    }
    rpc.claim = this.claims.kept
    rpc.connection.open += 1
    rpc.front.streams.add(this)
    this.deadline = atDeadline(rpc, () => this.end(ERRORS.deadline))
    sink.carrier.once('close', () => {
      this.close(CODES.cancelled)
      this.claims.kept.release()
      this.claims.unsent.release()
    })
    this.guarded(() => {
      this.claims.kept.resize(CALL_BYTES)
      if (rpc.connection.open > OPEN_CALLS_MAX) throw ERRORS.tooManyRequests
      // No limit of an operator's may cost a tenant its leases.
      if (!isRenewal) metersFor(rpc)
      this.handler = method.open(rpc, this)
      if (rpc.grant) rpc.front.usage.streams.set(this.handler, rpc.grant)
      if (isRefusedAtOnce(rpc)) throw ERRORS.noLeader
      // A stream of the health service has no grant, since it needs no credentials.
      const check = (): unknown => rpc.grant && requiredGrant(rpc)
      if (tokens !== 'open') this.stopChecks = tokens.onChange(() => this.guarded(check))
    })
  }

  get isCongested(): boolean {
    return !this.isEnded && (this.unsentBytes > UNSENT_BYTES_MAX || this.limitedMs() > 0)
  }

  /** `bytes` is all that has arrived of the next request. */
  onPartial(bytes: number): void {
    const { arrived } = this.claims
    if (bytes === 0) arrived.dueAt = Number.POSITIVE_INFINITY
    else arrived.dueAt = Math.min(arrived.dueAt, this.nowMs() + BODY_TIMEOUT_MS)
    arrived.add(bytes - this.partialBytes)
    this.partialBytes = bytes
  }

  /** `wireBytes` is its size until it is taken. */
  onRequest<Bytes extends { readonly length: number }>(
    incoming: Omit<Incoming<Bytes>, 'isLarge'>,
    wireBytes: number,
  ): void {
    this.claims.arrived.dueAt = Number.POSITIVE_INFINITY
    this.inTurn(MESSAGE_BYTES + wireBytes, () => {
      const { rpc } = this
      const bytes = incoming.take()
      this.lane.spend(1, bytes.length)
      countBytes(rpc, 'bytesIn', bytes.length)
      rpc.front.usage.onMessage(rpc, this.op)
      this.handler?.onRequest(decoded(() => incoming.decode(bytes)) as never)
    })
  }

  onRequestsEnd(): void {
    this.inTurn(0, () => this.handler?.onRequestsEnd())
  }

  send(response: object): void {
    if (this.isEnded) return
    const { front, grant = null } = this.rpc
    noteResponse(this.rpc, response)
    const pieces = this.sink.encode(front.stamped(response, grant))
    const bytes = sizeOf(pieces)
    if (this.unsentBytes === 0) this.claims.unsent.dueAt = this.nowMs() + UNREAD_MS
    this.addUnsent(MESSAGE_BYTES + bytes)
    countBytes(this.rpc, 'bytesOut', bytes - this.sink.framingBytes)
    this.sink.write(pieces, () => {
      this.addUnsent(-MESSAGE_BYTES - bytes)
      if (this.unsentBytes > 0) this.claims.unsent.dueAt = this.nowMs() + UNREAD_MS
      this.wake()
    })
  }

  async drained(): Promise<void> {
    if (!this.isCongested) return
    await new Promise<void>(resolve => {
      this.onDrained.push(resolve)
      this.wake()
    })
  }

  end(error: EtcdError | null): void {
    if (this.isEnded) return
    if (error !== null) this.rpc.front.usage.onError(this.rpc, this.op, error)
    this.close(error?.code ?? OK)
    this.sink.end(error)
  }

  private lossOfRequests(): EtcdError {
    return this.claims.arrived.dueAt <= this.nowMs() ? ERRORS.unfinished : ERRORS.streamTooLarge
  }

  /** A status would wait behind what the client does not read. */
  private cutOff(): void {
    this.rpc.front.usage.onFailure(this.rpc, this.op, 'unread')
    this.close(CODES.unavailable)
    this.sink.reset()
    closeIfStuck(this.rpc, () => this.unsentBytes > 0)
  }

  private close(code: number): void {
    if (this.isEnded) return
    this.isEnded = true
    this.counts?.onHandled(code, this.nowMs() - this.startedAt)
    this.rpc.connection.open -= 1
    this.rpc.front.streams.delete(this)
    this.stopChecks()
    clearTimeout(this.deadline)
    clearTimeout(this.pause)
    if (this.handler !== null) this.rpc.front.usage.streams.delete(this.handler)
    this.handler?.close()
    this.sink.dropRequest()
    this.claims.arrived.release()
    this.wake()
  }

  /** The stream's requests keep their order, since all take the same lane. */
  private inTurn(bytes: number, work: () => void): void {
    if (this.isEnded) return
    if (!this.lane.isBusy) return this.guarded(work)
    this.claims.arrived.add(bytes)
    this.lane.enqueue(() => {
      this.claims.arrived.add(-bytes)
      this.guarded(work)
    })
  }

  private addUnsent(bytes: number): void {
    this.unsentBytes += bytes
    this.claims.unsent.resize(this.unsentBytes)
  }

  /** For how long a limit on bytes holds back what the stream would send. */
  private limitedMs(): number {
    let ms = 0
    for (const { bytes } of this.rpc.meters ?? [])
      if (bytes.perSecond > 0) ms = Math.max(ms, bytes.waitMs(this.nowMs()))
    return ms
  }

  private wake(): void {
    if (this.onDrained.length === 0) return
    if (!this.isCongested) for (const resolve of this.onDrained.splice(0)) resolve()
    else if (this.unsentBytes <= UNSENT_BYTES_MAX) {
      clearTimeout(this.pause)
      // The operator may raise the limit meanwhile.
      this.pause = setTimeout(() => this.wake(), Math.min(1_000, this.limitedMs()))
    }
  }

  private nowMs(): number {
    return this.rpc.front.options.environment.nowMs()
  }

  private guarded(work: () => unknown): void {
    try {
      if (!this.isEnded) work()
    } catch (error) {
      this.end(this.rpc.front.toError(error))
    }
  }
}

function isRefusedAtOnce({ front, grant, needsLeader, context }: Rpc): boolean {
  return needsLeader && grant !== undefined && front.clientOf(grant, true).lacksLeader(context)
}
