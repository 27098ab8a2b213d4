// The disks that the groups last reported, and whether they have room for a move or for the copy
// that a defragmentation makes. Not replicated.

import { bytesText } from '../../base/bytes-text.ts'
import type { Address } from '../../base/contract.ts'
import { nameAmong } from '../fleet/ports.ts'
import type { MachineRecord } from '../fleet/registry.ts'
import type { PlannedMove } from '../operation.ts'
import { DISK_REPORT_STALE_MS, type DiskUsage, type GroupDisks } from './messages.ts'

/** Arriving data takes up to twice its size in the store's half-full pages, and once in the log. */
const DISK_BYTES_PER_BYTE = 3
/** What the store adds to each key: its shard, its version and a node of the tree. */
const BYTES_PER_KEY = 24
/** Two segments, by which the log of any replica may grow meanwhile. */
const LOG_BYTES = 32 * 1024 * 1024

/** `at`: when the report arrived, µs. */
export type ReceivedDisks = GroupDisks & { readonly from: Address; readonly at: number }

export class ReportedDisks {
  private readonly reports = new Map<number, ReceivedDisks>()

  take({ gid, replica }: Address, report: GroupDisks, micros: number): void {
    this.reports.set(gid, { ...report, from: { gid, replica }, at: micros })
  }

  /** Gid → its report, unless that is stale. */
  recent(micros: number): ReadonlyMap<number, ReceivedDisks> {
    for (const [gid, { at }] of this.reports)
      if (micros - at >= DISK_REPORT_STALE_MS * 1000) this.reports.delete(gid)
    return this.reports
  }
}

/** The disk space that each replica of a destination needs for a shard. */
export function footprintOf({ keys, bytes }: Pick<PlannedMove, 'keys' | 'bytes'>): number {
  return DISK_BYTES_PER_BYTE * ((bytes ?? 0) + BYTES_PER_KEY * (keys ?? 0))
}

/** The space that bulk work may take. Space that a source frees later does not count. */
export class Room {
  /** They give the replicas their names. */
  readonly machines: readonly MachineRecord[]
  private readonly groups: ReadonlyMap<number, GroupDisks>
  /** Volume → its free bytes beyond twice the reserve, the logs and running defragmentations. */
  private readonly spare = new Map<string, number>()

  constructor(groups: ReadonlyMap<number, GroupDisks>, machines: readonly MachineRecord[]) {
    this.machines = machines
    this.groups = groups
    const disks = [...groups.values()].flatMap(({ replicas }) =>
      replicas.flatMap(one => one.disk ?? []),
    )
    for (const { volume, freeBytes, reserveBytes } of disks) {
      const spare = freeBytes - 2 * reserveBytes
      this.spare.set(volume, Math.min(spare, this.spare.get(volume) ?? spare))
    }
    for (const disk of disks) {
      const owed = LOG_BYTES + (disk.isDefragmenting ? disk.usedBytes : 0)
      this.spare.set(disk.volume, this.spareOn(disk) - owed)
    }
  }

  /** Which disk is too small if each replica of these groups grows by so many bytes; else null. */
  shortage(growths: Iterable<readonly [gid: number, bytes: number]>): string | null {
    const needs = new Map<string, number>()
    for (const [gid, bytes] of growths) {
      for (const { replica, disk } of this.groups.get(gid)?.replicas ?? []) {
        if (disk === null || bytes === 0) continue
        const needed = (needs.get(disk.volume) ?? 0) + bytes
        needs.set(disk.volume, needed)
        const missing = needed - this.spareOn(disk)
        if (missing > 0)
          return `the disk of ${nameAmong(this.machines, { gid, replica })} lacks at least ${bytesText(missing)}`
      }
    }
    return null
  }

  /** A copy is short-lived and frees space, so it need only stay clear of one reserve. */
  fitsCopyOf(disk: DiskUsage): boolean {
    return disk.usedBytes <= this.spareOn(disk) + disk.reserveBytes
  }

  private spareOn({ volume }: DiskUsage): number {
    return this.spare.get(volume) ?? 0
  }
}
