// The span summary of a request whose route supplies none: a lock, a wait, a watch, or a request
// that was rejected before it ran.

import type { Exchange } from '../exchange.ts'
import { KEYLESS, type RequestSummary } from '../request-trace.ts'
import type { Method, Route } from '../route.ts'

const LOCK_OPS: Readonly<Record<Method, string>> = {
  POST: 'lock',
  PUT: 'renew',
  DELETE: 'unlock',
  GET: 'lockInfo',
}

export function defaultSummary(
  exchange: Exchange,
  route: Route<never>,
  outcome: string,
): RequestSummary {
  const op = opOf(exchange, route)
  return { ...KEYLESS, ...exchange.subject, op, outcome, attempts: [], tries: 1 }
}

function opOf({ op }: Exchange, route: Route<never>): string {
  if (op === 'lock') return LOCK_OPS[route.method]
  // Metrics count several routes as `other`, and /v1/changes as `wait`.
  return route.op === undefined || route.op === 'wait' ? (route.path.split('/')[2] ?? op) : op
}
