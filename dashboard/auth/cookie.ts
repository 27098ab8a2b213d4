// The session cookie. It is HttpOnly and SameSite=Lax, so links from mail or chat open a page
// without a new login. Every change is a form post with its own CSRF secret.

export function getCookie(header: string, name: string): string | undefined {
  for (const pair of header.split(';')) {
    const at = pair.indexOf('=')
    if (at > 0 && pair.slice(0, at).trim() === name) return pair.slice(at + 1).trim()
  }
  return undefined
}

export type CookieOptions = {
  readonly name: string
  readonly isSecure: boolean
  /** The dashboard's base path; '' if it is served at the root. */
  readonly base: string
}

export function setCookie({ name, isSecure, base }: CookieOptions, value: string): string {
  const secure = isSecure ? '; Secure' : ''
  return `${name}=${value}; Path=${base || '/'}; HttpOnly; SameSite=Lax${secure}`
}

export function endCookie(options: CookieOptions): string {
  return `${setCookie(options, '')}; Max-Age=0`
}
