// The majority of a group's disks is lost for good, and its operator has one replica go on with what it has. That one
// begins as another life, so nobody who comes back counts it among the former members, nor they it. All that it
// accepted may have been decided, and is taken for that, up to a gap; what it never had is lost. The name of the log changes with
// it: whoever goes by the former one hears of the new one, and learns again.

import { encodeBatch, encodeNewMembers } from './batch.ts'
import { learnValue } from './learner.ts'
import { mark } from './mark.ts'
import { changesAt } from './members.ts'
import type { Formation } from './message.ts'
import { NOOP } from './proposer.ts'
import type { PeerState } from './state.ts'
import { decideTail, type TailFilter } from './undecided-tail.ts'

/** From the shardmasters, who have decided the recovery. */
export type RecoveryTicket = {
  /** The log's new name. */
  readonly formation: string
  /** Runs before the undecided commands, in whose slots the lost majority may have run others. */
  readonly prelude: Uint8Array
  /** Tells the state machine, before it serves anything. */
  readonly command: Uint8Array
  /** The cluster version that a release must support to read these commands. */
  readonly rules: number
}

/** At its start, with the log as it found it. */
export function goOnAlone(
  state: PeerState,
  ticket: RecoveryTicket | null,
  filter: TailFilter,
): void {
  const { log, formed, self } = state
  if (formed === null) return
  if (ticket !== null) mark(state, ticket.rules)
  const id = ticket?.formation ?? renamed(formed.id, self.incarnation)
  state.formed = { id, members: [self] }
  state.effects.record({ type: 'formed', formation: state.formed })
  const learnNext = (value = NOOP.value) => learnValue(state, log.decided + 1, value)
  decideTail(state, ticket?.prelude ?? null, filter)
  while (changesAt(state) !== Number.POSITIVE_INFINITY) learnNext()
  const number = (state.change?.number ?? 0) + 1
  learnNext(encodeNewMembers({ number, before: [self], members: [self] }))
  while (changesAt(state) !== Number.POSITIVE_INFINITY) learnNext()
  if (ticket !== null) learnNext(encodeBatch({ wallMs: 0, commands: [ticket.command] }))
  state.electionAt = state.now
}

const MARK = '+'

/** `NAME+1.LIFE`, then `NAME+2.LIFE`: two that go on alone from the same log are told apart. */
function renamed(id: string, incarnation: string): string {
  return `${id.split(MARK)[0]}${MARK}${timesOf(id) + 1}.${incarnation.slice(0, 8)}`
}

/** The name that configuration `config` gives the log. It also follows recoveries that this replica has missed. */
export function successorOf(id: string, config: number, replica: number): string {
  return `${rootOf(id)}${MARK}${Math.max(config, timesOf(id) + 1)}.${replica}`
}

/** The log's name before any recovery. */
export function rootOf(id: string): string {
  return id.split(MARK)[0] ?? id
}

/** Grows with each recovery. */
function timesOf(id: string): number {
  return Number.parseInt(id.split(MARK)[1] ?? '0', 10)
}

export function wasRecovered(id: string): boolean {
  return timesOf(id) > 0
}

/** Whether the log called `one` goes on, without its majority, as `other`. */
export function isFormerOf(one: string, other: string): boolean {
  return one.split(MARK)[0] === other.split(MARK)[0] && timesOf(one) < timesOf(other)
}

/** Another replica goes by a log that has taken the place of this one's. */
export function isOutdated({ formed }: PeerState, formation: Formation | null): boolean {
  return formed !== null && formation !== null && isFormerOf(formed.id, formation.id)
}
