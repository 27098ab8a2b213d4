// Serves only `/metrics`, without a token, on the separate port of `--metrics-listen`. It is for
// scrapers that cannot send a token.

import { createApp } from '../../http/app.ts'
import { createAuth } from '../../http/gate/auth.ts'
import { problem } from '../../http/gate/problem.ts'
import { type HttpServer, startHttpServer } from '../../http/server.ts'
import { formatHostPort, type HostPort } from '../../process/flag-values.ts'
import { describe, Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { processTls } from '../../tls/process-tls.ts'
import { schemeOf } from '../../tls/tls-flags.ts'
import type { MetricRegistry } from './metric-registry.ts'
import { metricsRoute } from './metrics-route.ts'

/** Scrapers that may be connected at once. */
const SCRAPERS_MAX = 16

/** Opens the port and logs its URL. Returns null if no address is configured. */
export async function openScrapes(
  registry: MetricRegistry,
  address: HostPort | undefined,
  log: Log,
): Promise<HttpServer | null> {
  if (address === undefined) return null
  const app = createApp(
    {
      auth: createAuth({ tokens: [], peerTokens: () => [] }),
      onFault: error => log('error', 'a request failed unexpectedly', { error: describe(error) }),
      otherwise: () => problem('not-found', 'only GET /metrics is served here'),
    },
    [{ ...metricsRoute(() => registry), role: 'public' }],
  )
  const options = { ...address, app, hasPeers: false, bounds: { connectionsMax: SCRAPERS_MAX } }
  const server = await startHttpServer(options).catch(cause => {
    throw new Refusal(`cannot listen on ${formatHostPort(address)} for metrics`, { cause })
  })
  const url = `${schemeOf(processTls()?.options ?? {})}://${formatHostPort({ ...address, port: server.port })}`
  log('info', 'exposing metrics without authentication', { url })
  return server
}
