// A state machine may keep frequently changed entries in memory and defer writing them to the
// store. This file tracks whether such writes can be outstanding, and has the state machine write
// them before the store is scanned, snapshotted or flushed. See `Store.completeBy`.

import type { StoreTransaction } from '../base/store.ts'

type Work = (transaction: StoreTransaction) => void

export class DeferredWrites {
  /** The state machine's callback that writes its deferred changes. */
  private complete: Work = () => {}
  /** True if no transaction has run since the deferred changes were last written. */
  private isComplete = true

  /** Registers a new state machine. The deferred writes of the previous one are dropped. */
  register(complete: Work): void {
    this.complete = complete
    this.isComplete = true
  }

  /** Records a transaction, after which the state machine may have deferred writes. */
  onTransaction(): void {
    this.isComplete = false
  }

  /** The state was replaced, so the deferred writes of the old state are obsolete. */
  onReplaced(): void {
    this.isComplete = true
  }

  /** Writes the deferred changes in one transaction, if there can be any. */
  collect(transact: (work: Work) => void): void {
    if (this.isComplete) return
    transact(this.complete)
    this.isComplete = true
  }
}
