// Tracks whether the state machine may have deferred writes, and collects them on demand. See
// `Store.completeBy`.

import type { StoreTransaction } from '../base/store.ts'

type Work = (transaction: StoreTransaction) => void

export class DeferredWrites {
  private complete: Work = () => {}
  private isComplete = true

  /** Registers a new state machine. The deferred writes of the previous one are dropped. */
  register(complete: Work): void {
    this.complete = complete
    this.isComplete = true
  }

  /** After any transaction, the state machine may have deferred writes. */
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
