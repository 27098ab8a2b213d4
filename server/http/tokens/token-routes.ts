// A shardmaster's routes for tokens. Changes go through the leader's log. The replica that received
// the request then waits until the cluster's processes confirm the change.

import {
  hasPermissions,
  isNative,
  TOKEN_BATCH_MAX,
  type TokenEntry,
  takesPrefix,
  tokenState,
} from '../../base/tokens.ts'
import {
  SYNC_HOLD_MS,
  SYNC_HOLDS_MAX,
  SYNC_PATH,
  SYNC_REQUEST,
  type SyncRequest,
} from '../../credentials/token-sync.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { isFullAdmin, type TokenAction } from '../../shardmaster/tokens.ts'
import { IMPORT_TOKENS } from '../acts/catalog.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { hashToken, newToken } from '../gate/auth.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { routingOf } from '../gate/headers.ts'
import { readJson } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { contentHeaders, jsonResponse, type Route } from '../route.ts'
import type { ShardmasterGateway } from '../routes/shardmaster-routes.ts'
import { COPY_FILE } from './accepted-tokens.ts'
import type { Roster } from './roster.ts'
import * as docs from './token-docs.ts'

export type TokenRoutesOptions = {
  readonly cluster: string
  readonly roster: Roster
  readonly gateway: ShardmasterGateway
  readonly config: () => Config | null
}

export type Handler = (
  options: TokenRoutesOptions,
  exchange: Exchange,
) => Promise<HttpResponse | Problem>

const DELIVERY_MS = 2_000
/**
 * How long to wait before merging entries that a process has and this replica lacks. Usually this
 * replica has just not applied them yet.
 */
const LAG_MS = 1_000
const IMPORT_BYTES_MAX = 1024 * 1024
const SYNC_BYTES_MAX = 16 * 1024 * 1024

export type WithTokens = { readonly tokens: TokenRoutesOptions }

export function tokenRoutes(): readonly Route<WithTokens>[] {
  const by = (handler: Handler): Pick<Route<WithTokens>, 'role' | 'handle'> => ({
    role: 'admin',
    handle: (exchange, { tokens }) => handler(tokens, exchange),
  })
  return [
    { method: 'GET', path: '/v1/tokens', doc: docs.LIST_DOC, ...by(list) },
    { method: 'POST', path: '/v1/tokens', doc: docs.CREATE_DOC, ...by(create) },
    { method: 'POST', path: '/v1/tokens/revoke', doc: docs.REVOKE_DOC, ...by(revoke) },
    {
      method: 'POST',
      path: '/v1/tokens/export',
      doc: docs.EXPORT_DOC,
      ...by(exportAll),
      role: 'backup',
    },
    { method: 'POST', path: '/v1/tokens/import', doc: docs.IMPORT_DOC, ...by(importSome) },
    { method: 'POST', path: SYNC_PATH, doc: docs.SYNC_DOC, isForPeers: true, ...by(sync) },
  ]
}

const list: Handler = async (options, exchange) => {
  const failure = await catchUp(options, exchange)
  if (failure !== null) return failure
  const tokens = options.roster.tokens().map(entry => {
    const { hash: _, ...visible } = entry
    const source = entry.created === undefined ? 'file' : 'cluster'
    return { ...visible, source, state: tokenState(entry, Date.now()) }
  })
  return jsonResponse({ tokens: tokens.sort((one, other) => (one.name < other.name ? -1 : 1)) })
}

const create: Handler = async (options, exchange) => {
  const body = await readJson(exchange, docs.CREATE_BODY, CHANGE_BYTES_MAX)
  if (isProblem(body)) return body
  const secret = newToken()
  const { ttlMs, hash = hashToken(secret), ...record } = body
  const mistake = mistakeIn(record)
  if (mistake !== null) return problem('bad-request', mistake)
  const failure = await catchUp(options, exchange)
  if (failure !== null) return failure
  const inFiles = options.roster.tokens().filter(({ created, revoked }) => !created && !revoked)
  const taken = inFiles.find(other => other.name === record.name || other.hash === hash)
  if (taken) return problem('conflict', `a tokens file already has the token ${taken.name}`)
  const entry = { ...record, hash, ...(ttlMs !== undefined && { expiresAt: Date.now() + ttlMs }) }
  const token = body.hash === undefined ? secret : null
  return change(options, exchange, { op: 'create', entry, actor: actorOf(exchange) }, { token })
}

