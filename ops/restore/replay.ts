// Sends the records of a backup to the groups that own their keys now. Each group has one batch in
// flight while its next one is filled, so memory does not depend on the size of the backup. A
// group's position is a counter of the records it has loaded, by which it orders batches.

import { ByteWriter } from '../../server/base/bytes.ts'
import { TTL_MS_MAX } from '../../server/base/limits.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import {
  BATCH_BYTES,
  BATCH_ENTRIES_MAX,
  probe,
  type RestoreBatch,
  type RestoreEntry,
  type RestoreStatus,
  writeEntry,
} from '../../server/shardkv/restore/batch.ts'
import { shardOf } from '../../server/shardmaster/config.ts'
import type { Cut, KeyRecord } from '../backup/records.ts'
import type { Snapshot } from '../backup/snapshot.ts'
import { byGroup, RestoreError, type Target } from './target.ts'

export type Source = Pick<Snapshot, 'id' | 'origin' | 'cut' | 'writes'>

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
const STRAGGLER_PAUSE_MS = 100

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
  const causes = 'the restore was abandoned or runs twice, or the group or its shards have changed'
  throw new RestoreError('conflict', `group ${gid} is not where this restore left it: ${causes}`)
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
  private readonly gid: number
  private readonly cut: Cut
  private readonly plan: Plan
  private readonly bytesMax: number
  private entries = new ByteWriter()
  /** The position after the batches that were sent. */
  private sent: number
  /** The position after the records that were added. */
  private added: number
  private inFlight: Promise<void> = Promise.resolve()

  constructor(target: Target, gid: number, cut: Cut, plan: Plan) {
    this.target = target
    this.gid = gid
    this.cut = cut
    this.plan = plan
    this.bytesMax = Math.min(BATCH_BYTES, BUFFERED_BYTES / plan.positions.size)
    this.sent = plan.positions.get(gid) ?? 0
    this.added = plan.shards === undefined ? 0 : this.sent
  }

  get isFull(): boolean {
    return this.entries.size >= this.bytesMax || this.added - this.sent >= BATCH_ENTRIES_MAX
  }

  add(record: KeyRecord): void {
    this.added += 1
    if (this.added > this.sent) writeEntry(this.entries, entryOf(record, this.cut))
  }

  async flush(): Promise<void> {
    const entries = this.entries.done()
    const batch = { ...probe(this.plan.since), after: this.sent, upTo: this.added, entries }
    this.entries = new ByteWriter()
    this.sent = this.added
    await this.plan.throttle?.(entries.length)
    await this.inFlight
    this.inFlight = this.send(batch)
    this.inFlight.catch(() => undefined) // the next flush reports it
  }

  async end(): Promise<number> {
    if (this.added > this.sent) await this.flush()
    await this.inFlight
    return this.added
  }

  private async send(batch: RestoreBatch): Promise<void> {
    const { target, gid, cut } = this
    const timed = () => ({ ...batch, elapsedMs: Math.max(0, target.now() - cut.at) })
    const { hasStraggler } = await sendInOrder(target, gid, timed)
    if (hasStraggler) await target.sleep(STRAGGLER_PAUSE_MS)
  }
}
