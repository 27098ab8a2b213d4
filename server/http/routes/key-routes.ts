// The two routes of an operation on one key: with the key in the path, and as `?key=`, which fits
// any key.

import type { ByteString } from '../../base/bytes.ts'
import type { Exchange } from '../exchange.ts'
import { keyProblem } from '../gate/auth.ts'
import { type RoutingOptions, routingOf } from '../gate/headers.ts'
import { isProblem, type Problem } from '../gate/problem.ts'
import { checkedKey, keyInPath } from '../gate/target.ts'
import type { Route } from '../route.ts'
import type { KvRoutesOptions } from './kv-replies.ts'

/** A request for a key that its token may use. */
export type KeyCall = {
  readonly options: KvRoutesOptions
  readonly exchange: Exchange
  readonly key: ByteString
  readonly routing: RoutingOptions
}

/** `isHot` applies to the first route. `unnamed` is the response to a request without a key. */
export function keyRoutes(
  { path, query = [], isHot = false, ...rest }: Omit<Route, 'handle'>,
  unnamed: Problem,
  handler: (call: KeyCall) => ReturnType<Route['handle']>,
): readonly Route<KvRoutesOptions>[] {
  const common = { ...rest, scope: 'key' } as const
  const prefix = `${path}/`
  const access = rest.role === 'reader' ? 'read' : 'write'
  const handle = (exchange: Exchange, options: KvRoutesOptions, key: ByteString | Problem) => {
    if (typeof key !== 'string') return key
    const routing =
      (exchange.grant && keyProblem(exchange.grant, key, access)) ?? routingOf(exchange)
    return isProblem(routing) ? routing : handler({ options, exchange, key, routing })
  }
  const inPath: Route<KvRoutesOptions>['handle'] = (exchange, options) =>
    handle(exchange, options, keyInPath(exchange.path, prefix))
  const inQuery: typeof inPath = (exchange, options) => {
    const key = exchange.query.get('key')
    return key === undefined ? unnamed : handle(exchange, options, checkedKey(key))
  }
  return [
    { ...common, path: `${prefix}{key}`, query, isHot, handle: inPath },
    { ...common, path, query: ['key', ...query], handle: inQuery },
  ]
}
