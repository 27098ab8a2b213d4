// `shardctl export --dir`: the keys of a stopped or quarantined data directory, without a cluster.

import { type ByteString, textOf } from '../../../server/base/bytes.ts'
import { givenPath } from '../../../server/process/invocation.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { OfflineState } from '../../../server/runtime/disk/offline-state.ts'
import type { ExportedKey } from '../../views/export-line.ts'
import { CODE, say, UsageError } from '../session.ts'
import { printExport, type RangeFlags } from './lists.ts'

type Selection = RangeFlags & { readonly prefix: string }

export async function exportDirectory(dir: string, selection: Selection): Promise<number> {
  // Imported on demand, because no other command needs LMDB or the state machine.
  const { OfflineState } = await import('../../../server/runtime/disk/offline-state.ts')
  const state = await OfflineState.open(givenPath(dir)).catch(error => {
    throw new UsageError(`${dir} cannot be exported: ${describe(error)}`)
  })
  try {
    await printExport(selected(state, selection))
    const { undecidedSlots, lockedKeys } = state
    if (undecidedSlots > 0) {
      say(
        `shardctl: note: includes the last ${undecidedSlots} slot(s), which may not have been acknowledged`,
      )
    }
    if (lockedKeys > 0) {
      say(`shardctl: note: omits the writes of unfinished transactions to ${lockedKeys} key(s)`)
    }
    return CODE.ok
  } finally {
    await state.close()
  }
}

function* selected(state: OfflineState, selection: Selection): Generator<ExportedKey> {
  const [from, to] = [encoded(selection.from), encoded(selection.to)]
  for (const { key, value, ttlMs } of state.keys(encoded(selection.prefix))) {
    if (key < from || (to !== '' && key >= to)) continue
    yield { key: textOf(key), value: Buffer.from(value), ttlMs }
  }
}

function encoded(text = ''): ByteString {
  return Buffer.from(text).toString('latin1')
}
