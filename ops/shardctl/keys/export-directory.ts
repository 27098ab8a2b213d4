// `shardctl export --dir`: the native keys of a stopped or quarantined data directory, without a
// cluster.

import { type ByteString, textOf } from '../../../server/base/bytes.ts'
import type { OfflineState } from '../../../server/runtime/disk/offline-state.ts'
import type { ExportedKey } from '../../cluster-state/export-line.ts'
import { keyspacesText } from '../../cluster-state/inventory-text.ts'
import { saveDirectory } from '../data-directory.ts'
import { type Output, say } from '../session.ts'
import { isEverything, printExport, type RangeFlags } from './lists.ts'

type Selection = RangeFlags & { readonly prefix: string }

export function exportDirectory(
  output: Output,
  dir: string,
  selection: Selection,
): Promise<number> {
  return saveDirectory(output, dir, async state => {
    await printExport(selected(state, selection))
    const keyspaces = keyspacesText(state.inventory.keyspaces)
    if (keyspaces === null) return null
    const leftOut = `the export leaves out ${keyspaces}: shardctl backup FILE --dir ${dir} saves all`
    if (isEverything(selection.prefix, selection)) return leftOut
    say(`shardctl: note: ${leftOut}`)
    return null
  })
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
