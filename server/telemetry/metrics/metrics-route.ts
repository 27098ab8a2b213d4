// A node's `GET /metrics`, which needs a token. scrape-listener.ts serves metrics without one.

import { FAMILIES_HEADER } from '../../client/monitoring.ts'
import { header, type Route } from '../../http/route.ts'
import { CONTENT_TYPES, type Format, type MetricRegistry } from './metric-registry.ts'

const TEXT = { schema: { type: 'string' } }

export function metricsRoute<Served>(registryOf: (entry: Served) => MetricRegistry): Route<Served> {
  return {
    method: 'GET',
    path: '/metrics',
    role: 'monitor',
    isHot: true,
    doc: {
      operationId: 'metrics',
      summary:
        'Metrics of this node for Prometheus; OpenMetrics with exemplars where it is accepted',
      parameters: [header('Shardglass-Families', 'only these metrics, separated by commas')],
      responses: {
        200: {
          description: 'a line for each series',
          content: { 'text/plain': TEXT, 'application/openmetrics-text': TEXT },
        },
      },
    },
    handle: async (exchange, entry) => {
      const format = formatFor(exchange.header('accept'))
      const body = await registryOf(entry).scrape(format, exchange.header(FAMILIES_HEADER))
      return { status: 200, headers: headersOf(format), body }
    },
  }
}

/**
 * Chooses OpenMetrics if `Accept` weighs it at least as high as plain text, otherwise plain text.
 */
export function formatFor(accept: string | undefined): Format {
  let openMetrics = 0
  let text = 0
  for (const range of (accept ?? '').split(',')) {
    const [type = '', ...parameters] = range.split(';').map(part => part.trim().toLowerCase())
    const weight = Number(parameters.find(part => part.startsWith('q='))?.slice(2) ?? 1)
    if (!(weight > 0)) continue
    if (type === 'application/openmetrics-text') openMetrics = Math.max(openMetrics, weight)
    if (type === 'text/plain') text = Math.max(text, weight)
  }
  return openMetrics > 0 && openMetrics >= text ? 'openMetrics' : 'text'
}

function headersOf(format: Format): readonly string[] {
  const plain = ['Cache-Control', 'no-store', 'X-Content-Type-Options', 'nosniff']
  return ['Content-Type', CONTENT_TYPES[format], ...plain]
}
