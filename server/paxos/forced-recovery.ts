// Forced recovery: a group has lost a majority of its disks for good, and the operator restarts one
// survivor as the only voter. The survivor takes a new incarnation, so it never forms a quorum with
// former members that return. It decides the entries that it had accepted, up to the first gap
// (undecided-tail.ts); entries that it never received are lost. The log gets a new id, from which a
// returning replica sees that its own log is outdated and must be replaced.

import { assert, isStrict } from '../base/assert.ts'
import { encodeBatch, encodeNewMembers } from './batch.ts'
import { ballotAfterDecided } from './batch-order.ts'
import { learnValue } from './learner.ts'
import { pendingChangeSlot } from './members.ts'
import type { Membership } from './message.ts'
import { NOOP } from './proposer.ts'
import type { PeerState } from './state.ts'
import { decideTail, type TailFilter } from './undecided-tail.ts'
import { writeMarker } from './version-marker.ts'

/** The instructions that the shardmasters issue when they approve a recovery. */
export type RecoveryTicket = {
  /** The log's new id. */
  readonly formation: string
  /**
   * A command that is applied before the survivor's undecided commands. The lost majority may have
   * decided other values in their slots. Applying it again must change nothing.
   */
  readonly prelude: Uint8Array
  /** A command that announces the recovery to the state machine before it serves requests. */
  readonly command: Uint8Array
  /** The cluster version that a release must support to read these commands. */
  readonly rules: number
}

/** Makes this replica the only voter. Runs at startup, on the log as restored from disk. */
export function forceRecovery(
  state: PeerState,
  ticket: RecoveryTicket | null,
  filter: TailFilter,
): void {
  const { log, initialMembership, self } = state
  if (initialMembership === null) return
  if (ticket !== null) writeMarker(state, ticket.rules)
  const id = ticket?.formation ?? nextLogId(initialMembership.id, self.incarnation)
  state.initialMembership = { id, members: [self] }
  state.effects.record({ type: 'formed', formation: state.initialMembership })
  const learnNext = (value = NOOP.value) => learnValue(state, log.decided + 1, value)
  decideTail(state, ticket?.prelude ?? null, filter)
  while (pendingChangeSlot(state) !== Number.POSITIVE_INFINITY) learnNext()
  const number = (state.change?.number ?? 0) + 1
  learnNext(encodeNewMembers({ number, before: [self], members: [self] }))
  while (pendingChangeSlot(state) !== Number.POSITIVE_INFINITY) learnNext()
  if (ticket !== null) {
    const ballot = ballotAfterDecided(state)
    learnNext(encodeBatch({ wallMs: 0, ballot, commands: [ticket.command] }))
  }
  if (isStrict) assert(log.decided === log.highest, 'a forced recovery leaves no slot undecided')
  state.electionAt = state.now
}

const SEPARATOR = '+'

/**
 * Returns the log's id after another recovery: `ROOT+1.INCARNATION`, then `ROOT+2.INCARNATION`, and
 * so on. The incarnation distinguishes two survivors that recover from the same log.
 */
function nextLogId(id: string, incarnation: string): string {
  return `${id.split(SEPARATOR)[0]}${SEPARATOR}${generationOf(id) + 1}.${incarnation.slice(0, 8)}`
}

/**
 * The log id that configuration `config` assigns to a recovery. Using the configuration number also
 * orders the id after recoveries that the survivor has missed.
 */
export function recoveredLogId(id: string, config: number, replica: number): string {
  return `${rootLogId(id)}${SEPARATOR}${Math.max(config, generationOf(id) + 1)}.${replica}`
}

/** The log's id before any recovery. */
export function rootLogId(id: string): string {
  return id.split(SEPARATOR)[0] ?? id
}

/** A number that grows with each recovery; 0 before the first. */
function generationOf(id: string): number {
  return Number.parseInt(id.split(SEPARATOR)[1] ?? '0', 10)
}

export function wasRecovered(id: string): boolean {
  return generationOf(id) > 0
}

/** Whether the log with id `one` was superseded by `other` in a forced recovery. */
export function isSupersededBy(one: string, other: string): boolean {
  return (
    one.split(SEPARATOR)[0] === other.split(SEPARATOR)[0] && generationOf(one) < generationOf(other)
  )
}

/** Whether a peer's membership belongs to a log that has superseded this replica's. */
export function isOutdated(
  { initialMembership }: PeerState,
  membership: Membership | null,
): boolean {
  return (
    initialMembership !== null &&
    membership !== null &&
    isSupersededBy(initialMembership.id, membership.id)
  )
}
