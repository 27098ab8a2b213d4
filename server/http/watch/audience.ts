// Who listens to changes of keys, by prefix. Each change is looked up once for each length of a prefix that somebody
// has asked for, however many have.

import type { ByteString } from '../../base/bytes.ts'
import { isHiddenEntry } from '../../base/lock-entries.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import type { ResetReason } from './reset.ts'
import { type Told, toldOf } from './told.ts'

export type Listener = {
  /** Of the keys whose changes it wants. */
  readonly prefix: ByteString
  onChanges(changes: readonly Told[]): void
  /** Some changes of this shard (null: of all) cannot be found any more. */
  onLost(reason: ResetReason, shard: number | null): void
}

/** Those of one prefix, and what was found for them among the changes that are being told. */
type Circle = {
  readonly prefix: ByteString
  readonly listeners: Set<Listener>
  found: Told[] | null
}

export class Audience {
  private readonly byPrefix = new Map<ByteString, Circle>()
  /** Length → prefixes that have it. */
  private readonly lengths = new Map<number, number>()

  get isEmpty(): boolean {
    return this.byPrefix.size === 0
  }

  add(listener: Listener): void {
    const { prefix } = listener
    const known = this.byPrefix.get(prefix)
    if (known === undefined) {
      // A copy: it is a slice of its request, and each comparison with one is a call into V8's runtime.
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
