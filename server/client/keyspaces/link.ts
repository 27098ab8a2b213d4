// Carries a batch of calls to the leader that serves its keyspace, by the Clerk's routes. It rides
// out elections and moves: all attempts have one request number, so a batch runs at most once.
//
// A front sends it as a frame (network/front/). Other callers use HTTP, and so does a front where a
// node takes no frames: an API port, or a host of release 0.6.0.

import { DecodeError } from '../../base/bytes.ts'
import { rowPrefix } from '../../base/keyspace-rows.ts'
import { RETRY_AFTER_MS_MAX } from '../../base/limits.ts'
import type { RequestId } from '../../replica/session.ts'
import { callsForm } from '../../shardkv/keyspaces/calls.ts'
import { decode, encode } from '../../shardkv/keyspaces/form.ts'
import { type Result, resultsForm } from '../../shardkv/keyspaces/results.ts'
import { type Attempt, CallTime, untilDone } from '../calls/retry.ts'
import { nodeTimes, timeHeaders } from '../calls/time-headers.ts'
import { type Answer, type Exchange, failure } from '../connection/connections.ts'
import type { Evidence } from '../connection/liveness.ts'
import { errorOf, hasCode, isAboutAddress, notUnderstood, readProblem } from '../problem.ts'
import { KEYS_PROBE } from '../routing/fallback.ts'
import { ROUTED_ACCESS, type RoutedAccess } from '../routing/routed-access.ts'
import type { Target } from '../routing/router.ts'
import { type CallTrace, callersHeaders } from '../trace/callers.ts'
import { REAL_ENVIRONMENT } from './environment.ts'
import { CALL_TIMEOUT_MS, noLeader } from './keyspace-client.ts'
import { LeaderSearches } from './leader-searches.ts'
import { Outages } from './outages.ts'

export const KEYSPACE_PATH = '/v1/keyspace-calls'
export const USAGE_PATH = '/v1/keyspace-usage'
/** Names the keyspace, for spans. */
export const KEYSPACE_HEADER = 'shardglass-keyspace'
/** Names the token for which the front calls. Nodes believe it only beside the peer token. */
export const CALLER_HEADER = 'shardglass-caller'
/** Gives the number of the responding node's configuration. */
export const CONFIG_HEADER = 'shardglass-config'

/** The options of a Clerk with the peer token, which opens no other route of a key/value node. */
export const AS_PEER = { [KEYS_PROBE]: { method: 'POST', path: KEYSPACE_PATH } } as const

export type Batch = {
  /** The keyspace. */
  readonly id: number
  readonly name?: string | undefined
  readonly calls: Uint8Array
  /** The trace context of each call; absent if none has one. */
  readonly traces?: readonly { readonly trace: CallTrace | null }[] | undefined
  /** Null unless the batch is logged. */
  readonly session: RequestId | null
  readonly caller: string | null
  readonly timeoutMs: number
  /** A long poll gets one attempt, so that its sender learns at once of a lost leader. */
  readonly isLongPoll: boolean
  /** After an outage of this length it fails with `no-leader`, unless it may have run. */
  readonly patienceMs?: number
}

export type Link = {
  /** Resolves to one result per call. Rejects with a ShardglassError. */
  (batch: Batch): Promise<readonly Result[]>
  /** For how long the attempts on this keyspace have found no leader; 0 if the last found one. */
  outageMs?(id: number): number
  /** Whether a long poll that is sent now would learn of a lost leader however long it waits. */
  watchesPolls?(id: number): boolean
  /** Sends a front's report to a node, at most once. Never rejects. */
  report?(body: Uint8Array): Promise<void>
}

/** What a frame says about its batch, in place of HTTP's headers. */
export type BatchHead = Pick<Batch, 'id' | 'caller' | 'session'> & {
  readonly name: string | null
  /** These three are the gateway's `ExecuteOptions`. */
  readonly isDirect: boolean
  readonly deadlineMs: number
  readonly retryMs: number
  /** The trace contexts and the report of retries, named as their headers are. Mostly empty. */
  readonly tracing: readonly { readonly name: string; readonly value: string }[]
}

/** One attempt of a batch, as a frame. */
export type Delivery = Pick<Batch, 'calls' | 'isLongPoll' | 'timeoutMs'> &
  Pick<Evidence, 'others'> & { readonly head: BatchHead }

/** A front's channels, by the base URL of their node. */
export type Channels = {
  isOpen(base: string): boolean
  /** Null, now or later, if the node takes no frames. The batch has then not been sent. */
  send(base: string, delivery: Delivery): Promise<Answer | null> | null
}

