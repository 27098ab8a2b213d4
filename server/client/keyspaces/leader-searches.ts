// Limits a link's attempts on a group that has lost its leader. The batches of 1,000 keyspaces would
// each retry ten times a second, and take the CPU that the election needs. A few find the new leader
// as soon as all would, and the others then follow at once.

import type { Environment } from './keyspace-client.ts'

/** Times are in ms of `nowMs`. */
type Search = {
  /** When an attempt on the group last failed. */
  failedAt: number
  /** When the current round began, and how many attempts it has let through. */
  roundAt: number
  attempts: number
  /** What the round's other attempts wait for; null while there are none. */
  waiting: PromiseWithResolvers<Waited> | null
}

/** `failed`: an attempt has failed in the round, as the one that waited would have. */
export type Waited = 'found' | 'failed' | 'unknown'

export const ROUND_MS = 100
export const ROUND_ATTEMPTS_MAX = 16
/** Without a failure for this long, the leader may only be slow, and nothing is held back. */
const SEARCH_MS = 1_000

export class LeaderSearches {
  private readonly environment: Environment
  private readonly byGroup = new Map<number, Search>()

  constructor(environment: Environment) {
    this.environment = environment
  }

  /** Null if an attempt on the group may begin now. Otherwise it asks again after the wait. */
  wait(gid: number): Promise<Waited> | null {
    const search = this.byGroup.get(gid)
    if (search === undefined) return null
    if (search.waiting !== null) return search.waiting.promise
    const now = this.environment.nowMs()
    if (now - search.failedAt > SEARCH_MS) this.byGroup.delete(gid)
    if (now - search.roundAt >= ROUND_MS) Object.assign(search, { roundAt: now, attempts: 0 })
    if (search.attempts++ < ROUND_ATTEMPTS_MAX) return null
    const waiting = Promise.withResolvers<Waited>()
    search.waiting = waiting
    void this.environment.idle(ROUND_MS).then(() => {
      search.waiting = null
      waiting.resolve(search.failedAt >= search.roundAt ? 'failed' : 'unknown')
    })
    return waiting.promise
  }

  /** A node could not be reached, or knows no leader. */
  onFailure(gid: number): void {
    const now = this.environment.nowMs()
    const first = { failedAt: now, roundAt: now, attempts: 0, waiting: null }
    this.byGroup.getOrInsert(gid, first).failedAt = now
  }

  /** A leader has responded, even if only to refuse. */
  onLeader(gid: number): void {
    this.byGroup.get(gid)?.waiting?.resolve('found')
    this.byGroup.delete(gid)
  }
}
