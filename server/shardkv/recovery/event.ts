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
 * How a transaction that was in doubt ended in one shard. After `aborted`, other shards may still
 * have committed it. `missing` means that it committed, but its writes to this shard are gone.
 */
export const TRANSACTION_OUTCOMES = ['committed', 'aborted', 'missing'] as const

export type RecoveryEvent =
  /** A recovery has changed the state of these shards. Only the leader reports `dropped`. */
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
