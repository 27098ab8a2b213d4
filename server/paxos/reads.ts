// Linearizable reads without a log entry (read index). A read waits until a quorum confirms, after
// the read arrived, that it has promised no higher ballot. No other leader can then have decided
// anything, so the local store is current. One confirmation round serves all reads that were
// waiting when it began, so reads are batched (batching.ts). With lease reads, a valid lease
// replaces the round, and so does a forwarded read's voucher (voucher.ts).
//
// A confirmed read also waits until the slots that were decided when it arrived are applied. A
// follower may have applied them sooner, and acknowledged a retried write.

import { assert, isStrict } from '../base/assert.ts'
import type { Slot, Voucher } from '../base/contract.ts'
import { BatchSizeEstimate } from './batching.ts'
import { isQuorumAt, leaseUntil, requestReadConfirmation } from './leader-duties.ts'
import type { Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'
import { confirmsLeader } from './voucher.ts'

export type WaitingRead<Reply> = {
  readonly id: number
  readonly request: unknown
  readonly at: number
  /** The last slot that was decided when the read arrived. */
  readonly slot: Slot
  /** How many keys the request reads. */
  readonly count: number
  /** The reply, if `readAhead` has prepared it. */
  reply: Reply | null
}

export type Reads<Reply> = {
  /** The reads that arrived since the last confirmation round began. */
  waiting: WaitingRead<Reply>[]
  /** The reads that wait for confirmation round `round`. */
  confirming: WaitingRead<Reply>[]
  /** The reads that wait only for slots to be applied. */
  confirmed: WaitingRead<Reply>[]
  /** The number of reads in these three lists. */
  size: number
  /** The keys that vouchers have confirmed since the last event. */
  vouched: number
  round: number
  /** Whether `readAhead` has yet to prepare the replies for `confirming`. */
  needsReadAhead: boolean
  readonly batchSize: BatchSizeEstimate
  /** The length of `waiting` at the last check, to detect whether it is still growing. */
  lastLength: number
  /** Whether the next round is delayed because more reads are expected. */
  isGathering: boolean
}

export function newReads<Reply>(): Reads<Reply> {
  const batchSize = new BatchSizeEstimate()
  const none = { waiting: [], confirming: [], confirmed: [], round: 0, needsReadAhead: false }
  return { ...none, batchSize, size: 0, vouched: 0, lastLength: 0, isGathering: false }
}

/** Queues a read that has just arrived. */
export function addRead<Reply>(
  state: PeerState,
  reads: Reads<Reply>,
  read: WaitingRead<Reply>,
  voucher: Voucher | undefined,
): void {
  const { leadership } = state
  assert(leadership !== null, 'only a leader queues reads')
  reads.size += 1
  if (voucher && !isLeased(state, leadership) && confirmsLeader(state, leadership, voucher)) {
    reads.confirmed.push(read)
    reads.vouched += read.count
  } else reads.waiting.push(read)
}

/** Removes and returns the reads that the store may answer now. */
export function readsReady<Reply>(
  state: PeerState,
  leadership: Leadership,
  reads: Reads<Reply>,
): WaitingRead<Reply>[] {
  reads.isGathering = false
  if (state.applied < leadership.barrier) return []
  if (reads.vouched > 0) {
    const count = reads.vouched
    state.effects.event({ type: 'readsConfirmed', count, waitMicros: 0, path: 'voucher' })
    reads.vouched = 0
  }
  if (reads.size > reads.confirmed.length) advanceRounds(state, leadership, reads)
  const { confirmed } = reads
  const ready: WaitingRead<Reply>[] = []
  reads.confirmed = []
  for (const read of confirmed) {
    if (read.slot <= state.applied) ready.push(read)
    else reads.confirmed.push(read)
  }
  reads.size -= ready.length
  return ready
}

function advanceRounds(state: PeerState, leadership: Leadership, reads: Reads<unknown>): void {
  const answered = finishRound(state, leadership, reads)
  if (reads.waiting.length === 0) return
  if (isLeased(state, leadership)) return confirm(state, reads, reads.waiting.splice(0), 'lease')
  if (reads.confirming.length > 0) return
  reads.isGathering = awaitsMore(state, reads, answered)
  if (reads.isGathering) return
  startRound(state, leadership, reads)
  finishRound(state, leadership, reads)
}

/**
 * Whether to delay the next round because more reads are expected. `answered` counts the reads just
 * confirmed, whose clients will soon send more.
 */
function awaitsMore({ settings }: PeerState, reads: Reads<unknown>, answered: number): boolean {
  const { batchSize, lastLength } = reads
  const { length } = reads.waiting
  reads.lastLength = length
  if (batchSize.isComplete(length, length + answered) || length >= settings.batchWaitReads)
    return false
  return answered > 0 || length > lastLength
}

/** Ends the round if a quorum has replied. Returns how many reads that has confirmed. */
function finishRound(state: PeerState, leadership: Leadership, reads: Reads<unknown>): number {
  const { confirming } = reads
  if (confirming.length === 0) return 0
  if (isStrict)
    assert(
      reads.round === leadership.confirm,
      'reads wait for the newest round of their own leader',
    )
  if (!isQuorumAt(state, leadership, 'confirmed', reads.round)) return 0
  leadership.thrifty.confirmSince = Number.POSITIVE_INFINITY
  confirm(state, reads, confirming, 'quorum')
  reads.confirming = []
  reads.needsReadAhead = false
  return confirming.length
}

function startRound<Reply>(state: PeerState, leadership: Leadership, reads: Reads<Reply>): void {
  leadership.confirm += 1
  reads.round = leadership.confirm
  reads.batchSize.noteBatchSent()
  reads.lastLength = 0
  reads.confirming = reads.waiting
  reads.waiting = []
  reads.needsReadAhead = true
  requestReadConfirmation(state, leadership)
}

function isLeased(state: PeerState, leadership: Leadership): boolean {
  return state.settings.readPath === 'lease' && state.now < leaseUntil(state, leadership)
}

function confirm(
  state: PeerState,
  { confirmed }: Reads<unknown>,
  batch: readonly WaitingRead<unknown>[],
  path: 'quorum' | 'lease',
): void {
  let count = 0
  for (const read of batch) {
    confirmed.push(read)
    count += read.count
  }
  const waitMicros = state.now - (batch[0]?.at ?? state.now)
  state.effects.event({ type: 'readsConfirmed', count, waitMicros, path })
}

/**
 * Prepares the replies while their confirmation is in flight. They are sent only once it arrives.
 */
export function readAhead<Reply>(
  { applied }: PeerState,
  reads: Reads<Reply>,
  read: (request: unknown) => Reply,
): void {
  reads.needsReadAhead = false
  for (const each of reads.confirming) if (each.slot <= applied) each.reply = read(each.request)
}
