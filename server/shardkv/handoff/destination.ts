// The destination's side of a handoff (source.ts describes the protocol). Each chunk goes through
// this group's log before it is acknowledged. A chunk names its move and the position from which it
// continues, so a late or duplicate chunk changes nothing.
//
// A frozen shard arrives in `receiveShard` messages, which only add keys. A live copy arrives in
// `copyPart` messages, which can also overwrite and delete keys sent earlier.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Address, Sender } from '../../base/contract.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import { asBytes, type StoreTransaction } from '../../base/store.ts'
import { decodeVersioned, isData, isSession, isTransactionEntry, shardPrefix } from '../keyspace.ts'
import { countChange, matchesTotal } from '../kv/shard-counts.ts'
import type { ShardState } from '../shard.ts'
import type { GroupState } from '../state.ts'
import { type Command, encodeCommand, type LoggedTotal, type TakeCommand } from '../wire/command.ts'
import {
  COPY_END,
  type CopyPosition,
  type ReceiveResult,
  type ShardkvMessage,
  type ShardTotal,
} from '../wire/message.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { Arrivals } from './arrivals.ts'
import { isAwaitedFromAnybody } from './rebase.ts'
import type { ShardSum } from './shard-checksum.ts'
import type { Rest } from './throttle.ts'

type Context = MachineContext<ShardkvReply>
type Part = Extract<ShardkvMessage, { type: 'receiveShard' }>
type CopyPart = Extract<ShardkvMessage, { type: 'copyPart' }>
type ReceiveCommand = Extract<Command, { type: 'receive' }>

/** A chunk that is being applied, with the counts and the checksum that it updates. */
type Taking = {
  readonly shard: number
  readonly counts: ShardState
  readonly sum: ShardSum | null
  readonly transaction: StoreTransaction
}

/** No log has this many slots, so such a copy number comes from a recovered group (moves.ts). */
const RECOVERED_COPY_MIN = 2 ** 40

type Asking = { readonly from: Address; readonly config: number; readonly isCopy: boolean }

export class Taker {
  private readonly state: GroupState
  private readonly arrivals: Arrivals
  private readonly rest: Rest
  /** For each shard with a command in the log's queue: the sender that awaits the response. */
  private readonly asking = new Map<number, Asking>()
  private readonly applied = new Set<number>()

  constructor(state: GroupState, arrivals: Arrivals, rest: Rest) {
    this.state = state
    this.rest = rest
    this.arrivals = arrivals
  }

  clear(): void {
    this.asking.clear()
    this.applied.clear()
  }

  onPart(from: Sender, part: Part, context: Context): void {
    const refusal = this.refusalOf(from, part, context)
    if (refusal !== null) return answer(from, part, refusal, context)
    const state = this.state.shard(part.shard)
    const { cursor, copy } = state
    const { config, shard, after, entries } = part
    // This chunk comes from a log that the source's forced recovery has replaced.
    if (copy >= RECOVERED_COPY_MIN) return
    // Discard a partial live copy: it lacks later changes, which `receiveShard` does not carry.
    if (isCopied(state)) {
      // Ignore a late probe from before the copy began: discarding would reject that copy forever.
      if (after === COPY_END && part.total === null) return
      return this.log(from, part, { type: 'clear', config, shard, copy: copy + 1 }, context)
    }
    if (after !== cursor) return answer(from, part, { type: 'progress', cursor }, context)
    const total = this.timed(part.total, context)
    const command = { type: 'receive', config, shard, after, entries, total } as const
    this.log(from, part, command, context)
  }

  onCopyPart(from: Sender, part: CopyPart, context: Context): void {
    const refusal = this.refusalOf(from, part, context)
    if (refusal !== null) return answer(from, part, refusal, context)
    const { config, shard, copy } = part
    const state = this.state.shard(shard)
    if (!context.rules.current.servesWhileCopied) {
      return answer(from, part, { type: 'freezeFirst' }, context)
    }
    if (copy < state.copy) return answer(from, part, { type: 'notReady', config }, context)
    // The source has restarted the copy. Discard the old one, or keys deleted since would survive.
    if (copy > state.copy && state.cursor !== '') {
      return this.log(from, part, { type: 'clear', config, shard, copy }, context)
    }
    if (!isAt(state, part.at)) return answer(from, part, this.resultOf(state, context), context)
    // From a deposed leader: the chunk would undo changes that no later chunk would resend.
    if (part.next.upTo < part.at.upTo) return
    const total = this.timed(part.total, context)
    this.log(from, part, { ...part, type: 'take', total }, context)
  }

  /** Stamps the last chunk with this group's time, from which the shard's TTL clock resumes. */
  private timed(total: ShardTotal | null, { now }: Context): LoggedTotal | null {
    if (total?.time === undefined) return total
    return { ...total, now: this.state.time.at(now.micros) }
  }

  /** The response that ends the request early; null if the shard is awaited from this sender. */
  private refusalOf(
    from: Sender,
    { shard, config, rules: needed = 0 }: Pick<Part, 'shard' | 'config' | 'rules'>,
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
    // A group that joined again and started empty has skipped the configurations before that.
    const isUnexpected = needed > 0 && notReady.config >= config && state.config !== config
    return isUnexpected ? { ...notReady, isUnexpected } : notReady
  }

  /**
   * Proposes the command; `onApplied` sends the response. Only one command per shard is queued at a
   * time, because the next one depends on its outcome.
   */
  private log(
    from: Sender,
    { shard, config }: Pick<Part, 'shard' | 'config'>,
    command: Command,
    context: Context,
  ): void {
    const isQueued = this.asking.has(shard)
    this.asking.set(shard, { from, config, isCopy: command.type !== 'receive' })
    if (isQueued) return
    if (context.propose(encodeCommand(command), null) !== 'taken') this.asking.delete(shard)
  }

