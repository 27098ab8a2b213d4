// The base URL of the admin dashboard, to which alerts and Grafana panels link.

import { Refusal } from '../../server/process/lifecycle.ts'

/** The dashboard of `npm start` with the default ports. */
export const DASHBOARD_URL = 'http://127.0.0.1:4400'

/** Returns SHARDGLASS_PAGES, or else `fallback`, without a trailing slash. */
export function dashboardUrlIn(env: NodeJS.ProcessEnv, fallback: string): string {
  const given = env.SHARDGLASS_PAGES?.trim() || fallback
  const isAddress = URL.canParse(given) && /^https?:$/.test(new URL(given).protocol)
  if (!isAddress) throw new Refusal('SHARDGLASS_PAGES must be a URL such as https://keys.example')
  return given.replace(/\/+$/, '')
}
