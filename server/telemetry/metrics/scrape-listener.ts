// Serves only `/metrics`, without a token, on the separate listener of `--metrics-listen`. It is
// for scrapers that cannot send a token.

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { HEADERS_TIMEOUT_MS } from '../../base/limits.ts'
import { serveTls } from '../../http/tls-listener.ts'
import { listenOn } from '../../process/address-families.ts'
import { formatHostPort } from '../../process/flag-values.ts'
import { Refusal } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { processTls } from '../../tls/process-tls.ts'
import { schemeOf } from '../../tls/tls-flags.ts'
import type { MetricRegistry } from './metric-registry.ts'
import { formatFor, headersOf } from './metrics-route.ts'

type Address = { readonly host: string; readonly port: number }
export type ScrapeListener = { readonly port: number; close(): Promise<void> }

/** Starts the listener and logs its URL. Returns null if no address is configured. */
export async function openScrapes(
  registry: MetricRegistry,
  address: Address | undefined,
  log: Log,
): Promise<ScrapeListener | null> {
  if (address === undefined) return null
  try {
    const listener = await listenForScrapes(registry, address)
    const bound = formatHostPort({ ...address, port: listener.port })
    log('info', 'exposing metrics without authentication', {
      url: `${schemeOf(processTls()?.options ?? {})}://${bound}`,
    })
    return listener
  } catch (cause) {
    throw new Refusal(`cannot listen on ${formatHostPort(address)} for metrics`, { cause })
  }
}

/** Scrapers that may be connected at once. */
const SCRAPERS_MAX = 16

/** Starts the listener. Rejects if the address cannot be bound. */
export async function listenForScrapes(
  registry: MetricRegistry,
  address: Address,
): Promise<ScrapeListener> {
  const server = createServer({ headersTimeout: HEADERS_TIMEOUT_MS }, (incoming, outgoing) => {
    answer(registry, incoming, outgoing).catch(error => outgoing.destroy(error))
  })
  server.maxConnections = SCRAPERS_MAX
  const cutTls = serveTls(server, processTls(), { hasPeers: false, timeoutMs: HEADERS_TIMEOUT_MS })
  await listenOn(server, address)
  const bound = server.address()
  const close = (): Promise<void> =>
    new Promise(resolve => {
      server.close(() => resolve())
      server.closeAllConnections()
      cutTls()
    })
  return { port: bound !== null && typeof bound === 'object' ? bound.port : 0, close }
}

async function answer(
  registry: MetricRegistry,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  incoming.resume()
  const isScrape = incoming.url === '/metrics' && ['GET', 'HEAD'].includes(incoming.method ?? '')
  if (!isScrape) {
    outgoing
      .writeHead(404, { 'Content-Type': 'text/plain' })
      .end('only GET /metrics is served here\n')
    return
  }
  const format = formatFor(incoming.headers.accept)
  const body = await registry.scrape(format)
  outgoing.writeHead(200, [...headersOf(format)]).end(body)
}
