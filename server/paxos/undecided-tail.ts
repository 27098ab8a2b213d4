// In a forced recovery, decides the survivor's undecided tail: the entries that it has accepted but
// does not know to be decided.

import type { Machine } from '../base/machine.ts'
import { type Ballot, compareBallots } from './ballot.ts'
import { encodeBatch, openBatch } from './batch.ts'
import { learnValue } from './learner.ts'
import type { Log } from './log.ts'
import type { Slot } from './message.ts'
import { NOOP } from './proposer.ts'
import type { PeerState } from './state.ts'

export type TailFilter = Pick<Machine<never, never>, 'omitsUndecided'>

type Edit = (commands: readonly Uint8Array[], ballot: Ballot | null) => readonly Uint8Array[]

/**
 * Decides all slots of the log. The command `prelude` is inserted before the first undecided one.
 */
export function decideTail(state: PeerState, prelude: Uint8Array | null, filter: TailFilter): void {
  const { log, effects, promised: ballot } = state
  const { decided, highest } = log
  const last = lastUsable(log)
  // Overwrite the unusable entries with noops first. Otherwise, after a crash midway, the gap
  // before them could be filled already, and they would look usable.
  for (let slot = highest; slot > last; slot--) {
    if (log.get(slot)?.value.length) {
      effects.record({ type: 'accept', slot, ballot, value: NOOP.value, decided })
    }
  }
  // If this replica was the only voter, everything that it accepted was decided.
  const isCertain = state.membership?.members.length === 1 && state.role !== 'stranger'
  const isKept = (command: Uint8Array): boolean => isCertain || !filter.omitsUndecided?.(command)
  // The prelude joins the first batch, since an extra slot would shift the slot numbers to which
  // commands refer. That batch may be skipped (batch-order.ts), so the prelude also joins every
  // batch that could then be applied: those with a ballot.
  const preludes = prelude === null ? [] : [prelude]
  let isFirst = true
  const edit: Edit = (commands, ballot) => {
    const first = isFirst || ballot !== null ? preludes : []
    isFirst = false
    return [...first, ...commands.filter(isKept)]
  }
  for (let slot = decided + 1; slot <= highest; slot++) {
    const value = (slot <= last ? log.get(slot)?.value : undefined) ?? NOOP.value
    learnValue(state, slot, editCommands(value, edit))
  }
}

/**
 * Returns the last slot before a gap or a rise in ballot. Entries after a gap may depend on
 * commands that are missing here. The same holds for the entries of a later leader, which may have
 * replaced the values of the earlier slots.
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

/** Rewrites the commands of a batch. A value without commands is returned unchanged. */
function editCommands(value: Uint8Array, edit: Edit): Uint8Array {
  const { wallMs, ballot, count, reader } = openBatch(value)
  if (count === 0) return value
  const commands = Array.from({ length: count }, () => reader.bytes())
  return encodeBatch({ wallMs, ballot, commands: edit(commands, ballot) })
}
