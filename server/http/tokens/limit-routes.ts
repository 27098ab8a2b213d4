// A shardmaster's routes for the limits of tokens, keyspaces and prefixes (base/tenant-limits.ts).

import { anyList } from '../../base/lenient-schema.ts'
import { object } from '../../base/schema.ts'
import { type TenantLimits, TRAFFIC_LIMITS, tenantLimits } from '../../base/tenant-limits.ts'
import { deliveryFields, KEYSPACE_NAME, TOKEN_NAME, tokenState } from '../../base/tokens.ts'
import { TENANT_LIMITS } from '../../credentials/token-sync.ts'
import { CHANGE_BYTES_MAX } from '../gate/bounds.ts'
import { jsonSchemaOf, readJson } from '../gate/json.ts'
import { isProblem, problem } from '../gate/problem.ts'
import { jsonBody, jsonResponse, jsonWith, type OperationDoc, type Route } from '../route.ts'
import { catchUp, change, type Handler, type WithTokens } from './token-routes.ts'

const PATH = '/v1/limits'

const LIST_DOC: OperationDoc = {
  operationId: 'list-limits',
  summary: 'List the limits of tokens, keyspaces and prefixes',
  responses: {
    200: { description: 'the limits', ...jsonBody(object({ limits: anyList(tenantLimits) }).json) },
  },
}

const SET_DOC: OperationDoc = {
  operationId: 'set-limits',
  summary: 'Change the limits of a token, a keyspace or a prefix',
  description: 'A limit of 0 is removed, and one that is left out stays. Safe to retry.',
  requestBody: {
    required: true,
    ...jsonBody(jsonSchemaOf(TENANT_LIMITS, 'output'), {
      example: { kind: 'prefix', name: 'logs/', quota: 1_073_741_824 },
    }),
  },
  responses: {
    200: { description: 'the limits are set', ...jsonWith(deliveryFields) },
    409: { description: 'conflict: there are too many limits, or the cluster version is below 7' },
  },
}

export function limitRoutes(): readonly Route<WithTokens>[] {
  const route = (
    method: 'GET' | 'POST',
    doc: OperationDoc,
    handler: Handler,
  ): Route<WithTokens> => ({
    method,
    path: PATH,
    role: 'admin',
    doc,
    handle: (exchange, { tokens }) => handler(tokens, exchange),
  })
  return [route('GET', LIST_DOC, list), route('POST', SET_DOC, set)]
}

const list: Handler = async (options, exchange) =>
  (await catchUp(options, exchange)) ??
  jsonResponse({ limits: options.roster.table.list().limits?.entries ?? [] })

const set: Handler = async (options, exchange) => {
  const limits = await readJson(exchange, TENANT_LIMITS, CHANGE_BYTES_MAX)
  if (isProblem(limits)) return limits
  const mistake = mistakeIn(limits)
  if (mistake !== null) return problem('bad-request', mistake)
  const failure = await catchUp(options, exchange)
  if (failure !== null) return failure
  const { kind, name, ...amounts } = limits
  const isValid = options.roster
    .tokens()
    .some(entry => entry.name === name && tokenState(entry, Date.now()) === 'valid')
  if (kind === 'token' && !isValid && Object.values(amounts).some(Boolean))
    return problem('not-found', `there is no valid token named ${name}`)
  return change(options, exchange, { op: 'limit', limits })
}

function mistakeIn(limits: TenantLimits): string | null {
  const { kind, name, quota } = limits
  if (kind === 'prefix')
    return TRAFFIC_LIMITS.some(limit => limits[limit])
      ? 'a prefix takes only a quota: limit the token that writes it'
      : null
  if (!(kind === 'token' ? TOKEN_NAME : KEYSPACE_NAME).test(name))
    return `this is not the name of a ${kind}`
  if (!quota) return null
  return kind === 'token'
    ? 'a token has no quota: give its prefix or its keyspace one'
    : "a keyspace's quota is one of its settings: see shardctl keyspace set"
}
