// The `wait` parameter, with which a request stays open until something happens, and the limits
// that all such requests share with watches.

import { ambiguityOf, microsIn, SECOND } from '../../base/duration.ts'
import { WATCH_SHARDS_MAX } from '../../base/limits.ts'
import { machineProblem } from '../../base/machine-problem.ts'
import type { Exchange } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'
import type { KvRoutesOptions } from '../routes/kv-replies.ts'
import type { Traffic } from '../traffic.ts'
import { hasReserveFor, WATCH_CAPACITY, watchUsage } from './capacity.ts'

/** The longest wait. It bounds what a client costs that vanished without closing its connection. */
const WAIT_MS_MAX = 3_600_000

/** Describes the parameter for OpenAPI. */
export const waitParameter = (what: string) => ({
  name: 'wait',
  in: 'query',
  description: `how long to wait ${what}: seconds, or a duration such as 30s, up to 1h. Default 0`,
  schema: { type: 'string' },
})

export function waitMsOf({ query }: Exchange): number | Problem {
  const text = query.get('wait') ?? '0'
  const micros = microsIn(text, SECOND)
  if (micros !== null && micros <= WAIT_MS_MAX * 1000) return Math.ceil(micros / 1000)
  const detail = 'wait must be seconds, or a duration such as 30s or 5min, up to 1h'
  return problem('bad-request', ambiguityOf(text) ?? detail)
}

/** Returns why this node cannot follow changes for one more client, or null. */
export function feedProblem(
  { cluster, status, traffic }: KvRoutesOptions,
  { grant, meter }: Pick<Exchange, 'grant' | 'meter'>,
): Problem | null {
  const { shards, gids } = cluster()
  if (gids.length === 0) {
    return problem('no-group', machineProblem(status()) ?? 'no group has joined')
  }
  if (shards > WATCH_SHARDS_MAX) {
    const detail = `watches support up to ${WATCH_SHARDS_MAX} shards, and this cluster has ${shards}`
    return problem('bad-request', detail)
  }
  const ownOf = ({ clients }: Traffic): number => clients.of(grant)?.watches ?? 0
  const refusal = meter?.watcherRefusal(
    [...traffic.inProcess].reduce((sum, one) => sum + ownOf(one), 0),
  )
  if (refusal) return problem('over-limit', refusal)
  if (watchUsage(traffic) < 1 || hasReserveFor(traffic, ownOf(traffic))) return null
  if (grant !== null && ownOf(traffic) > WATCH_CAPACITY / 2)
    traffic.excesses.note({ kind: 'token', name: grant.name }, 'watchers')
  return problem('overloaded', `this node already serves ${WATCH_CAPACITY} watches and waits`)
}
