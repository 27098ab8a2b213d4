// The rules that a group goes by. The leader changes them by a value in the log, once every member has
// marked its log (paxos/version-marker.ts): so nobody meets rules that it does not know, and no older build starts
// again where they hold. Members that the operator has given up are not waited for. What the log says of the
// group itself, new rules and new members, is applied here.

import { assert } from '../base/assert.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { Address, Sender, Slot } from '../base/contract.ts'
import type { MemberRules, RulesView } from '../base/machine.ts'
import type { Rules } from '../base/rules.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import {
  encodeVersionChange,
  readVersionChange,
  type VersionChange,
  versionChangeIn,
  writeVersionChange,
} from '../paxos/batch.ts'
import { canPropose, type Leadership } from '../paxos/leadership.ts'
import { applyMembers } from '../paxos/members.ts'
import { isReplacementIncarnation, tickMembers } from '../paxos/promotion.ts'
import { proposeAt } from '../paxos/proposer.ts'
import { isMember, type PeerState, sendWhenDurable } from '../paxos/state.ts'
import { isMarkerDurable, RULES_KEY, writeMarker } from '../paxos/version-marker.ts'
import type { RulesMessage } from './message.ts'

const NONE: VersionChange = { rules: 0, without: [] }
/** Who does not answer so many questions is not counted on any more. */
const SILENT_ROUNDS = 3

export class GroupRules implements RulesView {
  private readonly peer: PeerState
  /** By number: all that this build knows. */
  private readonly known: readonly Rules[]
  private now = NONE
  /** What a leader is to bring about. */
  private wanted = NONE
  private leadership: Leadership | null = null
  private readonly told = new Map<number, MemberRules & { readonly at: number }>()
  private askAt = 0
  private isProposed = false
  /** All know the wanted rules, and were asked to mark their logs. */
  private isMarking = false

  constructor(peer: PeerState, known: readonly Rules[]) {
    this.peer = peer
    this.known = known
    this.refuseUnknown(peer.marker.rules, 'this log')
  }

  load(store: StoreReader): void {
    const value = store.get(RULES_KEY)
    this.now = value === undefined ? NONE : readVersionChange(new ByteReader(value))
    this.refuseUnknown(this.now.rules, 'this store')
  }

  private refuseUnknown(rules: number, what: string): void {
    if (rules <= this.newest) return
    throw new Error(
      `${what} needs cluster version ${rules}, but this release supports only up to ${this.newest}: start a newer one`,
    )
  }

  /** Of the next slot. */
  get current(): Rules {
    const rules = this.known[this.now.rules]
    assert(rules !== undefined, 'a group goes by rules that all its replicas know')
    return rules
  }

  get newest(): number {
    return this.known.length - 1
  }

  get without(): readonly Address[] {
    return this.now.without
  }

  change(wanted: VersionChange): void {
    const isPossible = this.peer.leadership !== null && wanted.rules <= this.newest
    if (!isPossible || !isNews(this.wanted, wanted)) return
    this.wanted = merged(this.wanted, wanted)
    this.told.clear() // who answered before may run an older release by now
    this.isProposed = false
    this.askAt = 0
  }

  members(): readonly MemberRules[] {
    const { membership, self, now, settings, marker: own } = this.peer
    const since = now - SILENT_ROUNDS * settings.versionPoll
    return (membership?.members ?? []).map(({ replica }) => {
      if (replica === self.replica) return { replica, knows: this.newest, marked: own.rules }
      const told = this.told.get(replica)
      if (told === undefined) return { replica, knows: null, marked: 0 }
      return { replica, knows: told.at < since ? null : told.knows, marked: told.marked }
    })
  }

  /** µs. */
  wakeAt(): number {
    return this.peer.leadership === null ? Number.POSITIVE_INFINITY : this.askAt
  }

  private get isWanting(): boolean {
    return isNews(this.now, this.wanted)
  }

