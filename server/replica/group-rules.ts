// A group's cluster version (`rules`), and its upgrade. The leader upgrades in three steps:
//
// 1. It polls the members until all of them support the target version.
// 2. It has each member write a durable version marker (paxos/version-marker.ts).
// 3. It proposes the new version as a value in the log.
//
// So no replica meets a version that it does not support, and none can be downgraded afterwards.
// The upgrade does not wait for members that the operator has excluded (`without`). A new group
// waits only for a majority, since it has nothing to roll back to. Below the floor, the raise in
// floor.ts takes the place of all this. This file also applies the slots that concern the group
// itself: version changes and membership changes.

import { assert, isStrict } from '../base/assert.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import { nextMultiple } from '../base/cadence.ts'
import type { Address, Sender, Slot } from '../base/contract.ts'
import type { MemberRules, RulesView, WantedRules } from '../base/machine.ts'
import { FLOOR_VERSION, type Rules } from '../base/rules.ts'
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
import { isMember, type PeerState, quorumOf, sendWhenDurable } from '../paxos/state.ts'
import { fetchTimeout } from '../paxos/timeouts.ts'
import { isMarkerDurable, RULES_KEY, writeMarker } from '../paxos/version-marker.ts'
import { FloorRaise } from './floor.ts'
import type { RulesMessage } from './message.ts'

const NONE: VersionChange = { rules: 0, without: [] }
/** After this many unanswered polls, a member's supported version counts as unknown. */
const MISSED_POLLS_MAX = 3

export class GroupRules implements RulesView {
  private readonly peer: PeerState
  /** The rules of every cluster version that this build supports, indexed by version. */
  private readonly supported: readonly Rules[]
  /** The version in effect, as of the last applied slot. */
  private active = NONE
  /** The version that this leader is upgrading to. */
  private target = NONE
  private isNewGroup = false
  private leadership: Leadership | null = null
  /** Each member's latest response to a poll, by replica id. */
  private readonly reports = new Map<number, MemberRules & { readonly at: number }>()
  private nextPollAt = 0
  private isProposed = false
  /** Whether all members support the target, and were asked to write their markers. */
  private isMarking = false
  private readonly floorRaise = new FloorRaise()

  constructor(peer: PeerState, supported: readonly Rules[]) {
    this.peer = peer
    this.supported = supported
    assert(this.newest >= FLOOR_VERSION, 'a build supports the floor', this.newest)
    this.refuseUnknown(peer.marker.rules, 'this log')
  }

  load(store: StoreReader): void {
    const value = store.get(RULES_KEY)
    this.active = value === undefined ? NONE : readVersionChange(new ByteReader(value))
    this.refuseUnknown(this.active.rules, 'this store')
  }

  private refuseUnknown(rules: number, what: string): void {
    if (rules <= this.newest) return
    throw new Error(
      `${what} needs cluster version ${rules}, but this release supports only up to ${this.newest}: start a newer one`,
    )
  }

  /** The rules for the next slot to be applied. */
  get current(): Rules {
    const rules = this.supported[this.active.rules]
    assert(rules !== undefined, 'a group goes by rules that all its replicas know')
    return rules
  }

  get isBelowFloor(): boolean {
    return this.active.rules < FLOOR_VERSION
  }

  get newest(): number {
    return this.supported.length - 1
  }

  get without(): readonly Address[] {
    return this.active.without
  }

  change({ isNewGroup = false, ...target }: WantedRules): void {
    this.isNewGroup = isNewGroup
    const isPossible = this.peer.leadership !== null && target.rules <= this.newest
    if (!isPossible || !isNewer(this.target, target)) return
    this.target = merged(this.target, target)
    this.reports.clear() // a member may have been downgraded since its last report
    this.isProposed = false
    this.nextPollAt = 0
  }

  members(): readonly MemberRules[] {
    const { membership, self, now, settings, marker: own } = this.peer
    const since = now - MISSED_POLLS_MAX * settings.versionPoll
    return (membership?.members ?? []).map(({ replica }) => {
      if (replica === self.replica) return { replica, knows: this.newest, marked: own.rules }
      const report = this.reports.get(replica)
      if (report === undefined) return { replica, knows: null, marked: 0 }
      return { replica, knows: report.at < since ? null : report.knows, marked: report.marked }
    })
  }

  /** When `tick` has something to do next, µs. */
  wakeAt(): number {
    const isPolling = this.peer.leadership !== null && !this.isBelowFloor
    return isPolling ? this.nextPollAt : Number.POSITIVE_INFINITY
  }

  private get isUpgrading(): boolean {
    return isNewer(this.active, this.target)
  }

