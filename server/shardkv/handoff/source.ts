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
// Several chunks of a live copy are in flight (copy-window.ts), as fast as the pacers of both sides
// allow. After a timeout the source goes back to the position that the destination has logged.
//
// The state in this file is lost with the leadership, and the next leader asks the destination for
// its progress. Every step is safe to repeat.

import { assert, isStrict } from '../../base/assert.ts'
import type { Address, Sender } from '../../base/contract.ts'
import { COPY_WINDOW_BYTES, GIVE_CHANGES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { costOf } from '../../base/pacer.ts'
import type { StoreEntry } from '../../base/store.ts'
import { possibleReplicas } from '../config/possible-replicas.ts'
import { relativeKey, shardRangeAfter } from '../layout.ts'
import { dropStaleCopy } from '../recovery/stale-copy.ts'
import { isSending, isServed, type ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvStatus } from '../status.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import {
  COPY_END,
  type CopyPosition,
  type ReceiveResult,
  type ShardkvMessage,
  type ShardTotal,
} from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { ChangeTracker } from './changes.ts'
import { bulkOf, keysIn, readCopyChunk } from './copy.ts'
import { DepartureChecks, PROBE } from './departures.ts'
import { MovePace } from './move-pace.ts'
import { RateEstimator } from './rate-estimator.ts'
import { Sweeps } from './sweeps.ts'
import { START, Transfer } from './transfer.ts'

type Context = MachineContext<ShardkvReply>

export class HandoffSource {
  private readonly state: GroupState
  private readonly changes: ChangeTracker
  private readonly transfers = new Map<number, Transfer>()
  readonly pace = new MovePace()
  readonly rates = new RateEstimator()
  private readonly departures: DepartureChecks
  private readonly sweeps = new Sweeps(this.pace)
  /** gid → the destination's presumed leader: the replica that last responded as one. */
  private readonly leaders = new Map<number, number>()
  /** gid → the window of the latest copy to that group, with which the next one starts. */
  private readonly windows = new Map<number, number>()
  private wake = Number.POSITIVE_INFINITY

  constructor(state: GroupState, changes: ChangeTracker) {
    this.state = state
    this.changes = changes
    this.departures = new DepartureChecks(state.handoffTimeout)
  }

  /** Drops all state, on a change of leadership. */
  clear(): void {
    this.transfers.clear()
    this.departures.clear()
    this.sweeps.clear()
    this.leaders.clear()
    this.windows.clear()
    this.wake = Number.POSITIVE_INFINITY
  }

  wakeAt(): number {
    return this.wake
  }

