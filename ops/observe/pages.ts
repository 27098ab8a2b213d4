// Where people reach the cluster's own dashboard: links of alerts and of Grafana's panels lead there.

import { Refusal } from '../../server/process/lifecycle.ts'

/** Of `npm start` with its usual ports. */
export const PAGES = 'http://127.0.0.1:4400'

/** What `SHARDGLASS_PAGES` names, without a slash at its end, or the other one. */
export function pagesIn(env: NodeJS.ProcessEnv, other: string): string {
  const given = env.SHARDGLASS_PAGES?.trim() || other
  const isAddress = URL.canParse(given) && /^https?:$/.test(new URL(given).protocol)
  if (!isAddress) throw new Refusal('SHARDGLASS_PAGES must be a URL such as https://keys.example')
  return given.replace(/\/+$/, '')
}
