// The gateway runs a request at the leader of the group that owns its shard, wherever that is.
//
// No node has a current map of the cluster, so the gateway finds the owner by following rejections.
// It starts at the local replica, which runs the request or rejects it according to its own
// configuration and leader (`shardkv/requests.ts`, `shardkv/state.ts`). The gateway then calls the
// replica that the rejection names, which does the same and never forwards the request itself. When
// the rejections lead no further, the gateway backs off and starts again at the local replica. All
// attempts carry the same request id, so a write runs at most once.
//
//                  rejection             rejection or no reply
//   local replica ──────────▶ other replica ──────────▶ next replica …      (one round)
//         ▲                                                  │ no target left
//         └─────────────────────── backoff ◀─────────────────┘
//
// A terminal reply or the deadline ends the request in any of these states. A call to another
// replica gets the whole deadline, and is given up only on evidence: its connection has closed, the
// network has found that replica down, or the group has a new leader. A late reply is awaited.
//
//   case                                 action                              file
//   a replica has replied                classify the reply                  retry-decision.ts
//   another replica leads                call it, then the group's others    round.ts
//   another group owns the shard         call its last known leader first    round.ts
//   that group has changed its addresses use the newer ones (`movedSince`)   round.ts
//   that group does not respond          alternate with the shard's source   round.ts
//   the shard is still being copied here redirect to the shard's source      shardkv/state.ts
//   groups name each other in a cycle    try a group outside the cycle       group-search.ts
//   the shard is frozen, the key locked  back off                            forwarder.ts
//   a replica has many calls in flight   wait, or refuse the request unsent  peer-queue.ts
//   leadership is being transferred      wait for the new leader             forwarder.ts
//   this group has elected a new leader  give up the calls to the old one    forwarder.ts
//   the client routes by itself (direct) return the rejection                forwarder.ts
//
// forwarder.ts drives the attempts. pending-request.ts holds one request's deadline and whether it
// may have taken effect, and group-hints.ts what requests have learned about other groups.

import type { Unreachable } from '../../base/backend.ts'
import type { Attempt } from '../request-trace.ts'
import {
  type ExecuteOptions,
  type GatewayOptions,
  type GatewayRules,
  GatewayState,
  type OnOutcome,
} from './context.ts'
import { Forwarder } from './forwarder.ts'

/** The arguments of `OnOutcome`, as one value. */
export type Outcome<Reply> = {
  readonly reply: Reply | null
  readonly isDefinite: boolean
  readonly attempts: readonly Attempt[]
  readonly tries: number
}

export interface Gateway<Request, Reply> {
  execute(request: Request, options: ExecuteOptions, onOutcome: OnOutcome<Reply>): void
  /** Like `execute`, but returns a promise, which costs more than a callback. */
  call(request: Request, options: ExecuteOptions): Promise<Outcome<Reply>>
  /** Makes one attempt at one replica of the local group, and follows no rejection. */
  callReplica(replica: number, request: Request, timeoutMs: number): Promise<Reply | Unreachable>
}

export function createForwarder<Request, Reply extends { readonly type: string }>(
  options: GatewayOptions<Request, Reply>,
  rules: GatewayRules<Request, Reply>,
): Gateway<Request, Reply> {
  const forwarder = new Forwarder({
    ...options,
    rules,
    groups: options.groups ?? (() => ({})),
    movedSince: options.movedSince ?? (() => null),
    nowMs: options.nowMs ?? (() => performance.now()),
    random: options.random ?? Math.random,
    ...(options.state ?? new GatewayState<Request, Reply>()),
  })
  return {
    execute: (request, routing, onOutcome) => forwarder.start(request, routing, onOutcome),
    callReplica: (replica, request, timeoutMs) =>
      options.peers.call({ gid: options.self.gid, replica }, request, timeoutMs),
    call: (request, routing) =>
      new Promise(resolve => {
        forwarder.start(request, routing, (reply, isDefinite, attempts, tries) => {
          resolve({ reply, isDefinite, attempts, tries })
        })
      }),
  }
}
