// The methods of etcd's Lock and Election services, and what ends a call of theirs that waits: its
// client, its credentials, or the front's stop. Each such call counts as a watcher.

import { ERRORS, EtcdError } from '../errors.ts'
import {
  type Method,
  type Rpc,
  requiredGrant,
  scopeOf,
  stream,
  unary,
  watcherRoomOf,
} from '../method.ts'
import { mayActAsCandidate, mayContend, mayObserve, mayWrite } from '../permissions.ts'
import type { Scope } from '../scope.ts'
import type { Outlet, StreamHandler } from '../stream.ts'
import type { Sent } from '../wire/descriptor.ts'
import * as wire from '../wire/messages.ts'
import { observe } from './observer.ts'
import { campaign, leader, lock, proclaim, resign, unlock } from './services.ts'
import type { Wait } from './wait.ts'

/** How long the error of a wait is held back for the withdrawal of its key. A stop waits longer. */
const WITHDRAWAL_MS = 500
/** etcd's services call its KV service as a client, and pass on only the text of these errors. */
const PASSED_ON = new Map<unknown, EtcdError>(
  [ERRORS.emptyKey, ERRORS.leaseNotFound, ERRORS.noSpace, ERRORS.tooLarge].map(error => [
    error,
    new EtcdError('unknown', error.message),
  ]),
)

const ONE_WATCHER = { count: 1, behindMs: 0 }

function passOn(error: unknown): never {
  throw PASSED_ON.get(error) ?? error
}

/** Runs `work`, which ends soon after `ending` is aborted, in the place of one watcher. */
async function asWatcher<T>(
  rpc: Rpc,
  ending: AbortController,
  work: (wait: Wait) => Promise<T>,
): Promise<T> {
  const { front, needsLeader } = rpc
  const { signal } = ending
  const granted = requiredGrant(rpc)
  const room = watcherRoomOf(rpc)
  const refusal = room.take(0)
  if (refusal !== null) throw refusal
  // A write that outlives the client's deadline still has to report its key, for the withdrawal.
  const { deadlineAt: _, ...unlimited } = rpc.context
  const scope = { ...scopeOf(rpc), context: { ...unlimited, isCancelled: () => signal.aborted } }
  const onLeaderless = (): void => void (needsLeader && ending.abort(ERRORS.noLeader))
  const counted = { watching: () => ONE_WATCHER }
  front.usage.streams.set(counted, granted)
  try {
    return await work({ scope, feed: front.feedOf(granted), signal, onLeaderless })
  } finally {
    room.give(0)
    front.usage.streams.delete(counted)
  }
}

/** Aborts `ending` for the causes that end a stream, until the returned function is called. */
function endLikeStream(rpc: Rpc, ending: AbortController): () => void {
  const { front } = rpc
  const { tokens } = front.options
  const open = { end: (error: EtcdError | null) => ending.abort(error) }
  const checkCredentials = (): void => {
    try {
      requiredGrant(rpc)
    } catch (error) {
      ending.abort(error)
    }
  }
  const stopChecks = tokens === 'open' ? null : tokens.onChange(checkCredentials)
  front.streams.add(open)
  void rpc.ended().then(() => ending.abort(ERRORS.hungUp))
  return () => {
    front.streams.delete(open)
    stopChecks?.()
  }
}

function waiting<Request, Response>(
  run: (wait: Wait, request: Request) => Promise<Response>,
): (rpc: Rpc, request: Request) => Promise<Response> {
  return async (rpc, request) => {
    const ending = new AbortController()
    const { signal } = ending
    const { promise, resolve, reject } = Promise.withResolvers<Response>()
    const onAbort = (): void =>
      void rpc.front.options.environment.idle(WITHDRAWAL_MS).then(() => reject(signal.reason))
    signal.addEventListener('abort', onAbort)
    const stopEnding = endLikeStream(rpc, ending)
    rpc.claim?.become('watchers', rpc.claim.bytes, () => ending.abort(ERRORS.noMemory))
    asWatcher(rpc, ending, wait => run(wait, request)).then(resolve, reject)
    try {
      return await promise
    } catch (error) {
      return passOn(signal.reason ?? error)
    } finally {
      signal.removeEventListener('abort', onAbort)
      stopEnding()
    }
  }
}

function immediate<Request, Response>(
  run: (scope: Scope, request: Request) => Promise<Response>,
): (rpc: Rpc, request: Request) => Promise<Response> {
  return (rpc, request) => run(scopeOf(rpc), request).catch(passOn)
}

/** Only the first request counts. The gateway's empty body is an empty request. */
function openObserve(
  rpc: Rpc,
  outlet: Outlet<Sent<wire.LeaderResponse>>,
): StreamHandler<wire.LeaderRequest> {
  const { rights } = requiredGrant(rpc)
  const ending = new AbortController()
  ending.signal.addEventListener('abort', () => outlet.end(ending.signal.reason))
  let isStarted = false
  const start = ({ name }: wire.LeaderRequest): void => {
    if (isStarted) return
    isStarted = true
    if (rights && !mayObserve(rights, { name })) throw ERRORS.denied
    asWatcher(rpc, ending, wait => observe(wait, name, outlet)).catch(error =>
      ending.abort(rpc.front.toError(error)),
    )
  }
  return {
    onRequest: start,
    onRequestsEnd: () => start(wire.LEADER_REQUEST.create()),
    close: () => ending.abort(ERRORS.hungUp),
  }
}

const { HEADER_RESPONSE } = wire
const LEADER_MESSAGES = [wire.LEADER_REQUEST, wire.LEADER_RESPONSE] as const

export const CONCURRENCY_METHODS: readonly Method[] = [
  unary(
    'v3lockpb.Lock/Lock',
    ['lock/lock'],
    [wire.LOCK_REQUEST, wire.LOCK_RESPONSE],
    mayContend,
    waiting(lock),
  ),
  unary(
    'v3lockpb.Lock/Unlock',
    ['lock/unlock'],
    [wire.UNLOCK_REQUEST, HEADER_RESPONSE],
    mayWrite,
    (rpc, request) =>
      unlock(scopeOf(rpc), request, rpc.front.feedOf(requiredGrant(rpc))).catch(passOn),
  ),
  unary(
    'v3electionpb.Election/Campaign',
    ['election/campaign'],
    [wire.CAMPAIGN_REQUEST, wire.CAMPAIGN_RESPONSE],
    mayContend,
    waiting(campaign),
  ),
  unary(
    'v3electionpb.Election/Proclaim',
    ['election/proclaim'],
    [wire.PROCLAIM_REQUEST, HEADER_RESPONSE],
    mayActAsCandidate,
    immediate(proclaim),
  ),
  unary(
    'v3electionpb.Election/Leader',
    ['election/leader'],
    LEADER_MESSAGES,
    mayObserve,
    immediate(leader),
  ),
  stream('v3electionpb.Election/Observe', 'election/observe', LEADER_MESSAGES, openObserve),
  unary(
    'v3electionpb.Election/Resign',
    ['election/resign'],
    [wire.RESIGN_REQUEST, HEADER_RESPONSE],
    mayActAsCandidate,
    immediate(resign),
  ),
]
