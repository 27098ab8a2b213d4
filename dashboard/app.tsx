// The dashboard's HTTP app: request checks, login, and routing to pages and actions. Only the pages
// and actions listed in pages.ts are served, and each names the role that it requires.

import { Hono } from 'hono'
import { ShardglassError } from '../server/client/clerk.ts'
import type { Auth } from '../server/http/gate/auth.ts'
import type { MetricRegistry } from '../server/telemetry/metrics/metric-registry.ts'
import type { Assets } from './assets.ts'
import { type CookieOptions, endCookie, setCookie } from './auth/cookie.ts'
import { accessProblem, csrfProblem, hostProblem, originProblem, sessionIdOf } from './auth/gate.ts'
import type { LoginLink } from './auth/login-link.ts'
import { LoginForm, Refused } from './auth/login-page.tsx'
import type { Session, Sessions } from './auth/session.ts'
import {
  formOf,
  htmlResponse,
  isTextEncoded,
  json,
  NOT_UTF8,
  redirect,
  safeTarget,
  targetOf,
  urlOf,
} from './exchange.ts'
import { LiveStreams } from './live.ts'
import {
  type Action,
  type AnyPage,
  errorText,
  type LoadedPage,
  loadPage,
  Missing,
  matchPath,
  type Outcome,
  type PageContext,
} from './page.ts'
import { metricsResponse } from './recorder/own-metrics.ts'
import { redirectOf } from './redirects.ts'
import type { Services } from './services.ts'
import { jsonUrl, partOf, splitUrl, streamUrl } from './views/part.tsx'
import { type Env, type Request, Responses } from './views/responses.tsx'
import { STATUS_WORDS } from './views/status.tsx'

export type DashboardOptions = {
  readonly auth: Auth
  readonly services: Services
  readonly sessions: Sessions
  readonly pages: readonly AnyPage[]
  readonly actions: readonly Action[]
  readonly assets: Assets
  readonly metrics: MetricRegistry
  readonly cookie: CookieOptions
  /** Accepted values of the Host header, with port. Loopback hosts are always accepted. */
  readonly ownHosts: readonly string[]
  readonly loginLink: LoginLink | null
  /** Receives unexpected errors, which indicate a bug in the dashboard. */
  readonly onFault: (error: unknown) => void
}

const FORM_BYTES_MAX = 64 * 1024

export class Dashboard {
  readonly hono: Hono<Env>
  private readonly options: DashboardOptions
  private readonly streams: LiveStreams
  private readonly responses: Responses
  private readonly ownHosts: ReadonlySet<string>

  constructor(options: DashboardOptions) {
    this.options = options
    const { onFault, services, sessions } = options
    const { base } = options.cookie
    this.responses = new Responses({ assets: options.assets, reader: services.reader, base })
    this.streams = new LiveStreams({ reader: services.reader, sessions, onFault, base })
    this.ownHosts = new Set(options.ownHosts.map(host => host.toLowerCase()))
    this.hono = new Hono<Env>({ getPath: raw => this.urlOf(raw).replace(/\?.*$/s, '') })
    this.hono.all('*', async request => this.responses.withHeaders(await this.respond(request)))
    this.hono.onError(async (error, request) => {
      onFault(error)
      return this.responses.withHeaders(await this.responses.error(request, null, 500, FAULT))
    })
  }

  endStreams(): void {
    this.streams.close()
  }

  /** The request's path and query, without the dashboard's base path. */
  private urlOf(request: globalThis.Request): string {
    return urlOf(request, this.options.cookie.base)
  }

  private async respond(request: Request): Promise<Response> {
    const { headers, method } = request.req.raw
    const { path } = request.req
    // /metrics is served for any Host: Prometheus bypasses the proxy, and the route ignores
    // cookies.
    if (path === '/metrics' && method === 'GET') return this.metrics(request)
    const foreign = hostProblem(headers.get('host') ?? undefined, this.ownHosts)
    if (foreign !== null) return this.responses.error(request, null, 421, foreign)
    const isReading = method === 'GET' || method === 'HEAD'
    if (!isReading && method !== 'POST')
      return this.responses.notAllowed(request, null, 'GET, HEAD, POST')
    const origin = isReading ? null : originProblem(headers, this.ownHosts)
    if (origin !== null) return this.responses.error(request, null, 403, origin)
    if (path === '/healthz') return json({ status: 'ok' })
    if (path.startsWith('/assets/')) return this.asset(request, path)
    if (path === '/login') return isReading ? this.showLogin(request) : this.login(request)
    const sessionId = sessionIdOf(headers, this.options.cookie.name)
    if (path === '/status.json' && isReading) return this.status(request, sessionId)
    const session = this.options.sessions.find(sessionId)
    if (session === null) return this.requireLogin(request, path)
    return isReading ? this.read(request, session) : this.act(request, session)
  }

