// Lets the `transact` calls of one Clerk take turns on the keys that they both read and change. Of
// the runs that have read the same version only one can commit, and each of the others would cost
// the cluster a log round to find that out. They wait here instead, and run again in their turn.
//
// A turn is only a hint. Isolation rests on the commit's checks, so a turn may end at any time.

import type { Check } from './transaction.ts'

/** A turn ends by itself, so that a slow callback or an unreachable group holds nobody up for long. */
const TURN_MS_MAX = 200
/** A call goes on without its turn after this long, since calls on fewer keys may overtake it. */
const WAIT_MS_MAX = 1_000
/** The most of a call's remaining time that it spends on one wait. */
const LEFT_SHARE = 1 / 4

/** One call's place in the queues of its keys. */
export class Turn {
  state: 'waiting' | 'granted' | 'ended' = 'waiting'
  /** A key that another call has changed since this one read it; null if none is known. */
  outdatedKey: string | null = null
  timer: NodeJS.Timeout | undefined
  endWait: () => void = () => undefined
  /** Resolves once the state is no longer `waiting`. */
  readonly waited: Promise<void> = new Promise(resolve => {
    this.endWait = resolve
  })
  readonly updates: readonly Check[]

  constructor(updates: readonly Check[]) {
    this.updates = updates
  }
}

export class CommitTurns {
  /** The keys of the granted turns. */
  private readonly taken = new Set<string>()
  /** For each key: the waiting turns, oldest first, with the version that each has read. */
  private readonly queues = new Map<string, Map<Turn, number>>()

  /** Asks for all keys at once, so turns cannot deadlock. The caller must `end` the turn. */
  request(updates: readonly Check[], leftMs: number): Turn {
    const turn = new Turn(updates)
    if (this.tryGrant(turn)) return turn
    for (const { key, version } of updates)
      this.queues.set(key, (this.queues.get(key) ?? new Map<Turn, number>()).set(turn, version))
    this.endAfter(turn, Math.max(1, Math.min(WAIT_MS_MAX, leftMs * LEFT_SHARE)))
    return turn
  }

  /** Tells the waiting calls that these versions, and so all earlier ones, were replaced. */
  onCommitted(updates: readonly Check[]): void {
    for (const { key, version } of updates) {
      for (const [turn, read] of this.queues.get(key) ?? []) {
        if (read <= version) turn.outdatedKey ??= key
      }
    }
  }

  /** Ends the turn or the wait for it. Does nothing the second time. */
  end(turn: Turn): void {
    const { state, updates } = turn
    turn.state = 'ended'
    clearTimeout(turn.timer)
    if (state === 'waiting') this.leaveQueues(turn)
    if (state !== 'granted') return
    for (const { key } of updates) this.taken.delete(key)
    for (const { key } of updates) {
      for (const next of this.queues.get(key)?.keys() ?? []) if (this.tryGrant(next)) break
    }
  }

  private tryGrant(turn: Turn): boolean {
    if (turn.updates.some(({ key }) => this.taken.has(key))) return false
    for (const { key } of turn.updates) this.taken.add(key)
    turn.state = 'granted'
    this.leaveQueues(turn)
    this.endAfter(turn, TURN_MS_MAX)
    return true
  }

  private leaveQueues(turn: Turn): void {
    for (const { key } of turn.updates) {
      const queue = this.queues.get(key)
      if (queue?.delete(turn) && queue.size === 0) this.queues.delete(key)
    }
    turn.endWait()
  }

  private endAfter(turn: Turn, ms: number): void {
    clearTimeout(turn.timer)
    turn.timer = setTimeout(() => this.end(turn), ms)
  }
}
