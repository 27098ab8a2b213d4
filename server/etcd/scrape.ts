// Serves `GET /metrics`: the figures of the one keyspace that the scraper's credentials reach.

import { authenticate, type Grant, isRefusal } from './access.ts'
import { type Rpc, requiredGrant } from './method.ts'
import { METHODS } from './methods.ts'

const BASIC = /^Basic +(\S+)$/i
const ADVICE = "send a keyspace's password as a bearer token or by basic auth, or its certificate"

export async function scrape(rpc: Rpc): Promise<Response> {
  const { front } = rpc
  const scraper = { ...rpc, ...basicLogin(rpc) }
  let grant: Grant
  try {
    grant = grantOfScraper(scraper)
  } catch (error) {
    if (!isRefusal(error)) throw error
    front.usage.onError(scraper, 'Metrics', error)
    const headers = { 'www-authenticate': 'Basic realm="keyspace"' }
    return new Response(`${front.toError(error).message}: ${ADVICE}\n`, { status: 401, headers })
  }
  const metrics = front.metricsOf(grant)
  const result = await front.probe(grant.keyspace.id)
  return metrics.print({
    methods: METHODS,
    version: front.version,
    memberId: front.memberId,
    hasLeader: result !== null,
    status: result?.type === 'status' ? result : null,
    watchers: front.usage.watchersOf(grant),
  })
}

function grantOfScraper(scraper: Rpc & { readonly user?: string }): Grant {
  const { user, password, front } = scraper
  const { tokens } = front.options
  if (user !== undefined && tokens !== 'open') authenticate(tokens, user, password ?? '')
  return requiredGrant(scraper)
}

/** Only this path takes basic auth. A browser keeps such credentials, and must not write with them. */
function basicLogin({ password }: Rpc): { readonly user?: string; readonly password?: string } {
  const [, encoded] = BASIC.exec(password ?? '') ?? []
  if (encoded === undefined) return {}
  const [user = '', ...rest] = Buffer.from(encoded, 'base64').toString().split(':')
  return { user, password: rest.join(':') }
}
