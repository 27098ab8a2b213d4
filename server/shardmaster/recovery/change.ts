// The changes by which an operator recovers from a group's loss of data. They appear in requests
// and as the causes of configurations; recovery.ts applies them.

import { SHARDS_MAX } from '../../base/limits.ts'
import { list, nullable, text, uint, union, variant } from '../../base/schema.ts'

export type RecoveryChange =
  /**
   * The group continues from the log with the id `formation`. If `replica` is set, only that
   * replica survives: the log gets a new id, which is the `formation` in the resulting
   * configuration. If `replica` is null, all replicas of the log continue, and the log keeps its
   * id.
   */
  | {
      readonly op: 'recover'
      readonly gid: number
      readonly replica: number | null
      readonly formation: string
    }
  /** Serves these shards again, empty, if they are lost. */
  | { readonly op: 'reopen'; readonly shards: readonly number[] }
  /** Stops waiting for shards from a group that has left. */
  | { readonly op: 'abandon'; readonly gid: number }

export const RECOVERY_FIELDS = {
  recover: { gid: uint, replica: nullable(uint), formation: text(200) },
  reopen: { shards: list(uint, SHARDS_MAX) },
  abandon: { gid: uint },
}

export const RECOVERY_VARIANTS = {
  recover: variant(RECOVERY_FIELDS.recover),
  reopen: variant(RECOVERY_FIELDS.reopen),
  abandon: variant(RECOVERY_FIELDS.abandon),
}

export const recoveryChange = union<RecoveryChange, 'op'>('op', RECOVERY_VARIANTS)

export function isRecoveryChange(change: { readonly op: string }): change is RecoveryChange {
  return Object.hasOwn(RECOVERY_FIELDS, change.op)
}
