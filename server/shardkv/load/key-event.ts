// Events about single keys, from which a node finds its hot and contended keys. Unlike other events
// they come only from the replica that serves the request. They carry user data: the key must never
// reach a log, metric or span.

import type { ByteString } from '../../base/bytes.ts'
import type { RequestId } from '../../replica/session.ts'

export const WAITERS = ['read', 'write', 'transaction'] as const
export type Waiter = (typeof WAITERS)[number]

type TransactionName = Pick<RequestId, 'client' | 'number'>

export type KeyEvent = { readonly shard: number; readonly key: ByteString } & Details

type Details =
  /** One sampled operation, which represents `weight` operations. */
  | { readonly type: 'keySampled'; readonly isWrite: boolean; readonly weight: number }
  /** A compare-and-set or a transaction's check lost against another writer. */
  | { readonly type: 'keyConflicted' }
  /** A wait for a transaction's lock has ended. The times are monotonic µs. */
  | {
      readonly type: 'lockWaited'
      readonly waiter: Waiter
      readonly since: number
      readonly until: number
      readonly isTimedOut: boolean
      /** The transaction that had the lock when the wait began. */
      readonly holder: TransactionName
      /** Set if the waiter is a transaction. */
      readonly txn?: TransactionName
    }
