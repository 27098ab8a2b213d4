// The routes that describe a node: liveness, readiness, status and the API description.

import { machineProblem } from '../../base/machine-problem.ts'
import type { NodeStatus } from '../../base/status.ts'
import type { HttpResponse } from '../exchange.ts'
import { problem } from '../gate/problem.ts'
import { jsonResponse, type Route } from '../route.ts'
import { type ApiDocument, DOCS_CSP, docsPage, openApiDocument } from './openapi.ts'

export type StatusRoutesOptions = {
  readonly status: () => NodeStatus
  /** Further headers of the status, as a flat list of names and values. */
  readonly statusHeaders?: readonly string[]
  /** Release of this software. */
  readonly version: string
}

export type ApiDescription = {
  readonly title: string
  /** All routes of the node, these included. */
  readonly routes: () => readonly Route[]
  readonly schemas: Readonly<Record<string, unknown>>
}

const GET = { method: 'GET' } as const

/**
 * Returns the routes. The health checks and the API description need no token: the former reveal no
 * data, and the latter is open source.
 */
export function statusRoutes(options: StatusRoutesOptions, api: ApiDescription): readonly Route[] {
  const unready = 'the leader is unreachable or unknown, or this replica is not caught up'
  return [
    ...healthRoutes({
      summary: 'The replica has a leader and is caught up; 503 otherwise',
      unready: () => {
        const status = options.status()
        return status.isReady ? null : (machineProblem(status) ?? unready)
      },
    }),
    {
      ...GET,
      path: '/v1/status',
      role: 'monitor',
      isForBackups: true,
      doc: described('status', 'Status of this replica and its group', 'role, slots, members, …', {
        $ref: '#/components/schemas/Status',
      }),
      handle: () => jsonResponse(options.status(), options.statusHeaders),
    },
    ...apiRoutes(options.version, api),
  ]
}

/** Returns the routes that serve the API description, as JSON and as an HTML page. */
export function apiRoutes(version: string, api: ApiDescription): readonly Route[] {
  let cached: ApiDocument | null = null
  const document = (): ApiDocument => {
    cached ??= openApiDocument({ title: api.title, version }, api.routes(), api.schemas)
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

type Readiness = {
  readonly summary: string
  /** Returns why the process is not ready, or null if it is. */
  readonly unready: () => string | null
}

export function healthRoutes({ summary, unready }: Readiness): readonly Route[] {
  return [
    {
      ...GET,
      path: '/healthz',
      role: 'public',
      doc: described('healthz', 'The process is up', 'the check passed', HEALTH),
      handle: () => jsonResponse({ status: 'ok' }),
    },
    {
      ...GET,
      path: '/readyz',
      role: 'public',
      doc: described('readyz', summary, 'the check passed', HEALTH),
      handle: () => {
        const reason = unready()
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

export function pageResponse(page: string): HttpResponse {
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
