// The logic that the disk store and the memory store share: atomic transactions, snapshots, and
// replacing the whole state, as when a peer's snapshot arrives. Subclasses decide how a state is
// kept.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import type {
  Store,
  StoreCursor,
  StoreEntry,
  StoreRange,
  StoreReader,
  StoreReplacement,
  StoreSnapshot,
  StoreTransaction,
  StoreValue,
  ValueHead,
} from '../base/store.ts'
import { DeferredWrites } from './deferred-writes.ts'
import { assertKey, compactValue } from './tree.ts'

/** All keys and values at one moment. */
export interface StoreState extends StoreReader {
  /** Like `get`, but returns the value as it was put, without converting it to bytes. */
  find(key: ByteString): StoreValue | undefined
  findHead(key: ByteString): StoreValue | ValueHead | undefined
  cursor(range: StoreRange): StoreCursor
  /** A null value deletes the key. Returns what `restore` needs to undo the change. */
  set(key: ByteString, value: StoreValue | null): StoreValue | null | undefined
  /** Undoes a `set`. Several must be undone in reverse order. */
  restore(key: ByteString, before: StoreValue | null | undefined): void
  /** Returns a view that later changes do not affect, valid until `release`. */
  hold(): { readonly state: StoreReader; readonly release: () => void }
}

/** A store that can be flushed. The memory store only simulates durability. */
export abstract class DurableStore<State extends StoreState = StoreState> implements Store {
  protected current: State
  /** The state that is being filled to replace the current one. */
  protected replacement: State | null = null
  private isInTransaction = false
  private readonly deferred = new DeferredWrites()

  constructor(state: State) {
    this.current = state
  }

  /** Resolves when all transactions so far are durable; rejects when they never will be. */
  abstract flush(): Promise<void>
  /** Flushes and frees all resources. Snapshots must be closed first. */
  abstract close(): Promise<void>
  /** The store's size on disk or, for the memory store, in memory. */
  abstract get sizeBytes(): number

  protected abstract emptyState(): State
  /**
   * Prepares a value for the replacement. By default it is copied out of the large buffer that it
   * arrived in.
   */
  protected valueToKeep(value: Uint8Array): Uint8Array {
    return compactValue(value)
  }
  /** Called after entries were put into the replacement. */
  protected onFilled(_state: State): void {}
  /** Called after the replacement became the current state. */
  protected onReplaced(): void {}
  protected onAborted(_state: State): void {}

  get isBacklogged(): boolean {
    return false
  }

  get(key: ByteString): Uint8Array | undefined {
    return this.current.get(key)
  }

  find(key: ByteString): StoreValue | undefined {
    return this.current.find(key)
  }

  findHead(key: ByteString): StoreValue | ValueHead | undefined {
    return this.current.findHead(key)
  }

  range(range: StoreRange): Iterable<StoreEntry> {
    return {
      [Symbol.iterator]: () => {
        this.complete()
        return this.current.range(range)[Symbol.iterator]()
      },
    }
  }

  cursor(range: StoreRange): StoreCursor {
    this.complete()
    return this.current.cursor(range)
  }

  transact(work: (transaction: StoreTransaction) => void): void {
    this.change(work)
    this.deferred.onTransaction()
  }

  completeBy(complete: (transaction: StoreTransaction) => void): void {
    this.deferred.register(complete)
  }

  snapshot(): StoreSnapshot {
    this.assertNoTransaction('no snapshot is taken within a transaction')
    this.complete()
    const { state, release } = this.current.hold()
    let isClosed = false
    const open = () => {
      assert(!isClosed, 'a snapshot is not used after its end')
      return state
    }
    return {
      get: key => open().get(key),
      range: range => ({ [Symbol.iterator]: () => open().range(range)[Symbol.iterator]() }),
      close: () => {
        if (!isClosed) release()
        isClosed = true
      },
    }
  }

  beginReplacement(): StoreReplacement {
    const filled = this.emptyState()
    this.replacement = filled
    const assertOpen = () =>
      assert(this.replacement === filled, 'a replacement is used until its end')
    return {
      put: entries => {
        assertOpen()
        for (const [key, value] of entries) {
          assertKey(key)
          filled.set(key, this.valueToKeep(value))
        }
        this.onFilled(filled)
      },
      commit: () => {
        assertOpen()
        this.replaceState(filled)
        this.onReplaced()
      },
      abort: () => {
        if (this.replacement !== filled) return
        this.replacement = null
        this.onAborted(filled)
      },
    }
  }

  protected replaceState(state: State): void {
    this.assertNoTransaction('no replacement within a transaction')
    this.current = state
    this.replacement = null
    this.deferred.onReplaced()
  }

  protected assertNoTransaction(claim: string): void {
    assert(!this.isInTransaction, claim)
  }

  /** Has the state machine write the changes that it has deferred (`Store.completeBy`). */
  protected complete(): void {
    this.deferred.collect(work => this.change(work))
  }

  private change(work: (transaction: StoreTransaction) => void): void {
    this.assertNoTransaction('transactions are not nested')
    const state = this.current
    const undo: (readonly [ByteString, StoreValue | null | undefined])[] = []
    const change = (key: ByteString, value: StoreValue | null) => {
      assert(this.isInTransaction, 'a transaction is not used after its end')
      assertKey(key)
      undo.push([key, state.set(key, value)])
    }
    this.isInTransaction = true
    try {
      work({
        get: key => state.get(key),
        find: key => state.find(key),
        findHead: key => state.findHead(key),
        range: range => state.range(range),
        cursor: range => state.cursor(range),
        put: (key, value) => change(key, value instanceof Uint8Array ? compactValue(value) : value),
        delete: key => change(key, null),
      })
    } catch (error) {
      for (const [key, before] of undo.reverse()) state.restore(key, before)
      throw error
    } finally {
      this.isInTransaction = false
    }
  }
}