function mistakeIn(token: Omit<TokenEntry, 'hash'>): string | null {
  const { role, prefix, keyspaces, permissions } = token
  if (!takesPrefix(role) && prefix !== undefined)
    return `${role} tokens cannot be restricted to a prefix`
  if ((role === 'keyspace') !== (keyspaces !== undefined))
    return 'the role keyspace needs keyspaces, and no other role takes them'
  if (permissions === undefined || role === 'keyspace') return null
  if (!takesPrefix(role)) return `${role} tokens cannot have permissions`
  if (prefix !== undefined) return 'give a prefix or permissions, not both'
  if (permissions.some(({ access }) => access === 'write'))
    return "a native write can return the key's value, so its permission must be readwrite"
  const writes = permissions.some(({ access }) => access === 'readwrite')
  return writes && role === 'reader' ? 'a permission to write needs the role writer' : null
}

const revoke: Handler = async (options, exchange) => {
  const body = await readJson(exchange, docs.REVOKE_BODY, CHANGE_BYTES_MAX)
  if (isProblem(body)) return body
  const failure = await catchUp(options, exchange)
  if (failure !== null) return failure
  const { roster } = options
  const named = roster.tokens().filter(({ name }) => name === body.name)
  if (named.length === 0) return problem('not-found', `there is no token named ${body.name}`)
  const entries = named
    .filter(({ revoked }) => revoked === undefined)
    .sort((one, other) => (other.created?.at ?? Infinity) - (one.created?.at ?? Infinity))
  // Only a token that the shardmasters accept can manage tokens afterwards.
  const others = roster.tokens(process => process.startsWith('0/'))
  const fileAdmins = [...entries, ...others].filter(
    entry => isFullAdmin(entry) && !entry.created && !entry.revoked,
  )
  return change(options, exchange, {
    op: 'revoke',
    entries: entries.slice(0, TOKEN_BATCH_MAX),
    fileAdmins: fileAdmins.slice(0, TOKEN_BATCH_MAX),
    force: body.force === true,
    actor: actorOf(exchange),
  })
}

const exportAll: Handler = async (options, exchange) => {
  const failure = await catchUp(options, exchange)
  if (failure !== null) return failure
  const { cluster, config, roster } = options
  const { entries, forgottenUpTo, limits } = roster.table.list()
  const restrictedTokens = entries.filter(hasPermissions)
  const others = entries.filter(entry => !hasPermissions(entry))
  const keyspaceTokens = others.filter(entry => !isNative(entry))
  return jsonResponse({
    cluster,
    identity: config()?.identity ?? null,
    tokens: { entries: others.filter(isNative), forgottenUpTo, limits },
    ...(keyspaceTokens.length > 0 && { keyspaceTokens }),
    ...(restrictedTokens.length > 0 && { restrictedTokens }),
  })
}

const importSome: Handler = async (options, exchange) => {
  const body = await readJson(exchange, docs.IMPORT_BODY, IMPORT_BYTES_MAX)
  if (isProblem(body)) return body
  if (body.limits !== undefined) {
    const merged = await callLeader(options, exchange, { op: 'mergeLimits', list: body.limits })
    if (typeof merged !== 'number') return merged
  }
  return change(options, exchange, { op: 'merge', entries: body.entries })
}

