// Reads the groups' journals of changes and scans their shards, in rounds of one page from each
// group. A group sends scanned keys only once it has sent all its changes, so the scan yields to
// writes and cannot make the journal overflow.

import type { ByteString } from '../../../server/base/bytes.ts'
import { type JournalRecord, journalRecords } from '../../../server/shardkv/backup/journal.ts'
import {
  type BackupResult,
  isBefore,
  PAGE_BYTES_MAX,
  PAGE_SHARDS_MAX,
} from '../../../server/shardkv/backup/protocol.ts'
import type { BackupRecord } from '../records.ts'
import type { Group } from './group.ts'
import type { ShardCopies } from './shard-copies.ts'

/** The budget of one round for the changes of all groups together. */
const ROUND_BYTES = 16 * 1024 * 1024
/**
 * The most rounds for which one journal waits for another. The waits follow the order of shard
 * moves and cannot form a cycle, unless a forced recovery has broken that order.
 */
const BLOCKED_ROUNDS_MAX = 200

type Page = Extract<BackupResult, { type: 'page' }>

type Round = {
  readonly groups: readonly Group[]
  /** How many bytes of keys to scan in each group; with 0 or absent, only changes are read. */
  readonly scanBytes?: number
  /** Whether to stop at each group's reported slot, and leave later changes for later. */
  readonly isToCut?: boolean
}

type Options = {
  readonly silenceMs: number
  readonly write: (records: readonly BackupRecord[]) => Promise<void>
}

export class PageReader {
  scannedBytes = 0
  /** The number of journal records read, of any kind. */
  recordsRead = 0
  /** How often a journal had a gap that forced a rescan. */
  gaps = 0
  private readonly copies: ShardCopies
  private readonly options: Options
  private round = 0

  constructor(copies: ShardCopies, options: Options) {
    this.copies = copies
    this.options = options
  }

  /** Whether the last round reached the end of the group's journal, or the cut. */
  isCurrent(group: Group): boolean {
    return group.currentInRound === this.round
  }

  /** Reads each journal up to its group's reported slot. Returns what prevented it, or null. */
  async catchUp(round: Round): Promise<string | null> {
    do {
      const obstacle = await this.read(round)
      if (obstacle !== null) return obstacle
    } while (round.groups.some(group => group.position.slot <= group.reportedSlot))
    return null
  }

  /** Reads one page from each group. Returns why some group could not be read, or null. */
  async read(round: Round): Promise<string | null> {
    this.round += 1
    const obstacles = await Promise.all(round.groups.map(group => this.readGroup(group, round)))
    await this.options.write(this.copies.takeRecords())
    return obstacles.find(obstacle => obstacle !== null) ?? null
  }

  private async readGroup(group: Group, round: Round): Promise<string | null> {
    const { gid, epoch, position: from } = group
    if (epoch === null) return group.explain({ type: 'gap' })
    const { groups, scanBytes = 0 } = round
    const scan = scanBytes > 0 ? this.nextShards(group) : new Map<number, ByteString>()
    const step = {
      op: 'read',
      epoch,
      from,
      slotMin: Math.max(group.reportedSlot, from.index === 0 ? from.slot - 1 : from.slot),
      changeBytes: Math.min(PAGE_BYTES_MAX, Math.ceil(ROUND_BYTES / groups.length)),
      scan: [...scan],
      scanBytes: Math.max(1, scanBytes),
    } as const
    const page = await group.callAny(step, this.options.silenceMs)
    if (page.type === 'gap') {
      group.epoch = null
      if (this.copies.dropAllOf(gid)) this.gaps += 1
    }
    if (page.type !== 'page') return group.explain(page)
    if (!this.applyChanges(group, page, round)) return null
    group.currentInRound = this.round
    for (const shard of page.missing) group.unscanned.delete(shard)
    for (const part of page.parts) {
      this.copies.onPart(gid, scan.get(part.shard) ?? '', part)
      this.scannedBytes += part.entries.length
      if (part.next === null) group.unscanned.delete(part.shard)
    }
    return null
  }

  private nextShards({ gid, unscanned }: Group): ReadonlyMap<number, ByteString> {
    const scan = new Map<number, ByteString>()
    for (const shard of unscanned) {
      const copy = this.copies.of(shard) ?? { gid, next: '' }
      if (copy.gid !== gid || copy.next === null) unscanned.delete(shard)
      else scan.set(shard, copy.next)
      if (scan.size === PAGE_SHARDS_MAX) break
    }
    return scan
  }

  /** Applies the page's changes. Returns whether the journal's end, or the cut, was reached. */
  private applyChanges(group: Group, page: Page, round: Round): boolean {
    const last = round.isToCut ? group.reportedSlot : Number.POSITIVE_INFINITY
    let reached = page.slot
    for (const record of journalRecords(page.changes)) {
      if (isBefore(record, group.position)) continue
      if (record.slot > last) {
        reached = last
        break
      }
      if (this.waitsForSource(group, record, round)) return false
      this.copies.onRecord(group.gid, record)
      this.recordsRead += 1
      group.position = { slot: record.slot, index: record.index + 1 }
      group.blockedInRound = null
    }
    if (reached !== null) group.position = { slot: Math.min(reached, last) + 1, index: 0 }
    return reached !== null
  }

  /**
   * Whether this record installs a shard whose last changes at its source are still unread. The
   * record then has to wait, so that the shard's changes are written in order.
   */
  private waitsForSource(group: Group, record: JournalRecord, { groups }: Round): boolean {
    if (record.type !== 'installed' || !this.copies.isAhead(record)) return false
    const source = groups.find(({ gid }) => gid === record.source)
    group.blockedInRound ??= this.round
    if (source === undefined || this.round > group.blockedInRound + BLOCKED_ROUNDS_MAX) return false
    return source.currentInRound <= group.blockedInRound
  }
}
