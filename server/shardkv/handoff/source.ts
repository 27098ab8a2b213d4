// The source's side of a handoff, on its leader. The source copies a shard in chunks while it still
// serves it, freezes it when the copy is nearly complete, and sends the remaining changes. Once the
// destination has installed the shard, the source releases it and deletes its data. Each arrow is a
// command in the source's log (moves.ts):
//
//   serving --beginCopy--> copying --freeze--> leaving --release--> releasing --sweep--> absent
//      |                                          ^                     |
//      +---------- freeze (small shard) ----------+                     +--retain--> kept
//
// At most one group serves a shard, because the destination installs it only with the last chunk,
// which is sent only after the freeze. A small shard is frozen first and then sent whole, as is
// every shard at cluster version 0. The data is retained if the two sides' checksums differ
// (departures.ts).
//
// The state in this file is lost with the leadership, and the next leader asks the destination for
// its progress. Every step is safe to repeat.

import type { Address, Sender } from '../../base/contract.ts'
import { GIVE_CHANGES_MAX, GIVE_PARTS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreEntry } from '../../base/store.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import { isData, relativeKey, shardRangeAfter } from '../keyspace.ts'
import { dropStaleCopy } from '../recovery/stale-copy.ts'
import { isSending, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import {
  COPY_END,
  type CopyPosition,
  type ReceiveResult,
  type ShardkvMessage,
  type ShardTotal,
} from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { Changes } from './changes.ts'
import { readCopyPart } from './copy.ts'
import { Departures, QUESTION } from './departures.ts'
import { Paces } from './paces.ts'
import { Sweeps } from './sweeps.ts'
import { Rest } from './throttle.ts'
import { START, Transfer } from './transfer.ts'

type Context = MachineContext<ShardkvReply>

export class Giver {
  private readonly state: GroupState
  private readonly changes: Changes
  private readonly transfers = new Map<number, Transfer>()
  readonly rest = new Rest()
  readonly paces = new Paces(this.rest)
  private readonly departures = new Departures(this.rest)
  private readonly sweeps = new Sweeps(this.rest)
  /** gid → the destination's presumed leader: the replica that last responded as one. */
  private readonly takers = new Map<number, number>()
  private wake = Number.POSITIVE_INFINITY

  constructor(state: GroupState, changes: Changes) {
    this.state = state
    this.changes = changes
  }

  /** Drops all state, on a change of leadership. */
  clear(): void {
    this.transfers.clear()
    this.departures.clear()
    this.sweeps.clear()
    this.takers.clear()
    this.wake = Number.POSITIVE_INFINITY
  }

  wakeAt(): number {
    return this.wake
  }

  progress(): readonly Record<string, number>[] {
    return [...this.transfers].map(([shard, { config, to, sentKeys, sentBytes }]) => {
      const { keys, bytes } = this.state.shard(shard)
      return { shard, config, to, keys, bytes, sentKeys, sentBytes }
    })
  }

  /**
   * Whether the destination has reported the shard installed, even if `release` is not applied yet.
   */
  hasArrived(shard: number): boolean {
    return this.transfers.get(shard)?.hasArrived ?? false
  }

  /** Starts, repeats and finishes whatever is due. Only on a leader. */
  tick(context: Context): void {
    this.wake = Number.POSITIVE_INFINITY
    this.dropFinished(context)
    const begun = new Map<string, number>()
    for (const shard of this.state.moving) {
      const state = this.state.shard(shard)
      if (state.phase === 'releasing' || state.phase === 'clearing') this.sweep(shard, context)
      if (!isSending(state)) continue
      const transfer = this.transferOf(shard, begun, context)
      if (transfer === null || this.isAwaitingLog(shard, transfer, context)) continue
      this.sendPart(shard, transfer, context)
    }
  }

  private dropFinished(context: Context): void {
    for (const [shard, { config, to: gid }] of this.transfers) {
      const state = this.state.shard(shard)
      if (isSending(state) && state.config === config) continue
      this.transfers.delete(shard)
      const isCompared = state.phase === 'releasing' && context.rules.current.servesWhileCopied
      const replica = this.takers.get(gid) ?? 0
      // A suspended copy may be older than what the destination got.
      if (isCompared && !state.isSuspended)
        this.departures.begin(shard, config, { gid, replica }, context)
    }
  }

  /**
   * The shard's transfer; null if too many others to the same destination are running. `running`
   * counts them. Shards are visited in configuration order, so a newer move never displaces an
   * older one, which the destination may need before it can adopt the newer configuration.
   */
  private transferOf(shard: number, begun: Map<string, number>, context: Context): Transfer | null {
    const state = this.state.shard(shard)
    const { config, gid, phase, copy } = state
    const { copiesParallel, handoffsParallel } = this.state.settings
    const isQuick = this.isSentWhole(state) || (phase === 'leaving' && copy === 0)
    const way = `${gid} ${isQuick}`
    const count = begun.get(way) ?? 0
    const known = this.transfers.get(shard)
    const isFrozen = known !== undefined && phase === 'leaving'
    if (count >= (isQuick ? handoffsParallel : copiesParallel) && !isFrozen) {
      this.transfers.delete(shard)
      return null
    }
    begun.set(way, count + 1)
    if (known !== undefined) return known
    const of = { config, to: gid, replica: this.takers.get(gid) ?? 0 }
    const transfer = new Transfer(of, context.now.micros)
    this.transfers.set(shard, transfer)
    return transfer
  }

  /** Proposes the shard's next log command if one is due. Returns true while sending must wait. */
  private isAwaitingLog(shard: number, transfer: Transfer, context: Context): boolean {
    const state = this.state.shard(shard)
    const { phase, config, copy } = state
    if (transfer.proposed === 'release') return true
    if (copy !== transfer.copy) transfer.beginAnew(copy)
    // frozen without a live copy
    if (phase === 'leaving' && copy === 0 && !state.isSuspended) return false
    if (this.isSentWhole(state)) {
      if (!transfer.isAwaited) return false
      return this.propose(transfer, 'give', { type: 'give', config, shard, copy: 0 }, context)
    }
    const count = this.changes.countOf(shard, copy)
    // Begin the copy, or restart it if its changes are untracked or the destination is ahead of
    // this log, which happens after a later leader or a forced recovery.
    if (phase === 'serving' || count === null || count < transfer.place.upTo) {
      return this.propose(transfer, 'copy', { type: 'copy', config, shard }, context)
    }
    if (phase === 'leaving') return false
    const isNearlyWhole = count - transfer.place.upTo <= GIVE_CHANGES_MAX
    const isAtEnd = transfer.place.cursor === COPY_END && transfer.sentAt === null
    if (!isAtEnd || !(isNearlyWhole || transfer.partsAtEnd >= GIVE_PARTS_MAX)) return false
    return this.propose(transfer, 'give', { type: 'give', config, shard, copy }, context)
  }

  /**
   * Whether to skip the live copy. A suspended shard needs one, since only a numbered copy replaces
   * the chunks that the destination got before the recovery.
   */
  private isSentWhole({ phase, bytes, isSuspended }: ShardState): boolean {
    if (isSuspended) return false
    return phase === 'serving' && bytes < this.state.settings.wholeShardBytes
  }

  private propose(
    transfer: Transfer,
    step: Exclude<Transfer['proposed'], null>,
    command: Command,
    context: Context,
  ): true {
    if (transfer.proposed === step) return true
    if (context.propose(encodeCommand(command), null) === 'taken') transfer.proposed = step
    if (step === 'give') transfer.onGive(context.now.micros)
    return true
  }

  private sendPart(shard: number, transfer: Transfer, context: Context): void {
    const { micros } = context.now
    const { repeatAt, nextAt } = transfer
    if (repeatAt !== null) {
      if (micros < repeatAt) return this.wakeBy(repeatAt)
      transfer.onSilence(this.replicasOf(transfer.to))
    }
    if (micros < nextAt) return this.wakeBy(nextAt)
    const part = this.nextMessage(shard, transfer, context)
    const { cancelsMoves, number: rules } = context.rules.current
    const message = cancelsMoves ? { ...part, rules } : part
    const to: Address = { gid: transfer.to, replica: transfer.replica }
    const unknown = transfer.isLost ? possibleReplicas(to.gid).slice(this.replicasOf(to.gid)) : []
    context.send([to, ...unknown], message)
    transfer.sentAt = micros
    this.wakeBy(transfer.repeatAt ?? micros)
  }

  private nextMessage(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'receiveShard' | 'copyPart' }> {
    const { phase, copy } = this.state.shard(shard)
    if (phase === 'serving')
      return { type: 'receiveShard', shard, ...QUESTION, config: transfer.config }
    if (copy > 0) return this.readCopyPart(shard, transfer, context)
    return this.readPart(shard, transfer, context)
  }

  private readPart(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'receiveShard' }> {
    const { config } = transfer
    const { cursor } = transfer.place
    const entries: StoreEntry[] = []
    let size = 0
    let isLast = true
    for (const [key, value] of context.store.range(shardRangeAfter(shard, cursor))) {
      if (size >= this.state.settings.handoffChunkBytes) {
        isLast = false
        break
      }
      entries.push([relativeKey(key), value])
      size += key.length + value.length
    }
    const keys = entries.filter(([key]) => isData(key)).length
    this.tellSent(shard, transfer, { keys, bytes: size }, context)
    const total = isLast ? this.totalOf(shard, context) : null
    return { type: 'receiveShard', config, shard, after: cursor, entries, total }
  }

  private readCopyPart(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'copyPart' }> {
    const { config, place: at } = transfer
    const { copy, phase } = this.state.shard(shard)
    const from = { store: context.store, changes: this.changes }
    const most = this.state.settings.handoffChunkBytes * this.rest.stride(context.now.micros)
    const part = readCopyPart({ shard, copy, at }, from, Math.min(transfer.partBytes, most))
    const { next, entries, deleted, bytes } = part
    transfer.isBehind = part.isBehind
    if (at.cursor === COPY_END) transfer.partsAtEnd += 1
    this.tellSent(shard, transfer, { keys: entries.length + deleted.length, bytes }, context)
    const isWhole = next.cursor === COPY_END && next.upTo === this.changes.countOf(shard, copy)
    const total = phase === 'leaving' && isWhole ? this.totalOf(shard, context) : null
    return { type: 'copyPart', config, shard, copy, at, next, entries, deleted, total }
  }

  private totalOf(shard: number, { rules, now }: Context): ShardTotal {
    const { keys, bytes, version, counting, sample, isLost } = this.state.shard(shard)
    const total = { keys, bytes, version, sample: counting === 'sample' ? sample : 1 }
    if (!rules.current.keysExpire) return total
    return { ...total, time: this.state.timeAt(shard, now.micros), ...(isLost && { isLost }) }
  }

  private tellSent(
    shard: number,
    transfer: Transfer,
    size: { readonly keys: number; readonly bytes: number },
    { event, isLeader }: Context,
  ): void {
    const { config, to: peer } = transfer
    transfer.sentKeys += size.keys
    transfer.sentBytes += size.bytes
    event({ type: 'handoffChunk', config, shard, direction: 'out', peer, ...size, isLeader })
  }

  /** Handles the destination's response: its progress, or a rejection. */
  onReply(
    from: Sender,
    message: Extract<ShardkvMessage, { type: 'receiveShardReply' }>,
    context: Context,
  ): void {
    const { shard, config, result } = message
    const transfer = this.transfers.get(shard)
    if (transfer === undefined) this.departures.onReply(from, message, context)
    if (transfer === undefined || transfer.config !== config || transfer.to !== from.gid) return
    if (result.type !== 'notLeader') this.takers.set(from.gid, from.replica)
    const isFound = result.type !== 'notLeader' && from.replica >= this.replicasOf(from.gid)
    if (isFound) transfer.replica = from.replica
    // Only an awaited response or new progress sends the next chunk, or duplicates would multiply.
    const isAwaited = transfer.sentAt !== null && transfer.replica === from.replica
    if (isAwaited || transfer.isNews(result)) this.take(transfer, shard, result, context)
    this.tick(context)
  }

  private take(transfer: Transfer, shard: number, result: ReceiveResult, context: Context): void {
    const { config } = transfer
    const { micros } = context.now
    switch (result.type) {
      case 'installed':
        if (transfer.proposed === 'release') return
        if (this.state.shard(shard).phase !== 'leaving') {
          dropStaleCopy(shard, this.state.shard(shard), context)
        }
        transfer.hasArrived = true
        this.paces.note(micros, transfer.paceAt(micros))
        this.propose(transfer, 'release', { type: 'release', config, shard }, context)
        context.event({ type: 'handoffAcknowledged', config, shard })
        return
      case 'progress':
        if (transfer.isEcho(result.cursor)) return
        return this.goOnAt(transfer, { cursor: result.cursor, upTo: 0 }, micros)
      case 'copied': {
        if (result.hasClients === true) this.rest.onTakerAsked(micros)
        const isSameCopy = result.copy === this.state.shard(shard).copy
        const place = isSameCopy ? result.place : START
        // A duplicate response, or the response to a duplicate chunk.
        if (isSameCopy && transfer.isAt(place)) return
        this.changes.forget(shard, place.upTo)
        const tookMicros = transfer.sentAt === null ? 0 : micros - transfer.sentAt
        this.goOnAt(transfer, place, micros)
        if (this.state.shard(shard).phase !== 'copying') return
        if (!transfer.isBehind) transfer.nextAt = this.rest.endsAt(micros, tookMicros)
        transfer.resize(tookMicros, this.rest.isIdle(micros))
        return
      }
      case 'freezeFirst':
        if (this.state.shard(shard).phase !== 'copying') return
        this.propose(transfer, 'give', { type: 'give', config, shard, copy: 0 }, context)
        return
      case 'notReady':
        if (this.state.rebase.canReclaim(this.state.shard(shard), result.config)) {
          const step = { type: 'reclaim', shard, config, reached: result.config } as const
          context.propose(encodeCommand({ type: 'rebase', step }), null)
        }
        return transfer.onNotReady(micros)
      case 'notLeader':
        return transfer.redirect(result.leader, this.replicasOf(transfer.to), micros)
    }
  }

  private goOnAt(transfer: Transfer, place: CopyPosition, micros: number): void {
    transfer.goOnAt(place, micros)
    transfer.replica = this.takers.get(transfer.to) ?? transfer.replica
  }

  private replicasOf(gid: number): number {
    return this.state.servers.get(gid)?.length ?? 1
  }

  /** Verifies a released shard (departures.ts), and then deletes its data in steps (sweeps.ts). */
  private sweep(shard: number, context: Context): void {
    const { config } = this.state.shard(shard)
    const awaitsUntil =
      this.departures.tick(shard, config, context) ?? this.sweeps.tick(shard, context)
    if (awaitsUntil !== null) this.wakeBy(awaitsUntil)
  }

  onSwept(shard: number, context: Context): void {
    this.sweeps.onApplied(shard, context)
  }

  private wakeBy(at: number): void {
    this.wake = Math.min(this.wake, at)
  }
}
