// The routes of a shardmaster: configuration changes, plans, queries, and the stream of new
// configurations. Any shardmaster accepts a request; a follower forwards it to the leader.

import * as z from 'zod'
import { unreachable } from '../../base/assert.ts'
import {
  BASE_URL_LENGTH_MAX,
  GROUP_SERVERS_MAX,
  HISTORY_MAX,
  MESSAGE_TEXT_MAX,
  REASON_LENGTH_MAX,
} from '../../base/limits.ts'
import type { Numbering } from '../../client/calls/numbering.ts'
import type { RequestId } from '../../replica/session.ts'
import { pinnedBalance } from '../../shardmaster/changes/pinned-balance.ts'
import { parseBaseUrl } from '../../shardmaster/config/base-url.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type {
  AnyChange,
  ShardmasterReply,
  ShardmasterRequest,
} from '../../shardmaster/operation.ts'
import { BACKUP_ID, BACKUP_VERSION_MAX, RESTORE_STEPS } from '../../shardmaster/recovery/restore.ts'
import { processTls } from '../../tls/process-tls.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { type Grant, PEER_GRANT } from '../gate/auth.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import {
  assignId,
  conditionalRead,
  configConditionsOf,
  requestIdOf,
  requestNamed,
  routingOf,
} from '../gate/headers.ts'
import { readJson } from '../gate/json.ts'
import {
  isProblem,
  type Problem,
  problem,
  type RejectionDetails,
  rejectionProblem,
} from '../gate/problem.ts'
import type { GatewayOptions } from '../gateway/context.ts'
import { createForwarder, type Gateway } from '../gateway/gateway.ts'
import { AGAIN, FINAL, MAY_HAVE_RUN, type RetryDecision } from '../gateway/retry-decision.ts'
import { KEYLESS } from '../request-trace.ts'
import { jsonResponse, type Route } from '../route.ts'
import { acceptDataRoute } from './accept-data-route.ts'
import { backupReportRoutes } from './backup-report.ts'
import { type ConfigWatchOptions, configView, configWatch } from './config-watch.ts'
import { type MachineRoutesOptions, machineRoutes } from './machine-routes.ts'
import { rebuildRoutes } from './rebuild-routes.ts'
import {
  BALANCE_DOC,
  CHANGE_DOC,
  CONFIG_DOC,
  HANDOFFS_DOC,
  HISTORY_DOC,
  QUERY_DOC,
  WATCH_DOC,
} from './shardmaster-docs.ts'
import { upgradeJson, upgradeRoutes } from './upgrade-routes.ts'

export type ShardmasterGateway = Gateway<ShardmasterRequest, ShardmasterReply>

export type ShardmasterRoutesOptions = ConfigWatchOptions & {
  readonly gateway: ShardmasterGateway
  /** Assigns request ids to changes that arrive without one. */
  readonly numbering: Numbering
  /**
   * Hosts that replicas may be on: names, addresses, `.example.org` for all names below it, or `*`
   * for any. The list matters because nodes send their peer token to these hosts.
   */
  readonly allowedHosts?: () => readonly string[]
  readonly probeAgent: MachineRoutesOptions['probeAgent']
}

type ShardmasterRoute = Route<ShardmasterRoutesOptions>

const gid = z.int()
const reason = z.string().max(REASON_LENGTH_MAX).optional()
const servers = z.array(z.string().max(BASE_URL_LENGTH_MAX)).min(1).max(GROUP_SERVERS_MAX)

