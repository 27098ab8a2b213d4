// Who is told of new configurations: clients that watch, and groups whose poll is kept open. Any
// replica tells what it has applied, since a decided configuration never changes; one that lags
// tells later. Nobody waits longer than CONFIG_POLL_MS without an answer.

import type { Address, Message } from '../base/contract.ts'
import { CONFIG_POLLS_MAX, WATCHES_MAX } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import { isSupersededBy } from '../paxos/forced-recovery.ts'
import type { EmptyStarts } from './empty-start.ts'
import type { ConfigHistory } from './history.ts'
import { readLife } from './incarnations.ts'
import type { ShardmasterReply } from './operation.ts'
import { type Waiter, Waiting } from './waiting.ts'

type Context = MachineContext<ShardmasterReply>
type Poll = Extract<Message, { type: 'configPoll' }>

/** Watching clients and polling groups of one replica. */
export class Audience {
  private readonly history: ConfigHistory
  private readonly emptyStarts: EmptyStarts
  /** By request id. */
  private readonly watches = new Waiting<number, number>(WATCHES_MAX)
  /** By address, as text. */
  private readonly polls = new Waiting<string, Address>(CONFIG_POLLS_MAX)
  /** The newest configuration that those who wait were told of. */
  private toldNum = -1

  constructor(history: ConfigHistory, emptyStarts: EmptyStarts) {
    this.emptyStarts = emptyStarts
    this.history = history
  }

  get counts(): { readonly watches: number; readonly polls: number } {
    return { watches: this.watches.size, polls: this.polls.size }
  }

  /** µs of the monotonic clock; at once where a snapshot brought what somebody waits for. */
  get wakeAt(): number {
    const { watches, polls } = this
    const isNews = this.history.latestNum > this.toldNum
    if (isNews && watches.size + polls.size > 0) return 0
    return Math.min(watches.firstDeadline, polls.firstDeadline)
  }

  /** A client wants the configuration after `after`; −1 and below: any. */
  onWatch(id: number, after: number, context: Context): void {
    const waiter = { who: id, after: Math.max(after, -1) }
    if (waiter.after < this.history.latestNum) {
      this.answerWatch(waiter, context)
      return
    }
    const dropped = this.watches.add(id, waiter, context.now.micros)
    if (dropped !== null) context.reply(dropped.who, { type: 'overloaded' })
  }

  /** A group wants the configurations after `after`. Its newest poll counts. */
  onPoll(who: Address, after: number, context: Context): void {
    const key = `${who.gid}/${who.replica}`
    const waiter = { who, after: Math.max(after, -1) }
    if (waiter.after < this.history.latestNum) {
      this.polls.delete(key)
      if (waiter.after === -1) this.answerNewcomer(who, context)
      else this.answerPolls([waiter], context)
      return
    }
    const dropped = this.polls.add(key, waiter, context.now.micros)
    if (dropped !== null) this.answerPolls([dropped], context)
  }

  /** A group that is not the one that its gid stands for; if it has not said who it is, it is to ask again. */
  turnAway(who: Address, { after, life }: Poll, context: Context): void {
    if (life === undefined) return
    const latest = this.history.latestNum
    const isSuperseded =
      context.rules.current.recovers && isSupersededBy(life, readLife(context.store, who.gid).id)
    const why = { data: 'other', ...(isSuperseded && { isSuperseded }) } as const
    context.send([who], { type: 'configs', after, configs: [], latest, ...why })
  }

  /** Answers all whose next configuration is there. */
  tellNews(context: Context): void {
    const { latestNum } = this.history
    if (latestNum <= this.toldNum) return
    if (this.toldNum < this.history.first && this.history.first > 0) this.dismissPolls(context)
    this.toldNum = latestNum
    this.answerPolls(this.polls.takeBehind(latestNum), context)
    for (const watch of this.watches.takeBehind(latestNum)) this.answerWatch(watch, context)
  }

  /** They came before a rebuild, when no group's identity could be checked: each is to poll again. */
  private dismissPolls({ send }: Context): void {
    const latest = this.history.latestNum
    for (const { who, after } of this.polls.takeBehind(latest)) {
      send([who], { type: 'configs', after, configs: [], latest })
    }
  }

  /** Answers all who have waited long enough. */
  tellLate(context: Context): void {
    const { micros } = context.now
    this.answerPolls(this.polls.takeLate(micros), context)
    for (const watch of this.watches.takeLate(micros)) this.answerWatch(watch, context)
  }

  private answerWatch({ who, after }: Waiter<number>, context: Context): void {
    const next = this.history.read(context.store, this.history.successor(after))
    const config = next ?? this.history.latest
    if (config === null) context.reply(who, { type: 'notLeader', leader: null })
    else context.reply(who, { type: 'config', config, isNew: next !== null })
  }

  private answerNewcomer(who: Address, context: Context): void {
    const { from } = readLife(context.store, who.gid)
    const first =
      from > 0
        ? this.emptyStarts.firstFor(who.gid, from, context)
        : this.history.firstFor(context.store, who.gid)
    if (first === null) return
    const configs = this.history.after(context.store, first - 1)
    const answer = { type: 'configs', after: -1, configs, latest: this.history.latestNum } as const
    context.send([who], from > 0 ? { ...answer, data: 'lost' } : answer)
  }

  /** One message for all that lack the same configurations. */
  private answerPolls(polls: readonly Waiter<Address>[], context: Context): void {
    const addresses = new Map<number, Address[]>()
    for (const { who, after } of polls) {
      const others = addresses.get(after)
      if (others === undefined) addresses.set(after, [who])
      else others.push(who)
    }
    // Before configuration 0 is there, nothing is lost by saying so: it gives nothing to anyone.
    const latest = Math.max(this.history.latestNum, 0)
    for (const [after, to] of addresses) {
      const configs = this.history.after(context.store, after)
      context.send(to, { type: 'configs', after, configs, latest })
    }
  }
}
