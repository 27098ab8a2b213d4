// Decodes a node's `/v1/status` for shardctl and the dashboard, whose JSON pages show the result.
// What a node leaves out becomes null or empty.

import { isRecord } from '../../server/base/json.ts'
import {
  countOrZero,
  lenient,
  orElse,
  orNull,
  textOrEmpty,
} from '../../server/base/lenient-schema.ts'
import { flag, object, optional, uint, type ValueOf } from '../../server/base/schema.ts'
import { defragFields, diskFields, snapshotFields, statusFields } from '../../server/base/status.ts'
import { shardkvStatusFields } from '../../server/shardkv/status.ts'
import { backupPlan } from '../../server/shardmaster/fleet/backup-schedule.ts'
import { lastBackup } from '../../server/shardmaster/last-backup.ts'

export { keysOf } from '../../server/shardkv/inventory.ts'
export type { HeldShard, Transfer } from '../../server/shardkv/status.ts'

const { peers: _peers, waiting: _waiting, ...shownFields } = statusFields
const defragResult = { copiedBytes: countOrZero, afterBytes: countOrZero, error: textOrEmpty }

const status = object({
  ...shownFields,
  storage: textOrEmpty,
  /** Null in the first release. */
  rules: orNull(statusFields.rules),
  snapshot: orNull(object({ ...snapshotFields, total: orNull(uint) })),
  disk: orNull(
    object({ ...diskFields, defrag: orNull(object({ ...defragFields, ...defragResult })) }),
  ),
  isGroupFull: orElse(flag, false),
  /** The fields of both kinds of node. */
  machine: object({
    ...shardkvStatusFields,
    recovery: optional(shardkvStatusFields.recovery),
    shardCount: orNull(uint),
    lastBackup: optional(lastBackup),
    backupPlan: optional(backupPlan),
  }),
})

export type NodeStatus = ValueOf<typeof status>
export type Snapshot = NonNullable<NodeStatus['snapshot']>

/** Null if the value is not a node's status. */
export function decodeStatus(value: unknown): NodeStatus | null {
  if (!isRecord(value)) return null
  const machine = isRecord(value.machine) ? value.machine : {}
  // A shardmaster reports `shards` as a number, a group's replica as a list.
  const shardCount = Array.isArray(machine.shards) ? machine.shards.length : machine.shards
  return lenient(status)({ ...value, machine: { ...machine, shardCount } })
}