  /** Advances any membership change and any upgrade. */
  tick(): void {
    if (this.isBelowFloor) return this.floorRaise.tick(this.peer, this.active.rules)
    const { leadership, now, settings, effects, others } = this.peer
    if (leadership !== null) tickMembers(this.peer, this.current)
    if (leadership !== this.leadership) this.onLeadership(leadership)
    if (leadership === null) return
    const { rules } = this.target
    // A replica with a marker rejects peers that lack that version, so markers are written only
    // once all members support it.
    const isSupportedByAll =
      this.isUpgrading && this.holdsForAll(({ knows, marked }) => (knows ?? marked) >= rules)
    if (now >= this.wakeAt() || isSupportedByAll !== this.isMarking) {
      this.isMarking = isSupportedByAll
      this.nextPollAt = this.isUpgrading
        ? now + fetchTimeout(this.peer)
        : nextMultiple(now, settings.versionPoll)
      effects.broadcast(others, { type: 'rules', mark: isSupportedByAll ? rules : 0 })
    }
    if (!isSupportedByAll || this.isProposed) return
    writeMarker(this.peer, rules)
    const isReady =
      isMarkerDurable(this.peer, rules) && this.holdsForAll(({ marked }) => marked >= rules)
    if (isReady && canPropose(this.peer, leadership)) this.propose(leadership)
  }

  /** Resets on a change of leadership. A new leader resumes the upgrade that its marker shows. */
  private onLeadership(leadership: Leadership | null): void {
    this.leadership = leadership
    this.reports.clear()
    this.isProposed = false
    this.isMarking = false
    this.isNewGroup = false
    this.nextPollAt = 0
    this.target = leadership === null ? NONE : { rules: this.peer.marker.rules, without: [] }
  }

  /** Whether the condition holds for every member that the upgrade waits for. */
  private holdsForAll(holds: (member: MemberRules) => boolean): boolean {
    if (this.isNewGroup && this.members().filter(holds).length >= quorumOf(this.peer)) return true
    const { gid } = this.peer
    const next = merged(this.active, this.target)
    return this.members().every(
      one => holds(one) || isExcluded(next, { gid, replica: one.replica }),
    )
  }

  private propose({ nextSlot }: Leadership): void {
    assert(
      isMarkerDurable(this.peer, this.target.rules),
      'a version is durable before it is proposed',
    )
    this.isProposed = true
    const value = encodeVersionChange(merged(this.active, this.target))
    proposeAt(this.peer, nextSlot, { value, origin: 'own', waiters: [], queuedAt: this.peer.now })
  }

  onMessage(from: Sender, message: RulesMessage): void {
    const { peer, newest } = this
    if (message.type === 'rulesTold') {
      // Also count a learner that is to replace its earlier incarnation: its promotion may need the
      // new version, so it cannot be a member yet.
      if (!isMember(peer, from) && !isReplacementIncarnation(peer, from)) return
      const { knows, marked } = message
      this.reports.set(from.replica, { replica: from.replica, knows, marked, at: peer.now })
      return
    }
    if (!isMember(peer, from)) return
    if (message.mark <= newest) writeMarker(peer, message.mark)
    const response = { type: 'rulesTold', knows: newest, marked: peer.marker.rules } as const
    sendWhenDurable(peer, from.replica, { type: 'message', message: response })
  }

  /**
   * Applies a version or membership change. Returns false if the value is for the state machine.
   */
  apply(slot: Slot, value: Uint8Array, transaction: StoreTransaction): boolean {
    const next = versionChangeIn(value)
    if (next === null) {
      return applyMembers(transaction, slot, value, this.peer.settings.membersWindow)
    }
    this.adopt(slot, next, transaction)
    return true
  }

  /**
   * Stores the new version. It applies to all slots after `slot`, even those proposed before the
   * change.
   */
  private adopt(slot: Slot, next: VersionChange, transaction: StoreTransaction): void {
    this.refuseUnknown(next.rules, `slot ${slot}`)
    const { rules } = this.active
    if (isStrict)
      assert(this.peer.marker.rules >= next.rules, 'a version is marked before it applies', slot)
    this.active = merged(this.active, next)
    transaction.put(RULES_KEY, writeVersionChange(new ByteWriter(), this.active).done())
    const isLeader = this.peer.leadership !== null
    if (next.rules > rules) {
      this.peer.effects.event({ type: 'rulesChanged', slot, rules: next.rules, isLeader })
    }
  }
}

/**
 * Merges two changes. The higher version wins; for equal versions, the excluded replicas of both
 * are kept.
 */
function merged(one: VersionChange, other: VersionChange): VersionChange {
  if (one.rules !== other.rules) return one.rules > other.rules ? one : other
  const more = other.without.filter(address => !isExcluded(one, address))
  return { rules: one.rules, without: [...one.without, ...more] }
}

/** Whether `other` adds to `one`: a higher version, or further excluded replicas. */
function isNewer(one: VersionChange, other: VersionChange): boolean {
  if (one.rules !== other.rules) return other.rules > one.rules
  return other.without.some(address => !isExcluded(one, address))
}

function isExcluded({ without }: VersionChange, { gid, replica }: Address): boolean {
  return without.some(one => one.gid === gid && one.replica === replica)
}
