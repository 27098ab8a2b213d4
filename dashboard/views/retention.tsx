// Shows how far back the archive reaches: a summary line that expands into a table.

import type { RetentionRow } from '../../ops/cluster-state/retention.ts'
import { bytes, time, whole } from './format.ts'
import { Table, Time } from './layout.tsx'

export type RetentionModel = { readonly usage: string; readonly rows: readonly RetentionRow[] }

export function Retention({ usage, rows }: RetentionModel) {
  const reaches = rows.filter(row => row.spans > 0).map(row => `${row.class} spans ${row.reach}`)
  return (
    <details class="panel" id="retention">
      <summary>
        <b>The archive reaches back:</b> {reaches.join(' · ') || 'no spans yet'}
      </summary>
      <Table
        label="Retention"
        head={['Class', 'Reaches back', 'Oldest', ['Spans', 'num'], ['Size', 'num'], 'Contents']}
      >
        {rows.map(({ oldestMicros, ...row }) => (
          <tr>
            <th scope="row">{row.class}</th>
            <td>{row.reach}</td>
            <td>
              {oldestMicros === null ? (
                '–'
              ) : (
                <Time ms={oldestMicros / 1000} text={time(oldestMicros / 1000).slice(0, 19)} />
              )}
            </td>
            <td class="num">{whole(row.spans)}</td>
            <td class="num">{bytes(row.bytes)}</td>
            <td>{row.contents}</td>
          </tr>
        ))}
      </Table>
      <p class="dim">{`${usage}. Rare, failed and slow spans are kept for the whole period. If very many arrive at once, only a sample of them is.`}</p>
    </details>
  )
}