/** The bodies of the changes. The state machine checks the ranges of gids and shards. */
export const CHANGE_SCHEMAS = {
  join: z.strictObject({ gid, servers, reason }),
  leave: z.strictObject({ gid, reason }),
  move: z.strictObject({ shard: z.int(), gid, reason }),
  moves: z.strictObject({
    moves: z.array(z.strictObject({ shard: z.int(), gid })).min(1),
    pin: z.boolean().nullish(),
    reason,
  }),
  address: z.strictObject({ gid, servers, reason }),
  restore: z.strictObject({
    step: z.enum(RESTORE_STEPS),
    backup: z.string().regex(BACKUP_ID),
    version: z.int().min(0).max(BACKUP_VERSION_MAX),
    source: z.string().max(MESSAGE_TEXT_MAX).optional(),
    reason,
  }),
  reopen: z.strictObject({ shards: z.array(z.int().min(0)).min(1), reason }),
  abandon: z.strictObject({ gid: gid.min(1), reason }),
  cancel: z.strictObject({
    gid: gid.optional(),
    shards: z.array(z.int()).optional(),
    force: z.boolean().optional(),
    reason,
  }),
} as const

export function shardmasterRoutes(): readonly ShardmasterRoute[] {
  const { join, leave, move, moves, address, cancel } = CHANGE_SCHEMAS
  return [
    changeRoute('join', join, ({ gid, servers }) => ({ op: 'join', gid, servers })),
    changeRoute('leave', leave, ({ gid }) => ({ op: 'leave', gid })),
    changeRoute('move', move, ({ shard, gid }) => ({ op: 'move', shard, gid })),
    changeRoute('moves', moves, ({ moves, pin = null }) => ({ op: 'moves', moves, pin })),
    changeRoute('address', address, ({ gid, servers }) => ({
      op: 'address',
      gid,
      servers,
    })),
    changeRoute('reopen', CHANGE_SCHEMAS.reopen, ({ shards }) => ({
      op: 'reopen',
      shards,
    })),
    changeRoute('abandon', CHANGE_SCHEMAS.abandon, ({ gid }) => ({ op: 'abandon', gid })),
    changeRoute('cancel', cancel, ({ gid = 0, shards = [], force = false }) => ({
      op: 'cancel',
      gid,
      shards,
      force,
    })),
    {
      ...READ,
      op: 'config',
      path: '/v1/config/handoffs',
      isForPeers: true,
      scope: 'key',
      doc: HANDOFFS_DOC,
      handle: (exchange, options) => execute(options, exchange, { type: 'handoffs' }),
    },
    changeRoute('restore', CHANGE_SCHEMAS.restore, ({ step, backup, version, source }) => ({
      op: 'restore',
      step,
      backup,
      version,
      ...(source !== undefined && { source }),
    })),
    ...backupReportRoutes(execute),
    ...configRoutes(),
    acceptDataRoute(applyChange),
    ...rebuildRoutes(execute),
    ...upgradeRoutes(execute),
    ...machineRoutes((options: ShardmasterRoutesOptions) => ({
      ...options,
      execute: (exchange, request) => execute(options, exchange, request),
      respond: (exchange, { reply, isDefinite }) => responseOf(exchange, reply, isDefinite, []),
      // An agent has the peer token already. Anybody else could learn it by naming a host.
      mayProbe: ({ grant }, url) =>
        grant === PEER_GRANT ||
        isAllowedHost(new URL(url).hostname, options.allowedHosts?.() ?? []),
    })),
  ]
}

/** The read-only routes. */
function configRoutes(): readonly ShardmasterRoute[] {
  return [
    {
      ...READ,
      role: 'admin',
      op: 'config',
      path: '/v1/config/balance',
      query: ['by', 'pin'],
      doc: BALANCE_DOC,
      handle: (exchange, options) => balance(options, exchange),
    },
    {
      ...READ,
      op: 'config',
      path: '/v1/config',
      isForPeers: true, // the front routes by it
      isForBackups: true,
      // A client with a key prefix also needs the configuration to find its keys' groups.
      scope: 'key',
      doc: CONFIG_DOC,
      handle: (exchange, options) => execute(options, exchange, { type: 'query', num: -1 }),
    },
    {
      ...READ,
      op: 'history',
      path: '/v1/config/history',
      query: ['limit'],
      doc: HISTORY_DOC,
      handle: (exchange, options) => history(options, exchange),
    },
    {
      ...READ,
      op: 'watch',
      path: '/v1/config/watch',
      query: ['after'],
      doc: WATCH_DOC,
      handle: configWatch(),
    },
    {
      ...READ,
      op: 'config',
      path: '/v1/config/{num}',
      doc: QUERY_DOC,
      handle: (exchange, options) => queryByNumber(options, exchange),
    },
  ]
}

