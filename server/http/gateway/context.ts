// The gateway's options and callbacks, and the context that all its requests share.

import type { Backend, PeerCaller } from '../../base/backend.ts'
import type { DeadlineList } from '../../client/calls/deadline-list.ts'
import type { AdmissionPolicy } from '../../node/admission/admission.ts'
import type { Attempt } from '../request-trace.ts'
import { GroupHints } from './group-hints.ts'
import type { Groups } from './group-search.ts'
import type { PeerQueue } from './peer-queue.ts'
import type { RetryDecision } from './retry-decision.ts'

/** How the gateway interprets requests and replies. Shardkv nodes and shardmasters differ here. */
export type GatewayRules<Request, Reply> = {
  decide(reply: Reply): RetryDecision
  /** Whether the request can change state, so that a lost attempt may have taken effect. */
  mayChange(request: Request): boolean
  /** The reply's name in a trace. Default: its type. */
  outcomeOf?(reply: Reply): string
  /** Limits the reads and writes in flight to each replica. Default: no limit. */
  readonly admission?: AdmissionPolicy<Request, Reply>
}

/** The cluster as this node knows it: the inputs for choosing a target. */
export type Topology = {
  readonly self: { readonly gid: number; readonly replica: number }
  /** The replica ids of the local group, including `self`. */
  readonly replicas: () => readonly number[]
  /** All groups that may hold shards. */
  readonly groups?: () => Groups
  /** Returns a group's addresses if they changed after the given configuration, otherwise null. */
  readonly movedSince?: (config: number, gid: number) => readonly string[] | null
}

export type GatewayOptions<Request, Reply> = Topology & {
  /** The local replica. */
  readonly backend: Backend<Request, Reply>
  readonly peers: PeerCaller<Request, Reply>
  readonly deadlines: DeadlineList
  readonly onFault: (error: unknown) => void
  /** Default: one of its own. */
  readonly state?: GatewayState<Request, Reply>
  readonly nowMs?: () => number
  readonly random?: () => number
}

/** What the gateway keeps for a process. Each request brings the replica at which it starts. */
export class GatewayState<Request, Reply> {
  readonly hints = new GroupHints()
  /** gid → replica → the calls that wait to be sent there. */
  readonly queues = new Map<number, PeerQueue<Request, Reply>[]>()
}

export type Context<Request, Reply> = Required<Omit<GatewayOptions<Request, Reply>, 'state'>> &
  GatewayState<Request, Reply> & { readonly rules: GatewayRules<Request, Reply> }

export type ExecuteOptions = {
  /** The request's timeout, counted from now. */
  readonly deadlineMs: number
  /** No round of retries starts later than this, counted from now. Default: the deadline. */
  readonly retryMs?: number | undefined
  /** Return the local replica's rejection instead of forwarding the request. */
  readonly isDirect: boolean
  /** The caller made an earlier attempt that may have taken effect. */
  readonly mayHaveRun?: boolean
  /** The name of the client's token. A request without one bypasses admission. */
  readonly tokenName?: string | undefined
  /** As in `Requester`. */
  readonly callers?: string | undefined
}

/**
 * Called exactly once for each request.
 * - `reply`: the terminal reply or, once retries have ended, the last rejection. Null after a fault,
 *   or if an attempt was in flight at the deadline.
 * - `isDefinite`: false if a write may have taken effect, or still may.
 * - `attempts`: the first attempts and the last, except a terminal reply of the local replica.
 * - `tries`: the number of all attempts.
 */
export type OnOutcome<Reply> = (
  reply: Reply | null,
  isDefinite: boolean,
  attempts: readonly Attempt[],
  tries: number,
) => void
