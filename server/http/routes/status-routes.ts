// The routes that describe a node: liveness, readiness, status and the API description.

import { machineProblem } from '../../base/machine-problem.ts'
import type { NodeStatus } from '../../base/status.ts'
import { version } from '../../process/version.ts'
import type { HttpResponse } from '../exchange.ts'
import { problem } from '../gate/problem.ts'
import { jsonResponse, type Route } from '../route.ts'
import { type Entry, RouteTable } from '../route-table.ts'
import {
  type ApiDocument,
  type DescribedRoute,
  DOCS_CSP,
  docsPage,
  openApiDocument,
} from './openapi.ts'
import { SHARDKV_SCHEMAS, SHARDMASTER_SCHEMAS } from './schemas.ts'

export type StatusRoutesOptions = {
  readonly status: () => NodeStatus
  /** Further headers of the status, as a flat list of names and values. */
  readonly statusHeaders?: readonly string[]
}

export type ApiDescription = {
  readonly title: string
  /** All routes of the node, these included. */
  readonly routes: () => readonly DescribedRoute[]
  readonly schemas: Readonly<Record<string, unknown>>
}

/** The hint says what the port serves, since clients mistake one kind for the other. */
const KINDS = {
  shardkv: {
    title: 'Shardglass key/value node',
    schemas: SHARDKV_SCHEMAS,
    hint: 'this node serves keys at /v1/kv/KEY, and /docs lists its routes',
  },
  shardmaster: {
    title: 'Shardglass shardmaster',
    schemas: SHARDMASTER_SCHEMAS,
    hint: 'this is a shardmaster, which serves no keys, and /docs lists its routes',
  },
}
const GET = { method: 'GET' } as const

/**
 * Adds health, status and the API description to a node's routes. The first and the last need no
 * token: the health checks reveal no data, and the description is open source.
 */
export function nodeTable<Served extends Entry & StatusRoutesOptions>(
  others: readonly Route<Served>[],
  kind: keyof typeof KINDS,
): RouteTable<Served> {
  const unready = 'the leader is unreachable or unknown, or this replica is not caught up'
  const routes: readonly Route<Served>[] = [
    ...others,
    ...healthRoutes<Served>({
      summary: 'The replica has a leader and is caught up; 503 otherwise',
      unready: options => {
        const status = options.status()
        return status.isReady ? null : (machineProblem(status) ?? unready)
      },
    }),
    {
      ...GET,
      path: '/v1/status',
      isHot: true,
      role: 'monitor',
      isForBackups: true,
      doc: described('status', 'Status of this replica and its group', 'role, slots, members, …', {
        $ref: '#/components/schemas/Status',
      }),
      handle: (_, options) => jsonResponse(options.status(), options.statusHeaders),
    },
    ...apiRoutes(version, { ...KINDS[kind], routes: () => routes }),
  ]
  return new RouteTable(routes, KINDS[kind].hint)
}

/** Returns the routes that serve the API description, as JSON and as an HTML page. */
export function apiRoutes(release: string, api: ApiDescription): readonly Route[] {
  let cached: ApiDocument | null = null
  const document = (): ApiDocument => {
    cached ??= openApiDocument({ title: api.title, version: release }, api.routes(), api.schemas)
    return cached
  }
  return [
    {
      ...GET,
      path: '/openapi.json',
      role: 'public',
      doc: described('openapi', 'This OpenAPI document', 'OpenAPI 3.1', { type: 'object' }),
      handle: () => jsonResponse(document()),
    },
    {
      ...GET,
      path: '/docs',
      role: 'public',
      doc: {
        operationId: 'docs',
        summary: 'This API reference as HTML',
        responses: {
          200: { description: 'a page', content: { 'text/html': { schema: { type: 'string' } } } },
        },
      },
      handle: () => pageResponse(docsPage(document())),
    },
  ]
}

type Readiness<Served> = {
  readonly summary: string
  /** Returns why the process is not ready, or null if it is. */
  readonly unready: (entry: Served) => string | null | Promise<string | null>
}

export function healthRoutes<Served>({
  summary,
  unready,
}: Readiness<Served>): readonly Route<Served>[] {
  return [
    {
      ...GET,
      path: '/healthz',
      isHot: true,
      role: 'public',
      doc: described('healthz', 'The process is up', 'the check passed', HEALTH),
      handle: () => jsonResponse({ status: 'ok' }),
    },
    {
      ...GET,
      path: '/readyz',
      role: 'public',
      doc: described('readyz', summary, 'the check passed', HEALTH),
      handle: async (_, entry) => {
        const reason = await unready(entry)
        return reason === null ? jsonResponse({ status: 'ready' }) : problem('not-ready', reason)
      },
    },
  ]
}

/** Describes a route whose 200 response is JSON of the given schema. */
function described(operationId: string, summary: string, description: string, schema?: object) {
  const content = schema && { content: { 'application/json': { schema } } }
  return { operationId, summary, responses: { 200: { description, ...content } } }
}

const HEALTH = { $ref: '#/components/schemas/Health' }

function pageResponse(page: string): HttpResponse {
  const headers = [
    'Content-Type',
    'text/html; charset=utf-8',
    'Content-Security-Policy',
    DOCS_CSP,
    'X-Content-Type-Options',
    'nosniff',
    'Referrer-Policy',
    'no-referrer',
    'X-Frame-Options',
    'DENY',
  ]
  return { status: 200, headers, body: page }
}
