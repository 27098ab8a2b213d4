// Watchers by their keys, so that a change finds its own without passing the others.

import { IntervalTree } from '@flatten-js/interval-tree'
import type { ByteString } from '../../base/bytes.ts'
import type { Span } from '../../shardkv/keyspaces/calls.ts'
import type { SharedChange, Watcher } from './watcher.ts'

/** Sorts after every byte string. */
const NO_END = '\u0100'

export class WatcherGroup implements Iterable<Watcher> {
  private readonly all = new Set<Watcher>()
  private readonly byKey = new Map<ByteString, Set<Watcher>>()
  /** The watchers of each range, by `nameOf` it. The tree holds the same sets. */
  private readonly byRange = new Map<string, Set<Watcher>>()
  private readonly ranges = new IntervalTree<Set<Watcher>>()

  get size(): number {
    return this.all.size
  }

  [Symbol.iterator](): Iterator<Watcher> {
    return this.all.values()
  }

  add(watcher: Watcher): void {
    const { span, request } = watcher
    this.all.add(watcher)
    const same =
      request.range_end === ''
        ? this.byKey.getOrInsertComputed(request.key, () => new Set())
        : this.byRange.getOrInsertComputed(nameOf(span), () => this.addRange(span))
    same.add(watcher)
  }

  /** Returns whether it was a member. */
  delete(watcher: Watcher): boolean {
    if (!this.all.delete(watcher)) return false
    const { span, request } = watcher
    const isKey = request.range_end === ''
    const [sets, name] = isKey ? [this.byKey, request.key] : [this.byRange, nameOf(span)]
    const same = sets.get(name)
    if (!same?.delete(watcher) || same.size > 0) return true
    sets.delete(name)
    if (!isKey) this.ranges.remove(intervalOf(span), same)
    return true
  }

  /** The watchers that want any of these changes, each with its own in their order. */
  match(changes: readonly SharedChange[]): ReadonlyMap<Watcher, readonly SharedChange[]> {
    const matched = new Map<Watcher, SharedChange[]>()
    const offer = (watchers: Iterable<Watcher>, change: SharedChange): void => {
      for (const watcher of watchers)
        if (watcher.wants(change)) matched.getOrInsertComputed(watcher, () => []).push(change)
    }
    // The keys of a bulk write are mostly neighbours, so one search can rule out all ranges.
    const hasRanges = this.byRange.size > 0 && this.ranges.intersect_any(boundsOf(changes))
    for (const change of changes) {
      const { key } = change.change.entry
      if (hasRanges) for (const watchers of this.ranges.search([key, key])) offer(watchers, change)
      offer(this.byKey.get(key) ?? [], change)
    }
    return matched
  }

  private addRange(span: Span): Set<Watcher> {
    const watchers = new Set<Watcher>()
    this.ranges.insert(intervalOf(span), watchers)
    return watchers
  }
}

/** The least key and the greatest. */
function boundsOf(changes: readonly SharedChange[]): [string, string] {
  let least = changes[0]?.change.entry.key ?? ''
  let greatest = least
  for (const { change } of changes) {
    const { key } = change.entry
    if (key < least) least = key
    else if (key > greatest) greatest = key
  }
  return [least, greatest]
}

function nameOf({ from, to }: Span): string {
  return from + NO_END + to
}

/** The tree's intervals include their end, which `Watcher.wants` leaves out again. */
function intervalOf({ from, to }: Span): [string, string] {
  return [from, to || NO_END]
}
