// The routes that the API port answers itself: health checks for a load balancer, and the
// description of all that it serves or forwards.

import type { Route } from '../../../server/http/route.ts'
import type { DescribedRoute } from '../../../server/http/routes/openapi.ts'
import { SHARDKV_SCHEMAS, SHARDMASTER_SCHEMAS } from '../../../server/http/routes/schemas.ts'
import { apiRoutes, healthRoutes } from '../../../server/http/routes/status-routes.ts'
import { version } from '../../../server/process/version.ts'
import { shardmasterTable } from '../../../server/runtime/node-routes.ts'
import { kindOf } from '../agent/cluster-paths.ts'
import { RELAY_DOCS } from './api-relay-docs.ts'

/** `isReady`: whether a ready replica, here or on another machine, can serve keys. */
export function apiPortRoutes(
  ofShardkv: readonly DescribedRoute[],
  isReady: () => Promise<boolean>,
): readonly Route[] {
  const isPassed = ({ path }: DescribedRoute): boolean => (kindOf(path) ?? 'port') !== 'port'
  const routes: readonly Route[] = [
    ...healthRoutes({
      summary: 'The machine reaches a replica that is ready to serve keys; 503 otherwise',
      unready: async () =>
        (await isReady()) ? null : 'this machine reaches no replica that is ready',
    }),
    ...apiRoutes(version, {
      title: 'Shardglass',
      routes: () => [
        ...[...ofShardkv, ...shardmasterTable().routes].filter(isPassed),
        ...routes,
        ...RELAY_DOCS,
      ],
      schemas: { ...SHARDKV_SCHEMAS, ...SHARDMASTER_SCHEMAS },
    }),
  ]
  return routes
}
