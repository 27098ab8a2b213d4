// The gate that a routed request passes before its handler. It checks the origin, token, role,
// limits, query and body headers, in that order.

import type { Exchange, ExchangeShared } from '../exchange.ts'
import { admits, type Route } from '../route.ts'
import { peerCertificateProblem } from '../tls-listener.ts'
import { BACKUP_GRANT, DASHBOARD_GRANT, type Grant, PEER_GRANT, roleProblem } from './auth.ts'
import { partialBodyProblem } from './headers.ts'
import { isProblem, type Problem, problem } from './problem.ts'
import { parseQuery } from './target.ts'
import { hasBody, unreadBodyProblem } from './unread-body.ts'

/** Returns the gate's refusal, or else what the handler returns. */
export function gateResult<Served extends { readonly shared: ExchangeShared }>(
  exchange: Exchange,
  route: Route<Served>,
  entry: Served,
): ReturnType<Route['handle']> | Promise<Awaited<ReturnType<Route['handle']>>> {
  const refusal = admissionProblem(entry.shared, route, exchange)
  if (refusal !== null) return refusal
  if (route.unreadBody === undefined || !hasBody(exchange)) return route.handle(exchange, entry)
  const checked = unreadBodyProblem(exchange, route.unreadBody)
  return checked.then(ofBody => ofBody ?? route.handle(exchange, entry))
}

/** Returns why the request is rejected, or null after setting the exchange's grant and query. */
function admissionProblem(
  shared: ExchangeShared,
  route: Route<never>,
  exchange: Exchange,
): Problem | null {
  const foreign = exchange.mayChange ? originProblem(shared, exchange) : null
  if (foreign !== null) return foreign
  const grant = grantFor(shared, route, exchange)
  if (grant !== null && isProblem(grant)) return grant
  exchange.grant = grant
  const limited = limitProblem(shared, route, exchange)
  if (limited !== null) return limited
  const query = parseQuery(exchange.search, route.query ?? [])
  if (isProblem(query)) return query
  exchange.query = query
  return exchange.mayChange ? partialBodyProblem(exchange) : null
}

/** Authenticates and authorizes the request. Returns null on public routes, which ignore tokens. */
function grantFor(
  { auth }: ExchangeShared,
  route: Route<never>,
  exchange: Exchange,
): Grant | Problem | null {
  if (route.role === 'public') return null
  if (route.isForPeers === true && auth.isPeer(exchange)) {
    return peerCertificateProblem(exchange.connection) ?? PEER_GRANT
  }
  const grant = auth.authenticate(exchange)
  if (isProblem(grant)) return grant
  // A token that derives from the peer token needs the cluster's certificate too.
  const isDerived = grant === DASHBOARD_GRANT || grant === BACKUP_GRANT || grant.isPerson === true
  const uncertified = isDerived ? peerCertificateProblem(exchange.connection) : null
  if (uncertified !== null) return uncertified
  if (route.scope !== 'key' && grant.rights !== null) {
    return problem('forbidden', 'the token is restricted to a key prefix')
  }
  return admits(route, grant.role) ? grant : (roleProblem(grant, route.role) ?? grant)
}

/** Only the requests on keys are limited, so no limit locks an operator out. */
function limitProblem(
  { auth }: ExchangeShared,
  route: Route<never>,
  exchange: Exchange,
): Problem | null {
  const { grant, connection } = exchange
  const meter = grant !== null && route.scope === 'key' && auth.meters.of('token', grant.name)
  if (!meter || meter.limits === undefined) return null
  const refusal =
    (connection && meter.connectionRefusal(connection)) ?? meter.rateRefusal(exchange.startedAt)
  if (refusal !== null) return problem('over-limit', refusal)
  meter.onCall()
  exchange.meter = meter
  return null
}

/** Rejects a browser's request from an origin that is not allowed, even with a valid token. */
function originProblem({ cors }: ExchangeShared, exchange: Exchange): Problem | null {
  const site = exchange.header('sec-fetch-site')
  if (site === undefined || site === 'same-origin' || site === 'none') return null
  const origin = exchange.header('origin')
  if (origin !== undefined && cors.allows(origin)) return null
  return problem('forbidden', 'cross-origin requests are not allowed: see --cors-origin')
}
