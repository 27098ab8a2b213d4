// Reads the groups' journals of changes and scans their shards, in rounds of a few pages from each
// group. A group sends scanned keys only once it has sent all its changes, so the scan yields to
// writes and cannot make the journal overflow.

import type { ByteString } from '../../../../server/base/bytes.ts'
import { type JournalRecord, journalRecords } from '../../../../server/shardkv/backup/journal.ts'
import {
  type BackupResult,
  isBefore,
  PAGE_BYTES_MAX,
  PAGE_SHARDS_MAX,
} from '../../../../server/shardkv/backup/protocol.ts'
import type { BackupRecord } from '../records.ts'
import type { Group, Response } from './group.ts'
import type { ShardCopies } from './shard-copies.ts'

/** The budget of one round for the changes of all groups together. */
const ROUND_BYTES = 16 * 1024 * 1024
/**
 * The most rounds for which one journal waits for another. The waits follow the order of shard
 * moves and cannot form a cycle, unless a forced recovery has broken that order.
 */
const BLOCKED_ROUNDS_MAX = 200
const SCAN_PAGE_BYTES = 512 * 1024
/** The most pages in flight to one group. Each scans other shards, and has the same changes. */
export const PAGES_MAX = 4
/** After a page with more bytes of changes, the group gets a single request. */
const QUIET_BYTES = 64 * 1024

/** shard → the first key to scan. */
type Scan = ReadonlyMap<number, ByteString>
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

  /** Reads once from each group. Returns why some group could not be read, or null. */
  async read(round: Round): Promise<string | null> {
    this.round += 1
    const obstacles = await Promise.all(round.groups.map(group => this.readGroup(group, round)))
    await this.options.write(this.copies.takeRecords())
    return obstacles.find(obstacle => obstacle !== null) ?? null
  }

  private async readGroup(group: Group, round: Round): Promise<string | null> {
    const { epoch, position: from } = group
    if (epoch === null) return group.explain({ type: 'gap' })
    const { groups, scanBytes = 0 } = round
    const pagesMax = group.isQuiet ? Math.min(PAGES_MAX, Math.ceil(scanBytes / SCAN_PAGE_BYTES)) : 1
    const scan: Scan = scanBytes > 0 ? this.nextShards(group) : new Map()
    const count = Math.max(1, Math.min(pagesMax, scan.size))
    const step = {
      op: 'read',
      epoch,
      from,
      slotMin: Math.max(group.reportedSlot, from.index === 0 ? from.slot - 1 : from.slot),
      changeBytes: Math.min(PAGE_BYTES_MAX, Math.ceil(ROUND_BYTES / groups.length)),
      scanBytes: Math.max(1, Math.min(SCAN_PAGE_BYTES, Math.ceil(scanBytes / count))),
    } as const
    const call = (lane: number): Promise<Response> => {
      const own = [...scan].filter((_, index) => index % count === lane)
      return group.callAny({ ...step, scan: own }, this.options.silenceMs)
    }
    const responses = await Promise.all(Array.from({ length: count }, (_, lane) => call(lane)))
    group.isQuiet = responses.every(isQuiet)
    const pages = responses.filter(response => response.type === 'page')
    const [first] = responses
    if (first !== undefined && pages.length === 0) return this.onFailure(group, first)
    // A page's keys are those of its slot, so the journal must not have been read beyond it.
    for (const page of pages.sort(bySlot)) {
      if (!this.applyChanges(group, page, round)) return null
      this.applyParts(group, page, scan)
    }
    group.currentInRound = this.round
    return null
  }

  private onFailure(group: Group, response: Response): string {
    if (response.type === 'gap') {
      group.epoch = null
      if (this.copies.dropAllOf(group.gid)) this.gaps += 1
    }
    return group.explain(response)
  }

  private applyParts(group: Group, page: Page, scan: Scan): void {
    for (const shard of page.missing) group.unscanned.delete(shard)
    for (const part of page.parts) {
      this.copies.onPart(group.gid, scan.get(part.shard) ?? '', part)
      this.scannedBytes += part.entries.length
      if (part.next === null) group.unscanned.delete(part.shard)
    }
  }

  private nextShards({ gid, unscanned }: Group): Scan {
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

function isQuiet(response: Response): boolean {
  if (response.type !== 'page') return false
  return response.changes.reduce((sum, { length }) => sum + length, 0) <= QUIET_BYTES
}

/** A page without a slot has no keys, and comes last. */
function bySlot(one: Page, other: Page): number {
  return (one.slot ?? Number.MAX_SAFE_INTEGER) - (other.slot ?? Number.MAX_SAFE_INTEGER)
}
