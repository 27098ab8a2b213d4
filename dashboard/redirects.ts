// Redirects from the addresses of pages that were merged into others, for bookmarks and links in
// alerts. Their JSON forms are not redirected: see `jsonPage`.

/** Old path → new URL. The request's query is added to that of the new URL. */
export const REDIRECTS: ReadonlyMap<string, string> = new Map([
  ['/charts', '/timeline?view=groups'],
  ['/groups', '/nodes'],
  ['/handoffs', '/configs?show=handoffs'],
  ['/instances', '/traces?name=paxos.instance'],
])

/** Where to redirect a request for the page at `path`; null to serve it. */
export function redirectOf(path: string, query: URLSearchParams): string | null {
  const to = REDIRECTS.get(path)
  if (to === undefined) return null
  const url = new URL(to, 'http://dashboard')
  for (const [name, value] of query) url.searchParams.append(name, value)
  return url.pathname + url.search + url.hash
}