  /** All that is due by now. */
  tick(): void {
    const { leadership, now, settings, effects, others } = this.peer
    tickMembers(this.peer, this.current)
    if (leadership !== this.leadership) this.begin(leadership)
    if (leadership === null) return
    const { rules } = this.wanted
    // Who is marked speaks no more with those who do not know the rules: first all must.
    const isKnown = this.isWanting && this.isEach(({ knows, marked }) => (knows ?? marked) >= rules)
    if (now >= this.wakeAt() || isKnown !== this.isMarking) {
      this.isMarking = isKnown
      this.askAt = now + (this.isWanting ? settings.fetchTimeout : settings.versionPoll)
      effects.broadcast(others, { type: 'rules', mark: isKnown ? rules : 0 })
    }
    if (!isKnown || this.isProposed) return
    writeMarker(this.peer, rules)
    const isReady =
      isMarkerDurable(this.peer, rules) && this.isEach(({ marked }) => marked >= rules)
    if (isReady && canPropose(this.peer, leadership)) this.propose(leadership)
  }

  /** What an earlier leader began, as this one's own mark shows, is brought to its end. */
  private begin(leadership: Leadership | null): void {
    this.leadership = leadership
    this.told.clear()
    this.isProposed = false
    this.isMarking = false
    this.askAt = 0
    this.wanted = leadership === null ? NONE : { rules: this.peer.marker.rules, without: [] }
  }

  /** Of those that were not given up. */
  private isEach(holds: (member: MemberRules) => boolean): boolean {
    const { gid } = this.peer
    const next = merged(this.now, this.wanted)
    return this.members().every(one => holds(one) || isIn(next, { gid, replica: one.replica }))
  }

  private propose({ nextSlot }: Leadership): void {
    this.isProposed = true
    const value = encodeVersionChange(merged(this.now, this.wanted))
    proposeAt(this.peer, nextSlot, { value, origin: 'own', waiters: [], queuedAt: this.peer.now })
  }

  onMessage(from: Sender, message: RulesMessage): void {
    const { peer, newest } = this
    if (message.type === 'rulesTold') {
      // A disk that was lost before the rules changed is replaced only by the newer ones.
      if (!isMember(peer, from) && !isReplacementIncarnation(peer, from)) return
      const { knows, marked } = message
      this.told.set(from.replica, { replica: from.replica, knows, marked, at: peer.now })
      return
    }
    if (!isMember(peer, from)) return
    if (message.mark <= newest) writeMarker(peer, message.mark)
    const answer = { type: 'rulesTold', knows: newest, marked: peer.marker.rules } as const
    sendWhenDurable(peer, from.replica, { type: 'message', message: answer })
  }

  /** False: the value is for the state machine. */
  apply(slot: Slot, value: Uint8Array, transaction: StoreTransaction): boolean {
    const next = versionChangeIn(value)
    if (next === null) {
      return applyMembers(transaction, slot, value, this.peer.settings.membersWindow)
    }
    this.takeUp(slot, next, transaction)
    return true
  }

  /** All behind `slot` is applied by the new rules, also what was proposed before they were. */
  private takeUp(slot: Slot, next: VersionChange, transaction: StoreTransaction): void {
    this.refuseUnknown(next.rules, `slot ${slot}`)
    const { rules } = this.now
    this.now = merged(this.now, next)
    transaction.put(RULES_KEY, writeVersionChange(new ByteWriter(), this.now).done())
    const isLeader = this.peer.leadership !== null
    if (next.rules > rules) {
      this.peer.effects.event({ type: 'rulesChanged', slot, rules: next.rules, isLeader })
    }
  }
}

/** Rules never go back. Who was given up is not waited for until the next ones come. */
function merged(one: VersionChange, other: VersionChange): VersionChange {
  if (one.rules !== other.rules) return one.rules > other.rules ? one : other
  const more = other.without.filter(address => !isIn(one, address))
  return { rules: one.rules, without: [...one.without, ...more] }
}

function isNews(one: VersionChange, other: VersionChange): boolean {
  if (one.rules !== other.rules) return other.rules > one.rules
  return other.without.some(address => !isIn(one, address))
}

function isIn({ without }: VersionChange, { gid, replica }: Address): boolean {
  return without.some(one => one.gid === gid && one.replica === replica)
}
