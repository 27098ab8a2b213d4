// Sums keys and bytes by folder, in bounded memory: among too many folders the smallest lose their
// names, and stay in the total.

import type { ByteString } from '../../base/bytes.ts'
import { tieBreakOf } from '../../shardkv/kv/list-cuts.ts'
import type { FolderCount, SizedSpan } from '../../shardkv/kv/list-sizes.ts'

/** The memory for the folders of one set of tallies: about 18,000 short names. */
const MEMORY_BYTES_MAX = 2 * 1024 * 1024
const ENTRY_BYTES = 100

export class Tally {
  keys = 0
  bytes = 0
  /** The sum of each key's squared size. */
  squares = 0
  /** By name; '' has the keys in no folder. */
  readonly folders = new Map<ByteString, FolderCount>()
  /** Whether folders were dropped. One that was met again afterwards has too low a count. */
  isPruned = false
  memoryBytes = 0

  add({ folders, squares }: SizedSpan): this {
    this.squares += squares
    for (const folder of folders) {
      this.keys += folder.keys
      this.bytes += folder.bytes
      this.addFolder(folder, 1)
    }
    return this
  }

  /** Adds `scale` times the other tally. */
  merge(other: Tally, scale = 1): void {
    this.keys += scale * other.keys
    this.bytes += scale * other.bytes
    this.squares += scale * other.squares
    this.isPruned ||= other.isPruned
    for (const folder of other.folders.values()) this.addFolder(folder, scale)
  }

  /** Drops the folders up to a value of `weightOf`. */
  dropUpTo(weight: number): void {
    for (const [name, folder] of this.folders) {
      if (weightOf(folder) > weight) continue
      this.folders.delete(name)
      this.memoryBytes -= ENTRY_BYTES + name.length
      this.isPruned = true
    }
  }

  private addFolder({ name, keys, bytes }: FolderCount, scale: number): void {
    const known = this.folders.get(name)
    if (known === undefined) {
      this.folders.set(name, { name, keys: scale * keys, bytes: scale * bytes })
      this.memoryBytes += ENTRY_BYTES + name.length
    } else {
      known.keys += scale * keys
      known.bytes += scale * bytes
    }
  }
}

/** Drops the smaller half of all folders until the tallies fit their memory. */
export function prune(holders: readonly { readonly tally: Tally }[]): void {
  while (holders.reduce((sum, { tally }) => sum + tally.memoryBytes, 0) > MEMORY_BYTES_MAX) {
    const weights: number[] = []
    for (const { tally } of holders) {
      for (const one of tally.folders.values()) if (one.name !== '') weights.push(weightOf(one))
    }
    const median = new Float64Array(weights).sort()[weights.length >> 1]
    if (median === undefined) return
    for (const { tally } of holders) tally.dropUpTo(median)
  }
}

function weightOf({ name, bytes }: FolderCount): number {
  return name === '' ? Number.POSITIVE_INFINITY : bytes + tieBreakOf(name)
}
