// Lets a group that has lost all its disks start empty. That is a recovery (recovery.ts) from an
// empty log. `--begin-empty` works only once: if the flag stays on the command line, a volume that
// later fails to mount must not be accepted as another loss.
//
// Store: `b` + gid in decimal → an empty value once the flag is used up. Deleted by a join.

import type { Message } from '../../base/contract.ts'
import { CONFIG_POLL_TIMEOUT_MS, GROUP_SILENT_MS, HISTORY_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { cancelledIn } from '../changes/cancel.ts'
import { gidsOf, isPresent } from '../changes/change.ts'
import { encodeCommand } from '../command.ts'
import type { ConfigHistory } from '../config/history.ts'
import { type LastContacts, readIncarnation } from './incarnations.ts'

type Poll = Extract<Message, { type: 'configPoll' }>
type Context = Pick<MachineContext<never>, 'isLeader' | 'now' | 'store' | 'rules' | 'propose'>

/** An unresponsive group that left longer ago is assumed to have handed off all its shards. */
const DRAINED_AFTER_MS = 3_600_000

export class EmptyStarts {
  private readonly history: ConfigHistory
  private readonly lastContacts: LastContacts
  /** Gid → the newest configuration whose moves the group has finished, and when it polled, µs. */
  private readonly settled = new Map<number, { readonly num: number; readonly at: number }>()
  /** When leadership last changed, µs. */
  private leadsSince = 0

  constructor(history: ConfigHistory, lastContacts: LastContacts) {
    this.history = history
    this.lastContacts = lastContacts
  }

  onLeadership({ now }: Context): void {
    this.settled.clear()
    this.leadsSince = now.micros
  }

  /**
   * Records a group's progress from its configuration poll. Proposes an empty start if the group
   * asks for one, or marks its `--begin-empty` flag as used if nothing was lost.
   */
  onPoll(
    gid: number,
    { after, life, isNew, hasFlag = false, settled }: Poll,
    context: Context,
  ): void {
    const { isLeader, store, now } = context
    const { latest } = this.history
    if (!isLeader || life === undefined || latest === null) return
    if (after > 0)
      this.settled.set(gid, { num: settled ?? Number.POSITIVE_INFINITY, at: now.micros })
    if (!(isNew || hasFlag) || !isPresent(latest, gid)) return
    const before = readIncarnation(store, gid).id
    if (before === '' || (hasFlag && isFlagUsed(store, gid))) return
    const isLost = isNew && !(hasFlag && this.lastContacts.has(gid, now.micros))
    if (before === life ? !hasFlag : !isLost) return
    context.propose(encodeCommand({ type: 'beginEmpty', gid, before, life, hasFlag }), null)
  }

  /**
   * The number of the first configuration to send to a group whose empty start was decided in
   * configuration `decided`. The group replays all moves that other groups have not finished, so it
   * fetches the shards that are still at their source. Null if this replica cannot tell yet: only a
   * leader that has had time to receive the groups' polls can.
   */
  firstFor(gid: number, decided: number, context: Context): number | null {
    const { isLeader, now, store } = context
    const { history } = this
    if (history.read(store, decided)?.cause.op !== 'recover') return decided
    if (!isLeader || now.micros - this.leadsSince < CONFIG_POLL_TIMEOUT_MS * 1000) return null
    // Moves that this group had finished before its loss are not replayed for a silent group's
    // sake.
    const own = this.settled.get(gid)?.num ?? 0
    const finished = Number.isFinite(own) ? own : 0
    let first = Math.min(decided, Math.max(finished, this.firstForUnreported(gid, context)))
    for (const [other, { num, at }] of this.settled) {
      if (other === gid) continue
      const mayHold = [history.latest, history.read(store, num)].some(
        config => config !== null && isPresent(config, other),
      )
      if (now.micros - at < GROUP_SILENT_MS * 1000) first = Math.min(first, num)
      else if (mayHold) first = Math.min(first, Math.max(finished, num))
    }
    // Start before any cancelled move: until the cancellation is recorded, configurations name the
    // wrong holder.
    for (const later of history.newestFirst(store, HISTORY_MAX)) {
      if (later.num <= first) break
      for (const { config } of cancelledIn(later)?.handoffs ?? [])
        first = Math.min(first, config - 1)
    }
    // There is nothing to replay if only `decided` remains, since that configuration moves no
    // shard.
    const isIdle = first + 1 >= decided
    return isIdle ? decided : Math.max(first, history.firstFor(store, gid))
  }

  /**
   * The bound that silent groups put on `firstFor`. It is 0 if some other group has not polled this
   * leader, since that group may be in the middle of any move, and otherwise Infinity.
   */
  private firstForUnreported(gid: number, { now, store }: Context): number {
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