const READ = { method: 'GET', role: 'monitor' } as const

type Body = { readonly reason?: string | undefined }
type ChangeInput = { readonly change: AnyChange; readonly reason: string | undefined }
type ConditionalChange = ChangeInput & {
  readonly ifConfig: number | null
  readonly given: RequestId | null
}

function changeRoute<Given extends Body>(
  op: keyof typeof CHANGE_DOC,
  schema: z.ZodType<Given>,
  changeOf: (body: Given) => AnyChange,
): ShardmasterRoute {
  return {
    method: 'POST',
    path: `/v1/config/${op}`,
    op,
    role: 'admin',
    query: ['dryRun'],
    doc: CHANGE_DOC[op],
    handle: async (exchange, options) => {
      const body = await readJson(exchange, schema, CHANGE_BYTES_MAX)
      if (isProblem(body)) return body
      const change = changeOf(body)
      const invalid = serversProblem(change, options.allowedHosts?.() ?? [])
      if (invalid !== null) return invalid
      const dryRun = exchange.query.get('dryRun') ?? 'false'
      if (dryRun === 'true') return execute(options, exchange, { type: 'plan', change })
      if (dryRun !== 'false') return problem('bad-request', 'dryRun must be true or false')
      return applyChange(options, exchange, { change, reason: body.reason })
    },
  }
}

async function applyChange(
  options: ShardmasterRoutesOptions,
  exchange: Exchange,
  input: ChangeInput,
): Promise<HttpResponse | Problem> {
  const conditions = configConditionsOf(exchange)
  if (conditions !== null && isProblem(conditions)) return conditions
  const given = requestIdOf(exchange)
  if (given !== null && isProblem(given)) return given
  const ifConfig = conditions?.first ?? null
  let response = await submitChange(options, exchange, { ...input, ifConfig, given })
  // A log command holds only one condition, so the other numbers in If-Match are tried in turn.
  let others = conditions?.others ?? []
  for (let latest = latestIn(response); others.includes(latest); latest = latestIn(response)) {
    const again = given && requestNamed(`${given.client}/${given.number} over ${latest}`)
    others = others.filter(num => num !== latest)
    response = await submitChange(options, exchange, { ...input, ifConfig: latest, given: again })
  }
  return response
}

/**
 * Returns the latest configuration's number from a failed condition, or −1 for any other result.
 */
function latestIn(response: HttpResponse | Problem): number {
  const isConditionFailed = 'code' in response && response.code === 'condition-failed'
  return isConditionFailed ? Number(response.members.latest) : -1
}

async function submitChange(
  options: ShardmasterRoutesOptions,
  exchange: Exchange,
  { change, reason = '', ifConfig, given }: ConditionalChange,
): Promise<HttpResponse | Problem> {
  const assigned = assignId(options.numbering, given)
  if (assigned === null) return problem('overloaded', 'too many changes are in progress')
  const { session } = assigned
  const actor = exchange.grant?.name ?? ''
  const request = { type: 'change', change, actor, reason, ifConfig, session } as const
  return execute(options, exchange, request).finally(assigned.release)
}

function queryByNumber(options: ShardmasterRoutesOptions, exchange: Exchange) {
  const text = exchange.path.slice('/v1/config/'.length)
  const num = /^(?:-1|\d{1,15})$/.test(text) ? Number(text) : null
  if (num !== null) return execute(options, exchange, { type: 'query', num })
  return problem('bad-request', 'a configuration number must be 0 or more, or -1 for the latest')
}

