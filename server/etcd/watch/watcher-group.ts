// Watchers by their keys, so that a change finds its own without passing the others.

import { IntervalTree } from '@flatten-js/interval-tree'
import type { ByteString } from '../../base/bytes.ts'
import type { Span } from '../../shardkv/keyspaces/calls.ts'
import type { SharedChange, Watcher } from './watcher.ts'

/** Sorts after every byte string. */
const NO_END = '\u0100'
/**
 * With more offers than both of these allow, the ranges overlap so much that a list for each would take
 * long and much memory. Each range is then offered all changes.
 */
const OFFERS_MIN = 100_000
const OFFERS_PER_CHANGE = 4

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

  /**
   * The watchers that may want some of these changes, each with those in their order. Watchers of the
   * same keys share one list. A watcher that leaves during the iteration is skipped.
   */
  *offer(changes: readonly SharedChange[]): Generator<readonly [Watcher, readonly SharedChange[]]> {
    const offers = this.rangeOffers(changes)
    for (const change of this.byKey.size > 0 ? changes : []) {
      const watchers = this.byKey.get(change.change.entry.key)
      if (watchers !== undefined) offers.getOrInsertComputed(watchers, () => []).push(change)
    }
    for (const [watchers, offered] of offers)
      for (const watcher of watchers) yield [watcher, offered]
  }

  private rangeOffers(changes: readonly SharedChange[]): Map<Set<Watcher>, SharedChange[]> {
    const offers = new Map<Set<Watcher>, SharedChange[]>()
    // The keys of a bulk write are mostly neighbours, so one search can rule out all ranges.
    if (this.byRange.size === 0 || !this.ranges.intersect_any(boundsOf(changes))) return offers
    let left = Math.max(OFFERS_MIN, OFFERS_PER_CHANGE * changes.length)
    for (const change of changes) {
      const { key } = change.change.entry
      const ranges: readonly Set<Watcher>[] = this.ranges.search([key, key])
      for (const watchers of ranges) offers.getOrInsertComputed(watchers, () => []).push(change)
      left -= ranges.length
      if (left >= 0) continue
      const all = [...changes]
      const overlapped: readonly Set<Watcher>[] = this.ranges.search(boundsOf(changes))
      return new Map(overlapped.map(watchers => [watchers, all]))
    }
    return offers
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