  /** Applies `discardCopy`: sweeps then delete the partial copy, and the new copy starts empty. */
  clearCopy({ config, shard, copy }: Extract<Command, { type: 'clear' }>): void {
    this.applied.add(shard)
    const state = this.state.shard(shard)
    if (state.phase !== 'awaited' || state.config !== config || copy <= state.copy) return
    this.state.setShard(shard, { ...state, phase: 'clearing', copy, cursor: '', upTo: 0 })
  }

  /** Applies `storeCopyChunk`, and installs the shard if the chunk is the last. */
  take(
    command: TakeCommand,
    place: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { config, shard, copy, next, entries, deleted, total } = command
    this.applied.add(shard)
    const state = this.state.shard(shard)
    const isWanted = state.phase === 'awaited' && state.config === config && isAt(state, command.at)
    const isSameCopy = copy === state.copy || (copy > state.copy && state.cursor === '')
    if (!isWanted || !isSameCopy) return
    const taken = { ...state, copy, ...next }
    const sum = this.sumFor(shard, state, context)
    const part = { shard, counts: taken, sum, transaction }
    for (const [key, value] of entries) this.put(part, key, value)
    for (const key of deleted) this.put(part, key, null)
    const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    this.tellPart(shard, state, { keys: entries.length + deleted.length, bytes }, context)
    if (total === null) return this.state.setShard(shard, taken)
    if (matchesTotal(taken, total)) return this.install(shard, taken, total, place, context)
    // The counts differ from the source's, which still has the shard: discard it and copy again.
    this.state.setShard(shard, { ...taken, phase: 'clearing', cursor: '', upTo: 0 })
    context.event({
      type: 'copyDiffers',
      config,
      shard,
      from: state.gid,
      isLeader: context.isLeader,
    })
  }

  /** Only the leader computes a checksum, since only the leader is asked for it. */
  private sumFor(
    shard: number,
    { config, cursor }: ShardState,
    { isLeader }: Context,
  ): ShardSum | null {
    return isLeader ? this.arrivals.sumFor(shard, config, cursor === '') : null
  }

  private put(
    { shard, counts, sum, transaction }: Taking,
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
  apply(
    command: ReceiveCommand,
    place: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): void {
    const { config, shard, after, entries, total } = command
    this.applied.add(shard)
    const state = this.state.shard(shard)
    if (state.phase !== 'awaited' || state.config !== config || state.cursor !== after) return
    if (isCopied(state)) return
    const prefix = shardPrefix(shard)
    const next = { ...state, copy: 0, upTo: 0 }
    const sum = this.sumFor(shard, state, context)
    for (const [key, value] of entries) {
      transaction.put(prefix + key, value)
      sum?.add(key, value)
      if (isData(key)) countChange(next, key.slice(1), null, decodeVersioned(value).size)
      else if (isTransactionEntry(key)) next.transactionEntries += 1
    }
    this.state.sessions.add(shard, entries.filter(([key]) => isSession(key)).length)
    const cursor = entries.at(-1)?.[0] ?? state.cursor
    const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
    this.tellPart(shard, state, { keys: entries.length, bytes }, context)
    if (total === null) return this.state.setShard(shard, { ...next, cursor })
    assert(matchesTotal(next, total), 'a shard comes in whole', shard)
    this.install(shard, next, total, place, context)
  }

  private tellPart(
    shard: number,
    { config, gid: peer }: ShardState,
    size: { readonly keys: number; readonly bytes: number },
    { event, isLeader }: Context,
  ): void {
    event({ type: 'handoffChunk', config, shard, direction: 'in', peer, ...size, isLeader })
  }

  /** The shard is complete: this group serves it from this slot on. */
  private install(
    shard: number,
    whole: ShardState,
    { version, time, now = 0, isLost = false }: LoggedTotal,
    { slot, wallMs: loggedMs }: Applied,
    context: Context,
  ): void {
    const { event, isLeader } = context
    const { config, gid: from, keys, bytes } = whole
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
    const held = { from, keys, bytes, slot, loggedMs, isFirst: false }
    event({ type: 'handoffInstalled', config, shard, ...held, isLeader })
  }

  /** Reports the new progress to the sources whose commands were just applied. */
  onApplied(context: Context): void {
    for (const shard of this.applied) {
      const asking = this.asking.get(shard)
      if (asking === undefined) continue
      this.asking.delete(shard)
      const state = this.state.shard(shard)
      const { from, config, isCopy } = asking
      const progress = isCopy
        ? this.resultOf(state, context)
        : ({ type: 'progress', cursor: state.cursor } as const)
      const result = state.installed >= config ? this.arrivals.resultOf(shard, config) : progress
      answer(from, { config, shard }, result, context)
    }
    this.applied.clear()
  }

  private resultOf(
    { copy, cursor, upTo, phase, config }: ShardState,
    { now }: Context,
  ): ReceiveResult {
    if (phase === 'clearing') return { type: 'notReady', config }
    const copied = { type: 'copied', copy, place: { cursor, upTo } } as const
    return this.rest.hasClients(now.micros) ? { ...copied, hasClients: true } : copied
  }
}

/** Whether the destination holds part of a live copy. */
function isCopied({ copy, cursor }: ShardState): boolean {
  return copy > 0 && cursor !== ''
}

function isAt({ cursor, upTo }: CopyPosition, at: CopyPosition): boolean {
  return cursor === at.cursor && upTo === at.upTo
}

function answer(
  to: Address,
  part: { config: number; shard: number },
  result: ReceiveResult,
  context: Context,
): void {
  const { config, shard } = part
  const address = { gid: to.gid, replica: to.replica }
  context.send([address], { type: 'receiveShardReply', config, shard, result })
}
