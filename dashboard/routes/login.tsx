// The routes that open and close a session.

import { Hono } from 'hono'
import type { Grant } from '../../server/http/gate/auth.ts'
import { endCookie, setCookie } from '../auth/cookie.ts'
import { sessionIdOf } from '../auth/gate.ts'
import { LoginForm } from '../auth/login-page.tsx'
import { newAttempt, resumedAttempt } from '../auth/oidc/attempt.ts'
import { CALLBACK_PATH, SIGN_IN_PATH, type SignIn } from '../auth/oidc/sign-in.ts'
import { secret } from '../auth/session.ts'
import { FORM_BYTES_MAX, formOf, redirect, safeTarget } from '../exchange.ts'
import { FORM_ID_FIELD } from '../views/layout.tsx'
import { type Env, type Request, remoteAddressOf, type Site } from './context.ts'
import { ownForm } from './guards.ts'

const UNSENT = 'Your login had ended, so the form changed nothing. Log in, and fill it in again.'
const SPENT = 'This link has already been used or belongs to another cluster. Log in with a token.'
const STALE = 'This sign-in took too long, or was begun in another browser. Sign in again.'

/** `/login`: the form, its post, and the one-time link. */
export function loginRoutes(site: Site): Hono<Env> {
  const app = new Hono<Env>()
  app.get('/login', request => {
    const code = request.req.query('once')
    // Link previewers send HEAD, which must not use up the one-time code.
    const isFormOnly = code === undefined || request.req.method === 'HEAD'
    if (isFormOnly)
      return loginForm(site, request, 200, request.req.query('unsent') ? UNSENT : null)
    const token = site.loginLink?.use(code) ?? null
    if (token === null) return loginForm(site, request, 403, SPENT)
    return openSession(site, request, { token, to: '/' })
  })
  app.post('/login', async request => {
    const form = await formOf(request.req.raw, FORM_BYTES_MAX)
    if ('problem' in form) return loginForm(site, request, form.status, form.problem)
    const token = (form.get('token') ?? '').trim()
    const to = safeTarget(form.get('to'))
    return site.submissions.once(request, form, () => openSession(site, request, { token, to }))
  })
  return site.signIn === null ? app : app.route('/', signInRoutes(site, site.signIn))
}

/**
 * The way to the OpenID Connect provider, and back. It begins with a link: the policy `form-action`
 * would stop a form's redirect to another origin.
 */
function signInRoutes(site: Site, signIn: SignIn): Hono<Env> {
  const { nowMs } = site.services
  const cookie = { ...site.cookie, name: `${site.cookie.name}_sign_in` }
  const keyOf = ({ req }: Request): string | null =>
    sessionIdOf(req.raw.headers, cookie.name)?.match(/^[\w-]{43}$/)?.[0] ?? null
  const app = new Hono<Env>()
  app.get(SIGN_IN_PATH, async request => {
    const key = keyOf(request) ?? secret()
    const attempt = newAttempt(key, safeTarget(request.req.query('to') ?? null), nowMs())
    const begun = await signIn.begin(attempt)
    if ('problem' in begun) return loginForm(site, request, begun.status, begun.problem)
    return redirect(begun.url, { 'set-cookie': setCookie(cookie, key) })
  })
  app.get(CALLBACK_PATH, request => {
    const key = keyOf(request)
    const state = request.req.query('state') ?? ''
    const attempt = key === null ? null : resumedAttempt(key, state, nowMs())
    if (attempt === null) return loginForm(site, request, 403, STALE)
    const { search } = new URL(request.req.url)
    // The provider takes a code only once, so a reload must get the first result.
    const form = new URLSearchParams({ [FORM_ID_FIELD]: attempt.verifier, search })
    return site.submissions.once(request, form, async () => {
      const result = await signIn.finish(attempt, search)
      if (!('problem' in result)) return admit(site, result, attempt.to)
      if (result.refused) await site.services.audit.noteRefusal(result.refused, 'log in')
      return loginForm(site, request, result.status, result.problem, attempt.to)
    })
  })
  return app
}

/** `/logout`, for a session of any role. */
export function logoutRoutes(site: Site): Hono<Env> {
  const { sessions, services, cookie, submissions } = site
  return new Hono<Env>().post('/logout', ownForm(site), request => {
    const { session, form } = request.var
    return submissions.once(request, form, async () => {
      sessions.close(session.id)
      await services.audit.noteSession(session.grant.name, 'log out')
      return redirect('/login', { 'set-cookie': endCookie(cookie) })
    })
  })
}

async function openSession(
  site: Site,
  request: Request,
  { token, to }: { readonly token: string; readonly to: string },
): Promise<Response> {
  const { auth, cookie } = site
  const refuse = (status: number, text: string) => loginForm(site, request, status, text, to)
  const grant = auth.authenticate({
    authorization: `Bearer ${token}`,
    remoteAddress: remoteAddressOf(request),
    connection: null,
  })
  if ('code' in grant) {
    if (grant.code !== 'too-many-requests') return refuse(403, `Invalid token: ${grant.detail}.`)
    const text = 'Too many failed logins from this address. Try again in a minute.'
    const response = await refuse(429, text)
    response.headers.set('retry-after', '60')
    return response
  }
  if (grant.role === 'backup') return refuse(403, 'A backup token cannot open the dashboard.')
  if (cookie.isSecure && request.req.header('origin')?.startsWith('http:') === true) {
    // The browser would silently drop the Secure cookie and show the login again.
    return refuse(403, 'Login requires a secure connection: open this page with https.')
  }
  return admit(site, { token, grant }, to)
}

async function admit(
  { sessions, services, cookie }: Site,
  { token, grant }: { readonly token: string; readonly grant: Grant },
  to: string,
): Promise<Response> {
  const session = sessions.open(token, grant)
  // Only the provider knows a person's groups, so the log keeps the role.
  await services.audit.noteSession(grant.name, 'log in', grant.isPerson && `role ${grant.role}`)
  return redirect(to, { 'set-cookie': setCookie(cookie, session.id) })
}

function loginForm(
  { responses, signIn }: Site,
  request: Request,
  status: number,
  problem: string | null,
  to: string = safeTarget(request.req.query('to') ?? null),
): Promise<Response> {
  const frame = { title: 'Log in', session: null, section: null }
  return responses.html(
    status,
    frame,
    <LoginForm problem={problem} to={to} offer={signIn?.offer ?? null} />,
  )
}
