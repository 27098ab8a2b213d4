// Tracks which replicas vote in which slot.
//
// A membership change is a value in the log. Decided in slot s, it takes effect in slot s +
// `membersWindow`. No leader proposes more than `membersWindow` slots beyond the decided watermark,
// so a proposer always knows the voters of its slot. When a change takes effect, the leader seeks
// re-election by the new voters (election.ts). A change that is decided while another is pending
// has no effect. promotion.ts chooses the changes.

import type { ByteString } from '../base/bytes.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { Sender } from '../base/contract.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { type NewMembers, newMembersIn, readNewMembers } from './batch.ts'
import type { Formation, Member, Slot } from './message.ts'
import { delayElection, isIn, loseElection, type PeerState } from './state.ts'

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
  const next = changeBy(readChange(transaction), slot, value, window)
  if (next === null) return true
  const { from, ...members } = next
  transaction.put(MEMBERS_KEY, new ByteWriter().uint(from).json(members).done())
  return true
}

/** The change that a decided value makes; null if it is no change or is out of turn. */
function changeBy(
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
  const { formation } = state
  follow(state, slot, value)
  // Persist the decision: the outgoing voters may soon be gone, and only they could confirm it.
  if (state.formation !== formation) state.effects.record({ type: 'learn', slot, value })
}

/** Updates the membership for a decided value. Must be called in slot order. */
function follow(state: PeerState, slot: Slot, value: Uint8Array): void {
  const next = changeBy(state.change, slot, value, state.settings.membersWindow)
  if (next !== null) {
    state.change = next
    state.changeProposedAt = state.leadership?.inFlight.get(slot)?.proposedAt ?? null
  }
  settleMembers(state)
}

/** Restores the membership from the store and the log at startup, without emitting events. */
export function recallMembers(state: PeerState): void {
  const { log, applied, effects } = state
  state.change = readChange(state.store)
  meet(state)
  settleMembers(state)
  for (let slot = applied + 1; slot <= log.decided; slot++) {
    const value = log.get(slot)?.value
    if (value !== undefined) follow(state, slot, value)
  }
  effects.events = []
}

/**
 * Sets the voters that the configuration asks for. The leader works towards them (promotion.ts).
 */
export function wantReplicas(state: PeerState, wanted: readonly number[] | null): void {
  if (wanted === state.wanted || wanted?.join() === state.wanted?.join()) return
  state.wanted = wanted
  meet(state)
}

/** Recomputes which replicas this one exchanges messages with, and which are to be removed. */
export function meet(state: PeerState): void {
  const { self, founders, wanted, formation } = state
  const voters = (formation?.members ?? []).map(({ replica }) => replica)
  const all = new Set([self.replica, ...(wanted ?? founders), ...voters])
  state.peers = [...all].sort((one, other) => one - other)
  state.others = state.peers.filter(replica => replica !== self.replica)
  state.leaving = wanted === null ? [] : voters.filter(replica => !wanted.includes(replica))
}

/** Switches to the membership of the first undecided slot, and adjusts this replica's role. */
export function settleMembers(state: PeerState): void {
  const { change, formed, log } = state
  if (change === null || formed === null) return
  const isHeld = log.decided + 1 >= change.from
  const number = isHeld ? change.number : change.number - 1
  if (numberOf(state.formation) === number) return
  const formation = { id: formed.id, members: isHeld ? change.members : change.before, number }
  const before = state.formation?.members ?? []
  const proposedAt = isHeld ? state.changeProposedAt : null
  state.formation = formation
  meet(state)
  const slot = log.decided + 1
  state.effects.event({ type: 'membersChanged', slot, formation, before, proposedAt })
  if (state.leadership !== null || state.role === 'forming') return
  const isVoter = isIn(formation, state)
  if (isVoter && state.role === 'stranger') {
    state.role = 'follower'
    delayElection(state)
  }
  if (isVoter) return
  loseElection(state, 'behind')
  state.role = 'stranger'
}

/** The slot in which a pending membership change takes effect; Infinity if none is pending. */
export function changesAt({ change, log }: PeerState): Slot {
  return change !== null && change.from > log.decided + 1 ? change.from : Number.POSITIVE_INFINITY
}

/** Whether the slot's voters are known to be the current ones, so the leader may propose in it. */
export function isWithinMembers(state: PeerState, slot: Slot): boolean {
  return slot <= state.log.decided + state.settings.membersWindow && slot < changesAt(state)
}

/** Whether the sender is a known past, present or future member, whose log can be trusted. */
export function isKin(state: PeerState, from: Pick<Sender, 'replica' | 'incarnation'>): boolean {
  const { formation, formed, change, told } = state
  const has = (members: readonly Member[] | undefined) =>
    members?.some(one => one.replica === from.replica && one.incarnation === from.incarnation)
  if (has(formation?.members)) return true
  if (change === null && told === null) return false
  const all = [formed?.members, change?.before, change?.members, told?.members]
  return all.some(members => has(members) === true)
}

/** Remembers a newer membership reported by a peer, so that catch-up trusts its members. */
export function noteTold(state: PeerState, formation: Formation | null): void {
  const { formed, told } = state
  if (formation === null || formation.id !== formed?.id) return
  if (numberOf(formation) > Math.max(numberOf(told), numberOf(state.formation)))
    state.told = formation
}

/** How many membership changes led to this membership. */
export function numberOf(formation: Formation | null): number {
  return formation?.number ?? 0
}
