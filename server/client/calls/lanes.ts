// Keeps leases alive beside bulk work. Each lane has its own queues and its own requests in flight,
// so its calls wait neither behind the backlog of another lane nor in a request with large values.

import type { Operation } from './operation.ts'

/**
 * `lock`: the writes of `Clerk.lock`. `lease`: calls with which a program may keep a lease of its
 * own. They have separate lanes because the latter may be bulk work too.
 */
export const LANES = ['lock', 'lease', 'bulk'] as const
export type Lane = (typeof LANES)[number]

/** A put with a longer value is data rather than a heartbeat. */
const LEASE_VALUE_LENGTH_MAX = 4_096
/**
 * A put takes the bulk lane once this many calls wait in the lease lane. A program that fills a
 * cache thus does not delay its own keep-alives.
 */
export const LEASE_PUTS_QUEUED_MAX = 64

/** The lane of a single call of the program. `Clerk.batch` is always bulk work. */
export function laneOf(operation: Operation): Lane {
  switch (operation.op) {
    case 'touch':
      return 'lease'
    case 'put':
      return operation.ttlMs !== undefined && operation.value.length <= LEASE_VALUE_LENGTH_MAX
        ? 'lease'
        : 'bulk'
    case 'delete':
      return operation.condition === undefined ? 'bulk' : 'lease'
    default:
      return 'bulk'
  }
}
