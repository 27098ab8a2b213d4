// What a forced recovery makes of the entries that the survivor has accepted and does not know to be decided.

import type { Machine } from '../base/machine.ts'
import { compareBallots } from './ballot.ts'
import { encodeBatch, openBatch } from './batch.ts'
import { learnValue } from './learner.ts'
import type { Log } from './log.ts'
import type { Slot } from './message.ts'
import { NOOP } from './proposer.ts'
import type { PeerState } from './state.ts'

export type TailFilter = Pick<Machine<never, never>, 'omitsUndecided'>

/** Decides all slots of the log. `prelude`: a command that runs before the first undecided one. */
export function decideTail(state: PeerState, prelude: Uint8Array | null, filter: TailFilter): void {
  const { log, effects, promised: ballot } = state
  const { decided, highest } = log
  const last = lastUsable(log)
  // Erased first: after a crash, a gap that is filled already would make them look usable.
  for (let slot = highest; slot > last; slot--) {
    if (log.get(slot)?.value.length) {
      effects.record({ type: 'accept', slot, ballot, value: NOOP.value, decided })
    }
  }
  // What the only voter has accepted is decided.
  const isCertain = state.formation?.members.length === 1 && state.role !== 'stranger'
  const isKept = (command: Uint8Array): boolean =>
    isCertain || !filter.omitsUndecided?.(command, state.mark.rules)
  // A slot of its own would shift slot numbers, which commands refer to.
  const first = prelude === null ? [] : [prelude]
  for (let slot = decided + 1; slot <= highest; slot++) {
    const value = (slot <= last ? log.get(slot)?.value : undefined) ?? NOOP.value
    learnValue(
      state,
      slot,
      edited(value, commands => [...first.splice(0), ...commands.filter(isKept)]),
    )
  }
}

/**
 * Entries after a gap build on commands that are missing here. So may those of a later leader, who can have
 * replaced the entries before them.
 */
function lastUsable(log: Log): Slot {
  let previous = log.get(log.decided + 1)
  for (let slot = log.decided + 1; ; slot++) {
    const entry = log.get(slot)
    if (entry === undefined || previous === undefined) return slot - 1
    if (compareBallots(entry.ballot, previous.ballot) > 0) return slot - 1
    previous = entry
  }
}

/** A value without commands stays as it is. */
function edited(
  value: Uint8Array,
  edit: (commands: readonly Uint8Array[]) => readonly Uint8Array[],
): Uint8Array {
  const { wallMs, count, reader } = openBatch(value)
  if (count === 0) return value
  const commands = edit(Array.from({ length: count }, () => reader.bytes()))
  return encodeBatch({ wallMs, commands })
}
