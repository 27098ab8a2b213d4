// What other clients within Shardglass borrow from a Clerk. It is not part of the public interface.

import type { Connections } from '../connection/connections.ts'
import type { Router } from './router.ts'

/** Names the Clerk's method that returns `RoutedAccess`. */
export const ROUTED_ACCESS = Symbol('routed access')

export type RoutedAccess = {
  readonly router: Router
  readonly connections: Connections
  readonly token: string
}
