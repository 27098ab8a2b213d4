// The routes that programs poll: the dashboard's metrics, and the cluster's status.

import { Hono } from 'hono'
import { json } from '../exchange.ts'
import { metricsResponse } from '../recorder/own-metrics.ts'
import { STATUS_WORDS } from '../views/status.tsx'
import { type Env, remoteAddressOf, type Site } from './context.ts'
import { loggedIn, permitted } from './guards.ts'

/** `/metrics`, for a bearer token. */
export function metricsRoutes({ metrics, auth }: Site): Hono<Env> {
  return new Hono<Env>().get('/metrics', request =>
    metricsResponse(metrics, auth, {
      authorization: request.req.header('authorization'),
      remoteAddress: remoteAddressOf(request),
      connection: null,
    }),
  )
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
