// Takes a backup: scans every shard while reading the groups' journals of changes, makes a cut (one
// instant common to all groups), and reads the journals up to the cut. Further cuts need only the
// journals. A capture keeps a few numbers for each shard, and no keys.
//
// A survey (survey.ts) asks every group which shards it holds. A fence (cut.ts) briefly pauses a
// group's writes for a cut. An obstacle is a temporary reason why the capture cannot proceed,
// passed around as text.

import { FENCE_MS_MAX } from '../../../../server/shardkv/backup/protocol.ts'
import type { Config } from '../../../../server/shardmaster/config/config.ts'
import type { BackupRecord, Cut } from '../records.ts'
import { committedWrites, fenceAndRelease, type Instant } from './cut.ts'
import type { Group } from './group.ts'
import { type Holders, holdersOf } from './holders.ts'
import { PageReader } from './page-reader.ts'
import { CaptureError, type Port } from './port.ts'
import { ShardCopies } from './shard-copies.ts'
import { type Survey, Surveyor } from './survey.ts'

/** The interval between surveys. A survey also starts the journal on restarted replicas. */
const SURVEY_EVERY_MS = 5_000
const POLL_MS = 100
/**
 * How long the first fence of a cut may pause writes. Doubles with each attempt, for slow disks and
 * distant groups.
 */
const FENCE_MS = 200
/**
 * The most attempts at one cut. `stallMsMax` alone is no bound, because each attempt may be
 * followed by a scan, which counts as progress.
 */
const FENCES_MAX = 20
/** The most journal gaps per group, on average, before a cut fails. Each gap costs a rescan. */
const GAPS_MAX = 5
const SCAN_ROUND_BYTES = 8 * 1024 * 1024

export type CaptureOptions = {
  readonly port: Port
  readonly config: Pick<Config, 'groups' | 'shards'>
  readonly write: (records: readonly BackupRecord[]) => Promise<void>
  /** If a replica sends nothing for this long, the next replica is tried. */
  readonly silenceMs: number
  /** How long obstacles may block all progress before a cut fails. */
  readonly stallMsMax: number
  /** The `--rate` of the scan. Changes are not limited, because the journals would overflow. */
  readonly scanBytesPerSecond: number
  /** Whether shards that a recovery has lost are backed up as empty, instead of failing the cut. */
  readonly allowsLost?: boolean
}

export type TakenCut = Cut & {
  readonly id: string
  readonly tookMs: number
  readonly lost: readonly number[]
}

export class Capture {
  /** The number of keys to scan, as the groups estimate it. */
  expectedKeys = 0
  /**
   * How often the capture has started reading a group's journal afresh, which it does whenever the
   * group's log is not the one that it was reading.
   */
  restarts = 0
  private readonly options: CaptureOptions
  private readonly surveyor: Surveyor
  private readonly copies = new ShardCopies()
  private readonly reader: PageReader
  /** The groups that responded to the last survey. */
  private groups: readonly Group[] = []
  private surveyAt = 0
  /** The earliest time at which the rate limit allows the next scan. */
  private scanAt = Number.NEGATIVE_INFINITY
  /** The number of attempts at the current cut. */
  private fences = 0
  /** The journal records read up to the last cut; -1 if changes since then cannot be ruled out. */
  private recordsAtCut = -1

  constructor(options: CaptureOptions) {
    this.options = options
    this.surveyor = new Surveyor(options)
    this.reader = new PageReader(this.copies, options)
  }

  get counts(): Readonly<ShardCopies['counts']> {
    return this.copies.counts
  }

  /** Whether the cluster may differ from the last cut. */
  get hasChanges(): boolean {
    return this.reader.recordsRead !== this.recordsAtCut
  }

  /**
   * Makes a cut. On return, the records written so far are the cluster's state at one instant
   * during this call.
   */
  async cut(): Promise<TakenCut> {
    const { port, stallMsMax } = this.options
    this.fences = 0
    this.reader.gaps = 0
    this.recordsAtCut = -1
    let giveUpAt = port.now() + stallMsMax
    for (;;) {
      const { fences } = this
      const { scannedBytes } = this.reader
      const outcome = await this.advance()
      if (outcome === null || this.reader.scannedBytes > scannedBytes)
        giveUpAt = port.now() + stallMsMax
      if (outcome === null) continue
      if (typeof outcome !== 'string') return outcome
      const isFutile = this.fences >= FENCES_MAX || this.reader.gaps > GAPS_MAX * this.groups.length
      if (isFutile || port.now() >= giveUpAt) throw new CaptureError(outcome)
      // After a failed attempt, let clients run undisturbed for at least as long as the next
      // attempt may pause them.
      if (this.fences > fences) await this.follow(this.pauseMs)
      else await port.sleep(POLL_MS)
    }
  }

  /**
   * Writes the changes of the next `ms` milliseconds without pausing clients. Obstacles are ignored
   * here; the next cut deals with them.
   */
  async follow(ms: number, stop?: { readonly aborted: boolean }): Promise<void> {
    const { port } = this.options
    const until = port.now() + ms
    while (port.now() < until && !stop?.aborted) {
      if (port.now() >= this.surveyAt) await this.survey()
      const obstacle = await this.reader.read({ groups: this.groups })
      if (obstacle !== null) this.recordsAtCut = -1
      if (obstacle !== null || this.isCurrent) await this.sleepUntil(until)
    }
  }

  /**
   * Keeps the groups' journals from expiring while the capture waits for its output, so that it
   * can continue without a scan. Call it every few seconds; it may overlap with other calls.
   */
  async keepJournals(): Promise<void> {
    const { port, silenceMs } = this.options
    if (port.now() < this.surveyAt + SURVEY_EVERY_MS) return
    await Promise.all(this.groups.map(group => group.callAny({ op: 'track' }, silenceMs)))
  }

