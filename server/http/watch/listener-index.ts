// Indexes the listeners to key changes by prefix. Dispatching a change costs one lookup for each
// distinct prefix length, however many listeners there are.

import type { ByteString } from '../../base/bytes.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import { type Told, toldOf } from './event-text.ts'
import type { ResetReason } from './reset.ts'

export type Listener = {
  /** The listener receives the changes of keys with this prefix. */
  readonly prefix: ByteString
  onChanges(changes: readonly Told[]): void
  /** Some changes of this shard (null: of all shards) are no longer available. */
  onLost(reason: ResetReason, shard: number | null): void
}

/** The listeners of one prefix. During `dispatch`, `found` collects their matching changes. */
type Circle = {
  readonly prefix: ByteString
  readonly listeners: Set<Listener>
  found: Told[] | null
}

export class Audience {
  private readonly byPrefix = new Map<ByteString, Circle>()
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
      const own = Buffer.from(prefix, 'latin1').toString('latin1')
      this.byPrefix.set(own, { prefix: own, listeners: new Set([listener]), found: null })
      this.lengths.set(prefix.length, (this.lengths.get(prefix.length) ?? 0) + 1)
    } else known.listeners.add(listener)
  }

  remove(listener: Listener): void {
    const { prefix } = listener
    const known = this.byPrefix.get(prefix)?.listeners
    if (known?.delete(listener) !== true || known.size > 0) return
    this.byPrefix.delete(prefix)
    const left = (this.lengths.get(prefix.length) ?? 0) - 1
    if (left > 0) this.lengths.set(prefix.length, left)
    else this.lengths.delete(prefix.length)
  }

  tell(changes: readonly Change[]): void {
    const circles: Circle[] = []
    for (const change of changes) {
      const { key } = change
      let told: Told | null = null
      for (const length of this.lengths.keys()) {
        const circle = length > key.length ? undefined : this.byPrefix.get(key.slice(0, length))
        if (circle === undefined || isHiddenEntry(key, circle.prefix)) continue
        told ??= toldOf(change)
        if (circle.found === null) {
          circle.found = [told]
          circles.push(circle)
        } else circle.found.push(told)
      }
    }
    for (const circle of circles) {
      const found = circle.found ?? []
      circle.found = null
      for (const listener of circle.listeners) listener.onChanges(found)
    }
  }

  tellLost(reason: ResetReason, shard: number | null): void {
    for (const { listeners } of this.byPrefix.values()) {
      for (const listener of listeners) listener.onLost(reason, shard)
    }
  }
}
