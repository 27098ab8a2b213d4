// What a restore into a live cluster would change, as a count and a few keys for each kind of
// difference.

import { escaped } from '../../../server/process/log.ts'
import { columns } from '../../cluster-state/cluster-view.ts'

type Row = { readonly action: string; keys: number; readonly examples: string[] }
export type Preview<Type extends string> = Record<Type, Row>

const EXAMPLES = 3

export function previewRow(action: string): Row {
  return { action, keys: 0, examples: [] }
}

export function countKey(row: Row, key: string): void {
  if (++row.keys <= EXAMPLES) row.examples.push(key)
}

export function previewTable(preview: Preview<string>): string {
  const rows = Object.entries(preview)
    .filter(([, { keys }]) => keys > 0)
    .map(([type, { keys, action, examples }]) => [
      type,
      String(keys),
      action,
      escaped(examples.join(', ')),
    ])
  return rows.length === 0 ? 'no keys' : columns([['STATE', 'KEYS', 'ACTION', 'EXAMPLES'], ...rows])
}