  private get pauseMs(): number {
    return Math.min(FENCE_MS_MAX, FENCE_MS * 2 ** this.fences)
  }

  private get isCurrent(): boolean {
    return this.groups.every(group => this.reader.isCurrent(group))
  }

  private async sleepUntil(time: number): Promise<void> {
    const { port } = this.options
    if (port.now() < time) await port.sleep(Math.min(POLL_MS, Math.ceil(time - port.now())))
  }

  /** Takes one step towards a cut. Returns the cut, an obstacle, or null after some scanning. */
  private async advance(): Promise<TakenCut | string | null> {
    const { holders, obstacle } = await this.survey()
    const unread = await this.reader.catchUp({ groups: this.groups })
    if (obstacle !== null || unread !== null) return obstacle ?? unread
    this.lostIn(holders)
    this.planScan(holders)
    if (this.isScanning) return this.scan()
    const groups = this.groups.filter(({ gid }) => holders.involved.has(gid))
    const { port, silenceMs } = this.options
    const instant = await fenceAndRelease(groups, port, { pauseMs: this.pauseMs, silenceMs })
    this.fences += 1
    return typeof instant === 'string' ? instant : this.complete(instant, groups)
  }

  private async survey(): Promise<Survey> {
    const survey = await this.surveyor.survey()
    this.surveyAt = this.options.port.now() + SURVEY_EVERY_MS
    this.groups = [...survey.reports.keys()]
    if (survey.obstacle !== null) this.recordsAtCut = -1
    for (const [group, report] of survey.reports) {
      group.reportedSlot = report.slot
      if (group.epoch === report.epoch) continue
      this.copies.dropAllOf(group.gid)
      this.recordsAtCut = -1
      this.restarts += 1
      group.restart(report)
    }
    return survey
  }

  /**
   * The lost shards. Throws unless they are allowed: a backup in which they are empty could replace
   * the backup that they are to be restored from.
   */
  private lostIn({ byShard }: Holders): readonly number[] {
    const lost = [...byShard.values()].flatMap(row => (row.status === 'lost' ? row.shard : []))
    if (lost.length === 0 || this.options.allowsLost) return lost.sort((a, b) => a - b)
    const which = lost.length === 1 ? 'is' : `and ${lost.length - 1} more are`
    throw new CaptureError(
      `shard ${lost[0]} ${which} lost: restore or reopen lost shards first, or give --allow-lost to back them up as empty`,
    )
  }

  /**
   * Decides which shards each group still has to scan, and drops the copies that do not match the
   * survey. The journals have been read past the survey, so a valid copy may be ahead of the survey
   * (its shard has moved on), but never behind.
   */
  private planScan({ byShard }: Holders): void {
    const groups = new Map(this.groups.map(group => [group.gid, group]))
    for (const group of this.groups) group.unscanned.clear()
    this.expectedKeys = 0
    for (const [shard, holder] of byShard) {
      this.expectedKeys += holder.keys
      const { gid, installed } = this.copies.of(shard) ?? holder
      const isThere = gid === holder.gid && installed === holder.installed
      const hasMovedOn = installed > holder.installed && groups.has(gid)
      if (!isThere && !hasMovedOn) this.copies.drop(shard)
      const copy = this.copies.of(shard)
      if (copy?.next !== null) groups.get(copy?.gid ?? holder.gid)?.unscanned.add(shard)
    }
  }

  private get isScanning(): boolean {
    return this.groups.some(({ unscanned }) => unscanned.size > 0)
  }

  /** Scans until the next survey is due. Returns an obstacle, or null. */
  private async scan(): Promise<string | null> {
    const { groups, reader } = this
    const { port, scanBytesPerSecond } = this.options
    const roundBytes = Math.min(SCAN_ROUND_BYTES, (scanBytesPerSecond * POLL_MS) / 1000)
    const groupBytes = Math.ceil(roundBytes / groups.length)
    do {
      if (this.isCurrent) await this.sleepUntil(this.scanAt)
      const { scannedBytes } = reader
      const startedAt = port.now()
      const obstacle = await reader.read({
        groups,
        scanBytes: startedAt < this.scanAt ? 0 : groupBytes,
      })
      const costMs = (1000 * (reader.scannedBytes - scannedBytes)) / scanBytesPerSecond
      this.scanAt = Math.max(this.scanAt, startedAt) + costMs
      if (obstacle !== null) return obstacle
    } while (this.isScanning && port.now() < this.surveyAt)
    return null
  }

  private async complete(instant: Instant, groups: readonly Group[]): Promise<TakenCut | string> {
    const reports = new Map([...instant.byGid].map(([gid, { report }]) => [gid, report]))
    for (const group of groups) group.reportedSlot = reports.get(group.gid)?.slot ?? 0
    const obstacle = await this.reader.catchUp({ groups, isToCut: true })
    if (obstacle !== null) return obstacle
    const holders = holdersOf(reports)
    const rows = this.options.config.shards.map((_, shard) => holders.byShard.get(shard))
    const missed = rows.map(row => row !== undefined && this.copies.verify(row)).indexOf(false)
    if (missed >= 0) return `shard ${missed} moved during the cut`
    const lost = this.lostIn(holders)
    await this.options.write(committedWrites(instant, holders))
    this.recordsAtCut = this.reader.recordsRead
    const { id, at, localAt, tookMs } = instant
    const config = Math.max(...[...reports.values()].map(report => report.config))
    const version = rows.reduce((highest, row) => Math.max(highest, row?.version ?? 0), 0)
    return {
      id,
      at,
      localAt,
      tookMs,
      lost,
      config,
      version,
      times: rows.map(row => row?.time ?? 0),
    }
  }
}
