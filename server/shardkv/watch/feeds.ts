// Serves the `changes` requests with which nodes feed their clients' watches. A node long-polls
// each group's leader, which responds as soon as there is a change (recent.ts).

import { FEED_WAIT_MS, FEEDS_MAX, LIST_BYTES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { refusalOf } from '../kv/list.ts'
import type { ChangesRequest } from '../kv/operation.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import { type Change, type RecentChanges, weightOf } from './recent.ts'

type Context = MachineContext<ShardkvReply>
type Waiting = { readonly id: number; readonly request: ChangesRequest; readonly until: number }

export class Feeds {
  private readonly state: GroupState
  private readonly recent: RecentChanges
  private waiting: Waiting[] = []

  constructor(state: GroupState, recent: RecentChanges) {
    this.state = state
    this.recent = recent
  }

  get wakeAt(): number {
    return this.waiting[0]?.until ?? Number.POSITIVE_INFINITY
  }

  onRequest(id: number, request: ChangesRequest, context: Context): void {
    const { isLeader, leader, now } = context
    const refusal = refusalOf(request, this.state)
    if (refusal !== null) return context.reply(id, refusal)
    if (!isLeader) return context.reply(id, { type: 'notLeader', leader })
    if (this.waiting.length >= FEEDS_MAX) return context.reply(id, { type: 'overloaded' })
    const until = now.micros + (request.isPatient ? FEED_WAIT_MS * 1000 : 0)
    if (!this.tryRespond({ id, request, until }, context)) this.waiting.push({ id, request, until })
  }

  /**
   * Responds to the waiting requests that an apply, a timeout or a loss of leadership has ended.
   */
  tick(context: Context): void {
    const { hasNews } = this.recent
    const { micros } = context.now
    if (this.waiting.length > 0 && (hasNews || micros >= this.wakeAt || !context.isLeader)) {
      this.waiting = this.waiting.filter(waiting => !this.tryRespond(waiting, context))
    }
    this.recent.hasNews = false
  }

  /**
   * Responds if there is a change, a gap or a timeout. Returns false if the request keeps waiting.
   */
  private tryRespond({ id, request, until }: Waiting, context: Context): boolean {
    const { isLeader, leader, now } = context
    if (!isLeader) {
      context.reply(id, { type: 'notLeader', leader })
      return true
    }
    if (this.state.isRestoring) {
      context.reply(id, { type: 'restoring' })
      return true
    }
    const changes: Change[] = []
    const served: { shard: number; version: number }[] = []
    let bytes = 0
    let isNews = now.micros >= until
    for (const [shard, version] of request.after) {
      const known = this.recent.after(shard, version)
      const state = this.state.shard(shard)
      // The changes are not remembered here. Respond at once, so that the node learns of the gap.
      if (known === null && isServed(state) && state.version > version) isNews = true
      for (const change of known ?? []) {
        if (bytes > LIST_BYTES_MAX) break
        changes.push(change)
        bytes += weightOf(change)
      }
    }
    if (!isNews && changes.length === 0) return false
    for (const [shard, state] of this.state.shards) {
      if (isServed(state)) served.push({ shard, version: state.version })
    }
    context.reply(id, { type: 'changes', served, changes })
    return true
  }
}
