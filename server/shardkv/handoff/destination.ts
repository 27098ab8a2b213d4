// The destination's side of a handoff (source.ts describes the protocol). Each chunk goes through
// this group's log before it is acknowledged. A chunk names its move and the position from which it
// continues, so a late or duplicate chunk changes nothing.
//
// A frozen shard arrives in `receiveShard` messages, which only add keys. A live copy arrives in
// `copyPart` messages, which can also overwrite and delete keys sent earlier. A chunk of a live copy
// is proposed behind those that it continues, and its position is checked again when it is applied.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import { COPY_WINDOW_BYTES, COPY_WINDOW_CHUNKS } from '../../base/limits.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import { asBytes, type StoreTransaction } from '../../base/store.ts'
import { countChange, matchesTotal } from '../kv/shard-counts.ts'
import { decodeVersioned, isData, isSession, isTransactionEntry, shardPrefix } from '../layout.ts'
import type { ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import {
  type Command,
  encodeCommand,
  type LoggedTotal,
  type StoreCopyChunkCommand,
} from '../wire/command.ts'
import {
  COPY_END,
  type CopyPosition,
  type ReceiveResult,
  type ShardkvMessage,
} from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { ArrivalChecksums } from './arrivals.ts'
import { bulkOf, keysIn } from './copy.ts'
import { isPast, isSamePosition } from './copy-window.ts'
import { EarlyChunks } from './early-chunks.ts'
import type { MovePace } from './move-pace.ts'
import { isAwaitedFromAnybody } from './rebase.ts'
import type { ShardChecksum } from './shard-checksum.ts'

type Context = MachineContext<ShardkvReply>
type Chunk = Extract<ShardkvMessage, { type: 'receiveShard' }>
type CopyChunk = Extract<ShardkvMessage, { type: 'copyPart' }>
type StoreChunkCommand = Extract<Command, { type: 'storeChunk' }>

/** A chunk that is being applied, with the counts and the checksum that it updates. */
type IncomingChunk = {
  readonly shard: number
  readonly counts: ShardState
  readonly sum: ShardChecksum | null
  readonly transaction: StoreTransaction
  /** The store has no key of the shard after this one. */
  readonly lastKey: ByteString
}

/**
 * Copy numbers from here on come from a source that went through a forced recovery (`beginCopy` in
 * moves.ts). Other copy numbers are slots, and no log has this many.
 */
const RECOVERED_COPY_MIN = 2 ** 40

/** A source spaces its own chunks. Only a longer backlog at the pacer is that of other moves. */
const OWN_BACKLOG_MICROS = 20_000

type Requester = {
  readonly from: Address
  readonly config: number
  readonly isCopy: boolean
  /** The shard's commands that are proposed and not yet applied. */
  queued: number
  /** The position after those commands; null if no chunk may follow them. */
  readonly end: (CopyPosition & { readonly copy: number }) | null
}

export class HandoffDestination {
  private readonly state: GroupState
  private readonly arrivals: ArrivalChecksums
  private readonly pace: MovePace
  private readonly early = new EarlyChunks()
  /** When the chunks so far are paid to this host's pacer, µs. */
  private paidAt = 0
  /** For each shard with a command in the log's queue: the sender that awaits the response. */
  private readonly requesters = new Map<number, Requester>()
  /** The shards whose commands were applied since the last `onApplied`. */
  private readonly applied = new Set<number>()

  constructor(state: GroupState, arrivals: ArrivalChecksums, pace: MovePace) {
    this.state = state
    this.pace = pace
    this.arrivals = arrivals
  }

  clear(): void {
    this.requesters.clear()
    this.early.clear()
    this.applied.clear()
  }

  onChunk(from: Sender, chunk: Chunk, context: Context): void {
    const early = this.earlyResult(from, chunk, context)
    if (early !== null) return respond(from, chunk, early, context)
    const state = this.state.shard(chunk.shard)
    const { cursor, copy } = state
    const { config, shard, after, entries } = chunk
    // This chunk comes from a log that the source's forced recovery has replaced.
    if (copy >= RECOVERED_COPY_MIN) return
    // Discard a partial live copy: it lacks later changes, which `receiveShard` does not carry.
    if (hasLiveCopy(state)) {
      // Ignore a late probe from before the copy began: discarding would reject that copy forever.
      if (after === COPY_END && chunk.total === null) return
      return this.proposeAndRespond(
        from,
        chunk,
        { type: 'discardCopy', config, shard, copy: copy + 1 },
        context,
      )
    }
    if (after !== cursor) return respond(from, chunk, { type: 'progress', cursor }, context)
    const total = this.withTime(chunk, context)
    const command = { type: 'storeChunk', config, shard, after, entries, total } as const
    this.proposeAndRespond(from, chunk, command, context)
  }

  onCopyChunk(from: Sender, chunk: CopyChunk, context: Context): void {
    const early = this.earlyResult(from, chunk, context)
    if (early !== null) return respond(from, chunk, early, context)
    const { config, shard, copy } = chunk
    const state = this.state.shard(shard)
    if (copy < state.copy) return respond(from, chunk, { type: 'notReady', config }, context)
    // The source has restarted the copy. Discard the old one, or keys deleted since would survive.
    if (copy > state.copy && state.cursor !== '') {
      return this.proposeAndRespond(
        from,
        chunk,
        { type: 'discardCopy', config, shard, copy },
        context,
      )
    }
    const isNext = isSamePosition(state, chunk.at) || this.continuesQueue(chunk)
    if (!isNext) {
      if (!isPast(state, chunk.at)) this.early.add(from, chunk)
      return respond(from, chunk, this.resultOf(state, context), context)
    }
    // Ignore a deposed leader's chunk: it would undo changes that no later chunk would resend.
    if (chunk.next.upTo < chunk.at.upTo) return
    const total = this.withTime(chunk, context)
    this.proposeAndRespond(from, chunk, { ...chunk, type: 'storeCopyChunk', total }, context)
    const following = this.early.takeAfter(chunk)
    if (following !== null) this.onCopyChunk(following.from, following.chunk, context)
  }

  /** Whether the chunk begins where the shard's queued chunks end, and the queue has room for it. */
  private continuesQueue({ shard, copy, at }: Pick<CopyChunk, 'shard' | 'copy' | 'at'>): boolean {
    const { end = null, queued = 0 } = this.requesters.get(shard) ?? {}
    return end?.copy === copy && isSamePosition(end, at) && queued < COPY_WINDOW_CHUNKS
  }

  /** Stamps the last chunk with this group's time, from which the shard's TTL clock resumes. */
  private withTime(
    { shard, total }: Chunk | CopyChunk,
    { now, rules }: Context,
  ): LoggedTotal | null {
    if (total?.time === undefined) return total
    if (rules.current.movesAddOnlyPause)
      this.state.gracePeriods.onLastChunk(shard, total.graceBeganAt ?? total.time)
    return { ...total, now: this.state.time.at(now.micros) }
  }

  /** The response that ends the request early; null if the shard is awaited from this sender. */
  private earlyResult(
    from: Sender,
    { shard, config, rules: needed = 0 }: Pick<Chunk, 'shard' | 'config' | 'rules'>,
    { propose, isLeader, leader, rules }: Context,
  ): ReceiveResult | null {
    if (!isLeader) return { type: 'notLeader', leader }
    const state = this.state.shard(shard)
    if (state.installed >= config) return this.arrivals.resultOf(shard, config)
    const notReady = { type: 'notReady', config: this.state.config?.num ?? 0 } as const
    if (rules.current.number < needed) return notReady
    if (isAwaitedFromAnybody(state) && state.config === config) {
      const step = { type: 'source', shard, config, gid: from.gid } as const
      propose(encodeCommand({ type: 'rebase', step }), null)
    }
    const isAwaited = state.phase === 'awaited' && state.gid === from.gid
    if (isAwaited && state.config === config) return null
    // The move is unexpected if this group rejoined empty, and so skipped the move's configuration.
    const isUnexpected = needed > 0 && notReady.config >= config && state.config !== config
    return isUnexpected ? { ...notReady, isUnexpected } : notReady
  }

  /**
   * Proposes the command; `onApplied` sends the response. Unless it continues the queued chunks of
   * its shard, it is dropped while there are any, because it depends on their outcome.
   */
  private proposeAndRespond(
    from: Sender,
    { shard, config }: Pick<Chunk, 'shard' | 'config'>,
    command: Command,
    context: Context,
  ): void {
    const known = this.requesters.get(shard)
    const chunk = command.type === 'storeCopyChunk' ? command : null
    const requester = { from, config, isCopy: command.type !== 'storeChunk' }
    if (known !== undefined && (chunk === null || !this.continuesQueue(chunk))) {
      this.requesters.set(shard, { ...known, ...requester })
      return
    }
    if (context.propose(encodeCommand(command), null) !== 'taken') return
    const end = chunk?.total === null ? { ...chunk.next, copy: chunk.copy } : null
    const queued = (known?.queued ?? 0) + 1
    assert(queued <= COPY_WINDOW_CHUNKS, 'the queued chunks of a shard are bounded', shard)
    this.requesters.set(shard, { ...requester, queued, end })
    if (chunk === null) return
    this.paidAt = context.pacer.spend('move', bulkOf(chunk.entries, chunk.at), context.now.micros)
  }

  private noteApplied(shard: number): void {
    this.applied.add(shard)
    const requester = this.requesters.get(shard)
    if (requester !== undefined) requester.queued -= 1
  }

  /** Applies `discardCopy`: sweeps then delete the partial copy, and the new copy starts empty. */
  discardCopy({ config, shard, copy }: Extract<Command, { type: 'discardCopy' }>): void {
    this.noteApplied(shard)
    const state = this.state.shard(shard)
    if (state.phase !== 'awaited' || state.config !== config || copy <= state.copy) return
    this.state.setShard(shard, { ...state, phase: 'clearing', copy, cursor: '', upTo: 0 })
  }

  /** Applies `storeCopyChunk`, and installs the shard if the chunk is the last. */
  storeCopyChunk(
    command: StoreCopyChunkCommand,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { config, shard, copy, next, entries, deleted, total } = command
    this.noteApplied(shard)
    this.pace.onCommand()
    const state = this.state.shard(shard)
    const isWanted =
      state.phase === 'awaited' && state.config === config && isSamePosition(state, command.at)
    const isSameCopy = copy === state.copy || (copy > state.copy && state.cursor === '')
    if (!isWanted || !isSameCopy) return
    const updated = { ...state, copy, ...next }
    const sum = this.checksumFor(shard, state, context)
    const lastKey = applied.rules.movesInBulk ? state.cursor : COPY_END
    const chunk = { shard, counts: updated, sum, transaction, lastKey }
    for (const [key, value] of entries) this.put(chunk, key, value)
    for (const key of deleted) this.put(chunk, key, null)
    const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    this.emitChunk(shard, state, { keys: keysIn(entries, deleted), bytes }, context)
    if (total === null) return this.state.setShard(shard, updated)
    if (matchesTotal(updated, total)) return this.install(shard, updated, total, applied, context)
    // The counts differ from the source's, which still has the shard: discard it and copy again.
    this.state.setShard(shard, { ...updated, phase: 'clearing', cursor: '', upTo: 0 })
    context.event({
      type: 'copyDiffers',
      config,
      shard,
      from: state.gid,
      isLeader: context.isLeader,
    })
  }

  /**
   * The checksum to add the chunk to; null on a follower, since only the leader is asked for it.
   */
  private checksumFor(
    shard: number,
    { config, cursor }: ShardState,
    { isLeader, rules }: Context,
  ): ShardChecksum | null {
    return isLeader ? this.arrivals.checksumFor(shard, config, cursor === '', rules.current) : null
  }

  private put(
    { shard, counts, sum, transaction, lastKey }: IncomingChunk,
    key: ByteString,
    value: Uint8Array | null,
  ): void {
    const at = shardPrefix(shard) + key
    const isNew = key > lastKey
    if (isStrict && isNew)
      assert(transaction.find(at) === undefined, 'a copy has no key beyond its cursor', shard)
    const before = isNew ? undefined : transaction.find(at)
    if (before !== undefined) sum?.remove(key, asBytes(before))
    if (value !== null) sum?.add(key, value)
    // As for a put, the value refers to the log's bytes until the store is flushed.
    const data = value !== null && isData(key) ? decodeVersioned(value) : null
    if (value === null) transaction.delete(at)
    else transaction.put(at, data ?? value)
    if (isData(key)) {
      const sizeBefore = before === undefined ? null : decodeVersioned(before).size
      countChange(counts, key.slice(1), sizeBefore, data?.size ?? null)
    } else if (isTransactionEntry(key)) {
      counts.transactionEntries += (value === null ? 0 : 1) - (before === undefined ? 0 : 1)
    } else if (isSession(key)) {
      const had = before === undefined ? 0 : 1
      this.state.sessions.add(shard, (value === null ? 0 : 1) - had)
    }
  }

  /** Applies `storeChunk`, and installs the shard if the chunk is the last. */
  storeChunk(
    command: StoreChunkCommand,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { config, shard, after, entries, total } = command
    this.noteApplied(shard)
    const state = this.state.shard(shard)
    if (state.phase !== 'awaited' || state.config !== config || state.cursor !== after) return
    if (hasLiveCopy(state)) return
    const prefix = shardPrefix(shard)
    const next = { ...state, copy: 0, upTo: 0 }
    const sum = this.checksumFor(shard, state, context)
    for (const [key, value] of entries) {
      if (isStrict) assert(key > after, 'a frozen shard arrives in key order', shard)
      transaction.put(prefix + key, value)
      sum?.add(key, value)
      if (isData(key)) countChange(next, key.slice(1), null, decodeVersioned(value).size)
      else if (isTransactionEntry(key)) next.transactionEntries += 1
    }
    this.state.sessions.add(shard, entries.filter(([key]) => isSession(key)).length)
    const cursor = entries.at(-1)?.[0] ?? state.cursor
    const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    this.emitChunk(shard, state, { keys: keysIn(entries), bytes }, context)
    if (total === null) return this.state.setShard(shard, { ...next, cursor })
    assert(matchesTotal(next, total), 'a shard comes in whole', shard)
    this.install(shard, next, total, applied, context)
  }

  private emitChunk(
    shard: number,
    { config, gid: peer }: ShardState,
    size: { readonly keys: number; readonly bytes: number },
    { event, isLeader }: Context,
  ): void {
    event({ type: 'handoffChunk', config, shard, direction: 'in', peer, ...size, isLeader })
  }

  /** Installs the complete shard: this group serves it from this slot on. */
  private install(
    shard: number,
    whole: ShardState,
    { version, time, now = 0, isLost = false, epoch = 0 }: LoggedTotal,
    { slot, wallMs: loggedMs }: Applied,
    context: Context,
  ): void {
    const { event, isLeader } = context
    const { config, gid: from, keys, bytes } = whole
    assert(whole.phase === 'awaited', 'only an awaited shard is installed', shard)
    if (isStrict) assert(whole.installed < config, 'a move installs its shard once', shard)
    const served = { phase: 'serving', gid: 0, cursor: '', copy: 0, upTo: 0, isLost } as const
    this.state.time.advance(now, context)
    const timeOffset = time === undefined ? 0 : time - this.state.time.latest
    this.state.setShard(shard, {
      ...whole,
      ...served,
      installed: config,
      version,
      timeOffset,
      ...(epoch > this.state.recovery.epoch && { epoch }),
    })
    const fields = { from, keys, bytes, slot, loggedMs, isFirst: false }
    event({ type: 'handoffInstalled', config, shard, ...fields, isLeader })
  }

  /** Reports the new progress to the sources whose commands were just applied. */
  onApplied(context: Context): void {
    this.early.prune(this.state)
    if (this.applied.size === 0) return
    for (const shard of this.applied) {
      const requester = this.requesters.get(shard)
      if (requester === undefined) continue
      if (requester.queued <= 0) this.requesters.delete(shard)
      const state = this.state.shard(shard)
      const { from, config, isCopy } = requester
      const progress = isCopy
        ? this.resultOf(state, context)
        : ({ type: 'progress', cursor: state.cursor } as const)
      const result = state.installed >= config ? this.arrivals.resultOf(shard, config) : progress
      respond(from, { config, shard }, result, context)
    }
    this.applied.clear()
  }

  private resultOf(
    { copy, cursor, upTo, phase, config }: ShardState,
    context: Context,
  ): ReceiveResult {
    if (phase === 'clearing') return { type: 'notReady', config }
    const credit = {
      rate: this.pace.rate(context),
      window: Math.ceil(COPY_WINDOW_BYTES / Math.max(1, this.requesters.size)),
      waitMicros: Math.max(0, Math.ceil(this.paidAt - context.now.micros) - OWN_BACKLOG_MICROS),
    }
    return { type: 'copied', copy, place: { cursor, upTo }, credit }
  }
}

/** Whether the destination holds part of a live copy. */
function hasLiveCopy({ copy, cursor }: ShardState): boolean {
  return copy > 0 && cursor !== ''
}

function respond(
  to: Address,
  chunk: { config: number; shard: number },
  result: ReceiveResult,
  context: Context,
): void {
  const { config, shard } = chunk
  const address = { gid: to.gid, replica: to.replica }
  context.send([address], { type: 'receiveShardReply', config, shard, result })
}
