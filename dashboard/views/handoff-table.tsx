// The finished handoffs from the archive, and the form that searches them.

import type { HandoffLine, HandoffsAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import type { ArchiveResult } from '../model/archive-result.ts'
import { pageLink, type SearchFields } from '../model/search.ts'
import type { TimeRange } from '../model/time-range.ts'
import { ArchiveNote } from './archive-note.tsx'
import { bytes, micros, time, whole } from './format.ts'
import { visible } from './html.ts'
import { GroupTag, Panel, Table, Time } from './layout.tsx'
import { NoneFound } from './search-fields.tsx'

const SEARCH = [
  ['shard', 'Shard'],
  ['config', 'Configuration'],
  ['gid', 'Group'],
] as const

export function HandoffSearch({ query }: { readonly query: URLSearchParams }) {
  return (
    <form class="row" method="get" action="/configs">
      <input type="hidden" name="show" value="handoffs" />
      {SEARCH.map(([name, text]) => (
        <label>
          {text}
          <input name={name} size={10} value={query.get(name) ?? ''} />
        </label>
      ))}
      <button type="submit">Find handoffs</button>
    </form>
  )
}

export function HandoffTable({
  found,
  fields,
  range,
}: {
  readonly range: TimeRange
  readonly found: ArchiveResult<HandoffsAnswer>
  readonly fields: SearchFields
}) {
  const lines = found.value?.handoffs ?? []
  const next = found.value?.next ?? null
  return (
    <Panel title="Finished handoffs" note="a shard opens its phases" class="config-history">
      <ArchiveNote result={found} />
      {found.value !== null && lines.length === 0 ? (
        <NoneFound text="No matches" range={range} answer={found.value} />
      ) : null}
      {lines.length === 0 ? null : (
        <Table
          label="Handoffs"
          head={[
            'Shard',
            ['Configuration', 'num'],
            'From',
            'To',
            'Started',
            ['Duration', 'num'],
            ['Clients waited', 'num'],
            ['Keys', 'num'],
            ['Size', 'num'],
            'Outcome',
          ]}
        >
          {lines.map(line => (
            <HandoffRow line={line} />
          ))}
        </Table>
      )}
      {next === null ? null : (
        <p>
          <a href={`${pageLink('/configs', fields, next)}&show=handoffs`}>More</a>
        </p>
      )}
    </Panel>
  )
}

function HandoffRow({ line }: { readonly line: HandoffLine }) {
  return (
    <tr>
      <th scope="row">
        <a href={`/handoffs/${line.config}/${line.shard}`}>{line.shard}</a>
      </th>
      <td class="num">
        <a href={`/configs/${line.config}`}>{line.config}</a>
      </td>
      <td>{line.from === null ? '–' : <GroupTag gid={line.from} />}</td>
      <td>{line.to === null ? '–' : <GroupTag gid={line.to} />}</td>
      <td>
        <Time ms={line.startMicros / 1000} text={time(line.startMicros / 1000)} />
      </td>
      <td class="num">{micros(line.durationMicros)}</td>
      <td class="num">{micros(line.pauseMicros)}</td>
      <td class="num">{whole(line.keys)}</td>
      <td class="num">{bytes(line.bytes)}</td>
      <td>{visible(line.outcome ?? '–')}</td>
    </tr>
  )
}
