// The key routes of a shardkv node: decode the request, pass it to the gateway, and respond. This
// is the hot path, so it uses no promises, web API objects or schemas.

import type { ByteString } from '../../base/bytes.ts'
import { OPERATION_NAMES, OPERATIONS, type OperationName } from '../../base/operations.ts'
import { isProbeKey } from '../../base/probe-key.ts'
import type { Condition, KeyRequest, Write } from '../../shardkv/kv/operation.ts'
import { type KeyReply, singleReply } from '../../shardkv/wire/reply.ts'
import type { Exchange } from '../exchange.ts'
import { keyProblem } from '../gate/auth.ts'
import {
  conditionsOf,
  encodingProblem,
  fulfilledBy,
  type Numbered,
  numberedBy,
  requestNamed,
  sessionOf,
  type Terms,
  TOO_MANY_WRITES,
  termsOf,
} from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { checkedKey, keyInPath } from '../gate/target.ts'
import type { OperationDoc, Route } from '../route.ts'
import { backupRoute } from './backup-route.ts'
import { atomicRoute } from './kv-atomic.ts'
import { batchRoute } from './kv-batch.ts'
import { ADD_DOC, DELETE_DOC, GET_DOC, PUT_DOC, PUTHASH_DOC, TOUCH_DOC } from './kv-docs.ts'
import { listRoute } from './kv-list.ts'
import { countRun, isFailed, type KvRoutesOptions, kvAnswer } from './kv-replies.ts'
import { restoreRoute } from './kv-restore.ts'
import { watchRoutes } from './kv-watch.ts'
import { bodyBytesOf, expiryOf, writeOf } from './single-write.ts'

