// A table of the shards in transit, with the progress of each.

import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import { bytes, plural, seconds } from './format.ts'
import { GroupTag, Table } from './layout.tsx'

export function HandoffList({
  moving,
  label = 'Shards in transit',
  isStuck = false,
}: {
  readonly moving: readonly TrackedHandoff[]
  readonly label?: string
  readonly isStuck?: boolean
}) {
  return (
    <Table label={label} head={['Shard', 'From', 'To', 'Phase', 'Sent', ['Rate', 'num']]}>
      {moving.map(entry => (
        <tr class={entry.phase}>
          <th scope="row">
            <a href={`/handoffs/${entry.config}/${entry.shard}`}>{entry.shard}</a>
          </th>
          <td>
            <GroupTag gid={entry.from} />
          </td>
          <td>
            <GroupTag gid={entry.to} />
          </td>
          <td>{isStuck && entry.phase === 'copying' ? 'stalled' : phaseText(entry)}</td>
          <td>
            <progress
              max={Math.max(1, entry.bytes)}
              value={shareOf(entry)}
              aria-label={`shard ${entry.shard}`}
            />{' '}
            {amountText(entry)}
          </td>
          <td class="num">
            {entry.rate === null || entry.rate <= 0 ? '' : `${bytes(entry.rate)}/s`}
          </td>
        </tr>
      ))}
    </Table>
  )
}

function phaseText({ phase, since, doneAt }: TrackedHandoff): string {
  if (phase === 'arrived')
    return doneAt === null
      ? 'arrived'
      : `arrived in about ${seconds(Math.max(0, doneAt - since) / 1000)}`
  return phase === 'copying' ? 'being copied' : 'waiting'
}

/** The progress bar's value. An empty shard counts as one byte, so its bar fills on arrival. */
function shareOf({ phase, isSizeKnown, bytes: size, sentBytes }: TrackedHandoff): number {
  if (phase === 'arrived') return Math.max(1, size)
  return isSizeKnown ? Math.min(sentBytes, size) : 0
}

function amountText({ isSizeKnown, keys, bytes: size, sentBytes, phase }: TrackedHandoff): string {
  if (!isSizeKnown)
    return phase === 'copying' ? `${bytes(sentBytes)} so far, size unknown` : 'size unknown'
  if (phase === 'arrived') return `${plural(keys, 'key')}, ${bytes(size)}`
  return `${bytes(Math.min(sentBytes, size))} of ${bytes(size)}, ${plural(keys, 'key')}`
}
