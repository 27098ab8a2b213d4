// Tracks how much of each shard the backup has copied. Invariant: for the keys scanned so far,
// replaying the records gives the shard as it was at the position reached in its group's journal.
// If that is in doubt, the copy is dropped and the shard is scanned again.

import type { ByteString } from '../../../../server/base/bytes.ts'
import type { JournalRecord } from '../../../../server/shardkv/backup/journal.ts'
import type { ScannedPart } from '../../../../server/shardkv/backup/protocol.ts'
import { scannedEntries } from '../../../../server/shardkv/backup/scan.ts'
import type { BackupRecord } from '../records.ts'
import type { Holder } from './holders.ts'

type Copy = {
  /** The group whose journal the copy follows. */
  gid: number
  /** The configuration in which that group took the shard over. */
  installed: number
  /** The shard's version as of the last change read. */
  version: number
  /** The configuration for whose move the shard was last frozen. */
  frozenFor: number
  /** The first key that was not scanned; null once the scan is complete. */
  next: ByteString | null
}

type Installed = Extract<JournalRecord, { type: 'installed' }>

export class ShardCopies {
  readonly counts = { scannedKeys: 0, changes: 0, rescans: 0, movesFollowed: 0 }
  private readonly copies = new Map<number, Copy>()
  private records: BackupRecord[] = []

  of(shard: number): Readonly<Copy> | undefined {
    return this.copies.get(shard)
  }

  /** The records since the last call. */
  takeRecords(): readonly BackupRecord[] {
    const { records } = this
    this.records = []
    return records
  }

  drop(shard: number): void {
    if (!this.copies.delete(shard)) return
    this.records.push({ type: 'rescan', shard })
    this.counts.rescans += 1
  }

  /** Drops all copies that come from this group. Returns whether there were any. */
  dropAllOf(gid: number): boolean {
    const { size } = this.copies
    for (const [shard, copy] of this.copies) if (copy.gid === gid) this.drop(shard)
    return this.copies.size < size
  }

  /** Drops the copy unless it has reached exactly this state. Returns whether it is complete. */
  verify({ shard, gid, installed, version }: Holder): boolean {
    const copy = this.copies.get(shard)
    if (copy?.gid !== gid || copy.installed !== installed || copy.version !== version)
      this.drop(shard)
    return this.copies.get(shard)?.next === null
  }

  /** Whether this installation comes before the last changes at the shard's source were read. */
  isAhead({ shard, config, version, source }: Installed): boolean {
    const copy = this.copies.get(shard)
    if (copy === undefined || copy.installed >= config) return false
    return copy.gid !== source || copy.frozenFor !== config || copy.version !== version
  }

  onRecord(gid: number, record: JournalRecord): void {
    const { shard, version } = record
    const copy = this.copies.get(shard)
    if (copy === undefined) return
    if (record.type === 'installed') return this.onInstalled(gid, copy, record)
    if (copy.gid !== gid) return
    if (record.type === 'frozen') {
      copy.frozenFor = record.config
      return
    }
    if (record.type !== 'touch') {
      if (version !== copy.version + 1) return this.drop(shard)
      copy.version = version
    }
    const { key } = record
    // The scan has yet to reach this key, and will read its new state.
    if (copy.next !== null && key >= copy.next) return
    this.counts.changes += 1
    if (record.type === 'delete') this.records.push({ type: 'delete', shard, key })
    else this.records.push({ type: 'put', shard, key, value: record.value, dueAt: record.dueAt })
  }

  private onInstalled(gid: number, copy: Copy, record: Installed): void {
    if (copy.installed >= record.config) return
    if (this.isAhead(record)) return this.drop(record.shard)
    copy.gid = gid
    copy.installed = record.config
    this.counts.movesFollowed += 1
  }

  /**
   * Adds the scanned keys of one shard, which begin at the key `from`. The group's journal must
   * have been read up to the slot of the scan.
   */
  onPart(gid: number, from: ByteString, part: ScannedPart): void {
    const { shard, installed, version, frozenFor, next } = part
    const copy = this.copies.get(shard) ?? { gid, installed, version, frozenFor, next: '' }
    if (copy.gid !== gid || copy.next !== from) return
    if (copy.installed !== installed || copy.version !== version) return this.drop(shard)
    this.copies.set(shard, { ...copy, next })
    for (const { key, value, dueAt } of scannedEntries(part.entries)) {
      this.records.push({ type: 'put', shard, key, value, dueAt })
      this.counts.scannedKeys += 1
    }
  }
}
