// Opens the directory of `export --dir` and `backup --dir`. Its removal is usually the next step, so
// these commands succeed only if they have saved all of its data.

import { givenPath } from '../../server/process/invocation.ts'
import { describe } from '../../server/process/lifecycle.ts'
import type { OfflineState } from '../../server/runtime/disk/offline-state.ts'
import { CODE, type Output, say, sayFailure, UsageError } from './session.ts'

/** `save` resolves to what it has left out, as a sentence; to null if that is nothing. */
export async function saveDirectory(
  { isJson }: Output,
  dir: string,
  save: (state: OfflineState) => Promise<string | null>,
): Promise<number> {
  // Imported on demand, because no other command needs LMDB or the state machine.
  const { OfflineState } = await import('../../server/runtime/disk/offline-state.ts')
  const state = await OfflineState.open(givenPath(dir)).catch(error => {
    throw new UsageError(`${dir} cannot be read: ${describe(error)}`)
  })
  try {
    const leftOut = await save(state)
    sayNotes(state)
    const { nested } = state
    const further = `${dir} also contains ${nested.join(', ')}: save each with shardctl backup FILE --dir`
    const failures = [
      ...(leftOut === null ? [] : [leftOut]),
      ...(nested.length > 0 ? [further] : []),
    ]
    if (failures.length === 0) return CODE.ok
    sayFailure({ code: 'incomplete', detail: failures.join('; ') }, isJson)
    return CODE.refused
  } finally {
    await state.close()
  }
}

function sayNotes({ undecidedSlots, lockedKeys }: OfflineState): void {
  if (undecidedSlots > 0) {
    say(
      `shardctl: note: includes the last ${undecidedSlots} slot(s), which may not have been acknowledged`,
    )
  }
  if (lockedKeys > 0) {
    say(`shardctl: note: omits the writes of unfinished transactions to ${lockedKeys} key(s)`)
  }
}
