// The successive polls of one group by a node's feed (cluster-feed.ts). A long poll names the shards
// whose changes it waits for, so it must be replaced when the feed begins to follow another shard.

import type { Positions } from './positions.ts'
import { type ChangesReply, type Sources, sleep } from './sources.ts'

/**
 * A replaced poll stays open at the group for up to FEED_WAIT_MS. Each one that is still open delays
 * the next replacement by this time, which keeps their number below 30.
 */
const REPLACE_PAUSE_MS = 2

export class GroupPoller {
  readonly gid: number
  private readonly sources: Sources
  /** Whether the group has reported its shards. Until then it is asked to reply at once. */
  private hasReported = false
  private openPolls = 0
  private onRefresh: () => void = () => undefined

  constructor(sources: Sources, gid: number) {
    this.sources = sources
    this.gid = gid
  }

  /** Has the group report its shards now, without waiting for the end of a long poll. */
  refresh(): void {
    this.hasReported = false
    this.onRefresh()
  }

  /** Requests the changes after `positions`. Resolves to null if the group did not reply. */
  async poll(positions: Positions): Promise<ChangesReply | null | 'replaced'> {
    const { gid, hasReported: isPatient } = this
    this.openPolls += 1
    const replied = this.sources
      .changes({ type: 'changes', gid, after: positions.known(), isPatient })
      .finally(() => {
        this.openPolls -= 1
      })
    // Only a long poll is replaced, so that a series of new watches cannot starve the others.
    const reply = await (isPatient ? Promise.race([replied, this.nextRefresh()]) : replied)
    if (reply !== 'replaced') this.hasReported = reply !== null
    else if (this.openPolls > 1) await sleep(REPLACE_PAUSE_MS * (this.openPolls - 1))
    return reply
  }

  private nextRefresh(): Promise<'replaced'> {
    return new Promise(resolve => {
      this.onRefresh = () => resolve('replaced')
    })
  }
}