type Results = readonly Result[]
/** One batch on its way. */
type Sending = {
  readonly batch: Batch
  readonly time: CallTime
  readonly outages: Outages
  readonly searches: LeaderSearches
  readonly channels: Channels | undefined
}

const MEDIA_TYPE = 'application/octet-stream'
const RETRIED = new Set([408, 421, 429, 500, 502, 503, 504])
/** Waiting does not help these, and the caller has to tell its own clients. */
const FINAL_CODES = new Set(['restoring', 'shard-lost', 'disk-full'])
const LEADERLESS_CODES = new Set(['no-leader', 'no-group'])
/** Any replica may send these, so they tell nothing about a leader. */
const UNTELLING_CODES = new Set(['wrong-group', 'timeout', 'not-ready', 'node-closing'])
/** Looks for the end of an outage. */
const CHECK = {
  calls: encode(callsForm, [{ type: 'status' }]),
  session: null,
  caller: null,
  timeoutMs: CALL_TIMEOUT_MS,
  isLongPoll: false,
}
/** Ends an attempt that has waited for those of other batches. A new error would cost more than it. */
const HELD_BACK = noLeader()
const REPORT_ATTEMPTS_MAX = 4
const REPORT_TIMEOUT_MS = 2_000

export function linkOf(clerk: { [ROUTED_ACCESS](): RoutedAccess }, channels?: Channels): Link {
  const access = clerk[ROUTED_ACCESS]()
  const outages = new Outages(REAL_ENVIRONMENT, id =>
    link({ ...CHECK, id }).then(Boolean, error => !hasCode(error, 'aborted')),
  )
  const searches = new LeaderSearches(REAL_ENVIRONMENT)
  const link: Link = batch => {
    const { id, patienceMs } = batch
    const time = new CallTime(batch.timeoutMs, undefined)
    return untilDone(time, async () => {
      // A write that may have run goes on until its deadline, since only a leader knows its outcome.
      if (patienceMs !== undefined && !time.mayHaveRun && outages.lengthMs(id) >= patienceMs)
        return { type: 'failed', error: noLeader() }
      const step = await attempt(access, { batch, time, outages, searches, channels })
      return step.type === 'again' && batch.isLongPoll ? { ...step, type: 'failed' } : step
    })
  }
  link.outageMs = id => outages.lengthMs(id)
  link.watchesPolls = id =>
    channels?.isOpen(access.router.target(rowPrefix(id))?.base ?? '') === true
  link.report = reporterOf(access)
  return link
}

/** Stays with one node while that responds, since two would both list the front's watchers. */
function reporterOf(access: RoutedAccess): (body: Uint8Array) => Promise<void> {
  const { router, connections } = access
  const limits = { timeoutMs: REPORT_TIMEOUT_MS }
  let base = ''
  return async body => {
    const headers = { authorization: `Bearer ${access.token}`, 'content-type': MEDIA_TYPE }
    const nodes = await router.nodes(limits).catch((): readonly string[] => [])
    for (let left = Math.min(nodes.length, REPORT_ATTEMPTS_MAX); left > 0; left--) {
      if (!nodes.includes(base)) base = nodes[0] ?? ''
      const request = { method: 'POST', path: USAGE_PATH, headers, body } as const
      const answer = await connections.exchange(base, request, limits)
      if (answer.type === 'answer' && answer.status === 204) return
      base = nodes[(nodes.indexOf(base) + 1) % nodes.length] ?? ''
      router.onNodeFailed()
      if (answer.type === 'failed' && !answer.isDefinite) return
    }
  }
}

async function attempt(access: RoutedAccess, sending: Sending): Promise<Attempt<Results>> {
  const { batch, time, outages, searches, channels } = sending
  const { router, connections } = access
  const key = rowPrefix(batch.id)
  const target = router.target(key)
  if (target === null) {
    outages.onFailure(batch.id)
    const error = await time.during(router.refresh())
    if (error && error.code !== 'timeout') return { type: 'failed', error }
    return { type: 'again', error: router.whyNoTarget(), isImmediate: router.target(key) !== null }
  }
  const wait = searches.wait(target.gid)
  if (wait !== null) {
    const waited = await time.during(wait)
    if (waited === 'found') return attempt(access, sending)
    if (waited === 'failed') outages.onFailure(batch.id)
    return { type: 'again', error: HELD_BACK, isImmediate: true }
  }
  const witnesses = (): readonly string[] => {
    const bases = router.othersFor(target.base, key)
    const probes = () => [target.base, ...bases].map(base => connections.probe(base))
    void outages.onSilence(batch.id, probes)
    return bases
  }
  const others = router.hasOthers ? witnesses : null
  const answer =
    (await channels?.send(target.base, deliveryOf(access, sending, target, others))) ??
    (await post(access, sending, target, others))
  return interpret(access, answer, target, sending)
}