function balance(options: ShardmasterRoutesOptions, exchange: Exchange) {
  const by = exchange.query.get('by') ?? 'load'
  if (!/^(true|false)$/.test(exchange.query.get('pin') ?? 'false')) {
    return problem('bad-request', 'pin must be true or false')
  }
  if (by === 'load' || by === 'bytes') return execute(options, exchange, { type: 'balance', by })
  return problem('bad-request', 'by must be load or bytes')
}

function history(options: ShardmasterRoutesOptions, exchange: Exchange) {
  const text = exchange.query.get('limit') ?? '20'
  const limit = /^[1-9]\d{0,5}$/.test(text) ? Number(text) : 0
  if (limit >= 1 && limit <= HISTORY_MAX)
    return execute(options, exchange, { type: 'history', limit })
  return problem('bad-request', `limit must be 1 to ${HISTORY_MAX}`)
}

async function execute(
  { gateway }: ShardmasterRoutesOptions,
  exchange: Exchange,
  request: ShardmasterRequest,
): Promise<HttpResponse | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const { reply, isDefinite, attempts, tries } = await gateway.call(request, routing)
  const isFailed = reply === null || reply.type === 'unknown' || reply.type === 'overloaded'
  const summarize = () => ({
    ...KEYLESS,
    op: request.type === 'change' ? request.change.op : request.type,
    outcome: reply?.type ?? 'timeout',
    config: reply?.type === 'config' ? reply.config.num : null,
    attempts,
    tries,
  })
  // Changes are rare, so their spans are always kept.
  const trace = exchange.traced(isFailed, summarize, mayChange(request))
  return responseOf(exchange, reply, isDefinite, trace)
}

function responseOf(
  exchange: Exchange,
  reply: ShardmasterReply | null,
  isDefinite: boolean,
  trace: readonly string[],
): HttpResponse | Problem {
  switch (reply?.type) {
    case 'config': {
      const etag = `"config-${reply.config.num}"`
      const headers = ['ETag', etag, ...trace]
      const response = jsonResponse(viewFor(exchange.grant, reply.config), headers)
      if (exchange.method === 'POST') return response
      const other = { type: 'conditionFailed', latest: reply.config.num } as const
      return conditionalRead(exchange, response, etag) ?? replyProblem(other, true)
    }
    case 'history':
      return jsonResponse({ configs: reply.configs.map(configView) }, trace)
    case 'handoffs':
      return jsonResponse({ handoffs: reply.handoffs }, trace)
    case 'plan': {
      const { plan } = reply
      const moved = plan.change.op === 'moves' ? plan.change.moves : []
      const pins = exchange.query.get('pin') === 'true' ? pinnedBalance(moved, plan) : {}
      return jsonResponse({ ...plan, ...pins }, ['ETag', `"config-${plan.base}"`, ...trace])
    }
    case 'tokens':
      return jsonResponse(reply, trace)
    case 'rebuildPlan':
      return jsonResponse(reply.plan, trace)
    case 'backupRecorded':
      return jsonResponse({ at: reply.at }, trace)
    case 'upgrade':
      return jsonResponse(upgradeJson(reply.upgrade), trace)
    case 'orders':
      return jsonResponse(reply.orders, trace)
    case 'fleet':
      return jsonResponse(reply.view, trace)
    case 'actionResult':
      return jsonResponse(reply.result, trace)
    default:
      return replyProblem(reply ?? null, isDefinite)
  }
}

/** Hides the author and reason of a change from tokens that are limited to a key prefix. */
function viewFor(grant: Grant | null, config: Config): Readonly<Record<string, unknown>> {
  const view = configView(config)
  return grant === null || grant.rights === null ? view : { ...view, cause: {} }
}

type FailureReply = Exclude<
  ShardmasterReply,
  {
    type:
      | 'config'
      | 'history'
      | 'handoffs'
      | 'plan'
      | 'backupRecorded'
      | 'rebuildPlan'
      | 'upgrade'
      | 'tokens'
      | 'orders'
      | 'fleet'
      | 'actionResult'
  }
