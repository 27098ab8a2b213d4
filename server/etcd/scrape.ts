// Serves `GET /metrics`: the figures of the one keyspace that the scraper's credentials reach.

import { authenticate, type Grant, isRefusal } from './access.ts'
import { requiredGrant, type Visit } from './method.ts'
import { METHODS } from './methods.ts'
import { METRICS_TYPE } from './metrics.ts'

const BASIC = /^Basic +(\S+)$/i
const ADVICE = "send a keyspace's password as a bearer token or by basic auth, or its certificate"

export async function scrape(visit: Visit): Promise<Response> {
  const { hub } = visit
  const scraper = { ...visit, ...basicLogin(visit) }
  let grant: Grant
  try {
    grant = grantOfScraper(scraper)
  } catch (error) {
    if (!isRefusal(error)) throw error
    hub.usage.onError(scraper, 'Metrics', error)
    const headers = { 'www-authenticate': 'Basic realm="keyspace"' }
    return new Response(`${hub.toError(error).message}: ${ADVICE}\n`, { status: 401, headers })
  }
  const metrics = hub.metricsOf(grant)
  const result = await hub.probe(grant.keyspace.id)
  const text = await metrics.print({
    methods: METHODS,
    version: hub.version,
    memberId: hub.memberId,
    hasLeader: result !== null,
    status: result?.type === 'status' ? result : null,
    watchers: hub.usage.watchersOf(grant),
  })
  return new Response(text, { headers: { 'content-type': METRICS_TYPE } })
}

function grantOfScraper(scraper: Visit & { readonly user?: string }): Grant {
  const { user, password, hub } = scraper
  const { tokens } = hub.options
  if (user !== undefined && tokens !== 'open') authenticate(tokens, user, password ?? '')
  return requiredGrant(scraper)
}

/** Only this path takes basic auth. A browser keeps such credentials, and must not write with them. */
function basicLogin({ password }: Visit): { readonly user?: string; readonly password?: string } {
  const [, encoded] = BASIC.exec(password ?? '') ?? []
  if (encoded === undefined) return {}
  const [user = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':')
  return { user, password: rest.join(':') }
}
