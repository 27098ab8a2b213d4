// The changes by which an operator recovers from a group's loss of data. They appear in requests
// and as the causes of configurations; recovery.ts applies them.

import { SHARDS_MAX } from '../../base/limits.ts'
import { list, nullable, text, uint, union, type ValueOf, variant } from '../../base/schema.ts'

export const RECOVERY_FIELDS = {
  /**
   * The group continues from the log with the id `formation`. If `replica` is set, only that
   * replica survives: the log gets a new id, which is the `formation` in the resulting
   * configuration. If `replica` is null, all replicas of the log continue, and the log keeps its
   * id.
   */
  recover: { gid: uint, replica: nullable(uint), formation: text(200) },
  /** Serves these shards again, empty, if they are lost. */
  reopen: { shards: list(uint, SHARDS_MAX) },
  /** Stops waiting for shards from a group that has left. */
  abandon: { gid: uint },
}

export const RECOVERY_VARIANTS = {
  recover: variant(RECOVERY_FIELDS.recover),
  reopen: variant(RECOVERY_FIELDS.reopen),
  abandon: variant(RECOVERY_FIELDS.abandon),
}

export const recoveryChange = union('op', RECOVERY_VARIANTS)
export type RecoveryChange = ValueOf<typeof recoveryChange>

export function isRecoveryChange(change: { readonly op: string }): change is RecoveryChange {
  return Object.hasOwn(RECOVERY_FIELDS, change.op)
}
