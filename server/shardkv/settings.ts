// What the leader of a shardkv group goes by, as one value, so that a simulation can draw others. What
// decides how a command is applied is in base/rules.ts.

import * as limits from '../base/limits.ts'

/** Bytes, counts and ms, each as in limits.ts. */
export type ShardkvSettings = {
  readonly handoffChunkBytes: number
  readonly handoffsParallel: number
  readonly copiesParallel: number
  readonly wholeShardBytes: number
  readonly sessionExpiryIntervalMs: number
  /** Between two words to the shardmasters about rules: cluster-rules.ts. */
  readonly versionReportMs: number
  /** Of the changes that a replica keeps during a backup; default in backup/journal.ts. */
  readonly journalBytes?: number
}

export const DEFAULT_SHARDKV_SETTINGS: ShardkvSettings = {
  handoffChunkBytes: limits.HANDOFF_CHUNK_BYTES,
  handoffsParallel: limits.HANDOFFS_PARALLEL,
  copiesParallel: limits.COPIES_PARALLEL,
  wholeShardBytes: limits.WHOLE_SHARD_BYTES,
  sessionExpiryIntervalMs: limits.SESSION_EXPIRY_INTERVAL_MS,
  versionReportMs: limits.RULES_ASK_MS,
}
