// The middleware that rejects requests, by the checks of auth/gate.ts.

import type { MiddlewareHandler } from 'hono'
import {
  accessProblem,
  csrfProblem,
  hostProblem,
  originProblem,
  sessionIdOf,
} from '../auth/gate.ts'
import {
  FORM_BYTES_MAX,
  formOf,
  isInPlace,
  isTextEncoded,
  json,
  NOT_UTF8,
  redirect,
  safeTarget,
  urlOf,
} from '../exchange.ts'
import { linkTo } from '../model/time-range.ts'
import type { Action } from '../page.ts'
import type { Env, Request, Site } from './context.ts'

type Guard = MiddlewareHandler<Env>

const METHODS = ['GET', 'HEAD', 'POST']

/** Rejects a foreign Host header with 421. */
export function ownHost(site: Site): Guard {
  const own = hostsOf(site)
  return guard(site, 421, ({ req }) => hostProblem(req.header('host'), own))
}

/** Rejects a post from another site with 403. */
export function ownOrigin(site: Site): Guard {
  const own = hostsOf(site)
  return guard(site, 403, ({ req }) =>
    req.method === 'POST' ? originProblem(req.raw.headers, own) : null,
  )
}

/** Rejects the methods that no route has with 405. */
export function knownMethod({ responses }: Site): Guard {
  return async (request, next) =>
    METHODS.includes(request.req.method)
      ? next()
      : responses.notAllowed(request, METHODS.join(', '))
}

/**
 * Sets `session`, or asks for a login. With `peek`, the request does not extend the session. Nor do
 * live parts, or a forgotten tab would never be idle.
 */
export function loggedIn(site: Site, lookUp: 'find' | 'peek' = 'find'): Guard {
  const { sessions, cookie } = site
  return async (request, next) => {
    const id = sessionIdOf(request.req.raw.headers, cookie.name)
    const session = sessions[isLive(request.req.path) ? 'peek' : lookUp](id)
    if (session === null) return loginRequired(site, request)
    request.set('session', session)
    return next()
  }
}

/** Rejects a session without the wanted role or scope with 403. */
export function permitted(site: Site, wanted: Pick<Action, 'role' | 'scope'>): Guard {
  return guard(site, 403, request => accessProblem(request.var.session, wanted))
}

/** Rejects a query that is not UTF-8 with 400. */
export function textQuery(site: Site): Guard {
  return guard(site, 400, ({ req }) => (isTextEncoded(new URL(req.url).search) ? null : NOT_UTF8))
}

/** Sets `form`, if the body is a form with the session's CSRF secret. */
export function ownForm({ responses }: Site, bytesMax: number = FORM_BYTES_MAX): Guard {
  return async (request, next) => {
    const form = await formOf(request.req.raw, bytesMax)
    if ('problem' in form) return responses.error(request, form.status, form.problem)
    const forged = csrfProblem(request.var.session, form)
    if (forged !== null) return responses.error(request, 403, forged)
    request.set('form', form)
    return next()
  }
}

function guard(site: Site, status: number, problemOf: (request: Request) => string | null): Guard {
  return async (request, next) => {
    const problem = problemOf(request)
    return problem === null ? next() : site.responses.error(request, status, problem)
  }
}

function hostsOf({ ownHosts }: Site): ReadonlySet<string> {
  return new Set(ownHosts.map(host => host.toLowerCase()))
}

function loginRequired(site: Site, { req }: Request): Response {
  if (req.path.endsWith('.json')) return json({ error: 'log in first' }, 401)
  const to = safeTarget(openPage(site, req))
  const isUnsent = req.method === 'POST' && req.path !== '/logout'
  const login = linkTo('/login', { to: to === '/' ? null : to, unsent: isUnsent ? 'form' : null })
  if (!isLive(req.path) && !isInPlace(req.raw)) return redirect(login)
  const anchor = URL.parse(req.header('hx-current-url') ?? '')?.hash ?? ''
  return new Response('', { status: 401, headers: { 'hx-redirect': login + anchor } })
}

/** The page to return to after a login. A script or a form asks on behalf of the page that is open. */
function openPage({ cookie, links }: Site, req: Request['req']): string {
  const sender = req.method === 'POST' ? (req.header('referer') ?? '') : req.url
  const url = req.header('hx-current-url') ?? sender
  return URL.canParse(url) ? links.pageOf(urlOf({ url }, cookie.base)) : '/'
}

/** Whether the path is that of a live part or an event stream. */
function isLive(path: string): boolean {
  return path.includes('/-/')
}
