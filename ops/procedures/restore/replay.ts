// Sends the records of a backup to the groups that own their keys now. Each group has a few batches
// in flight while its next one is filled, so memory does not depend on the size of the backup. A
// group's position is a counter of the records it has loaded, by which it orders batches.

import { ByteWriter } from '../../../server/base/bytes.ts'
import { TTL_MS_MAX } from '../../../server/base/limits.ts'
import type { ConfigView } from '../../../server/client/clerk.ts'
import {
  BATCH_BYTES,
  BATCH_ENTRIES_MAX,
  probe,
  type RestoreBatch,
  type RestoreEntry,
  type RestoreStatus,
  writeEntry,
} from '../../../server/shardkv/restore/batch.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import type { Cut, KeyRecord } from '../backup/records.ts'
import type { Snapshot } from '../backup/snapshot.ts'
import { BatchWindow } from './batch-window.ts'
import { byGroup, displaced, RestoreError, type Target } from './target.ts'

export type Source = Pick<Snapshot, 'id' | 'origin' | 'cut' | 'writes' | 'needsVersion7'>

export type Pace = {
  /** Called with the number of bytes just read from the backup. */
  readonly onRead?: (bytes: number) => void
  /** Awaited before this many bytes are sent. */
  readonly throttle?: (bytes: number) => Promise<void>
  /** Called for each selected record, including those that an interrupted run has already sent. */
  readonly onRecord?: (isExpired: boolean) => void
}

type Plan = Pace & {
  readonly config: ConfigView
  /** The configuration that began the restore of the cluster; 0 when restoring lost shards. */
  readonly since: number
  /** Gid → the group's position, which each record for that group advances by one. */
  readonly positions: ReadonlyMap<number, number>
  /**
   * If set, only these shards are sent, with all their records. Otherwise all shards are sent,
   * except for the records that a group already has from an interrupted run.
   */
  readonly shards?: ReadonlySet<number>
}

/** The limit for all groups' unsent batches together. */
const BUFFERED_BYTES = 16 * 1024 * 1024
/** A batch for lost shards has this share of the full size, because clients wait behind it. */
const LIVE_SHARE = 1 / 4
/** A batch's buffer has this much room for its last entry, as a share of its size. */
const SPARE_SHARE = 1 / 8

/** Sends the backup's records. Returns each group's final position, by gid. */
export async function replay(
  target: Target,
  source: Source,
  plan: Plan,
): Promise<ReadonlyMap<number, number>> {
  const { config, shards } = plan
  const senders = new Map<number, GroupSender>()
  for (const gid of plan.positions.keys())
    senders.set(gid, new GroupSender(target, gid, source.cut, plan))
  for await (const records of source.writes(plan.onRead)) {
    const elapsedMs = target.now() - source.cut.at
    for (const record of records) {
      const shard = shardOf(record.key, config.partitioner, config.shards.length)
      if (shards?.has(shard) === false) continue
      const sender = senders.get(config.shards[shard] ?? 0)
      if (sender === undefined) throw new RestoreError('conflict', `shard ${shard} has no group`)
      plan.onRecord?.(hasExpired(record, source.cut, elapsedMs))
      sender.add(record)
      if (sender.isFull) await sender.flush()
    }
  }
  return byGroup(senders.keys(), async gid => (await senders.get(gid)?.end()) ?? 0)
}

/**
 * Reads the latest configuration, checks that each group is still at its position, and returns that
 * configuration. A forced recovery can roll a group back: one before the check fails it, and one
 * after it makes a newer configuration, which fails the caller's conditional change.
 */
export async function confirmed(
  target: Target,
  since: number,
  positions: ReadonlyMap<number, number>,
): Promise<ConfigView> {
  const config = await target.query()
  await byGroup(positions.keys(), gid => {
    const upTo = positions.get(gid) ?? 0
    return sendInOrder(target, gid, () => ({ ...probe(since), after: upTo, upTo }))
  })
  return config
}

/** Sends a batch. Throws unless the group's position is then the end of the batch. */
export async function sendInOrder(
  target: Target,
  gid: number,
  batch: () => RestoreBatch,
): Promise<RestoreStatus> {
  const status = await target.send(gid, batch)
  if (status.position === batch().upTo) return status
  throw displaced(gid)
}

/** Converts a record to a restore entry. A key that had expired at the cut becomes a deletion. */
export function entryOf(record: KeyRecord, { times }: Cut): RestoreEntry {
  const { key } = record
  if (record.type === 'delete') return { key, value: null, ttlMs: 0 }
  if (record.dueAt === 0) return { key, value: record.value, ttlMs: 0 }
  const ttlMs = Math.min(record.dueAt - (times[record.shard] ?? 0), TTL_MS_MAX)
  return ttlMs > 0 ? { key, value: record.value, ttlMs } : { key, value: null, ttlMs: 0 }
}

function hasExpired(record: KeyRecord, cut: Cut, elapsedMs: number): boolean {
  if (record.type === 'delete' || record.dueAt === 0) return false
  return entryOf(record, cut).ttlMs <= Math.max(0, elapsedMs)
}

class GroupSender {
  private readonly target: Target
  private readonly window: BatchWindow
  private readonly cut: Cut
  private readonly plan: Plan
  private readonly bytesMax: number
  private readonly entriesMax: number
  private entries = new ByteWriter()
  /** The position after the batches that were sent. */
  private sent: number
  /** The position after the records that were added. */
  private added: number

  constructor(target: Target, gid: number, cut: Cut, plan: Plan) {
    this.target = target
    this.window = new BatchWindow(target, gid)
    this.cut = cut
    this.plan = plan
    const share = plan.shards === undefined ? 1 : LIVE_SHARE
    this.entriesMax = share * BATCH_ENTRIES_MAX
    this.bytesMax = Math.min(share * BATCH_BYTES, BUFFERED_BYTES / plan.positions.size)
    this.sent = plan.positions.get(gid) ?? 0
    this.added = plan.shards === undefined ? 0 : this.sent
  }

  get isFull(): boolean {
    return this.entries.size >= this.bytesMax || this.added - this.sent >= this.entriesMax
  }

  add(record: KeyRecord): void {
    this.added += 1
    if (this.added > this.sent) writeEntry(this.entries, entryOf(record, this.cut))
  }

  async flush(): Promise<void> {
    const entries = this.entries.done()
    const batch = { ...probe(this.plan.since), after: this.sent, upTo: this.added, entries }
    this.entries = new ByteWriter(Math.ceil((1 + SPARE_SHARE) * this.bytesMax))
    this.sent = this.added
    await this.plan.throttle?.(entries.length)
    const { target, cut } = this
    await this.window.add(() => ({ ...batch, elapsedMs: Math.max(0, target.now() - cut.at) }))
  }

  async end(): Promise<number> {
    if (this.added > this.sent) await this.flush()
    await this.window.end()
    return this.added
  }
}
