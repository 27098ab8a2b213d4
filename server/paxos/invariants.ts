// What holds of a Paxos peer between two steps, and of each membership change that it proposes.
// Checked only with strict assertions.

import { assert } from '../base/assert.ts'
import { compareBallots } from './ballot.ts'
import type { Leadership } from './leadership.ts'
import type { Member } from './message.ts'
import { isMember, type PeerState } from './state.ts'

export function assertPeer(state: PeerState): void {
  assertRole(state)
  assertSlots(state)
  if (state.leadership !== null) assertLeadership(state, state.leadership)
}

function assertRole(state: PeerState): void {
  const { role, promised, withheldReplies } = state
  assert((role === 'leader') === (state.leadership !== null), 'only a leader has a leadership')
  assert((role === 'candidate') === (state.candidate !== null), 'only a candidate campaigns')
  assert((role === 'forming') === (state.membership === null), 'bootstrap ends with a membership')
  const votes = role !== 'forming' && role !== 'stranger'
  assert(votes === isMember(state, state.self), 'exactly the members vote')
  assert(state.highestRound >= promised.round, 'the next ballot exceeds the promise')
  assert(state.highestRound >= state.appliedBallot.round, 'the next ballot is not skipped')
  const after = withheldReplies[0]?.after ?? Number.POSITIVE_INFINITY
  assert(after > state.durable, 'no reply is withheld once its record is durable', after)
}

function assertSlots({ log, applied, flushed, trimmedBelow, decidedWaiters }: PeerState): void {
  assert(flushed <= applied, 'only applied slots are flushed', flushed)
  assert(applied <= log.decided, 'only decided slots are applied', applied)
  assert(log.decided <= log.highest, 'the log reaches its last decided slot', log.decided)
  assert(trimmedBelow <= flushed + 1, 'records are kept until their slot is flushed', trimmedBelow)
  assert(log.size > log.decided - log.first, 'the decided part of the log has no gap')
  assert((log.size === 0) === (log.bytes === 0), "the log's size counts its entries", log.bytes)
  assert(decidedWaiters.size <= log.decided - applied, 'requests wait only for unapplied slots')
}

function assertLeadership(state: PeerState, leadership: Leadership): void {
  const { log, now } = state
  const { ballot, inFlight, nextSlot, ownVotes } = leadership
  assert(leadership.membership === state.membership, 'a leader was elected by the present voters')
  assert(leadership.announcedDecided <= log.decided, 'only decided slots are announced')
  assert(inFlight.size === nextSlot - 1 - log.decided, 'the slots in flight have no gap')
  let bytes = 0
  for (let slot = log.decided + 1; slot < nextSlot; slot++) {
    const entry = log.get(slot)
    const isOwn = entry !== undefined && compareBallots(entry.ballot, ballot) === 0
    assert(isOwn, 'a leader has accepted what it proposes', slot)
    bytes += entry.value.length
  }
  assert(bytes === leadership.inFlightBytes, 'the bytes in flight are those of the open slots')
  const firstUnwritten = ownVotes[0]?.slot ?? nextSlot
  assert(firstUnwritten + ownVotes.length === nextSlot, 'own accepts become durable in order')
  for (const { confirmed, ackedSentAt } of leadership.followers.values()) {
    assert(confirmed <= leadership.confirm, 'no round of reads is confirmed before it begins')
    assert(ackedSentAt <= now, 'a lease counts from a time that has passed')
  }
}

export function assertMembersChange(before: readonly Member[], after: readonly Member[]): void {
  const ids = new Set(after.map(({ replica }) => replica))
  assert(ids.size === after.length, 'a replica has one vote')
  const added = after.filter(member => !before.includes(member)).length
  const removed = before.filter(member => !after.includes(member)).length
  assert(added <= 1 && removed <= 1, 'a change adds, removes or replaces one voter')
  assert(added + removed > 0, 'a proposed change changes the voters')
}
