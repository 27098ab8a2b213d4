// The one cookie: no script sees it. Of other sites' requests only links carry it, so that a page can be
// opened from a mail or a chat; what changes something is a form, and has its own secret.

export function getCookie(header: string, name: string): string | undefined {
  for (const pair of header.split(';')) {
    const at = pair.indexOf('=')
    if (at > 0 && pair.slice(0, at).trim() === name) return pair.slice(at + 1).trim()
  }
  return undefined
}

export type CookieTerms = {
  readonly name: string
  readonly isSecure: boolean
  /** Where the dashboard is below its host; '' for all of it. */
  readonly base: string
}

export function setCookie({ name, isSecure, base }: CookieTerms, value: string): string {
  const secure = isSecure ? '; Secure' : ''
  return `${name}=${value}; Path=${base || '/'}; HttpOnly; SameSite=Lax${secure}`
}

export function endCookie(terms: CookieTerms): string {
  return `${setCookie(terms, '')}; Max-Age=0`
}
