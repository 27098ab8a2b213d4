// The key routes of a shardkv node: decode the request, pass it to the gateway, and respond. This
// is the hot path, so it uses no promises, web API objects or schemas.

import { OPERATION_NAMES, OPERATIONS, type OperationName } from '../../base/operations.ts'
import { isProbeKey } from '../../base/probe-key.ts'
import type { Condition, KeyRequest, Write } from '../../shardkv/kv/operation.ts'
import { type KeyReply, type ShardkvReply, singleReply } from '../../shardkv/wire/reply.ts'
import {
  type AssignedId,
  assignId,
  conditionsOf,
  encodingProblem,
  fulfilledBy,
  requestNamed,
  sessionOf,
  TOO_MANY_WRITES,
} from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import type { OnOutcome } from '../gateway/context.ts'
import { lockRoutes } from '../locks/lock-routes.ts'
import { withinBudget } from '../responses/reservation.ts'
import type { OperationDoc, Route } from '../route.ts'
import { sizesRoute } from '../sizes/sizes-route.ts'
import type { ClusterFeed } from '../watch/cluster-feed.ts'
import { backupRoute } from './backup-route.ts'
import { type KeyCall, keyRoutes } from './key-routes.ts'
import { keyspaceRoute, keyspaceUsageRoute } from './keyspace-route.ts'
import { atomicRoute } from './kv-atomic.ts'
import { batchRoute } from './kv-batch.ts'
import { deletePrefixRoute } from './kv-delete-prefix.ts'
import { ADD_DOC, DELETE_DOC, GET_DOC, PUT_DOC, PUTHASH_DOC, TOUCH_DOC } from './kv-docs.ts'
import { listRoute } from './kv-list.ts'
import { countRun, isFailed, type KvRoutesOptions, kvResponse } from './kv-replies.ts'
import { restoreRoute } from './kv-restore.ts'
import { WaitingReads } from './kv-wait.ts'
import { Watches, watchRoutes } from './kv-watch.ts'
import { bodyBytesOf, expiryOf, writeOf } from './single-write.ts'
import { SnapshotBudget } from './snapshot-reads.ts'

/** Call it once per process: the routes share their watches, waits and limits among all entries. */
export function kvRoutes(feed: ClusterFeed): readonly Route<KvRoutesOptions>[] {
  const snapshots = new SnapshotBudget()
  const watches = new Watches(feed)
  const waitingReads = new WaitingReads(watches)
  return [
    ...OPERATION_NAMES.flatMap(op => routesOf(op, waitingReads)),
    atomicRoute(snapshots),
    batchRoute(),
    listRoute(snapshots),
    sizesRoute(),
    deletePrefixRoute(),
    restoreRoute(),
    ...watchRoutes(watches),
    ...lockRoutes(watches),
    backupRoute(),
    keyspaceRoute(),
    keyspaceUsageRoute(),
  ]
}

const DOCS: Readonly<Record<OperationName, OperationDoc>> = {
  get: GET_DOC,
  put: PUT_DOC,
  puthash: PUTHASH_DOC,
  delete: DELETE_DOC,
  touch: TOUCH_DOC,
  add: ADD_DOC,
}

function queryParametersOf(op: OperationName): readonly string[] {
  if (op === 'get') return ['consistency', 'wait']
  const { ttl, takesKeepTtl } = OPERATIONS[op]
  return [...(ttl === 'none' ? [] : ['ttl']), ...(takesKeepTtl ? ['keepTtl'] : [])]
}

function routesOf(
  op: OperationName,
  waitingReads: WaitingReads,
): readonly Route<KvRoutesOptions>[] {
  const { path, method, role } = OPERATIONS[op]
  const route = { method, path, op, role, doc: DOCS[op], query: queryParametersOf(op), isHot: true }
  return keyRoutes(route, problem('bad-request', 'give the key as ?key='), call => {
    if (op !== 'get') return startWrite(call, op)
    return call.exchange.query.has('wait') ? waitingReads.handle(call) : startRead(call)
  })
}

function startRead(keyCall: KeyCall): Problem | null {
  const { exchange, key } = keyCall
  const consistency = exchange.query.get('consistency') ?? 'linearizable'
  if (consistency !== 'linearizable' && consistency !== 'stale') {
    return problem('bad-request', 'consistency must be linearizable or stale')
  }
  if (isProbeKey(key)) exchange.op = 'other'
  execute(keyCall, { request: { type: 'get', key, consistency }, assigned: null, others: [] })
  return null
}

