// Indexes the listeners to key changes by prefix. Dispatching a change costs one lookup for each
// distinct prefix length, however many listeners there are.

import type { ByteString } from '../../base/bytes.ts'
import { isRow } from '../../base/keyspace-rows.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import { type EncodedChange, encodeChange } from './event-text.ts'
import type { ResetReason } from './reset.ts'

export type Listener = {
  /** The listener receives the changes of keys with this prefix. */
  readonly prefix: ByteString
  onChanges(changes: readonly EncodedChange[]): void
  /** Some changes of this shard (null: of all shards) are no longer available. */
  onLost(reason: ResetReason, shard: number | null): void
}

/** The listeners of one prefix. During `dispatch`, `found` collects their matching changes. */
type PrefixGroup = {
  readonly prefix: ByteString
  readonly listeners: Set<Listener>
  found: EncodedChange[] | null
}

export class ListenerIndex {
  private readonly byPrefix = new Map<ByteString, PrefixGroup>()
  /** Prefix length → number of prefixes with that length. */
  private readonly lengths = new Map<number, number>()

  get isEmpty(): boolean {
    return this.byPrefix.size === 0
  }

  add(listener: Listener): void {
    const { prefix } = listener
    const known = this.byPrefix.get(prefix)
    if (known === undefined) {
      // Copy the prefix: it is a slice of the request's text, and V8 compares sliced strings
      // slowly.
      const copy = Buffer.from(prefix, 'latin1').toString('latin1')
      this.byPrefix.set(copy, { prefix: copy, listeners: new Set([listener]), found: null })
      this.lengths.set(prefix.length, (this.lengths.get(prefix.length) ?? 0) + 1)
    } else known.listeners.add(listener)
  }

  remove(listener: Listener): void {
    const { prefix } = listener
    const known = this.byPrefix.get(prefix)?.listeners
    if (known?.delete(listener) !== true || known.size > 0) return
    this.byPrefix.delete(prefix)
    const remaining = (this.lengths.get(prefix.length) ?? 0) - 1
    if (remaining > 0) this.lengths.set(prefix.length, remaining)
    else this.lengths.delete(prefix.length)
  }

  dispatch(changes: readonly Change[]): void {
    const groups: PrefixGroup[] = []
    for (const change of changes) {
      const { key } = change
      if (isRow(key)) continue
      let encoded: EncodedChange | null = null
      for (const length of this.lengths.keys()) {
        const group = length > key.length ? undefined : this.byPrefix.get(key.slice(0, length))
        if (group === undefined || isHiddenEntry(key, group.prefix)) continue
        encoded ??= encodeChange(change)
        if (group.found === null) {
          group.found = [encoded]
          groups.push(group)
        } else group.found.push(encoded)
      }
    }
    for (const group of groups) {
      const found = group.found ?? []
      group.found = null
      for (const listener of group.listeners) listener.onChanges(found)
    }
  }

  dispatchLost(reason: ResetReason, shard: number | null): void {
    for (const { listeners } of this.byPrefix.values()) {
      for (const listener of listeners) listener.onLost(reason, shard)
    }
  }
}
