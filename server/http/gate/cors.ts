// Pages of other origins: what a browser has to be told before it lets their scripts ask a node and read
// its answers (the CORS protocol of the Fetch standard). Nobody else looks at these headers. A page needs a
// token all the same.

import type { Exchange } from '../exchange.ts'

/** What of an answer scripts may read beside its body. */
const EXPOSED = [
  ...['ETag', 'Retry-After', 'traceparent', 'tracestate', 'Shardglass-Config', 'Shardglass-Shard'],
  ...['Shardglass-Group', 'Shardglass-Slot', 'Shardglass-Stale-Ms', 'Shardglass-TTL'],
  'Idempotent-Replayed',
].join(', ')

/** Browsers ask anew after so many seconds, some sooner. */
const PREFLIGHT_SECONDS = '3600'
const HEADER_NAMES = /^[\w-]+(?:, ?[\w-]+)*$/

export class Cors {
  private readonly origins: ReadonlySet<string>

  /** `*` among them: any. */
  constructor(origins: readonly string[]) {
    this.origins = new Set(origins)
  }

  allows(origin: string): boolean {
    return this.origins.has('*') || this.origins.has(origin)
  }

  /** Names and values for the answer to an allowed origin. */
  headersFor(origin: string): readonly string[] {
    const headers = ['Access-Control-Expose-Headers', EXPOSED]
    if (this.origins.has('*')) return ['Access-Control-Allow-Origin', '*', ...headers]
    // Credentials are what a proxy before the node may want, such as its cookies: for named origins alone.
    return [
      ...['Access-Control-Allow-Origin', origin],
      ...['Access-Control-Allow-Credentials', 'true', 'Vary', 'Origin', ...headers],
    ]
  }
}

/** What the answer to `OPTIONS` says to a browser that asks before it sends a request. */
export function preflightHeaders(exchange: Exchange, methods: string): readonly string[] {
  const asked = exchange.header('access-control-request-headers') ?? ''
  const names = HEADER_NAMES.test(asked) ? ['Access-Control-Allow-Headers', asked] : []
  return [
    ...['Access-Control-Allow-Methods', methods, ...names],
    ...['Access-Control-Max-Age', PREFLIGHT_SECONDS],
  ]
}
