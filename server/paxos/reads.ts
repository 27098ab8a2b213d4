// Linearizable reads without a log entry (read index). A read waits until a quorum confirms, after
// the read arrived, that it has promised no higher ballot. No other leader can then have decided
// anything, so the local store is current. One confirmation round serves all reads that were
// waiting when it began, so reads are batched (batching.ts). With lease reads, a valid lease
// replaces the round.

import { assert, isStrict } from '../base/assert.ts'
import { BatchSizeEstimate } from './batching.ts'
import { isQuorumAt, leaseUntil, requestReadConfirmation } from './leader-duties.ts'
import type { Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'

export type WaitingRead<Reply> = {
  readonly id: number
  readonly request: unknown
  readonly at: number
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
  const none = { waiting: [], confirming: [], round: 0, needsReadAhead: false }
  return { ...none, batchSize, lastLength: 0, isGathering: false }
}

/** Returns the reads that the store may answer now. All decided slots must have been applied. */
export function readsReady<Reply>(
  state: PeerState,
  leadership: Leadership,
  reads: Reads<Reply>,
): WaitingRead<Reply>[] {
  reads.isGathering = false
  assert(state.applied === state.log.decided, 'a read sees every decided slot')
  if (state.applied < leadership.barrier) return []
  const ready = takeConfirmed(state, leadership, reads)
  if (reads.waiting.length === 0) return ready
  if (isLeased(state, leadership)) {
    ready.push(...release(state, reads.waiting, 'lease'))
    reads.waiting = []
    return ready
  }
  if (reads.confirming.length > 0) return ready
  reads.isGathering = awaitsMore(state, reads, ready.length)
  if (reads.isGathering) return ready
  startRound(state, leadership, reads)
  ready.push(...takeConfirmed(state, leadership, reads))
  return ready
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

function takeConfirmed<Reply>(
  state: PeerState,
  leadership: Leadership,
  reads: Reads<Reply>,
): WaitingRead<Reply>[] {
  if (reads.confirming.length === 0) return []
  if (isStrict)
    assert(
      reads.round === leadership.confirm,
      'reads wait for the newest round of their own leader',
    )
  if (!isQuorumAt(state, leadership, 'confirmed', reads.round)) return []
  leadership.thrifty.confirmSince = Number.POSITIVE_INFINITY
  const ready = release(state, reads.confirming, 'quorum')
  reads.confirming = []
  reads.needsReadAhead = false
  return ready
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

function release<Reply>(
  state: PeerState,
  reads: WaitingRead<Reply>[],
  path: 'quorum' | 'lease',
): WaitingRead<Reply>[] {
  const oldest = reads[0]
  if (oldest === undefined) return []
  const waitMicros = state.now - oldest.at
  state.effects.event({ type: 'readsConfirmed', count: countOf(reads), waitMicros, path })
  return reads.slice()
}

function countOf(reads: readonly WaitingRead<unknown>[]): number {
  return reads.reduce((sum, { count }) => sum + count, 0)
}

/**
 * Prepares the replies while their confirmation is in flight. They are sent only once it arrives.
 */
export function readAhead<Reply>(reads: Reads<Reply>, read: (request: unknown) => Reply): void {
  if (!reads.needsReadAhead) return
  reads.needsReadAhead = false
  for (const each of reads.confirming) each.reply = read(each.request)
}
