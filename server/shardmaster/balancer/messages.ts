// The messages by which the balancer learns about disks, and orders a defragmentation. They exist
// from cluster version 5 on, and runtime/disk/disk-reporter.ts is their other end.
//
//   follower ── replicaReport ──▶ group's leader ── groupDisks ──▶ shardmasters
//            ◀── defragment ─────                ◀── defragment ──

import { GROUP_SERVERS_MAX } from '../../base/limits.ts'
import {
  flag,
  list,
  type MessageOf,
  message,
  nullable,
  object,
  text,
  uint,
} from '../../base/schema.ts'

export const DISK_REPORT_EVERY_MS = 4_000
/** Each hop forgets a report of this age, so one report may be lost. */
export const DISK_REPORT_STALE_MS = 10_000
/** An order is void once the report on which it rests has this age. */
export const DEFRAG_ORDER_MS = 15_000

export type DiskUsage = {
  /** Equal for replicas that share a file system. */
  readonly volume: string
  /** The file system's free space, less what the store has yet to write. */
  readonly freeBytes: number
  readonly reserveBytes: number
  /** The store's pages that hold data, and its free ones. */
  readonly usedBytes: number
  readonly reclaimableBytes: number
  readonly isDefragmenting: boolean
  /** The defragmentations that have ended since the replica started, well or not. */
  readonly defrags: number
}

export type ReplicaReport = {
  readonly replica: number
  /** Null with storage in memory. */
  readonly disk: DiskUsage | null
  /** The replica is caught up, is not drained, and needs no recovery. */
  readonly isReady: boolean
}

export type GroupDisks = {
  /** The sender's monotonic clock, ms. */
  readonly sentAt: number
  readonly voters: number
  /** The voters that have reported lately. */
  readonly replicas: readonly ReplicaReport[]
}

const report = object<ReplicaReport>({
  replica: uint,
  disk: nullable(
    object<DiskUsage>({
      volume: text(300),
      freeBytes: uint,
      reserveBytes: uint,
      usedBytes: uint,
      reclaimableBytes: uint,
      isDefragmenting: flag,
      defrags: uint,
    }),
  ),
  isReady: flag,
})

export const BALANCER_MESSAGES = {
  replicaReport: message({ report }),
  groupDisks: message<GroupDisks>({
    sentAt: uint,
    voters: uint,
    replicas: list(report, 2 * GROUP_SERVERS_MAX),
  }),
  /** `reportedAt` is the `sentAt` of the report on which the order rests. */
  defragment: message({ replica: uint, reportedAt: uint }),
}

declare module '../../base/contract.ts' {
  interface Messages {
    readonly balancer: MessageOf<typeof BALANCER_MESSAGES>
  }
}

export function areAllReady({ voters, replicas }: GroupDisks): boolean {
  return replicas.length === voters && replicas.every(({ isReady }) => isReady)
}

/** Whether the group keeps its quorum if a defragmentation stalls one replica. */
export function hasMargin(group: GroupDisks): boolean {
  const isBusy = group.replicas.some(({ disk }) => disk?.isDefragmenting)
  return group.voters >= 3 && areAllReady(group) && !isBusy
}
