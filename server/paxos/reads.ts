// Linearizable reads without a log entry (read index). A read waits until a quorum has confirmed,
// after the read came in, that it promised no higher ballot; then everything decided before is
// applied here, and nothing newer was decided elsewhere. One confirmation serves all reads that
// were waiting when it left, and costs as much as several of them: so it waits for company. With leases
// a quorum's kept votes stand for the confirmation.

import { Company } from './batching.ts'
import { askToConfirm, isQuorumAt, leaseUntil } from './leader-duties.ts'
import type { Leadership } from './leadership.ts'
import type { PeerState } from './state.ts'

export type WaitingRead<Reply> = {
  readonly id: number
  readonly request: unknown
  readonly at: number
  /** How many keys it reads. */
  readonly count: number
  /** Null: it was not read yet. */
  reply: Reply | null
}

export type Reads<Reply> = {
  /** Came in since the last confirmation left. */
  waiting: WaitingRead<Reply>[]
  /** Wait for confirmation number `round`. */
  confirming: WaitingRead<Reply>[]
  round: number
  /** Those can be read meanwhile. */
  isUnread: boolean
  readonly company: Company
  /** How many were waiting when that was last looked at. */
  seen: number
  /** The next confirmation waits for those who are about to ask. */
  isGathering: boolean
}

export function noReads<Reply>(): Reads<Reply> {
  const company = new Company()
  const none = { waiting: [], confirming: [], round: 0, isUnread: false }
  return { ...none, company, seen: 0, isGathering: false }
}

/** Reads that may be answered from the store as it is now. Call it when all decided is applied. */
export function readsReady<Reply>(
  state: PeerState,
  leadership: Leadership,
  reads: Reads<Reply>,
): WaitingRead<Reply>[] {
  reads.isGathering = false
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

/** `answered`: how many are answered now, and ask again soon. */
function awaitsMore({ settings }: PeerState, reads: Reads<unknown>, answered: number): boolean {
  const { company, seen } = reads
  const { length } = reads.waiting
  reads.seen = length
  if (company.isComplete(length, length + answered) || length >= settings.gatherReads) return false
  return answered > 0 || length > seen
}

function takeConfirmed<Reply>(
  state: PeerState,
  leadership: Leadership,
  reads: Reads<Reply>,
): WaitingRead<Reply>[] {
  if (reads.confirming.length === 0) return []
  if (!isQuorumAt(state, leadership, 'confirmed', reads.round)) return []
  leadership.spread.confirmSince = Number.POSITIVE_INFINITY
  const ready = release(state, reads.confirming, 'quorum')
  reads.confirming = []
  reads.isUnread = false
  return ready
}

function startRound<Reply>(state: PeerState, leadership: Leadership, reads: Reads<Reply>): void {
  leadership.confirm += 1
  reads.round = leadership.confirm
  reads.company.leave()
  reads.seen = 0
  reads.confirming = reads.waiting
  reads.waiting = []
  reads.isUnread = true
  askToConfirm(state, leadership)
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

/** While others are asked to confirm: the state is one that may be answered from already. */
export function readAhead<Reply>(reads: Reads<Reply>, read: (request: unknown) => Reply): void {
  if (!reads.isUnread) return
  reads.isUnread = false
  for (const each of reads.confirming) each.reply = read(each.request)
}
