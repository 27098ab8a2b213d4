// Commits the runs of one `transact` call, in turn with the Clerk's other calls (commit-turns.ts).

import type { CallTime } from '../calls/retry.ts'
import type { CommitTurns, Turn } from './commit-turns.ts'
import type { AtomicOperation } from './form.ts'
import type { Check } from './transaction.ts'

/** `key` has changed since it was read. */
export type Rejected = { readonly isDone: false; readonly key: string }
export type Commit = (
  checks: readonly Check[],
  operations: readonly AtomicOperation[],
) => Promise<{ readonly isDone: true } | Rejected>

type Options = {
  readonly turns: CommitTurns
  readonly send: Commit
  readonly time: CallTime
  /** When the call stops retrying, in ms of `performance.now()`. */
  readonly retryUntil: number
}

export class Committer {
  private readonly options: Options
  private turn: Turn | null = null

  constructor(options: Options) {
    this.options = options
  }

  /** Whether the other calls wait for this one, whose next run should therefore start at once. */
  get hasTurn(): boolean {
    return this.turn?.state === 'granted'
  }

  /**
   * Rejects a run without sending it if its reads are outdated while it waits. The call then keeps
   * its turn, and its next run is sent in any case.
   */
  readonly commit: Commit = async (checks, operations) => {
    const { turns, send, time, retryUntil } = this.options
    const updates = updatesOf(checks, operations)
    if (this.turn === null && updates.length > 0) {
      const turn = turns.request(updates, retryUntil - performance.now())
      this.turn = turn
      if (turn.state === 'waiting') await time.during(turn.waited)
      if (turn.outdatedKey !== null) return { isDone: false, key: turn.outdatedKey }
    }
    const result = await send(checks, operations)
    if (result.isDone) turns.onCommitted(updates)
    this.endTurn()
    return result
  }

  endTurn(): void {
    if (this.turn !== null) this.options.turns.end(this.turn)
    this.turn = null
  }
}

/** The checks of the keys that get a new version. A touch keeps the old one. */
function updatesOf(checks: readonly Check[], operations: readonly AtomicOperation[]): Check[] {
  const changed = new Set(operations.filter(({ op }) => op !== 'touch').map(({ key }) => key))
  return checks.filter(({ key }) => changed.has(key))
}
