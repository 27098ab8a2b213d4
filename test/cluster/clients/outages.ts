// Everything that can stand between a client and a result, and what a client has to do about it.

import type { Fault } from './front.ts'

export type Outage = {
  readonly name: string
  /** What happens to a request. */
  readonly fault?: Fault
  /** Or what keeps it from arriving. */
  readonly address?: 'closed' | 'untrusted' | 'plain'
  /** The error that ends a call without a retry. Without one, the call is retried. */
  readonly code?: string
  /** Of a write that met the outage. */
  readonly outcome: 'unknown' | 'not_applied'
  /** The shortest pause before a retry. */
  readonly pauseMs?: number
  /** Open connections stay open. */
  readonly isSilent?: boolean
  /** Even a running watch gives up. */
  readonly endsWatch?: boolean
}

/** As from a node, which states an outcome only for a request that may write. */
export const problem =
  (status: number, code: string, { outcome = 'not_applied', ...members } = {}): Fault =>
  ({ request, response }) => {
    const body = { type: `urn:shardglass:${code}`, ...members }
    response
      .writeHead(status, { 'content-type': 'application/problem+json' })
      .end(JSON.stringify(request.method === 'GET' ? body : { ...body, outcome }))
  }

const page =
  (status: number, headers = {}): Fault =>
  ({ response }) =>
    response.writeHead(status, { 'content-type': 'text/html', ...headers }).end('<h1>A proxy</h1>')

const applied =
  (then: Fault): Fault =>
  async exchange => {
    await exchange.forward()
    then(exchange)
  }

/** A client that follows it gets the node's response, and so is caught. */
const redirect =
  (status: number): Fault =>
  async exchange => {
    const { request, relay, forward } = exchange
    const { url } = request
    if (!url.startsWith('/moved')) return page(status, { location: `/moved${url}` })(exchange)
    request.url = url.slice('/moved'.length)
    relay(await forward())
  }

const hangUp: Fault = ({ response }) => response.destroy()
const half: Fault = ({ response }) =>
  response
    .writeHead(200, { etag: '"1"', 'content-length': 100 })
    .write('{', () => response.destroy())

/** Never silent, and never done. */
export const trickle: Fault = ({ response }) => {
  const timer = setInterval(() => response.write(' '), 50)
  response.writeHead(200, { etag: '"1"' }).on('close', () => clearInterval(timer))
}

export const freeze: Fault = () => undefined

const [not_applied, unknown] = ['not_applied', 'unknown'] as const

export const OUTAGES: readonly Outage[] = [
  { name: 'a closed port', address: 'closed', outcome: not_applied },
  { name: 'an untrusted certificate', address: 'untrusted', code: 'tls', outcome: not_applied },
  { name: 'https to a plain port', address: 'plain', code: 'tls', outcome: not_applied },
  { name: 'tls-required', fault: problem(421, 'tls-required'), code: 'tls', outcome: not_applied },

  { name: 'a frozen node', fault: freeze, isSilent: true, outcome: unknown },
  { name: 'a response that never comes', fault: applied(freeze), isSilent: true, outcome: unknown },
  { name: 'a broken connection', fault: applied(hangUp), outcome: unknown },
  { name: 'half a response', fault: applied(half), outcome: unknown },

  { name: 'no-leader', fault: problem(503, 'no-leader'), outcome: not_applied },
  { name: 'request-timeout', fault: problem(408, 'request-timeout'), outcome: not_applied },
  { name: 'wrong-group', fault: problem(421, 'wrong-group'), outcome: not_applied },
  {
    name: 'timeout',
    fault: applied(problem(504, 'timeout', { outcome: unknown })),
    outcome: unknown,
  },
  {
    name: 'internal',
    fault: applied(problem(500, 'internal', { outcome: unknown })),
    outcome: unknown,
  },
  {
    name: 'overloaded',
    fault: problem(503, 'overloaded', { retryAfterMs: 300 }),
    outcome: not_applied,
    pauseMs: 300,
  },
  {
    name: 'too-many-requests',
    fault: problem(429, 'too-many-requests'),
    outcome: not_applied,
    pauseMs: 1_000,
  },
  { name: "a proxy's 502", fault: applied(page(502)), outcome: unknown },
  { name: "a proxy's 408", fault: applied(page(408)), outcome: unknown },

  { name: "a proxy's 301", fault: redirect(301), code: 'http-301', outcome: not_applied },
  { name: "a proxy's 307", fault: redirect(307), code: 'http-307', outcome: not_applied },
  { name: "a proxy's 404", fault: page(404), code: 'http-404', outcome: not_applied },
  { name: "a proxy's login page", fault: page(200), code: 'bad-answer', outcome: unknown },
  { name: 'not-found', fault: problem(404, 'not-found'), code: 'not-found', outcome: not_applied },

  { name: 'disk-full', fault: problem(507, 'disk-full'), code: 'disk-full', outcome: not_applied },
  {
    name: 'shard-lost',
    fault: problem(409, 'shard-lost'),
    code: 'shard-lost',
    outcome: not_applied,
  },
  {
    name: 'session-expired',
    fault: problem(410, 'session-expired', { outcome: unknown }),
    code: 'session-expired',
    outcome: unknown,
  },
  {
    name: 'unauthorized',
    fault: problem(401, 'unauthorized'),
    code: 'unauthorized',
    outcome: not_applied,
    endsWatch: true,
  },
]
