// The dashboard's HTTP app. A request passes the middleware and routes below in their order, so a
// guard protects everything after it. Each page and action also names the role that it requires.

import { Hono } from 'hono'
import { TrieRouter } from 'hono/router/trie-router'
import { json, urlOf } from './exchange.ts'
import { LiveStreams } from './live.ts'
import { actionRoutes } from './routes/actions.tsx'
import { notingAddress, scriptExportRoutes, sessionExportRoutes } from './routes/audit-log.ts'
import type { DashboardOptions, Env, Site } from './routes/context.ts'
import { knownMethod, loggedIn, ownHost, ownOrigin } from './routes/guards.ts'
import { ownHeaders, securityHeaders } from './routes/headers.ts'
import { loginRoutes, logoutRoutes } from './routes/login.tsx'
import { metricsRoutes, statusRoutes } from './routes/monitoring.ts'
import { pageRoutes } from './routes/pages.ts'
import { localTimes } from './routes/preferences.ts'
import { Submissions } from './routes/submissions.ts'
import { timeZoneRoutes } from './routes/time-zone.tsx'
import { linksOf, usableLinks } from './routes/usable-links.ts'
import { Responses } from './views/responses.tsx'

const FAULT =
  'Internal dashboard error. See the dashboard log for details. The cluster is not affected.'

export class Dashboard {
  readonly hono: Hono<Env>
  private readonly streams: LiveStreams

  constructor(options: DashboardOptions) {
    const { assets, onFault, services, sessions } = options
    const { base } = options.cookie
    const { reader } = services
    const links = linksOf(options)
    const responses = new Responses({ assets, reader, links, base })
    this.streams = new LiveStreams({ reader, sessions, links, onFault, base })
    const submissions: Site['submissions'] = new Submissions(services.nowMs)
    this.hono = appOf({ ...options, responses, links, streams: this.streams, submissions })
  }

  endStreams(): void {
    this.streams.close()
  }
}

function appOf(site: Site): Hono<Env> {
  const { assets, cookie, responses } = site
  const app = new Hono<Env>({
    router: new TrieRouter(),
    getPath: raw => urlOf(raw, cookie.base).replace(/\?.*$/s, ''),
  })
  app.use(securityHeaders, ownHeaders(cookie.base), notingAddress(site))
  // Prometheus and scripts bypass the proxy, so their Host is not checked. The routes ignore cookies.
  app.route('/', metricsRoutes(site)).route('/', scriptExportRoutes(site))
  if (site.partnerRoutes !== undefined) app.route('/', site.partnerRoutes)

  app.use(ownHost(site), knownMethod(site), ownOrigin(site))
  app.all('/healthz', () => json({ status: 'ok' }))
  // Agents forward to the dashboard that is ready, and to a standby only if none is.
  app.get('/readyz', () =>
    site.services.recorder.isStandby ? json({ status: 'standby' }, 503) : json({ status: 'ok' }),
  )
  app.all('/assets/*', request => {
    const found = assets.response(request.req.path, request.req.header('accept-encoding') ?? '')
    return found ?? responses.error(request, 404, 'There is no such file.')
  })
  app.route('/', loginRoutes(site))
  app.route('/', statusRoutes(site))

  app.use(loggedIn(site), localTimes(site), usableLinks(site))
  app.route('/', timeZoneRoutes(site)).route('/', sessionExportRoutes(site))
  const pages = pageRoutes(site)
  const actions = actionRoutes(site).route('/', logoutRoutes(site))
  app.route('/', pages).route('/', actions)
  app.on('GET', pathsOf(actions), request => responses.notAllowed(request, 'POST'))
  app.on('POST', pathsOf(pages), request => responses.notAllowed(request, 'GET, HEAD'))

  app.notFound(request => {
    const kind = request.req.method === 'POST' ? 'action' : 'page'
    return responses.error(request, 404, `There is no such ${kind}.`)
  })
  return app.onError((error, { req }) => {
    site.onFault(error)
    // Without a session the frame shows no status, whose computation may be what failed.
    return responses.error({ req, var: {} }, 500, FAULT)
  })
}

function pathsOf({ routes }: Hono<Env>): string[] {
  return [...new Set(routes.map(({ path }) => path))]
}
