// The routes that programs poll: the dashboard's metrics, and the cluster's status.

import { type Context, Hono } from 'hono'
import { CHANGES_PATH } from '../../ops/monitoring/health/recorded.ts'
import { CONTENT_TYPES } from '../../server/telemetry/metrics/metric-registry.ts'
import { json } from '../exchange.ts'
import { refusalOfBearer } from '../recorder/own-metrics.ts'
import { STATUS_WORDS } from '../views/status.tsx'
import { type Env, remoteAddressOf, type Site } from './context.ts'
import { loggedIn, permitted } from './guards.ts'

/** `/metrics`, and the recorded findings for `shardctl health`. Both take a bearer token. */
export function metricsRoutes({ metrics, auth, services }: Site): Hono<Env> {
  const refusalOf = (request: Context<Env>): Response | null =>
    refusalOfBearer(
      auth,
      {
        authorization: request.req.header('authorization'),
        remoteAddress: remoteAddressOf(request),
        connection: null,
      },
      'monitor',
    )
  const headers = { 'content-type': CONTENT_TYPES.text }
  return new Hono<Env>()
    .get(
      '/metrics',
      async request =>
        refusalOf(request) ?? new Response(await metrics.scrape('text'), { headers }),
    )
    .get(CHANGES_PATH, request => {
      const { isStandby, changed: findings } = services.recorder
      // A standby gets here only if it could not pass the request on.
      return refusalOf(request) ?? (isStandby ? request.body(null, 503) : json({ findings }))
    })
}

/** `/status.json`, which every open page polls for its header. */
export function statusRoutes(site: Site): Hono<Env> {
  const { reader } = site.services
  const monitor = permitted(site, { role: 'monitor' })
  return new Hono<Env>().get('/status.json', loggedIn(site, 'peek'), monitor, () => {
    const { status } = reader.health.verdict()
    // A dashboard without a token of its own stops polling while nobody is logged in.
    if (status === 'unknown') reader.markWatched()
    return json({ status, word: STATUS_WORDS[status] })
  })
}
