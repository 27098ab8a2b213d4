// Why a watch starts over. docs/develop/watches.md explains each reason to users.

export const RESET_DETAILS = {
  start: 'the watch starts without a cursor',
  expired: 'no reachable group still has the changes that follow the cursor',
  'too-slow': 'the client fell more than 8 MiB behind',
  'rolled-back': 'a shard is at an older version than the watch has seen',
  'other-cluster': 'the cursor belongs to another cluster',
  'other-epoch': 'the cluster was recovered or restored after the cursor was issued',
  'other-key': 'the cursor belongs to a watch of another key',
} as const

export const RESET_REASONS: readonly string[] = Object.keys(RESET_DETAILS)

export type ResetReason = keyof typeof RESET_DETAILS

/** The watch cannot continue without missing changes. */
export class Lost extends Error {
  override readonly name = 'Lost'
  readonly reason: ResetReason

  constructor(reason: ResetReason) {
    super(RESET_DETAILS[reason])
    this.reason = reason
  }
}
