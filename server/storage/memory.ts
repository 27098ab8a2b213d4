// The in-memory counterpart of lmdb/lmdb-store.ts, for the simulation, tests and `--storage
// memory`. It keeps a copy of the state as of the last flush, which is what a simulated crash
// leaves.

import type { ByteString } from '../base/bytes.ts'
import {
  asBytes,
  cursorOver,
  type StoreCursor,
  type StoreEntry,
  type StoreRange,
  type StoreValue,
} from '../base/store.ts'
import { DurableStore, type StoreState } from './durable-store.ts'
import { newTree, type Tree, treeRange } from './tree.ts'

class TreeState implements StoreState {
  /** The total size of keys and values. */
  bytes = 0
  private readonly tree: Tree<Uint8Array>

  constructor(tree: Tree<Uint8Array> = newTree()) {
    this.tree = tree
  }

  get(key: ByteString): Uint8Array | undefined {
    return this.tree.get(key)
  }

  find(key: ByteString): Uint8Array | undefined {
    return this.tree.get(key)
  }

  findHead(key: ByteString): Uint8Array | undefined {
    return this.tree.get(key)
  }

  /** The entries of a range in key order. An iteration does not see changes made after it began. */
  range(range: StoreRange): Iterable<StoreEntry> {
    return { [Symbol.iterator]: () => treeRange(this.tree.clone(), range) }
  }

  cursor(range: StoreRange): StoreCursor {
    return cursorOver(this.range(range))
  }

  set(key: ByteString, value: StoreValue | null): Uint8Array | undefined {
    const before = this.tree.get(key)
    if (before !== undefined) this.bytes -= key.length + before.length
    if (value !== null) {
      this.tree.set(key, asBytes(value))
      this.bytes += key.length + value.length
    } else if (before !== undefined) {
      this.tree.delete(key)
    }
    return before
  }

  restore(key: ByteString, before: StoreValue | null | undefined): void {
    this.set(key, before ?? null)
  }

  hold(): ReturnType<StoreState['hold']> {
    return { state: this.clone(), release: () => {} }
  }

  clone(): TreeState {
    const state = new TreeState(this.tree.clone())
    state.bytes = this.bytes
    return state
  }
}

export class MemoryStore extends DurableStore<TreeState> {
  private durable: TreeState

  constructor(state = new TreeState()) {
    super(state)
    this.durable = state.clone()
  }

  /** Remembers the current state as the durable one. The work is done before the call returns. */
  flush(): Promise<void> {
    this.assertNoTransaction('no flush within a transaction')
    this.complete()
    this.durable = this.current.clone()
    return Promise.resolve()
  }

  /** Returns the store as a power cut would leave it. Do not use this instance afterwards. */
  crash(): MemoryStore {
    return new MemoryStore(this.durable.clone())
  }

  close(): Promise<void> {
    return this.flush()
  }

  get sizeBytes(): number {
    return this.current.bytes
  }

  protected emptyState(): TreeState {
    return new TreeState()
  }
}
