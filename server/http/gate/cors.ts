// The CORS headers (see the Fetch standard) that let scripts of allowed origins call a node and
// read its responses. Only browsers use these headers, and a script still needs a token.

import type { Exchange } from '../exchange.ts'

/** The response headers that scripts may read. */
const EXPOSED = [
  ...['ETag', 'Retry-After', 'traceparent', 'tracestate', 'Shardglass-Config', 'Shardglass-Shard'],
  ...['Shardglass-Group', 'Shardglass-Slot', 'Shardglass-Stale-Ms', 'Shardglass-TTL'],
  'Idempotent-Replayed',
].join(', ')

/** How long a browser may cache a preflight response. Some browsers use less. */
const PREFLIGHT_SECONDS = '3600'
const HEADER_NAMES = /^[\w-]+(?:, ?[\w-]+)*$/

export class Cors {
  private readonly origins: ReadonlySet<string>

  /** The origin `*` allows every origin. */
  constructor(origins: readonly string[]) {
    this.origins = new Set(origins)
  }

  allows(origin: string): boolean {
    return this.origins.has('*') || this.origins.has(origin)
  }

  /** Returns the response headers for an allowed origin, as a flat list. */
  headersFor(origin: string): readonly string[] {
    const headers = ['Access-Control-Expose-Headers', EXPOSED]
    if (this.origins.has('*')) return ['Access-Control-Allow-Origin', '*', ...headers]
    // A proxy in front of the node may need cookies. Allow credentials for named origins only.
    return [
      ...['Access-Control-Allow-Origin', origin],
      ...['Access-Control-Allow-Credentials', 'true', 'Vary', 'Origin', ...headers],
    ]
  }
}

/** Returns the headers of the response to a browser's preflight `OPTIONS` request. */
export function preflightHeaders(exchange: Exchange, methods: string): readonly string[] {
  const requested = exchange.header('access-control-request-headers') ?? ''
  const names = HEADER_NAMES.test(requested) ? ['Access-Control-Allow-Headers', requested] : []
  return [
    ...['Access-Control-Allow-Methods', methods, ...names],
    ...['Access-Control-Max-Age', PREFLIGHT_SECONDS],
  ]
}