const sync: Handler = async (options, exchange) => {
  const request = await readJson(exchange, SYNC_REQUEST, SYNC_BYTES_MAX)
  if (isProblem(request)) return request
  if (request.cluster !== null && request.cluster !== options.cluster) {
    const advice = `check --shardmasters, or delete ${COPY_FILE} if it is from another cluster`
    return problem('conflict', `this is the cluster ${options.cluster}: ${advice}`)
  }
  options.roster.report(request)
  if (request.missing.length > 0 || request.laterLimits !== undefined)
    exchange.record(IMPORT_TOKENS)
  // Respond with a stream: it ends on disconnect or shutdown, and is not counted as a slow request.
  const events = (signal: AbortSignal) => nextChange(options, request, signal)
  const headers = contentHeaders('application/json')
  return { status: 200, headers, body: { events, isInternal: true } }
}

/** The body of the response to a process's poll. */
export async function* nextChange(
  options: TokenRoutesOptions,
  { position, missing, laterLimits, takesSpaces, takesPermissions }: SyncRequest,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const { roster, gateway, cluster } = options
  const hasNews = (): boolean => !roster.includes(position, roster.table.revision)
  const isAhead = missing.length > 0 || laterLimits !== undefined
  if (isAhead && !(await roster.until(hasNews, LAG_MS, signal)) && !signal.aborted) {
    const action: TokenAction =
      missing.length === 0 && laterLimits !== undefined
        ? { op: 'mergeLimits', list: laterLimits }
        : { op: 'merge', entries: missing.slice(0, TOKEN_BATCH_MAX) }
    await gateway.call({ type: 'tokens', action }, { deadlineMs: LAG_MS, isDirect: false })
  }
  for (let holds = takesSpaces && !isAhead ? SYNC_HOLDS_MAX : 1; holds > 0; holds--) {
    const isChanged = await roster.until(hasNews, isAhead ? LAG_MS : SYNC_HOLD_MS, signal)
    if (signal.aborted) return
    if (isChanged) break
    if (holds > 1) yield ' '
  }
  const all = isAhead || hasNews() ? roster.table.list() : null
  const isSent = (entry: TokenEntry): boolean => takesPermissions || !hasPermissions(entry)
  const tokens = all && { ...all, entries: all.entries.filter(isSent) }
  yield JSON.stringify({ cluster, position: roster.position, tokens, takesNeighbours: true })
}

export async function change(
  options: TokenRoutesOptions,
  exchange: Exchange,
  action: TokenAction,
  more: object = {},
): Promise<HttpResponse | Problem> {
  const revision = await callLeader(options, exchange, action)
  if (typeof revision !== 'number') return revision
  const { roster } = options
  await roster.until(() => roster.delivery(revision).unconfirmed.length === 0, DELIVERY_MS)
  return jsonResponse({ ...more, ...roster.delivery(revision) })
}

/** Makes the local table at least as new as the leader's was when the request arrived. */
export async function catchUp(
  options: TokenRoutesOptions,
  exchange: Exchange,
): Promise<Problem | null> {
  const revision = await callLeader(options, exchange, null)
  if (typeof revision !== 'number') return revision
  const { roster } = options
  const isCurrent = await roster.until(() => roster.table.revision >= revision, DELIVERY_MS)
  return isCurrent ? null : problem('not-ready', 'this shardmaster is catching up')
}

/**
 * Runs the action at the leader, and resolves to the token table's revision afterwards. A null
 * action only reads the revision.
 */
async function callLeader(
  { gateway }: TokenRoutesOptions,
  exchange: Exchange,
  action: TokenAction | null,
): Promise<number | Problem> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const { reply, isDefinite } = await gateway.call({ type: 'tokens', action }, routing)
  if (reply?.type === 'tokens') return reply.revision
  const outcome = isDefinite || action === null ? 'not_applied' : 'unknown'
  if (reply?.type === 'refused') return problem('conflict', reply.detail, { outcome })
  return problem('no-leader', 'no leader of the shardmasters could be reached', { outcome })
}

function actorOf({ grant }: Exchange): string {
  return grant?.name ?? ''
}
