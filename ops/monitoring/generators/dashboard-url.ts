// The base URL of the admin dashboard, to which alerts and Grafana panels link.

import { parseBaseUrl, parseUrl, valueKind } from '../../../server/process/flag-values.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'

/** The dashboard of `npm start` with the default ports. */
export const DASHBOARD_URL = 'http://127.0.0.1:4400'

/** The value of a flag that gives the dashboard's public URL. */
export const advertisedUrl = valueKind(
  'an http:// or https:// URL with only a host and a path',
  parseAdvertised,
)

/** Returns SHARDGLASS_PAGES, or else `fallback`, without a trailing slash. */
export function dashboardUrlIn(env: NodeJS.ProcessEnv, fallback: string): string {
  const given = env.SHARDGLASS_PAGES?.trim() || fallback
  const isAddress = URL.canParse(given) && /^https?:$/.test(new URL(given).protocol)
  if (!isAddress) throw new Refusal('SHARDGLASS_PAGES must be a URL such as https://keys.example')
  return given.replace(/\/+$/, '')
}

function parseAdvertised(text: string): string | null {
  if (parseBaseUrl(text) === null) return null
  const { username, password, pathname, href } = new URL(text)
  return username === '' && password === '' && /^[\w./~-]*$/.test(pathname) ? parseUrl(href) : null
}
