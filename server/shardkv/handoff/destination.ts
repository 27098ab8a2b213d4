// The destination's side of a handoff (source.ts describes the protocol). Each chunk goes through
// this group's log before it is acknowledged. A chunk names its move and the position from which it
// continues, so a late or duplicate chunk changes nothing.
//
// A frozen shard arrives in `receiveShard` messages, which only add keys. A live copy arrives in
// `copyPart` messages, which can also overwrite and delete keys sent earlier.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import { asBytes, type StoreTransaction } from '../../base/store.ts'
import { decodeVersioned, isData, isSession, isTransactionEntry, shardPrefix } from '../keyspace.ts'
import { countChange, matchesTotal } from '../kv/shard-counts.ts'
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
  type ShardTotal,
} from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { ArrivalChecksums } from './arrivals.ts'
import { isAwaitedFromAnybody } from './rebase.ts'
import type { ShardChecksum } from './shard-checksum.ts'
import type { Throttle } from './throttle.ts'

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
}

/**
 * Copy numbers from here on come from a source that went through a forced recovery (`beginCopy` in
 * moves.ts). Other copy numbers are slots, and no log has this many.
 */
const RECOVERED_COPY_MIN = 2 ** 40

type Requester = { readonly from: Address; readonly config: number; readonly isCopy: boolean }

export class HandoffDestination {
  private readonly state: GroupState
  private readonly arrivals: ArrivalChecksums
  private readonly throttle: Throttle
  /** For each shard with a command in the log's queue: the sender that awaits the response. */
  private readonly requesters = new Map<number, Requester>()
  /** The shards whose commands were applied since the last `onApplied`. */
  private readonly applied = new Set<number>()

  constructor(state: GroupState, arrivals: ArrivalChecksums, throttle: Throttle) {
    this.state = state
    this.throttle = throttle
    this.arrivals = arrivals
  }

  clear(): void {
    this.requesters.clear()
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
    const total = this.withTime(chunk.total, context)
    const command = { type: 'storeChunk', config, shard, after, entries, total } as const
    this.proposeAndRespond(from, chunk, command, context)
  }

  onCopyChunk(from: Sender, chunk: CopyChunk, context: Context): void {
    const early = this.earlyResult(from, chunk, context)
    if (early !== null) return respond(from, chunk, early, context)
    const { config, shard, copy } = chunk
    const state = this.state.shard(shard)
    if (!context.rules.current.servesWhileCopied) {
      return respond(from, chunk, { type: 'freezeFirst' }, context)
    }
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
    if (!isAt(state, chunk.at)) return respond(from, chunk, this.resultOf(state, context), context)
    // Ignore a deposed leader's chunk: it would undo changes that no later chunk would resend.
    if (chunk.next.upTo < chunk.at.upTo) return
    const total = this.withTime(chunk.total, context)
    this.proposeAndRespond(from, chunk, { ...chunk, type: 'storeCopyChunk', total }, context)
  }

  /** Stamps the last chunk with this group's time, from which the shard's TTL clock resumes. */
  private withTime(total: ShardTotal | null, { now }: Context): LoggedTotal | null {
    if (total?.time === undefined) return total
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
   * Proposes the command; `onApplied` sends the response. Only one command per shard is queued at a
   * time, because the next one depends on its outcome.
   */
  private proposeAndRespond(
    from: Sender,
    { shard, config }: Pick<Chunk, 'shard' | 'config'>,
    command: Command,
    context: Context,
  ): void {
    const isQueued = this.requesters.has(shard)
    this.requesters.set(shard, { from, config, isCopy: command.type !== 'storeChunk' })
    if (isQueued) return
    if (context.propose(encodeCommand(command), null) !== 'taken') this.requesters.delete(shard)
  }

  /** Applies `discardCopy`: sweeps then delete the partial copy, and the new copy starts empty. */
  discardCopy({ config, shard, copy }: Extract<Command, { type: 'discardCopy' }>): void {
    this.applied.add(shard)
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
    this.applied.add(shard)
    const state = this.state.shard(shard)
    const isWanted = state.phase === 'awaited' && state.config === config && isAt(state, command.at)
    const isSameCopy = copy === state.copy || (copy > state.copy && state.cursor === '')
    if (!isWanted || !isSameCopy) return
    const updated = { ...state, copy, ...next }
    const sum = this.checksumFor(shard, state, context)
    const chunk = { shard, counts: updated, sum, transaction }
    for (const [key, value] of entries) this.put(chunk, key, value)
    for (const key of deleted) this.put(chunk, key, null)
    const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    this.emitChunk(shard, state, { keys: entries.length + deleted.length, bytes }, context)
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
    { isLeader }: Context,
  ): ShardChecksum | null {
    return isLeader ? this.arrivals.checksumFor(shard, config, cursor === '') : null
  }

  private put(
    { shard, counts, sum, transaction }: IncomingChunk,
    key: ByteString,
    value: Uint8Array | null,
  ): void {
    const at = shardPrefix(shard) + key
    const before = transaction.find(at)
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
    this.applied.add(shard)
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
    this.emitChunk(shard, state, { keys: entries.length, bytes }, context)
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
    { version, time, now = 0, isLost = false }: LoggedTotal,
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
    })
    const fields = { from, keys, bytes, slot, loggedMs, isFirst: false }
    event({ type: 'handoffInstalled', config, shard, ...fields, isLeader })
  }

  /** Reports the new progress to the sources whose commands were just applied. */
  onApplied(context: Context): void {
    if (this.applied.size === 0) return
    for (const shard of this.applied) {
      const requester = this.requesters.get(shard)
      if (requester === undefined) continue
      this.requesters.delete(shard)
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
    { now }: Context,
  ): ReceiveResult {
    if (phase === 'clearing') return { type: 'notReady', config }
    const copied = { type: 'copied', copy, place: { cursor, upTo } } as const
    return this.throttle.hasClients(now.micros) ? { ...copied, hasClients: true } : copied
  }
}

/** Whether the destination holds part of a live copy. */
function hasLiveCopy({ copy, cursor }: ShardState): boolean {
  return copy > 0 && cursor !== ''
}

function isAt({ cursor, upTo }: CopyPosition, at: CopyPosition): boolean {
  return cursor === at.cursor && upTo === at.upTo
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
