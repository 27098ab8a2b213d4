// A group that has lost all its disks begins empty. That is a recovery like any other (recovery.ts),
// from a log with nothing in it. `--begin-empty` requests it once: after the group has been seen
// running with that flag, an unmounted volume must not pass for another loss.
//
// Store: `b` + gid in decimal → nothing, once the flag is used up. Deleted when the group joins.

import type { Message } from '../base/contract.ts'
import { CONFIG_POLL_TIMEOUT_MS, GROUP_SILENT_MS, HISTORY_MAX } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { cancelledIn } from './cancel.ts'
import { gidsOf, isPresent } from './change.ts'
import { encodeCommand } from './command.ts'
import type { ConfigHistory } from './history.ts'
import { type Callers, readLife } from './incarnations.ts'

type Poll = Extract<Message, { type: 'configPoll' }>
type Context = Pick<MachineContext<never>, 'isLeader' | 'now' | 'store' | 'rules' | 'propose'>

/** A silent group that left longer ago is taken to be switched off, with all its shards handed over. */
const DRAINED_AFTER_MS = 3_600_000

export class EmptyStarts {
  private readonly history: ConfigHistory
  private readonly callers: Callers
  /** gid → the newest configuration whose moves it has all finished, and when it said so, µs. */
  private readonly settled = new Map<number, { readonly num: number; readonly at: number }>()
  private leadsSince = 0

  constructor(history: ConfigHistory, callers: Callers) {
    this.history = history
    this.callers = callers
  }

  onLeadership({ now }: Context): void {
    this.settled.clear()
    this.leadsSince = now.micros
  }

  onPoll(
    gid: number,
    { after, life, isNew, hasFlag = false, settled }: Poll,
    context: Context,
  ): void {
    const { isLeader, rules, store, now } = context
    const { latest } = this.history
    if (!isLeader || !rules.current.recovers || life === undefined || latest === null) return
    if (after > 0)
      this.settled.set(gid, { num: settled ?? Number.POSITIVE_INFINITY, at: now.micros })
    if (!(isNew || hasFlag) || !isPresent(latest, gid)) return
    const before = readLife(store, gid).id
    if (before === '' || (hasFlag && isFlagUsed(store, gid))) return
    const isLost = isNew && !(hasFlag && this.callers.has(gid, now.micros))
    if (before === life ? !hasFlag : !isLost) return
    context.propose(encodeCommand({ type: 'beginEmpty', gid, before, life, hasFlag }), null)
  }

  /**
   * The configuration with which the group begins, if `decided` let it. It goes through all moves that
   * others have not finished, so it fetches what is still at its source. Null: not known here, or yet.
   */
  firstFor(gid: number, decided: number, context: Context): number | null {
    const { isLeader, now, store } = context
    const { history } = this
    if (history.read(store, decided)?.cause.op !== 'recover') return decided
    if (!isLeader || now.micros - this.leadsSince < CONFIG_POLL_TIMEOUT_MS * 1000) return null
    // Moves that the group itself had finished need no word from a silent peer.
    const own = this.settled.get(gid)?.num ?? 0
    const finished = Number.isFinite(own) ? own : 0
    let first = Math.min(decided, Math.max(finished, this.firstOfUnheard(gid, context)))
    for (const [other, { num, at }] of this.settled) {
      if (other === gid) continue
      const mayHold = [history.latest, history.read(store, num)].some(
        config => config !== null && isPresent(config, other),
      )
      if (now.micros - at < GROUP_SILENT_MS * 1000) first = Math.min(first, num)
      else if (mayHold) first = Math.min(first, Math.max(finished, num))
    }
    // Between a cancelled move and its record, configurations name the wrong holder.
    for (const later of history.newestFirst(store, HISTORY_MAX)) {
      if (later.num <= first) break
      for (const { config } of cancelledIn(later)?.handoffs ?? [])
        first = Math.min(first, config - 1)
    }
    // The decision itself moves nothing.
    const isIdle = first + 1 >= decided
    return isIdle ? decided : Math.max(first, history.firstFor(store, gid))
  }

  /** A group that this leader has not heard may be in the middle of any move: 0 if there is one. */
  private firstOfUnheard(gid: number, { now, store }: Context): number {
    const { abandoned = {} } = this.history.latest ?? {}
    for (const { groups, num, at } of this.history.newestFirst(store, HISTORY_MAX)) {
      const others = gidsOf(groups).filter(other => other !== gid && (abandoned[other] ?? 0) < num)
      if (others.some(other => !this.settled.has(other))) return 0
      if (now.wallMs - at > DRAINED_AFTER_MS) break
    }
    return Number.POSITIVE_INFINITY
  }
}

export function isFlagUsed(store: StoreReader, gid: number): boolean {
  return store.get(`b${gid}`) !== undefined
}

export function setFlagUsed(transaction: StoreTransaction, gid: number, isUsed: boolean): void {
  if (isUsed) transaction.put(`b${gid}`, new Uint8Array())
  else if (isFlagUsed(transaction, gid)) transaction.delete(`b${gid}`)
}
