// Decodes a node's `/v1/status`. Most missing or invalid fields fall back to an empty value, so
// that one node of another release does not fail a report on the whole cluster.

import * as z from 'zod'
import { isRecord } from '../../server/base/json.ts'

const count = z.number().catch(0)
const numberOrNull = z.number().nullable().catch(null)

const member = z.object({
  replica: z.number(),
  incarnation: z.string().catch(''),
  lagSlots: numberOrNull,
  silentMicros: numberOrNull,
})

const heldShard = z.object({
  shard: z.number(),
  phase: z.string(),
  config: count,
  /** The source group if the phase is `awaited`; otherwise the destination, or 0 for none. */
  peer: count,
  keys: count,
  bytes: count,
  /** A forced recovery has lost the shard's data. */
  isLost: z.boolean().optional(),
  /** The shard is not served until it has been reconciled after a recovery. */
  isSuspended: z.boolean().optional(),
  /** The number of transaction locks, and of commits that have not reached all participants. */
  unfinished: z.number().optional(),
})

const transfer = z.object({
  shard: z.number(),
  config: count,
  to: count,
  keys: count,
  bytes: count,
  sentKeys: count,
  sentBytes: count,
})

const deadline = z.object({ at: count, alertAfterMs: count })
const backupJob = deadline.extend({
  name: z.string(),
  extent: z.object({ bytes: count, from: count, to: count }).optional(),
})

const machine = z.object({
  config: numberOrNull,
  /** The configuration whose members are in effect, if it is ahead of `config`. */
  membersConfig: z.number().optional(),
  shards: z.array(heldShard).catch([]),
  shardCount: numberOrNull,
  handoffs: z.array(transfer).catch([]),
  /** The group's last forced recovery. `isFenced` means that it has replaced this replica's log. */
  recovery: z.object({ config: count, epoch: count, isFenced: z.boolean() }).optional(),
  lastBackup: deadline.extend({ jobs: z.array(backupJob).optional() }).optional(),
  isSafeToStop: z.boolean().catch(false),
  isDataMissing: z.boolean().catch(false),
  problem: z.string().nullable().catch(null),
})

/**
 * Adds `shardCount` to the machine's status. A shardmaster reports `shards` as a number, a group's
 * replica as a list.
 */
const countedMachine = z.preprocess(value => {
  const fields = isRecord(value) ? value : {}
  const { shards } = fields
  return { ...fields, shardCount: Array.isArray(shards) ? shards.length : shards }
}, machine)

const defrag = z.object({
  state: z.string(),
  beforeBytes: count,
  copiedBytes: count,
  afterBytes: count,
  error: z.string().catch(''),
})

const disk = z.object({
  isFull: z.boolean(),
  reclaimableBytes: count,
  defrag: defrag.nullable().catch(null),
  lostWrites: z.array(z.string()).catch([]),
})

const status = z.object({
  kind: z.enum(['shardmaster', 'shardkv']),
  cluster: z.string(),
  version: z.string().catch(''),
  /** The process name. Older releases do not report it; see names.ts. */
  name: z.string().optional(),
  uptimeSeconds: count,
  storage: z.string().catch(''),
  gid: z.number(),
  replica: z.number(),
  incarnation: z.string().catch(''),
  /** The role `stranger` means a learner. */
  role: z.string(),
  leader: numberOrNull,
  ballot: z.string().catch(''),
  /** The cluster version in use and the newest supported. Null in the first release. */
  rules: z.object({ current: count, newest: count }).nullable().catch(null),
  slots: z.object({ first: count, decided: count, applied: count, durable: count }),
  members: z.array(member).catch([]),
  /** The links to the other replicas of the group. Absent before release 0.4.0. */
  links: z.array(z.object({ replica: z.number(), state: z.string() })).optional(),
  isReady: z.boolean(),
  isDraining: z.boolean().optional(),
  log: z.object({ entries: count, bytes: count, inFlight: count }),
  /** Identifies the group's log; a forced recovery or a start on empty disks changes it. */
  formation: z.string().nullable().catch(null),
  /** Progress of a snapshot being received from another replica. */
  snapshot: z.object({ bytes: count, total: numberOrNull }).nullable().catch(null),
  disk: disk.nullable().catch(null),
  isGroupFull: z.boolean().catch(false),
  machine: countedMachine,
})

export type NodeStatus = z.infer<typeof status>
export type Snapshot = NonNullable<NodeStatus['snapshot']>
export type HeldShard = z.infer<typeof heldShard>
export type Transfer = z.infer<typeof transfer>

/** Null if the value is not a node's status. */
export function decodeStatus(value: unknown): NodeStatus | null {
  const result = status.safeParse(value)
  return result.success ? result.data : null
}