  private metrics(request: Request): Promise<Response> {
    return metricsResponse(this.options.metrics, this.options.auth, {
      authorization: request.req.header('authorization'),
      remoteAddress: request.env?.incoming?.socket.remoteAddress ?? '',
      connection: null,
    })
  }

  /** The status that every open page polls for its header. */
  private async status(request: Request, sessionId: string | undefined): Promise<Response> {
    const session = this.options.sessions.peek(sessionId)
    if (session === null) return this.requireLogin(request, request.req.path)
    const problem = accessProblem(session, { role: 'monitor' })
    if (problem !== null) return this.responses.error(request, session, 403, problem)
    const { reader } = this.options.services
    const { status } = reader.health.verdict()
    // A dashboard without a token of its own stops polling while nobody is logged in.
    if (status === 'unknown') reader.markWatched()
    return json({ status, word: STATUS_WORDS[status] })
  }

  private async asset(request: Request, path: string): Promise<Response> {
    const found = this.options.assets.response(path, request.req.header('accept-encoding') ?? '')
    return found ?? this.responses.error(request, null, 404, 'There is no such file.')
  }

  // Login and logout

  private async showLogin(request: Request): Promise<Response> {
    const code = request.req.query('once')
    // Link previewers send HEAD, which must not use up the one-time code.
    const isFormOnly = code === undefined || request.req.method === 'HEAD'
    if (isFormOnly) return this.loginForm(request, 200, null)
    const token = this.options.loginLink?.use(code) ?? null
    if (token === null) {
      return this.loginForm(
        request,
        403,
        'This link has already been used or belongs to another cluster. Log in with a token.',
      )
    }
    return this.openSession(request, token, '/')
  }

  private async login(request: Request): Promise<Response> {
    const form = await formOf(request.req.raw, FORM_BYTES_MAX)
    if ('problem' in form) return this.loginForm(request, form.status, form.problem)
    return this.openSession(request, (form.get('token') ?? '').trim(), safeTarget(form.get('to')))
  }

  private async openSession(request: Request, token: string, to: string): Promise<Response> {
    const remoteAddress = request.env?.incoming?.socket.remoteAddress ?? ''
    const grant = this.options.auth.authenticate({
      authorization: `Bearer ${token}`,
      remoteAddress,
      connection: null,
    })
    if ('code' in grant) {
      const isTooMany = grant.code === 'too-many-requests'
      const text = isTooMany
        ? 'Too many failed logins from this address. Try again in a minute.'
        : 'Invalid token.'
      const response = await this.loginForm(request, isTooMany ? 429 : 403, text)
      if (isTooMany) response.headers.set('retry-after', '60')
      return response
    }
    if (grant.role === 'backup') {
      return this.loginForm(request, 403, 'A backup token cannot open the dashboard.')
    }
    const { sessions, services, cookie } = this.options
    if (cookie.isSecure && request.req.header('origin')?.startsWith('http:') === true) {
      // The browser would silently drop the Secure cookie and show the login again.
      const text = 'Login requires a secure connection: open this page with https.'
      return this.loginForm(request, 403, text)
    }
    const session = sessions.open(token, grant)
    services.audit.noteSession(grant.name, 'log in')
    return redirect(to, { 'set-cookie': setCookie(cookie, session.id) })
  }

  private async loginForm(
    request: Request,
    status: number,
    problem: string | null,
  ): Promise<Response> {
    const to = safeTarget(request.req.query('to') ?? null)
    return this.responses.html(
      status,
      { title: 'Log in', session: null, section: null },
      <LoginForm problem={problem} to={to} />,
    )
  }

  private async requireLogin(request: Request, path: string): Promise<Response> {
    if (path.endsWith('.json')) return json({ error: 'log in first' }, 401)
    const { raw } = request.req
    if (path.includes('/-/') || raw.headers.get('hx-request') !== null) {
      return new Response('', { status: 401, headers: { 'hx-redirect': '/login' } })
    }
    const wanted = raw.method === 'GET' ? this.urlOf(raw) : this.refererPage(raw)
    return redirect(wanted === '/' ? '/login' : `/login?to=${encodeURIComponent(wanted)}`)
  }

  /** The page to return to after a login, if a form was submitted after its session had ended. */
  private refererPage(request: globalThis.Request): string {
    const from = request.headers.get('referer') ?? ''
    if (!URL.canParse(from)) return '/'
    return safeTarget(urlOf({ url: from }, this.options.cookie.base))
  }

  // Pages

