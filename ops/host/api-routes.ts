// The routes that the API port answers itself: health checks for a load balancer, and the API's
// description. That is joined from those of a shardkv node and a shardmaster, since only a running
// node has its table of routes.

import { isRecord } from '../../server/base/json.ts'
import type { HttpResponse } from '../../server/http/exchange.ts'
import { type Problem, problem } from '../../server/http/gate/problem.ts'
import { jsonResponse, type Route } from '../../server/http/route.ts'
import { type ApiDocument, docsPage, openApiDocument } from '../../server/http/routes/openapi.ts'
import { apiRoutes, healthRoutes, pageResponse } from '../../server/http/routes/status-routes.ts'
import { version } from '../../server/process/version.ts'
import { kindOf } from '../agent/cluster-paths.ts'
import { RELAY_DOCS } from './api-relay-docs.ts'

export type ApiRoutesOptions = {
  /** Whether a ready replica, here or on another machine, can serve keys. */
  readonly isReady: () => Promise<boolean>
  /** The openapi.json of a node of that kind; null if none responds. */
  readonly readDocument: (kind: 'keys' | 'shardmasters') => Promise<unknown>
}

const TITLE = 'Shardglass'
/** The description changes only with an upgrade. */
const DOCUMENT_MS = 60_000
const UNREADY = problem('not-ready', 'this machine reaches no replica that is ready')
const UNDESCRIBED = problem(
  'not-ready',
  'the description needs a running shardmaster and key/value node',
)

export function apiPortRoutes(options: ApiRoutesOptions): readonly Route[] {
  const summary = 'The machine reaches a replica that is ready to serve keys; 503 otherwise'
  const routes = [
    ...healthRoutes({ summary, unready: () => null }),
    ...apiRoutes(version, { title: TITLE, routes: () => [], schemas: {} }),
  ]
  let document: ApiDocument | null = null
  let readAt = 0
  const described = async (
    format: (of: ApiDocument) => HttpResponse,
  ): Promise<HttpResponse | Problem> => {
    if (document === null || performance.now() - readAt > DOCUMENT_MS) {
      readAt = performance.now()
      document = (await joinDocuments(options, routes)) ?? document
    }
    return document === null ? UNDESCRIBED : format(document)
  }
  const handlers: Readonly<Record<string, Route['handle']>> = {
    '/readyz': async () =>
      (await options.isReady()) ? jsonResponse({ status: 'ready' }) : UNREADY,
    '/openapi.json': () => described(jsonResponse),
    '/docs': () => described(whole => pageResponse(docsPage(whole))),
  }
  return routes.map(route => ({ ...route, handle: handlers[route.path] ?? route.handle }))
}

async function joinDocuments(
  { readDocument }: ApiRoutesOptions,
  routes: readonly Route[],
): Promise<ApiDocument | null> {
  const parts: unknown[] = await Promise.all([readDocument('keys'), readDocument('shardmasters')])
  if (!parts.every(isDocument)) return null
  const schemas = Object.assign({}, ...parts.map(({ components }) => components.schemas))
  const own = openApiDocument({ title: TITLE, version }, [...routes, ...RELAY_DOCS], schemas)
  const served = parts
    .flatMap(({ paths }) => Object.entries(paths))
    .filter(([path]) => (kindOf(path) ?? 'port') !== 'port')
  return { ...own, paths: { ...Object.fromEntries(served), ...own.paths } }
}

/** The responder has the cluster's certificate, so only the outline is checked. */
function isDocument(value: unknown): value is ApiDocument {
  return isRecord(value) && isRecord(value.paths) && isRecord(value.components)
}