export function kvRoutes(options: KvRoutesOptions): readonly Route[] {
  return [
    ...OPERATION_NAMES.flatMap(op => bothForms(options, op)),
    atomicRoute(options),
    batchRoute(options),
    listRoute(options),
    restoreRoute(options),
    ...watchRoutes(options),
    backupRoute(options),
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
  if (op === 'get') return ['consistency']
  const { ttl, takesKeepTtl } = OPERATIONS[op]
  return [...(ttl === 'none' ? [] : ['ttl']), ...(takesKeepTtl ? ['keepTtl'] : [])]
}

/**
 * Returns an operation's two routes: with the key in the path, and as `?key=`, which fits any key.
 */
function bothForms(options: KvRoutesOptions, op: OperationName): readonly Route[] {
  const { path: base, method, role } = OPERATIONS[op]
  const common = { method, op, doc: DOCS[op], role, scope: 'key' } as const
  const parameters = queryParametersOf(op)
  const prefix = `${base}/`
  const handle = (exchange: Exchange, key: ByteString | Problem): Problem | null => {
    if (typeof key !== 'string') return key
    const { grant } = exchange
    const denied = grant === null ? null : keyProblem(grant, key)
    if (denied !== null) return denied
    const terms = termsOf(exchange)
    if (isProblem(terms)) return terms
    const asked = { options, exchange, key, terms }
    return op === 'get' ? startRead(asked) : startWrite(asked, op)
  }
  return [
    {
      ...common,
      path: `${base}/{key}`,
      isHot: true,
      query: parameters,
      handle: exchange => handle(exchange, keyInPath(exchange.path, prefix)),
    },
    {
      ...common,
      path: base,
      query: ['key', ...parameters],
      handle: exchange => handle(exchange, keyInQuery(exchange)),
    },
  ]
}

function keyInQuery({ query }: Exchange): ByteString | Problem {
  const key = query.get('key')
  return key === undefined ? problem('bad-request', 'give the key as ?key=') : checkedKey(key)
}

type Asked = {
  readonly options: KvRoutesOptions
  readonly exchange: Exchange
  readonly key: ByteString
  readonly terms: Terms
}

function startRead(asked: Asked): Problem | null {
  const { exchange, key } = asked
  const consistency = exchange.query.get('consistency') ?? 'linearizable'
  if (consistency !== 'linearizable' && consistency !== 'stale') {
    return problem('bad-request', 'consistency must be linearizable or stale')
  }
  if (isProbeKey(key)) exchange.op = 'other'
  execute(asked, { request: { type: 'get', key, consistency }, numbered: null, others: [] })
  return null
}

function startWrite(asked: Asked, op: Write['op']): Problem | null {
  const { options, exchange, key } = asked
  const conditions = conditionsOf(exchange)
  if (isProblem(conditions)) return conditions
  const given = sessionOf(exchange)
  if (given !== null && isProblem(given)) return given
  const expiry = expiryOf(exchange, op)
  if ('code' in expiry) return expiry
  const encoding = encodingProblem(exchange)
  if (encoding !== null) return encoding
  exchange.readBody(bodyBytesOf(op), body => {
    if (!Buffer.isBuffer(body)) return exchange.answer(body)
    const write = writeOf(op, body, expiry)
    if ('code' in write) return exchange.answer(write)
    const numbered = numberedBy(options.numbering, given)
    if (numbered === null) return exchange.answer(TOO_MANY_WRITES)
    const { session } = numbered
    const { first: condition, others } = conditions
    execute(asked, {
      request: { type: 'write', key, write, condition, session },
      numbered,
      others,
    })
  })
  return null
}

/** One request to the gateway. */
type Job = {
  readonly request: KeyRequest
  /** Null for a read. */
  readonly numbered: Numbered | null
  /** Further conditions from If-Match. A log command holds only one, so they are tried in turn. */
  readonly others: readonly Condition[]
}

function execute(asked: Asked, job: Job): void {
  const { options, exchange, terms } = asked
  const { request, numbered, others } = job
  const askedAt = others.length === 0 ? 0 : performance.now()
  options.gateway.execute(request, terms, (found, isDefinite, attempts, tries) => {
    numbered?.release()
    exchange.attempt(() => {
      const reply = singleReply(found)
      const next = others.length === 0 ? null : overOther(options, job, reply)
      if (next !== null && 'code' in next) return exchange.answer(next)
      if (next !== null) {
        const deadlineMs = Math.max(1, terms.deadlineMs - (performance.now() - askedAt))
        return execute({ ...asked, terms: { ...terms, deadlineMs } }, next)
      }
      const { isDirect } = terms
      const place = options.describe(request.key)
      const isRead = request.type === 'get'
      if (exchange.op === 'other') {
        // A probe is not client traffic.
        return exchange.answer(
          kvAnswer(exchange, reply, isDefinite, { request, isRead, place, trace: [], isDirect }),
        )
      }
      countRun(options.traffic, isRead, reply, place.shard)
      const trace = exchange.traced(isFailed(reply, isDirect), () => ({
        op: isRead ? 'get' : request.write.op,
        outcome: reply?.type ?? 'timeout',
        key: request.key,
        shard: place.shard,
        config: place.config,
        gid: place.group,
        slot: reply !== null && 'slot' in reply ? reply.slot : null,
        read: isRead ? request.consistency : null,
        attempts,
        tries,
      }))
      const context = { request, isRead, place, trace, isDirect }
      exchange.answer(kvAnswer(exchange, reply, isDefinite, context))
    })
  })
}

/**
 * If a write failed on a version that If-Match also lists, returns the same write conditional on
 * that version. This is a new log command and needs a new id. If the client gave an id, the new one
 * is derived from it, so that a retry takes the same steps and gets the same response.
 */
function overOther(
  { numbering }: KvRoutesOptions,
  job: Job,
  reply: KeyReply | null,
): Job | Problem | null {
  const { request, others } = job
  if (reply?.type !== 'conditionFailed' || request.type !== 'write') return null
  const condition = fulfilledBy(reply.version, others)
  if (condition === undefined) return null
  const { client, number, label } = request.session
  const isOwn = job.numbered?.isOwn === true
  const given = isOwn ? null : requestNamed(`${client}/${number} over ${reply.version}`, label)
  const numbered = numberedBy(numbering, given)
  if (numbered === null) return TOO_MANY_WRITES
  const next = { ...request, condition, session: numbered.session }
  return { request: next, numbered, others: others.filter(other => other !== condition) }
}
