// The tunable settings of a shardkv leader, as one value so that the simulation can vary them.
// Whatever affects how a command is applied belongs in base/rules.ts instead.

import * as limits from '../base/limits.ts'

/** The settings. base/limits.ts explains each one beside its default. */
export type ShardkvSettings = {
  readonly handoffChunkBytes: number
  readonly handoffsParallel: number
  readonly copiesParallel: number
  readonly wholeShardBytes: number
  readonly sessionExpiryIntervalMs: number
  /** The interval between two reports of the cluster version: config/version-reporter.ts. */
  readonly versionReportMs: number
  /**
   * The limit on the changes that a replica keeps during a backup; default in backup/journal.ts.
   */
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
