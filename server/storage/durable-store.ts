// What the stores on disk and in memory do alike: transactions that happen as a whole or not at all,
// snapshots, and a second state that takes the first one's place. What a state is kept in is theirs.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import type {
  Store,
  StoreEntry,
  StoreRange,
  StoreReader,
  StoreReplacement,
  StoreSnapshot,
  StoreTransaction,
  StoreValue,
} from '../base/store.ts'
import { StoreOwner } from './owner.ts'
import { assertKey, compactValue } from './tree.ts'

/** All keys and values of one time. */
export interface StoreState extends StoreReader {
  find(key: ByteString): StoreValue | undefined
  /** Null deletes the key. Returns what `restore` needs to take it back. */
  set(key: ByteString, value: StoreValue | null): StoreValue | null | undefined
  /** Takes back a `set`; of several the last one first. */
  restore(key: ByteString, before: StoreValue | null | undefined): void
  /** As it is now, whatever is changed later. */
  hold(): { readonly state: StoreReader; readonly release: () => void }
}

/** A store that can be made durable, or pretends to (memory.ts). */
export abstract class DurableStore<State extends StoreState = StoreState> implements Store {
  protected current: State
  /** Being filled, to take the place of the current one. */
  protected replacement: State | null = null
  private isInTransaction = false
  private readonly owner = new StoreOwner()

  constructor(state: State) {
    this.current = state
  }

  /** Resolves when all transactions so far are durable; rejects when they never will be. */
  abstract flush(): Promise<void>
  /** Flushes, and lets go of everything. Snapshots must be closed before. */
  abstract close(): Promise<void>
  /** Bytes on disk, or in memory. */
  abstract get sizeBytes(): number

  protected abstract emptyState(): State
  /** What the replacement keeps of a value that lies in one buffer with all others of its `put`. */
  protected toFill(value: Uint8Array): Uint8Array {
    return compactValue(value)
  }
  /** Entries were put into the replacement. */
  protected onFilled(_state: State): void {}
  /** The replacement is the current state now. */
  protected onReplaced(): void {}
  protected onAborted(_state: State): void {}

  get(key: ByteString): Uint8Array | undefined {
    return this.current.get(key)
  }

  find(key: ByteString): StoreValue | undefined {
    return this.current.find(key)
  }

  range(range: StoreRange): Iterable<StoreEntry> {
    return {
      [Symbol.iterator]: () => {
        this.complete()
        return this.current.range(range)[Symbol.iterator]()
      },
    }
  }

  transact(work: (transaction: StoreTransaction) => void): void {
    this.change(work)
    this.owner.onTransaction()
  }

  completeBy(complete: (transaction: StoreTransaction) => void): void {
    this.owner.take(complete)
  }

  snapshot(): StoreSnapshot {
    this.refuseWithin('no snapshot is taken within a transaction')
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
          filled.set(key, this.toFill(value))
        }
        this.onFilled(filled)
      },
      commit: () => {
        assertOpen()
        this.refuseWithin('no replacement within a transaction')
        this.current = filled
        this.replacement = null
        this.owner.onReplaced()
        this.onReplaced()
      },
      abort: () => {
        if (this.replacement !== filled) return
        this.replacement = null
        this.onAborted(filled)
      },
    }
  }

  protected refuseWithin(claim: string): void {
    assert(!this.isInTransaction, claim)
  }

  /** Has what the owner holds back put in. */
  protected complete(): void {
    this.owner.ask(work => this.change(work))
  }

  private change(work: (transaction: StoreTransaction) => void): void {
    this.refuseWithin('transactions are not nested')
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
        range: range => state.range(range),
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
