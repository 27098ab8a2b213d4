// Tracks which replicas vote in which slot.
//
// A membership change is a value in the log. It takes effect `membersWindow` slots after the slot
// that holds it. No leader proposes more than that many slots beyond the last decided one, so a
// proposer always knows the voters of its slot. When a change takes effect, the leader seeks
// re-election by the new voters (election.ts). A change that is decided while another is pending
// has no effect. promotion.ts chooses the changes.

import { assert, isStrict } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { Sender } from '../base/contract.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { type NewMembers, newMembersIn, readNewMembers } from './batch.ts'
import type { Member, Membership, Slot } from './message.ts'
import { delayElection, includesSelf, loseElection, type PeerState } from './state.ts'
import { recordValue } from './version-marker.ts'

/** A decided membership change. `from` is the first slot in which the new members vote. */
export type MembersChange = NewMembers & { readonly from: Slot }

/** The store key of the last applied membership change. */
const MEMBERS_KEY: ByteString = '!members'

export function readChange(store: StoreReader): MembersChange | null {
  const value = store.get(MEMBERS_KEY)
  if (value === undefined) return null
  const reader = new ByteReader(value)
  const from = reader.uint()
  return { ...readNewMembers(reader), from }
}

/**
 * Applies a membership change to the store; returns false for any other value. The result depends
 * on the log alone.
 */
export function applyMembers(
  transaction: StoreTransaction,
  slot: Slot,
  value: Uint8Array,
  window: number,
): boolean {
  if (newMembersIn(value) === null) return false
  const next = changeFrom(readChange(transaction), slot, value, window)
  if (next === null) return true
  const { from, ...members } = next
  transaction.put(MEMBERS_KEY, new ByteWriter().uint(from).json(members).done())
  return true
}

/**
 * Returns the change that a decided value makes. Null if the value is no membership change, does
 * not directly follow `last`, or was decided while `last` was pending.
 */
function changeFrom(
  last: MembersChange | null,
  slot: Slot,
  value: Uint8Array,
  window: number,
): MembersChange | null {
  const next = newMembersIn(value)
  const isNext = next !== null && next.number === (last?.number ?? 0) + 1
  if (!isNext || (last !== null && last.from > slot)) return null
  return { ...next, from: slot + window }
}

/** Marks the next slot as decided with the entry that it holds, and updates the membership. */
export function decideNext(state: PeerState): void {
  state.log.decideNext()
  const slot = state.log.decided
  const value = state.log.get(slot)?.value
  if (value === undefined) return
  const { membership } = state
  trackDecided(state, slot, value)
  // Persist the decision: the outgoing voters may soon be gone, and only they could confirm it.
  if (state.membership !== membership) recordValue(state, { type: 'learn', slot, value })
}

/** Updates the membership for a decided value. Must be called in slot order. */
function trackDecided(state: PeerState, slot: Slot, value: Uint8Array): void {
  const next = changeFrom(state.change, slot, value, state.settings.membersWindow)
  if (next !== null) {
    state.change = next
    state.changeProposedAt = state.leadership?.inFlight.get(slot)?.proposedAt ?? null
  }
  updateMembership(state)
}

/** Restores the membership from the store and the log at startup, without emitting events. */
export function restoreMembership(state: PeerState): void {
  const { log, applied, effects } = state
  state.change = readChange(state.store)
  updatePeers(state)
  updateMembership(state)
  for (let slot = applied + 1; slot <= log.decided; slot++) {
    const value = log.get(slot)?.value
    if (value !== undefined) trackDecided(state, slot, value)
  }
  effects.events = []
}

/**
 * Sets the voters that the configuration asks for. The leader works towards them (promotion.ts).
 */
export function setDesiredVoters(state: PeerState, desiredVoters: readonly number[] | null): void {
  if (
    desiredVoters === state.desiredVoters ||
    desiredVoters?.join() === state.desiredVoters?.join()
  )
    return
  state.desiredVoters = desiredVoters
  updatePeers(state)
}

/** Recomputes which replicas this one exchanges messages with, and which are to be removed. */
export function updatePeers(state: PeerState): void {
  const { self, initialReplicas, desiredVoters, membership } = state
  const voters = (membership?.members ?? []).map(({ replica }) => replica)
  const all = new Set([self.replica, ...(desiredVoters ?? initialReplicas), ...voters])
  state.peers = [...all].sort((one, other) => one - other)
  state.others = state.peers.filter(replica => replica !== self.replica)
  state.pendingRemoval =
    desiredVoters === null ? [] : voters.filter(replica => !desiredVoters.includes(replica))
}

/** Switches to the membership of the first undecided slot, and adjusts this replica's role. */
export function updateMembership(state: PeerState): void {
  const { change, initialMembership, log } = state
  if (change === null || initialMembership === null) return
  const isInEffect = log.decided + 1 >= change.from
  const number = isInEffect ? change.number : change.number - 1
  if (changeCountOf(state.membership) === number) return
  if (isStrict) assert(change.members.length > 0, 'a group keeps a voter')
  const membership = {
    id: initialMembership.id,
    members: isInEffect ? change.members : change.before,
    number,
  }
  const before = state.membership?.members ?? []
  const proposedAt = isInEffect ? state.changeProposedAt : null
  state.membership = membership
  updatePeers(state)
  const slot = log.decided + 1
  state.effects.event({ type: 'membersChanged', slot, formation: membership, before, proposedAt })
  if (state.leadership !== null || state.role === 'forming') return
  const isVoter = includesSelf(membership, state)
  if (isVoter && state.role === 'stranger') {
    state.role = 'follower'
    delayElection(state)
  }
  if (isVoter) return
  loseElection(state, 'behind')
  state.role = 'stranger'
}

/** The slot in which a pending membership change takes effect; Infinity if none is pending. */
export function pendingChangeSlot({ change, log }: PeerState): Slot {
  return change !== null && change.from > log.decided + 1 ? change.from : Number.POSITIVE_INFINITY
}

/** Whether the slot's voters are known to be the current ones, so the leader may propose in it. */
export function isInMembershipWindow(state: PeerState, slot: Slot): boolean {
  return slot <= state.log.decided + state.settings.membersWindow && slot < pendingChangeSlot(state)
}

/** Whether the sender is a known past, present or future member, whose log can be trusted. */
export function isKnownMember(
  state: PeerState,
  from: Pick<Sender, 'replica' | 'incarnation'>,
): boolean {
  const { membership, initialMembership, change, reportedMembership } = state
  const has = (members: readonly Member[] | undefined) =>
    members?.some(one => one.replica === from.replica && one.incarnation === from.incarnation)
  if (has(membership?.members)) return true
  if (change === null && reportedMembership === null) return false
  const all = [
    initialMembership?.members,
    change?.before,
    change?.members,
    reportedMembership?.members,
  ]
  return all.some(members => has(members) === true)
}

/** Remembers a newer membership reported by a peer, so that catch-up trusts its members. */
export function noteReportedMembership(state: PeerState, membership: Membership | null): void {
  const { initialMembership, reportedMembership } = state
  if (membership === null || membership.id !== initialMembership?.id) return
  if (
    changeCountOf(membership) >
    Math.max(changeCountOf(reportedMembership), changeCountOf(state.membership))
  )
    state.reportedMembership = membership
}

/** How many membership changes led to this membership. */
export function changeCountOf(membership: Membership | null): number {
  return membership?.number ?? 0
}