  private async read(request: Request, session: Session): Promise<Response> {
    const url = this.urlOf(request.req.raw)
    // A token restricted to a key prefix may not see the overview, so it starts at the keys.
    if (url === '/' && session.grant.keyPrefix !== '') return redirect('/keys')
    const target = targetOf(splitUrl(url).path)
    const found = this.pageOf(target.path)
    if (found === null) {
      if (this.actionOf(request.req.path) !== null)
        return this.responses.notAllowed(request, session, 'POST')
      return this.responses.error(request, session, 404, 'There is no such page.')
    }
    const refused = accessProblem(session, found.page)
    if (refused !== null) return this.responses.error(request, session, 403, refused)
    if (!isTextEncoded(splitUrl(url).query))
      return this.responses.error(request, session, 400, NOT_UTF8)
    const context = this.context(session, found.params, splitUrl(url).query)
    const moved = redirectOf(target, context.query)
    if (moved !== null) return redirect(moved)
    const pageUrl = target.path + splitUrl(url).query
    if (target.part === 'live') return this.live(request, pageUrl, found.page, context)
    const model = await loadPage(found.page, context)
    if (model instanceof Missing)
      return this.responses.error(request, session, model.status, model.text, found.page.section)
    if (target.isJson) return json(model.json())
    if (target.part === null) return this.show(pageUrl, found.page, model, context)
    if (!found.page.partNames.includes(target.part)) {
      return this.responses.error(request, session, 404, 'The page has no such part.')
    }
    const html = await this.responses.rendered(partOf(model, target.part, context, pageUrl))
    const response = htmlResponse(200, html)
    // This header lets dashboard.js distinguish our response from a proxy's error or login page.
    response.headers.set('shardglass-part', target.part)
    return response
  }

  private show(
    url: string,
    page: AnyPage,
    model: LoadedPage,
    context: PageContext,
  ): Promise<Response> {
    const isLive = page.partNames.length > 0
    const body = model.view(context, name => partOf(model, name, context, url))
    const frame = {
      title: model.title,
      section: page.section,
      session: context.session,
      live: isLive ? streamUrl(url) : null,
      isReloading: page.isReloading === true,
      jsonHref: jsonUrl(url),
    }
    return this.responses.html(200, frame, body)
  }

  private live(request: Request, url: string, page: AnyPage, context: PageContext): Response {
    if (page.partNames.length === 0) return new Response('', { status: 404 })
    if (this.streams.isFull)
      return new Response('', { status: 503, headers: { 'retry-after': '10' } })
    const headers = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
    // The stream of a HEAD response would never be read or closed.
    const isHead = request.req.raw.method === 'HEAD'
    return new Response(isHead ? null : this.streams.stream(url, page, context), { headers })
  }

  /** Handles a form post: checks the role and the CSRF secret, then runs the action. */
  private async act(request: Request, session: Session): Promise<Response> {
    const { path } = request.req
    const action = this.actionOf(path)
    if (action === null) {
      if (this.pageOf(targetOf(path).path) !== null)
        return this.responses.notAllowed(request, session, 'GET, HEAD')
      return this.responses.error(request, session, 404, 'There is no such action.')
    }
    const refused = accessProblem(session, action)
    if (refused !== null) return this.responses.error(request, session, 403, refused)
    const form = await formOf(request.req.raw, action.bytesMax ?? FORM_BYTES_MAX)
    if ('problem' in form) return this.responses.error(request, session, form.status, form.problem)
    const forged = csrfProblem(session, form)
    if (forged !== null) return this.responses.error(request, session, 403, forged)
    if (path === '/logout') return this.logout(session)
    const outcome = await this.outcome(action, path, session, form)
    if (outcome.type === 'go') return redirect(outcome.to)
    const { status, title, section, body } = outcome
    return this.responses.html(status, { title, section, session }, body)
  }

  private async outcome(
    action: Action,
    path: string,
    session: Session,
    form: URLSearchParams,
  ): Promise<Outcome> {
    const params = matchPath(action.path, path)?.params ?? {}
    try {
      return await action.run(this.context(session, params, ''), form)
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      const body = <Refused text={errorText(error)} />
      return {
        type: 'show',
        status: error.status ?? 503,
        section: 'overview',
        title: 'Request failed',
        body,
      }
    }
  }

  private logout(session: Session): Response {
    const { sessions, services, cookie } = this.options
    sessions.close(session.id)
    services.audit.noteSession(session.grant.name, 'log out')
    return redirect('/login', { 'set-cookie': endCookie(cookie) })
  }

  private pageOf(path: string) {
    for (const page of this.options.pages) {
      const match = matchPath(page.path, path)
      const fits = match !== null && (page.fits?.(match.params) ?? true)
      if (match !== null && fits) return { page, params: match.params }
    }
    return null
  }

  private actionOf(path: string): Action | null {
    if (path === '/logout') return LOGOUT
    return this.options.actions.find(action => matchPath(action.path, path) !== null) ?? null
  }

  private context(session: Session, params: PageContext['params'], query: string): PageContext {
    return { services: this.options.services, session, params, query: new URLSearchParams(query) }
  }
}

const FAULT =
  'Internal dashboard error. See the dashboard log for details. The cluster is not affected.'
const LOGOUT: Action = {
  path: '/logout',
  role: 'monitor',
  scope: 'key',
  run: async () => ({ type: 'go', to: '/login' }),
}
