// The majority of a group's disks is lost for good, and its operator has one replica go on with what it has. That one
// begins as another life, so nobody who comes back counts it among the former members, nor they it. All that it
// accepted may have been decided, and is taken for that; what it never had is lost. The name of the log changes with
// it: whoever goes by the former one hears of the new one, and learns again.

import { encodeNewMembers } from './batch.ts'
import { learnValue } from './learner.ts'
import { changesAt } from './members.ts'
import type { Formation } from './message.ts'
import { NOOP } from './proposer.ts'
import type { PeerState } from './state.ts'

/** At its start, with the log as it found it. */
export function goOnAlone(state: PeerState): void {
  const { log, formed, self } = state
  if (formed === null) return
  const id = renamed(formed.id, self.incarnation)
  state.formed = { id, members: [self] }
  state.effects.record({ type: 'formed', formation: state.formed })
  const learnNext = (value?: Uint8Array) => {
    learnValue(state, log.decided + 1, value ?? log.get(log.decided + 1)?.value ?? NOOP.value)
  }
  const { highest } = log
  while (log.decided < highest || changesAt(state) !== Number.POSITIVE_INFINITY) learnNext()
  const number = (state.change?.number ?? 0) + 1
  learnNext(encodeNewMembers({ number, before: [self], members: [self] }))
  while (changesAt(state) !== Number.POSITIVE_INFINITY) learnNext()
  state.electionAt = state.now
}

const MARK = '+'

/** `NAME+1.LIFE`, then `NAME+2.LIFE`: two that go on alone from the same log are told apart. */
function renamed(id: string, incarnation: string): string {
  return `${id.split(MARK)[0]}${MARK}${timesOf(id) + 1}.${incarnation.slice(0, 8)}`
}

/** How often the majority behind this log was lost. */
function timesOf(id: string): number {
  return Number.parseInt(id.split(MARK)[1] ?? '0', 10)
}

/** Whether the log called `one` goes on, without its majority, as `other`. */
export function isFormerOf(one: string, other: string): boolean {
  return one.split(MARK)[0] === other.split(MARK)[0] && timesOf(one) < timesOf(other)
}

/** Another replica goes by a log that has taken the place of this one's. */
export function isOutdated({ formed }: PeerState, formation: Formation | null): boolean {
  return formed !== null && formation !== null && isFormerOf(formed.id, formation.id)
}
