// The routes that open and close a session.

import { Hono } from 'hono'
import { endCookie, setCookie } from '../auth/cookie.ts'
import { LoginForm } from '../auth/login-page.tsx'
import { FORM_BYTES_MAX, formOf, redirect, safeTarget } from '../exchange.ts'
import { type Env, type Request, remoteAddressOf, type Site } from './context.ts'
import { ownForm } from './guards.ts'

const UNSENT = 'Your login had ended, so the form changed nothing. Log in, and fill it in again.'
const SPENT = 'This link has already been used or belongs to another cluster. Log in with a token.'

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
  const { auth, sessions, services, cookie } = site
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
  const session = sessions.open(token, grant)
  await services.audit.noteSession(grant.name, 'log in')
  return redirect(to, { 'set-cookie': setCookie(cookie, session.id) })
}

function loginForm(
  { responses }: Site,
  request: Request,
  status: number,
  problem: string | null,
  to: string = safeTarget(request.req.query('to') ?? null),
): Promise<Response> {
  const frame = { title: 'Log in', session: null, section: null }
  return responses.html(status, frame, <LoginForm problem={problem} to={to} />)
}
