// The checks on every request: Host, origin, CSRF secret and role. Each `…Problem` function returns
// an error message, or null if the check passes. routes/guards.ts applies them.

import { bytesOf } from '../../server/base/bytes.ts'
import { keyProblem, type Role, roleProblem } from '../../server/http/gate/auth.ts'
import { getCookie } from './cookie.ts'
import { isSameSecret, type Session } from './session.ts'

/** Rejects a Host header that is not ours, which prevents DNS rebinding. */
export function hostProblem(host: string | undefined, own: ReadonlySet<string>): string | null {
  const name = (host ?? '').toLowerCase()
  if (own.has(name) || isLoopback(name)) return null
  return 'Unknown host name. Open the dashboard at the address set with --advertise.'
}

export function isLoopback(host: string): boolean {
  return /^(localhost|\[::1\]|127(\.\d{1,3}){3})(:\d{1,5})?$/.test(host)
}

/** The Host headers that match a URL: with and without its default port. */
export function hostsOf(url: URL): readonly string[] {
  const port = url.protocol === 'https:' ? 443 : 80
  return url.port === '' ? [url.host, `${url.host}:${port}`] : [url.host]
}

/**
 * Rejects a state-changing request from another site. Browsers send their origin. A client that
 * sends none (curl) attaches no cookie automatically, and still needs the CSRF secret.
 */
export function originProblem(headers: Headers, own: ReadonlySet<string>): string | null {
  const site = headers.get('sec-fetch-site')
  if (site !== null && site !== 'same-origin' && site !== 'none') return FOREIGN
  const origin = headers.get('origin')
  if (origin === null) return null
  const host = URL.canParse(origin) ? new URL(origin).host : ''
  if (host === '') return FOREIGN
  // A proxy may rewrite the Host header, so the advertised hosts are accepted too.
  if (host === headers.get('host')?.toLowerCase() || own.has(host)) return null
  // With a forwarded port or a local proxy, rely on the browser's Sec-Fetch-Site.
  if (site === 'same-origin' && isLoopback(host)) return null
  return `${FOREIGN} If ${origin} is where this dashboard is reached, start it with --advertise ${origin}`
}

const FOREIGN = 'Cross-site requests are not allowed.'

export function csrfProblem(session: Session, form: URLSearchParams): string | null {
  if (isSameSecret(form.get('csrf') ?? '', session.csrf)) return null
  return 'This form belongs to another session. Reload the page and try again.'
}

/** Checks the session's role and key prefix against a page or action. */
export function accessProblem(
  session: Session,
  wanted: { readonly role: Role; readonly scope?: 'key' | 'node' },
): string | null {
  const { grant } = session
  if (grant.rights !== null && wanted.scope !== 'key') {
    return `The token ${grant.name} is restricted to a key prefix and can only open the Keys page.`
  }
  if (roleProblem(grant, wanted.role) === null) return null
  return `This needs a token with the role ${wanted.role}; ${grant.name} has the role ${grant.role}.`
}

/** Whether the session has at least `role`. Pages use this to hide data and whole panels. */
export function hasRole(session: Session, role: Role): boolean {
  return roleProblem(session.grant, role) === null
}

/** Whether the token's permissions let it write this key, and all that begin with it. */
export function coversKey({ grant }: Session, key: string): boolean {
  return keyProblem(grant, bytesOf(key), 'write') === null
}

export function sessionIdOf(headers: Headers, cookieName: string): string | undefined {
  return getCookie(headers.get('cookie') ?? '', cookieName)
}
