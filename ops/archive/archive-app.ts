// The archive's HTTP app: its own routes, plus the health and OpenAPI routes that every node has.

import { createApp, type GateOptions, type HttpApp } from '../../server/http/app.ts'
import type { Route } from '../../server/http/route.ts'
import { apiRoutes, healthRoutes } from '../../server/http/routes/status-routes.ts'
import { archiveSchemas } from './archive-docs.ts'
import { type ArchiveRoutesOptions, archiveRoutes } from './archive-routes.ts'
import { auditRoutes } from './audit/routes.ts'
import { copyRoutes } from './copies/routes.ts'
import { historyRoutes } from './history/history-routes.ts'

export type ArchiveAppOptions = GateOptions &
  ArchiveRoutesOptions & { readonly version: string; readonly moreRoutes?: readonly Route[] }

export function createArchiveApp(options: ArchiveAppOptions): HttpApp {
  const { archive, version, moreRoutes = [] } = options
  const routes: Route[] = [
    ...archiveRoutes(options),
    ...historyRoutes(options),
    ...copyRoutes(options),
    ...auditRoutes(archive.audit),
    ...moreRoutes,
  ]
  const title = 'Shardglass trace archive'
  routes.push(
    ...healthRoutes({
      summary: 'The archive accepts spans; 503 otherwise',
      unready: () => archive.status().refusing,
    }),
    ...apiRoutes(version, {
      title,
      routes: () => routes,
      get schemas() {
        return archiveSchemas()
      },
    }),
  )
  return createApp(options, routes)
}
