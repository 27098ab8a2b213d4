// A stream of etcd's protocol as its handler sees it, whether it runs over gRPC or JSON.

import { Fifo } from '../base/fifo.ts'
import { ERRORS, type EtcdError } from './errors.ts'
import { type Claim, onHeap } from './shares/claim.ts'

/** The way to the client. */
export type Outlet<Response> = {
  send(response: Response): void
  /** Whether so much is unsent that the handler should wait for `drained`. */
  readonly isCongested: boolean
  /** Resolves once the stream is not congested, or has ended. */
  drained(): Promise<void>
  /** Null is the regular end. The handler's `close` follows. */
  end(error: EtcdError | null): void
}

export type StreamHandler<Request> = {
  onRequest(request: Request): void
  /** The client will send no further request. */
  onRequestsEnd(): void
  /** The stream has ended, from either side. */
  close(): void
  /** Its watchers, and how long the slowest has been behind. */
  watching?(nowMs: number): { readonly count: number; readonly behindMs: number }
}

type Step = { run: (() => void) | null; readonly bytes: number }

/** A stream that asks for a leader ends after this long without its group. */
export const LEADERLESS_MS = 3_000
/** The requests of one stream that may await their responses. */
export const PENDING_REQUESTS_MAX = 10_000
/** The memory of a step, beside its request's fields. */
const STEP_BYTES = 1024

/** Runs steps in the order in which they are added, each once the client has read enough. */
export class Sequence {
  isClosed = false
  /** For the context of calls that end with the stream. */
  readonly isCancelled = (): boolean => this.isClosed
  private readonly outlet: Pick<Outlet<never>, 'isCongested' | 'drained' | 'end'>
  private readonly toError: (error: unknown) => EtcdError
  private readonly claim: Claim | undefined
  /** A step has its `run` once its start has resolved. */
  private readonly steps = new Fifo<Step>()
  private isAwaitingClient = false

  constructor(outlet: Sequence['outlet'], toError: Sequence['toError'], claim?: Claim) {
    this.outlet = outlet
    this.toError = toError
    this.claim = claim
  }

  /** `start` runs at once, so that the requests of a stream share their batches. */
  add<T>(start: () => Promise<T>, step: (value: T) => void, requestBytes = 0): void {
    if (this.isClosed) return
    if (this.steps.length >= PENDING_REQUESTS_MAX) return this.outlet.end(ERRORS.tooManyRequests)
    const started = start()
    const added: Step = { run: null, bytes: onHeap(STEP_BYTES + requestBytes) }
    this.steps.push(added)
    this.claim?.add(added.bytes)
    const onStarted = (value: T): void => {
      added.run = () => step(value)
      this.runSteps()
    }
    started.then(onStarted, error => this.fail(error))
  }

  fail(error: unknown): void {
    if (!this.isClosed) this.outlet.end(this.toError(error))
  }

  private runSteps(): void {
    try {
      while (!this.isClosed && !this.isAwaitingClient) {
        const next = this.steps.shift()
        if (next === undefined) return
        if (next.run !== null && !this.outlet.isCongested) {
          this.claim?.add(-next.bytes)
          next.run()
          continue
        }
        this.steps.unshift(next)
        if (next.run !== null) void this.awaitClient()
        return
      }
    } catch (error) {
      this.fail(error)
    }
  }

  private async awaitClient(): Promise<void> {
    this.isAwaitingClient = true
    await this.outlet.drained()
    this.isAwaitingClient = false
    this.runSteps()
  }
}