function deliveryOf(
  { router }: RoutedAccess,
  sending: Sending,
  { base }: Target,
  others: Evidence['others'],
): Delivery {
  const { id, name, calls, session, caller, isLongPoll } = sending.batch
  const timeoutMs = Math.max(1, sending.time.leftMs())
  const { deadlineMs, retryMs } = nodeTimes(timeoutMs)
  const tracing = Object.entries(tracingOf(sending)).map(([name, value]) => ({ name, value }))
  const isDirect = router.isDirect(base)
  const head = { id, name: name || null, caller, session, isDirect, deadlineMs, retryMs, tracing }
  return { head, calls, isLongPoll, timeoutMs, others }
}

function post(
  { router, connections, token }: RoutedAccess,
  sending: Sending,
  { base }: Target,
  others: Evidence['others'],
): Promise<Answer> {
  const { batch, time } = sending
  const { id, name, calls, session, caller } = batch
  const timeoutMs = Math.max(1, time.leftMs())
  const headers = {
    authorization: `Bearer ${token}`,
    'content-type': MEDIA_TYPE,
    ...(caller !== null && { [CALLER_HEADER]: caller }),
    ...(name && { [KEYSPACE_HEADER]: name }),
    ...(session !== null && {
      'idempotency-key': `${session.client}/${session.number}`,
      'shardglass-acked': String(session.acked),
    }),
    ...router.headersFor(base),
    ...tracingOf(sending),
    ...timeHeaders(timeoutMs),
  }
  const request: Exchange = {
    method: 'POST',
    path: `${KEYSPACE_PATH}?id=${id}`,
    headers,
    body: calls,
  }
  const copy = (): Exchange | null => {
    if (batch.isLongPoll || !router.retryBudget.take()) return null
    time.mayHaveRun ||= session !== null
    return request
  }
  const evidence = { others, copy, copyTo: () => router.endpointAfter(base) }
  return connections.exchange(base, request, { timeoutMs, evidence })
}

function tracingOf({ batch: { traces }, time }: Sending): Readonly<Record<string, string>> {
  return { ...(traces && callersHeaders(traces)), ...time.retries?.headers() }
}

async function interpret(
  { router }: RoutedAccess,
  answer: Answer,
  target: Target,
  sending: Sending,
): Promise<Attempt<Results>> {
  const { batch, time } = sending
  const isWrite = batch.session !== null
  if (answer.type === 'failed') {
    const error = failure(answer, isWrite, target.base)
    if (answer.reason === 'aborted') return { type: 'failed', error }
    // The deadline also ends an attempt at a leader that is only slow.
    if (time.hasTime()) onNoLeader(sending, target)
    router.suspect(target)
    void router.refresh()
    return { type: 'again', error }
  }
  const { status, body, headers } = answer
  if (status === 200) {
    const now = performance.now()
    onLeader(sending, target)
    router.retryBudget.onSuccess()
    router.onServed(target, now)
    router.onConfigSeen(Number(headers[CONFIG_HEADER] ?? 0), now)
    try {
      return { type: 'done', value: decode(resultsForm, body) }
    } catch (cause) {
      if (!(cause instanceof DecodeError)) throw cause
      return { type: 'failed', error: notUnderstood(target.base, status, isWrite, cause) }
    }
  }
  const problem = readProblem(status, body)
  const error = errorOf(problem, status, isWrite)
  if (LEADERLESS_CODES.has(problem.code)) onNoLeader(sending, target)
  else if (!UNTELLING_CODES.has(problem.code)) onLeader(sending, target)
  if (isAboutAddress(status, problem)) router.onRefused(target)
  if (!RETRIED.has(status) || FINAL_CODES.has(problem.code)) return { type: 'failed', error }
  if (status === 429) return { type: 'again', error, waitMs: RETRY_AFTER_MS_MAX }
  if (problem.retryAfterMs !== undefined)
    return router.retryBudget.afterRefusal(error, problem.retryAfterMs, time)
  const hint = router.learn(target, problem)
  if (hint === 'config') await time.during(router.refresh())
  return { type: 'again', error, isImmediate: hint !== 'wait' }
}

function onLeader({ batch, outages, searches }: Sending, { gid }: Target): void {
  outages.onLeader(batch.id)
  searches.onLeader(gid)
}

function onNoLeader({ batch, outages, searches }: Sending, { gid }: Target): void {
  outages.onFailure(batch.id)
  searches.onFailure(gid)
}
