// Who votes, slot by slot. A group's members change by a value of its log: decided in one slot, it holds from
// `membersWindow` slots later on, and nobody proposes further than that above what is decided. So whoever
// proposes in a slot knows its members. A leader leads as long as they stay the same; then it has itself elected
// by the new ones (election.ts). One change at a time: another one has no effect.

import type { ByteString } from '../base/bytes.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { Sender } from '../base/contract.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { type NewMembers, newMembersIn, readNewMembers } from './batch.ts'
import type { Formation, Member, Slot } from './message.ts'
import { delayElection, isIn, loseElection, type PeerState } from './state.ts'

/** The last change that is decided. `from`: the first slot in which they vote. */
export type MembersChange = NewMembers & { readonly from: Slot }

/** Where a store has the last change that it has applied. */
const MEMBERS_KEY: ByteString = '!members'

export function readChange(store: StoreReader): MembersChange | null {
  const value = store.get(MEMBERS_KEY)
  if (value === undefined) return null
  const reader = new ByteReader(value)
  const from = reader.uint()
  return { ...readNewMembers(reader), from }
}

/** Applies the value of a slot; false: it is not about members. Depends on the log alone, as the store does. */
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

/** Null: the value changes nothing. */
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

/** The next slot is decided, with the entry held in it. */
export function decideNext(state: PeerState): void {
  state.log.decideNext()
  const slot = state.log.decided
  const value = state.log.get(slot)?.value
  if (value === undefined) return
  const { formation } = state
  follow(state, slot, value)
  // Those who voted until here may be gone soon: nobody else could find out again that it is decided.
  if (state.formation !== formation) state.effects.record({ type: 'learn', slot, value })
}

/** A decided value, in its turn. */
function follow(state: PeerState, slot: Slot, value: Uint8Array): void {
  const next = changeBy(state.change, slot, value, state.settings.membersWindow)
  if (next !== null) {
    state.change = next
    state.changeProposedAt = state.leadership?.inFlight.get(slot)?.proposedAt ?? null
  }
  settleMembers(state)
}

/** As the store and the log have it at a start: nothing of that is news. */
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

/** Who is to vote, as the group's configuration says; the leader brings it about (promotion.ts). */
export function wantReplicas(state: PeerState, wanted: readonly number[] | null): void {
  if (wanted === state.wanted || wanted?.join() === state.wanted?.join()) return
  state.wanted = wanted
  meet(state)
}

/** Whom this replica speaks with. */
export function meet(state: PeerState): void {
  const { self, founders, wanted, formation } = state
  const voters = (formation?.members ?? []).map(({ replica }) => replica)
  const all = new Set([self.replica, ...(wanted ?? founders), ...voters])
  state.peers = [...all].sort((one, other) => one - other)
  state.others = state.peers.filter(replica => replica !== self.replica)
  state.leaving = wanted === null ? [] : voters.filter(replica => !wanted.includes(replica))
}

/** Goes by the members of the first undecided slot. */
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

/** The first slot whose members are others than those of the first undecided one; Infinity: none is known. */
export function changesAt({ change, log }: PeerState): Slot {
  return change !== null && change.from > log.decided + 1 ? change.from : Number.POSITIVE_INFINITY
}

/** Whether its members are known, and those by whom a leader of the first undecided slot was elected. */
export function isWithinMembers(state: PeerState, slot: Slot): boolean {
  return slot <= state.log.decided + state.settings.membersWindow && slot < changesAt(state)
}

/** Whether it is, was or will be a member, as far as is known here: it tells the truth of this group's log. */
export function isKin(state: PeerState, from: Pick<Sender, 'replica' | 'incarnation'>): boolean {
  const { formation, formed, change, told } = state
  const has = (members: readonly Member[] | undefined) =>
    members?.some(one => one.replica === from.replica && one.incarnation === from.incarnation)
  if (has(formation?.members)) return true
  if (change === null && told === null) return false
  const all = [formed?.members, change?.before, change?.members, told?.members]
  return all.some(members => has(members) === true)
}

/** Another replica goes by these, and is ahead: who is among them is believed. */
export function noteTold(state: PeerState, formation: Formation | null): void {
  const { formed, told } = state
  if (formation === null || formation.id !== formed?.id) return
  if (numberOf(formation) > Math.max(numberOf(told), numberOf(state.formation)))
    state.told = formation
}

/** Of the changes behind it. */
export function numberOf(formation: Formation | null): number {
  return formation?.number ?? 0
}
