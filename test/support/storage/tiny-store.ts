// The smallest store that keeps its promises: a map, sorted when it is read. For tests of state
// machines by themselves, which then do not depend on the host's stores.

import type { ByteString } from '../../../server/base/bytes.ts'
import {
  asBytes,
  cursorOver,
  type Store,
  type StoreEntry,
  type StoreRange,
  type StoreReplacement,
  type StoreSnapshot,
  type StoreTransaction,
  type StoreValue,
} from '../../../server/base/store.ts'

export class TinyStore implements Store {
  private entries = new Map<ByteString, Uint8Array>()
  private sorted: readonly ByteString[] | null = null
  private complete: (transaction: StoreTransaction) => void = () => undefined

  get(key: ByteString): Uint8Array | undefined {
    return this.entries.get(key)
  }

  find(key: ByteString): StoreValue | undefined {
    return this.get(key)
  }

  *range({ from, to, isReverse }: StoreRange): Iterable<StoreEntry> {
    for (const key of isReverse ? this.keys().toReversed() : this.keys()) {
      const value = this.entries.get(key)
      if (key >= from && key < to && value !== undefined) yield [key, value]
    }
  }

  cursor(range: StoreRange) {
    return cursorOver(this.range(range))
  }

  transact(work: (transaction: StoreTransaction) => void): void {
    const before = new Map(this.entries)
    try {
      work(this.transaction())
      this.complete(this.transaction())
    } catch (error) {
      this.entries = before
      this.sorted = null
      throw error
    }
  }

  /** Asks at the end of each transaction: then it is always whole. */
  completeBy(complete: (transaction: StoreTransaction) => void): void {
    this.complete = complete
  }

  snapshot(): StoreSnapshot {
    const copy = new TinyStore()
    copy.entries = new Map(this.entries)
    return { get: key => copy.get(key), range: range => copy.range(range), close: () => undefined }
  }

  beginReplacement(): StoreReplacement {
    const next = new Map<ByteString, Uint8Array>()
    return {
      put: entries => {
        for (const [key, value] of entries) next.set(key, value)
      },
      commit: () => {
        this.entries = next
        this.sorted = null
      },
      abort: () => next.clear(),
    }
  }

  /** All that it holds, key and value in latin1, in order: for comparing two stores. */
  dump(): readonly string[] {
    return this.keys().map(key => {
      const value = Buffer.from(this.entries.get(key) ?? []).toString('latin1')
      return `${JSON.stringify(key)}=${value}`
    })
  }

  private transaction(): StoreTransaction {
    return {
      get: key => this.get(key),
      find: key => this.get(key),
      range: range => this.range(range),
      cursor: range => this.cursor(range),
      put: (key, value) => {
        this.entries.set(key, asBytes(value))
        this.sorted = null
      },
      delete: key => {
        this.entries.delete(key)
        this.sorted = null
      },
    }
  }

  private keys(): readonly ByteString[] {
    this.sorted ??= [...this.entries.keys()].sort()
    return this.sorted
  }
}