  progress(): ShardkvStatus['handoffs'] {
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

  /** Starts, repeats and finishes the handoff steps that are due. Called only on the leader. */
  tick(context: Context): void {
    this.wake = Number.POSITIVE_INFINITY
    if (this.state.moving.size + this.transfers.size === 0) return
    this.dropFinished(context)
    const running = new Map<string, number>()
    for (const shard of this.state.moving) {
      const state = this.state.shard(shard)
      if (state.phase === 'releasing' || state.phase === 'clearing') this.sweep(shard, context)
      if (!isSending(state)) continue
      const transfer = this.transferOf(shard, running, context)
      if (transfer === null || this.isAwaitingLog(shard, transfer, context)) continue
      this.sendDue(shard, transfer, context)
    }
  }

  private dropFinished(context: Context): void {
    for (const [shard, { config, to: gid }] of this.transfers) {
      const state = this.state.shard(shard)
      if (isSending(state) && state.config === config) continue
      this.transfers.delete(shard)
      const replica = this.leaders.get(gid) ?? 0
      // Skip the comparison for a shard that a forced recovery has suspended: the data here may be
      // older than what the destination got.
      if (state.phase === 'releasing' && !state.isSuspended)
        this.departures.begin(shard, config, { gid, replica }, context)
    }
  }

  /**
   * The shard's transfer; null if too many others to the same destination are running. `running`
   * counts them. Shards are visited in configuration order, so a newer move never displaces an
   * older one, which the destination may need before it can adopt the newer configuration.
   */
  private transferOf(
    shard: number,
    running: Map<string, number>,
    context: Context,
  ): Transfer | null {
    const state = this.state.shard(shard)
    const { config, gid, phase, copy } = state
    const { copiesParallel, handoffsParallel } = this.state.settings
    const isWhole = this.isSentWhole(state) || (phase === 'leaving' && copy === 0)
    const queue = `${gid} ${isWhole}`
    const count = running.get(queue) ?? 0
    const known = this.transfers.get(shard)
    const isFrozen = known !== undefined && phase === 'leaving'
    if (count >= (isWhole ? handoffsParallel : copiesParallel) && !isFrozen) {
      this.transfers.delete(shard)
      return null
    }
    running.set(queue, count + 1)
    if (known !== undefined) return known
    const replica = this.leaders.get(gid) ?? 0
    const move = { config, to: gid, replica, window: this.windows.get(gid) }
    const transfer = new Transfer(move, this.state.handoffTimeout, context.now.micros)
    this.transfers.set(shard, transfer)
    return transfer
  }

  /** Proposes the shard's next log command if one is due. Returns true while sending must wait. */
  private isAwaitingLog(shard: number, transfer: Transfer, context: Context): boolean {
    const state = this.state.shard(shard)
    const { phase, config, copy } = state
    if (transfer.proposed === 'release') return true
    if (copy !== transfer.copy) transfer.restart(copy)
    // The shard was frozen without a live copy, so it can be sent at once.
    if (phase === 'leaving' && copy === 0 && !state.isSuspended) return false
    if (this.isSentWhole(state)) {
      if (!transfer.isAwaited) return false
      return this.propose(transfer, 'freeze', { type: 'freeze', config, shard, copy: 0 }, context)
    }
    const count = this.changes.countOf(shard, copy)
    // Begin the copy, or restart it if its changes are untracked or the destination is ahead of
    // this log, which happens after a later leader or a forced recovery.
    if (phase === 'serving' || count === null || count < transfer.position.upTo) {
      return this.propose(transfer, 'beginCopy', { type: 'beginCopy', config, shard }, context)
    }
    if (phase === 'leaving') return false
    const isNearlyWhole = count - transfer.position.upTo <= GIVE_CHANGES_MAX
    const isAtEnd = transfer.position.cursor === COPY_END && transfer.sentAt === null
    if (!isAtEnd || !(isNearlyWhole || transfer.hasStoppedGaining)) return false
    return this.propose(transfer, 'freeze', { type: 'freeze', config, shard, copy }, context)
  }

  /**
   * Whether to skip the live copy. A shard that a forced recovery has suspended always gets one,
   * since only a live copy replaces the chunks that the destination got before the recovery.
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
    if (step === 'freeze') transfer.onFreeze(context.now.micros)
    return true
  }

  private sendDue(shard: number, transfer: Transfer, context: Context): void {
    const { micros } = context.now
    if (micros >= transfer.timeoutAt(context)) transfer.onTimeout(this.replicasOf(transfer.to))
    // Clients wait for a frozen shard, so it is sent without pauses.
    const { phase } = this.state.shard(shard)
    const isLive = phase === 'copying'
    if (phase === 'leaving') transfer.frozenTime ??= this.state.timeAt(shard, micros)
    while (transfer.hasRoom(COPY_WINDOW_BYTES / this.transfers.size)) {
      const dueAt = isLive ? transfer.liveChunkAt : transfer.nextAt
      if (micros < dueAt) {
        this.wakeBy(dueAt)
        break
      }
      this.sendChunk(shard, transfer, context)
      transfer.readAt = micros
    }
    this.wakeBy(transfer.timeoutAt(context))
  }

  private sendChunk(shard: number, transfer: Transfer, context: Context): void {
    const chunk = this.nextMessage(shard, transfer, context)
    const message = { ...chunk, rules: context.rules.current.number }
    const to: Address = { gid: transfer.to, replica: transfer.replica }
    const unknown = transfer.isUnreachable
      ? possibleReplicas(to.gid).slice(this.replicasOf(to.gid))
      : []
    context.send([to, ...unknown], message)
    transfer.sentAt ??= context.now.micros
  }

  private nextMessage(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'receiveShard' | 'copyPart' }> {
    const { phase, copy } = this.state.shard(shard)
    if (phase === 'serving')
      return { type: 'receiveShard', shard, ...PROBE, config: transfer.config }
    if (copy > 0) return this.readCopyChunk(shard, transfer, context)
    return this.readChunk(shard, transfer, context)
  }

  private readChunk(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'receiveShard' }> {
    const { config } = transfer
    const { cursor } = transfer.position
    if (isStrict)
      assert(
        !isServed(this.state.shard(shard)),
        'a shard is sent whole only while it is frozen',
        shard,
      )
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
    this.noteSent(shard, transfer, { keys: keysIn(entries), bytes: size }, context)
    const total = isLast ? this.totalOf(shard, transfer, context) : null
    return { type: 'receiveShard', config, shard, after: cursor, entries, total }
  }

  private readCopyChunk(
    shard: number,
    transfer: Transfer,
    context: Context,
  ): Extract<ShardkvMessage, { type: 'copyPart' }> {
    const { config, sentTo: at } = transfer
    const { copy, phase } = this.state.shard(shard)
    const { store, pacer } = context
    const { micros } = context.now
    const max = {
      cost: transfer.chunkCost(pacer.rateOf('move', micros)),
      bytes: this.state.settings.handoffChunkBytes,
    }
    const chunk = readCopyChunk({ shard, copy, at }, { store, changes: this.changes }, max)
    const { next, entries, deleted, bytes, cost } = chunk
    if (isStrict)
      assert(next.cursor >= at.cursor && next.upTo >= at.upTo, 'a copy only advances', shard)
    if (micros >= transfer.pacedUntil) {
      const work = bulkOf(entries, at)
      transfer.pace({ cost: costOf(work), until: pacer.spend('move', work, micros) }, micros)
    }
    transfer.isBehind = chunk.isBehind
    const backlog = (this.changes.countOf(shard, copy) ?? Number.POSITIVE_INFINITY) - next.upTo
    if (at.cursor === COPY_END) transfer.noteBacklog(backlog)
    this.noteSent(shard, transfer, { keys: keysIn(entries, deleted), bytes }, context)
    const isWhole = next.cursor === COPY_END && backlog === 0
    // The window drains before the freeze, so that the last changes wait behind nothing.
    const hasMore = !isWhole && (phase === 'leaving' || !transfer.hasStoppedGaining)
    transfer.window.add({ next, cost, sentAt: micros, hasMore })
    const total = phase === 'leaving' && isWhole ? this.totalOf(shard, transfer, context) : null
    const served = phase === 'copying' && { isServed: true }
    return { type: 'copyPart', config, shard, copy, at, next, entries, deleted, total, ...served }
  }

  private totalOf(shard: number, transfer: Transfer, context: Context): ShardTotal {
    if (isStrict)
      assert(
        this.state.shard(shard).phase === 'leaving',
        'the last chunk is sent after the freeze',
        shard,
      )
    const { keys, bytes, version, counting, sample, isLost } = this.state.shard(shard)
    const total = { keys, bytes, version, sample: counting === 'sample' ? sample : 1 }
    const epoch = this.state.epochOf(shard)
    const clock = this.clockOf(shard, transfer, context)
    return { ...total, ...clock, ...(isLost && { isLost }), ...(epoch > 0 && { epoch }) }
  }

  /** Nobody can renew a lease or a TTL in a frozen shard, so its clock resumes from the freeze. */
  private clockOf(
    shard: number,
    { freezeAt, frozenTime }: Transfer,
    { rules, now }: Context,
  ): Pick<ShardTotal, 'time' | 'graceBeganAt'> {
    const time = this.state.timeAt(shard, now.micros)
    // If another leader froze the shard, its clock has run on, and its leases need a grace period.
    if (!rules.current.movesAddOnlyPause || freezeAt === null || frozenTime === null)
      return { time }
    if (isStrict) assert(frozenTime <= time, "a move never sets a shard's clock ahead", shard)
    const graceBeganAt = this.state.gracePeriods.beganAt(shard) ?? frozenTime
    return { time: frozenTime, graceBeganAt }
  }

  private noteSent(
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
    if (transfer === undefined) {
      this.departures.onReply(from, message, context)
      if (this.state.shard(shard).phase === 'releasing') this.wakeBy(context.now.micros)
    }
    if (transfer === undefined || transfer.config !== config || transfer.to !== from.gid) return
    if (result.type !== 'notLeader') this.leaders.set(from.gid, from.replica)
    const isFound = result.type !== 'notLeader' && from.replica >= this.replicasOf(from.gid)
    if (isFound) transfer.replica = from.replica
    // Only an awaited response or new progress sends the next chunk, or duplicates would multiply.
    const isAwaited = transfer.sentAt !== null && transfer.replica === from.replica
    if (isAwaited || transfer.isProgress(result)) this.onResult(transfer, shard, result, context)
    this.tick(context)
  }

  private onResult(
    transfer: Transfer,
    shard: number,
    result: ReceiveResult,
    context: Context,
  ): void {
    const { config } = transfer
    const { micros } = context.now
    switch (result.type) {
      case 'installed':
        if (transfer.proposed === 'release') return
        if (this.state.shard(shard).phase !== 'leaving') {
          dropStaleCopy(shard, this.state.shard(shard), context)
        }
        transfer.onInstalled(micros)
        this.rates.note(
          context.pacer.hasBusyClients(micros) ? 'busy' : 'idle',
          transfer.rateAt(micros),
        )
        this.propose(transfer, 'release', { type: 'release', config, shard }, context)
        context.event({ type: 'handoffAcknowledged', config, shard })
        return
      case 'progress':
        if (transfer.isDuplicate(result.cursor)) return
        return this.advanceTo(transfer, { cursor: result.cursor, upTo: 0 }, micros)
      case 'copied': {
        const isSameCopy = result.copy === this.state.shard(shard).copy
        const position = isSameCopy ? result.place : START
        if (isSameCopy && transfer.isOutdated(position)) return
        this.changes.forget(shard, position.upTo)
        this.advanceTo(transfer, position, micros)
        if (isSameCopy) transfer.onCredit(result, micros)
        this.windows.set(transfer.to, transfer.window.size)
        return
      }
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

  private advanceTo(transfer: Transfer, position: CopyPosition, micros: number): void {
    transfer.advanceTo(position, micros)
    transfer.replica = this.leaders.get(transfer.to) ?? transfer.replica
  }

  private replicasOf(gid: number): number {
    return this.state.servers.get(gid)?.length ?? 1
  }

  /** Verifies a released shard (departures.ts), and then deletes its data in steps (sweeps.ts). */
  private sweep(shard: number, context: Context): void {
    const { config, keys } = this.state.shard(shard)
    const awaitsUntil =
      this.departures.tick(shard, config, context) ?? this.sweeps.tick({ shard, keys }, context)
    if (awaitsUntil !== null) this.wakeBy(awaitsUntil)
  }

  onSwept(shard: number): void {
    this.pace.onCommand()
    this.sweeps.onApplied(shard)
  }

  private wakeBy(at: number): void {
    this.wake = Math.min(this.wake, at)
  }
}
