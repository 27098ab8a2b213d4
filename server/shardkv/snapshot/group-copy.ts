// A snapshot reader's copy of the selected keys in one group, as of the group's last report.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { entryBytes, type GroupShards, type Report, type SnapshotEntry } from './protocol.ts'

export class GroupCopy {
  readonly shards: GroupShards
  readonly entries = new Map<ByteString, SnapshotEntry>()
  /** Every commit of the group that was unfinished at some time since the first report. */
  readonly committed = new Set<string>()
  bytes = 0
  last: Pick<Report, 'cursor' | 'locked'>
  /** No selected key changed between the last two reports, and the copy was complete at both. */
  isUnchanged = false
  /** A selected key has changed since the copy was complete. */
  hasWriters = false

  constructor(shards: GroupShards, first: Report) {
    this.shards = shards
    this.last = first
    this.merge(first)
  }

  get isComplete(): boolean {
    return this.last.cursor.scan === null
  }

  update(report: Report): void {
    assert(report.restart === null, 'a restart replaces a copy')
    if (isStrict)
      assert(report.cursor.slot >= this.last.cursor.slot, "a group's reports never go back")
    this.isUnchanged = this.isComplete && report.entries.length === 0
    this.hasWriters ||= this.isComplete && !this.isUnchanged
    this.last = report
    this.merge(report)
  }

  private merge({ entries, committed }: Report): void {
    for (const name of committed) this.committed.add(name)
    for (const entry of entries) {
      const previous = this.entries.get(entry.key)
      this.bytes += entryBytes(entry) - (previous === undefined ? 0 : entryBytes(previous))
      if (entry.version === 0) this.entries.delete(entry.key)
      else this.entries.set(entry.key, entry)
    }
  }
}