>

function replyProblem(reply: FailureReply | null, isDefinite: boolean): Problem {
  if (reply === null) return rejectionProblem({ type: 'silence' }, isDefinite, DETAILS)
  switch (reply.type) {
    case 'refused':
      return problem(REFUSED_CODES[reply.kind], reply.detail, { members: { latest: reply.latest } })
    case 'conditionFailed': {
      const headers = ['ETag', `"config-${reply.latest}"`]
      const members = { latest: reply.latest }
      return problem('condition-failed', 'there is a newer configuration', { members, headers })
    }
    case 'notLeader':
      return { ...rejectionProblem(reply, isDefinite, DETAILS), members: { leader: reply.leader } }
    default:
      return rejectionProblem(reply, isDefinite, DETAILS)
  }
}

const DETAILS: RejectionDetails = {
  unreached: 'no leader of the shardmasters could be reached',
  repeat: 'retry with the same Idempotency-Key',
  mismatch: 'this Idempotency-Key was already used for a different change',
  expired: 'it may have been applied: check the latest configuration',
  lost: 'leadership was lost while the change was in progress',
}
const REFUSED_CODES = {
  'unknown-group': 'not-found',
  conflict: 'conflict',
  'bad-request': 'bad-request',
} as const

/** Rejects server URLs that nodes must not call, which prevents server-side request forgery. */
function serversProblem(change: AnyChange, allowed: readonly string[]): Problem | null {
  if (!('servers' in change)) return null
  for (const [index, url] of change.servers.entries()) {
    if (url === '' && change.op === 'address') continue // marks a replica for removal
    const parsed = parseBaseUrl(url)
    if (parsed === null) {
      return problem('bad-request', `servers.${index} is not an http or https base URL`)
    }
    // Clients would send their tokens there in clear text.
    if (processTls()?.isEnforced && parsed.url.startsWith('http:')) {
      return problem('bad-request', `servers.${index} must be https://: this cluster requires TLS`)
    }
    if (!isAllowedHost(new URL(parsed.url).hostname, allowed)) {
      return problem('bad-request', `servers.${index} is on a host that is not allowed here`)
    }
  }
  return null
}

export function isAllowedHost(host: string, allowed: readonly string[]): boolean {
  if (host === 'localhost' || host === '[::1]' || /^127(?:\.\d{1,3}){3}$/.test(host)) return true
  return allowed.some(
    rule => rule === '*' || rule === host || (rule.startsWith('.') && host.endsWith(rule)),
  )
}

export function createShardmasterGateway(
  options: GatewayOptions<ShardmasterRequest, ShardmasterReply>,
): ShardmasterGateway {
  return createForwarder(options, {
    decide: decideShardmasterRetry,
    mayChange,
  })
}

function mayChange(request: ShardmasterRequest): boolean {
  const { type } = request
  if (type === 'fleetAction') return !request.isPreview
  return (
    type === 'change' ||
    type === 'finishUpgrade' ||
    type === 'backupMade' ||
    type === 'backupJob' ||
    type === 'rebuild' ||
    type === 'tokens'
  )
}

function decideShardmasterRetry(reply: ShardmasterReply): RetryDecision {
  switch (reply.type) {
    case 'config':
    case 'history':
    case 'plan':
    case 'rebuildPlan':
    case 'handoffs':
    case 'upgrade':
    case 'tokens':
    case 'backupRecorded':
    case 'orders':
    case 'fleet':
    case 'actionResult':
    case 'refused':
    case 'conditionFailed':
    case 'requestMismatch':
    case 'sessionExpired':
      return FINAL
    case 'notLeader':
      return { type: 'leader', leader: reply.leader }
    case 'overloaded':
      return AGAIN
    case 'unknown':
      return MAY_HAVE_RUN
    default:
      return unreachable(reply)
  }
}
