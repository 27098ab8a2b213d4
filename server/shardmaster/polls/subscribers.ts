// Delivers new configurations to long-polling subscribers: watching clients and polling groups. Any
// replica responds from what it has applied, since a decided configuration never changes. Every
// subscriber gets a response within CONFIG_POLL_MS.

import type { Address, Message } from '../../base/contract.ts'
import { CONFIG_POLL_MS, CONFIG_POLLS_MAX, WATCHES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { isSupersededBy } from '../../paxos/forced-recovery.ts'
import type { Config } from '../config/config.ts'
import { deltaOf } from '../config/delta.ts'
import type { ConfigHistory } from '../config/history.ts'
import type { ShardmasterReply } from '../operation.ts'
import type { EmptyStarts } from '../recovery/empty-start.ts'
import { readIncarnation } from '../recovery/incarnations.ts'
import { type Waiter, WaitList } from './wait-list.ts'

type Context = MachineContext<ShardmasterReply>
type Poll = Extract<Message, { type: 'configPoll' }>
type Poller = { readonly address: Address; readonly takesDeltas: boolean }

/** Watching clients and polling groups of one replica. */
export class Subscribers {
  private readonly history: ConfigHistory
  private readonly emptyStarts: EmptyStarts
  /** The waiting clients, by request id. */
  private readonly watches = new WaitList<number, number>(WATCHES_MAX)
  /** The waiting replicas of groups, by `gid/replica`. */
  private readonly polls = new WaitList<string, Poller>(CONFIG_POLLS_MAX)
  /** Each configuration's delta, which is computed once for all groups; null if it has none. */
  private readonly deltas = new WeakMap<Config, Uint8Array | null>()
  /** The newest configuration that waiting subscribers were notified of. */
  private notifiedNum = -1

  constructor(history: ConfigHistory, emptyStarts: EmptyStarts) {
    this.emptyStarts = emptyStarts
    this.history = history
  }

  get counts(): { readonly watches: number; readonly polls: number } {
    return { watches: this.watches.size, polls: this.polls.size }
  }

  /**
   * When the next subscriber needs a response, in µs of the monotonic clock. 0 if a configuration
   * has arrived by snapshot and has not been sent yet.
   */
  get wakeAt(): number {
    const { watches, polls } = this
    const isNews = this.history.latestNum > this.notifiedNum
    if (isNews && watches.size + polls.size > 0) return 0
    return Math.min(watches.firstDeadline, polls.firstDeadline)
  }

  /**
   * Responds to a client with the configuration after `after`, now or once it exists. A negative
   * `after` asks for the first configuration.
   */
  onWatch(id: number, after: number, context: Context): void {
    const waiter = { requester: id, after: Math.max(after, -1) }
    if (waiter.after < this.history.latestNum) {
      this.answerWatch(waiter, context)
      return
    }
    const dropped = this.watches.add(id, waiter, context.now.micros)
    if (dropped !== null) context.reply(dropped.requester, { type: 'overloaded' })
  }

  /**
   * Responds to a group's replica with the configurations after `after`, now or once they exist.
   * The poll replaces that replica's earlier one.
   */
  onPoll(requester: Address, { after, takesDeltas = false }: Poll, context: Context): void {
    const key = `${requester.gid}/${requester.replica}`
    const waiter = { requester: { address: requester, takesDeltas }, after: Math.max(after, -1) }
    if (waiter.after < this.history.latestNum) {
      this.polls.delete(key)
      if (waiter.after === -1) this.answerFirstPoll(requester, context)
      else this.answerPolls([waiter], context)
      return
    }
    // All polls of one interval end together, so the groups of a host poll again in one write.
    const { micros } = context.now
    const dropped = this.polls.add(key, waiter, micros - (micros % (CONFIG_POLL_MS * 1000)))
    if (dropped !== null) this.answerPolls([dropped], context)
  }

  /**
   * Rejects a poll from an incarnation of the group other than the recorded one. A poll that names
   * no incarnation gets no response, and is repeated.
   */
  rejectPoll(requester: Address, { after, life }: Poll, context: Context): void {
    if (life === undefined) return
    const latest = this.history.latestNum
    const isSuperseded = isSupersededBy(life, readIncarnation(context.store, requester.gid).id)
    const why = { data: 'other', ...(isSuperseded && { isSuperseded }) } as const
    context.send([requester], { type: 'configs', after, configs: [], latest, ...why })
  }

  /** Responds to all subscribers whose next configuration has been applied. */
  notifyNew(context: Context): void {
    const { latestNum } = this.history
    if (latestNum <= this.notifiedNum) return
    if (this.notifiedNum < this.history.first && this.history.first > 0) this.dismissPolls(context)
    this.notifiedNum = latestNum
    this.answerPolls(this.polls.takeBehind(latestNum), context)
    for (const watch of this.watches.takeBehind(latestNum)) this.answerWatch(watch, context)
  }

  /**
   * Sends empty responses after a rebuild of the history, so that the groups poll again. Their
   * waiting polls were not checked against the incarnations that the rebuild recorded.
   */
  private dismissPolls({ send }: Context): void {
    const latest = this.history.latestNum
    for (const { requester, after } of this.polls.takeBehind(latest)) {
      send([requester.address], { type: 'configs', after, configs: [], latest })
    }
  }

  /** Responds to all subscribers whose wait has timed out. */
  notifyTimedOut(context: Context): void {
    const { micros } = context.now
    this.answerPolls(this.polls.takeTimedOut(micros), context)
    for (const watch of this.watches.takeTimedOut(micros)) this.answerWatch(watch, context)
  }

  private answerWatch({ requester, after }: Waiter<number>, context: Context): void {
    const next = this.history.read(context.store, this.history.successor(after))
    const config = next ?? this.history.latest
    if (config === null) context.reply(requester, { type: 'notLeader', leader: null })
    else context.reply(requester, { type: 'config', config, isNew: next !== null })
  }

  /** Responds to a group that has no configuration yet. */
  private answerFirstPoll(requester: Address, context: Context): void {
    const { from } = readIncarnation(context.store, requester.gid)
    const first =
      from > 0
        ? this.emptyStarts.firstFor(requester.gid, from, context)
        : this.history.firstFor(context.store, requester.gid)
    if (first === null) return
    const configs = this.history.after(context.store, first - 1)
    const answer = { type: 'configs', after: -1, configs, latest: this.history.latestNum } as const
    context.send([requester], from > 0 ? { ...answer, data: 'lost' } : answer)
  }

  /** Sends one message to all replicas that lack the same configurations, in the same encoding. */
  private answerPolls(polls: readonly Waiter<Poller>[], context: Context): void {
    const batches = new Map<string, { after: number; takesDeltas: boolean; to: Address[] }>()
    for (const { requester, after } of polls) {
      const { address, takesDeltas } = requester
      const key = `${after}/${takesDeltas}`
      const batch = batches.get(key)
      if (batch === undefined) batches.set(key, { after, takesDeltas, to: [address] })
      else batch.to.push(address)
    }
    // Reporting configuration 0 before it exists is harmless, since it assigns no shard.
    const latest = Math.max(this.history.latestNum, 0)
    for (const { after, takesDeltas, to } of batches.values()) {
      const configs = this.history.after(context.store, after)
      const deltas = takesDeltas && configs.length > 0 ? this.deltasOf(configs, context) : null
      const content = deltas === null ? { configs } : { configs: [], deltas }
      context.send(to, { type: 'configs', after, ...content, latest })
    }
  }

  /** The delta of each configuration; null if any of them must go whole. */
  private deltasOf(configs: readonly Config[], { store }: Context): readonly Uint8Array[] | null {
    const deltas = configs.flatMap(config => {
      if (!this.deltas.has(config)) {
        this.deltas.set(config, deltaOf(this.history.read(store, config.num - 1), config))
      }
      return this.deltas.get(config) ?? []
    })
    return deltas.length === configs.length ? deltas : null
  }
}
