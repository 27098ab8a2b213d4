// The events that a group emits during a recovery.

export const SHARD_OUTCOMES = [
  'suspended',
  'fenced',
  'resumed',
  'dropped',
  'lost',
  'reopened',
] as const
export type ShardOutcome = (typeof SHARD_OUTCOMES)[number]

/**
 * `aborted`: other shards may have committed. `missing`: the transaction committed, and its writes
 * to this shard are gone.
 */
export const TRANSACTION_OUTCOMES = ['committed', 'aborted', 'missing'] as const

export type RecoveryEvent =
  /** `dropped` is reported by the leader alone. */
  | {
      readonly type: 'shardsReconciled'
      readonly outcome: ShardOutcome
      readonly shards: readonly number[]
      readonly isLeader: boolean
    }
  /** One shard's part of a transaction that a recovery has left in doubt. */
  | {
      readonly type: 'transactionResolved'
      readonly outcome: (typeof TRANSACTION_OUTCOMES)[number]
      readonly client: string
      readonly number: number
      readonly shard: number
      readonly isLeader: boolean
    }
