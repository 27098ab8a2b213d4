// Adapts a Hono app to Node's HTTP server, and reports the adapter's errors as problem+json.

import type { RequestListener } from 'node:http'
import { getRequestListener, RequestError } from '@hono/node-server'
import { problem, problemResponse } from './gate/problem.ts'

/** Returns a request listener for Node's server that calls the `fetch` function of a Hono app. */
export function listenerOf(
  fetch: Parameters<typeof getRequestListener>[0],
  onFault: (error: unknown) => void,
): RequestListener {
  const serve = getRequestListener(fetch, {
    // With the adapter's own Response class, a HEAD request that the route has already answered
    // would get a second response.
    overrideGlobalObjects: false,
    autoCleanupIncoming: false,
    // Used only to build the URL of a request without a Host header.
    hostname: 'localhost',
    errorHandler: error => errorResponse(error, onFault),
  })
  return (incoming, outgoing) => void serve(incoming, outgoing).catch(onFault)
}

/** Returns 400 if the target or Host does not form a URL, and 500 for any other error. */
function errorResponse(error: unknown, onFault: (error: unknown) => void): Response {
  const isBadRequest = error instanceof RequestError
  if (!isBadRequest) onFault(error)
  const failure = isBadRequest
    ? problem('bad-request', 'the request target or the Host header is not valid')
    : problem('internal', 'an unexpected error', { outcome: 'unknown' })
  const { status, headers, body } = problemResponse(failure, true)
  const pairs: [string, string][] = []
  for (let index = 0; index + 1 < headers.length; index += 2) {
    pairs.push([headers[index] ?? '', headers[index + 1] ?? ''])
  }
  return new Response(body, { status, headers: pairs })
}
