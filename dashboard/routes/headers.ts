// The middleware that sets the headers of every response.

import type { MiddlewareHandler } from 'hono'
import { secureHeaders } from 'hono/secure-headers'

const [SELF, NONE] = [["'self'"], ["'none'"]]

/** Forbids frames, inline code, and everything from another origin. */
export const securityHeaders: MiddlewareHandler = secureHeaders({
  contentSecurityPolicy: {
    defaultSrc: NONE,
    scriptSrc: SELF,
    styleSrc: SELF,
    imgSrc: SELF,
    connectSrc: SELF,
    frameAncestors: NONE,
    baseUri: NONE,
    formAction: SELF,
  },
  xFrameOptions: 'DENY',
  // `no-referrer` would also strip the Origin header from our own forms.
  referrerPolicy: 'same-origin',
  // HSTS would bind every other service of the host name.
  strictTransportSecurity: false,
  // Browsers log a warning for this header if another page of the origin came without it.
  originAgentCluster: false,
})

/** Puts local redirects below the base path, and forbids caching unless the route allows it. */
export function ownHeaders(base: string): MiddlewareHandler {
  return async (request, next) => {
    await next()
    const { headers } = request.res
    for (const name of ['location', 'hx-redirect']) {
      const to = headers.get(name)
      if (to?.startsWith('/')) headers.set(name, base + to)
    }
    if (!headers.has('cache-control')) headers.set('cache-control', 'no-store')
  }
}