function startWrite(keyCall: KeyCall, op: Write['op']): Problem | null {
  const { options, exchange, key } = keyCall
  const conditions = conditionsOf(exchange)
  if (isProblem(conditions)) return conditions
  const given = sessionOf(exchange)
  if (given !== null && isProblem(given)) return given
  const expiry = expiryOf(exchange, op)
  if ('code' in expiry) return expiry
  const encoding = encodingProblem(exchange)
  if (encoding !== null) return encoding
  exchange.readBody(bodyBytesOf(op), body => {
    if (!Buffer.isBuffer(body)) return exchange.respond(body)
    const write = writeOf(op, body, expiry)
    if ('code' in write) return exchange.respond(write)
    const assigned = assignId(options.numbering, given)
    if (assigned === null) return exchange.respond(TOO_MANY_WRITES)
    const { session } = assigned
    const { first: condition, others } = conditions
    execute(keyCall, {
      request: { type: 'write', key, write, condition, session },
      assigned,
      others,
    })
  })
  return null
}

/** One request to the gateway. */
type Submission = {
  readonly request: KeyRequest
  /** Null for a read. */
  readonly assigned: AssignedId | null
  /** Further conditions from If-Match. A log command holds only one, so they are tried in turn. */
  readonly others: readonly Condition[]
}

function execute(keyCall: KeyCall, submission: Submission): void {
  const { options, exchange, routing } = keyCall
  const { request, assigned, others } = submission
  const sentAt = others.length === 0 ? 0 : performance.now()
  const onOutcome: OnOutcome<ShardkvReply> = (gatewayReply, isDefinite, attempts, tries) => {
    assigned?.release()
    exchange.guard(() => {
      const reply = singleReply(gatewayReply)
      const next = others.length === 0 ? null : nextAlternative(options, submission, reply)
      if (next !== null && 'code' in next) return exchange.respond(next)
      if (next !== null) {
        const deadlineMs = Math.max(1, routing.deadlineMs - (performance.now() - sentAt))
        return execute({ ...keyCall, routing: { ...routing, deadlineMs } }, next)
      }
      const { isDirect } = routing
      const location = options.describe(request.key)
      const isRead = request.type === 'get'
      if (exchange.op === 'other') {
        // A read of a probe key (base/probe-key.ts) is not counted or traced as client traffic.
        return exchange.respond(
          kvResponse(exchange, reply, isDefinite, {
            request,
            isRead,
            location,
            trace: [],
            isDirect,
          }),
        )
      }
      exchange.owner = location.group
      countRun(options.traffic, isRead, reply, location.shard)
      const trace = exchange.traced(isFailed(reply, isDirect), () => ({
        op: isRead ? 'get' : request.write.op,
        outcome: reply?.type ?? 'timeout',
        key: request.key,
        shard: location.shard,
        config: location.config,
        gid: location.group,
        slot: reply !== null && 'slot' in reply ? reply.slot : null,
        read: isRead ? request.consistency : null,
        attempts,
        tries,
      }))
      const context = { request, isRead, location, trace, isDirect }
      exchange.respond(kvResponse(exchange, reply, isDefinite, context))
    })
  }
  if (request.type !== 'get') return options.gateway.execute(request, routing, onOutcome)
  options.gateway.execute(request, routing, (reply, isDefinite, attempts, tries) => {
    const fits = reply?.type !== 'ok' || options.traffic.responses.hasRoom(reply.value.length)
    if (fits) onOutcome(reply, isDefinite, attempts, tries)
    else readWhenRoom(keyCall, request, onOutcome)
  })
}

/** Repeats a read whose value did not fit into the node's budget for responses. */
function readWhenRoom(
  { options, exchange, routing }: KeyCall,
  request: KeyRequest,
  onOutcome: OnOutcome<ShardkvReply>,
): void {
  const deadlineMs = Math.max(1, exchange.startedAt + routing.deadlineMs - performance.now())
  withinBudget(options, ({ gateway }) => gateway.call(request, { ...routing, deadlineMs })).then(
    ({ reply, isDefinite, attempts, tries }) => onOutcome(reply, isDefinite, attempts, tries),
    error => exchange.fail(error),
  )
}

/**
 * If a write failed on a version that If-Match also lists, returns the same write conditional on
 * that version. This is a new log command and needs a new id. If the client gave an id, the new one
 * is derived from it, so that a retry takes the same steps and gets the same response.
 */
function nextAlternative(
  { numbering }: KvRoutesOptions,
  submission: Submission,
  reply: KeyReply | null,
): Submission | Problem | null {
  const { request, others } = submission
  if (reply?.type !== 'conditionFailed' || request.type !== 'write') return null
  const condition = fulfilledBy(reply.version, others)
  if (condition === undefined) return null
  const { client, number, label } = request.session
  const isFromNode = submission.assigned?.isFromNode === true
  const given = isFromNode ? null : requestNamed(`${client}/${number} over ${reply.version}`, label)
  const assigned = assignId(numbering, given)
  if (assigned === null) return TOO_MANY_WRITES
  const next = { ...request, condition, session: assigned.session }
  return { request: next, assigned, others: others.filter(other => other !== condition) }
}
