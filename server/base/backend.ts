// The interfaces through which the HTTP layer reaches the local replica (node/driver.ts) and its
// peers (network/transport.ts).

import type { Address } from './contract.ts'
import type { NodeStatus } from './status.ts'

/** A request's token and timeout, by which admission (node/admission/) queues it. */
export type Requester = {
  /** The name of the client's token. */
  readonly tokenName: string
  /** How long the caller waits for the reply, in whole ms from now. */
  readonly timeoutMs: number
  /** The sampled trace contexts of a write, as in client/trace/callers.ts. */
  readonly callers?: string
}

/** Accepts requests for the local replica. */
export interface Backend<Request, Reply> {
  /**
   * Calls `done` exactly once, or never if the process stops. A caller with a deadline sets its own
   * timer and ignores a later reply; the outcome is then unknown. A request without a `requester`
   * bypasses admission.
   */
  submit(request: Request, done: (reply: Reply) => void, requester?: Requester): void
  /**
   * Returns a redirect to another replica or group, found without running a step, or null if the
   * request should be submitted here. A redirect is only a hint: the replica that runs the request
   * checks again.
   */
  redirect?(request: Request): Reply | null
  /**
   * Returns the request as it is forwarded within the group: a get with this replica's voucher
   * (paxos/voucher.ts), or else unchanged. The result must serve no request that arrives later.
   */
  vouchFor?(request: Request): Request
  /**
   * Whether admission has refused the request, and `done` is about to say so. A caller whose
   * deadline has come should then wait for that, since the outcome is definite.
   */
  isRefused?(request: Request): boolean
  /** Resolves when a planned change of leader has finished. Null if none is in progress. */
  readonly nextLeader?: Promise<void> | null
  /** Has `listener` called with each new leader that this replica learns of. */
  onLeader?(listener: (leader: number) => void): void
  status(): NodeStatus
}

/**
 * Forwards one request to another replica, which runs or rejects it, but never forwards it again.
 */
export interface PeerCaller<Request, Reply> {
  /** Resolves to `unreachable` at the timeout, or as soon as the peer is known to be down. */
  call(
    target: Address | { readonly url: string },
    request: Request,
    timeoutMs: number,
    requester?: Requester,
  ): Promise<Reply | Unreachable>
}

/** No reply came. If `isDefinite` is true, the request certainly never left this process. */
export type Unreachable = { readonly type: 'unreachable'; readonly isDefinite: boolean }
