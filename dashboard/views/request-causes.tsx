// Slow and failed requests, grouped by the cause that took most of their time.

import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import { around, linkTo } from '../model/time-range.ts'
import { byCause, type RequestRow } from '../requests/rows.ts'
import { plural, time } from './format.ts'
import { cut, visible } from './html.ts'
import { Panel, Table, Time } from './layout.tsx'
import { Legend, percent } from './time-axis.tsx'
import { timed } from './times.tsx'

const ROWS_SHOWN = 4
const TOKENS_SHOWN = 3
const HEAD = [
  'Start',
  'Request',
  'Client',
  'Result',
  ['Duration', 'num'],
  'Time in this cause',
  'Open',
] as const

type Props = { readonly rows: readonly RequestRow[]; readonly isByKey: boolean }
/** All bars of the page share one scale, which ends at `longest` µs. */
type Scaled = Props & { readonly longest: number }

export function RequestCauses({ rows, isByKey }: Props) {
  const longest = Math.max(...rows.map(({ micros }) => micros))
  return (
    <>
      {byCause(rows).map(([cause, found]) => (
        <Cause cause={visible(cut(cause, 300))} rows={found} isByKey={isByKey} longest={longest} />
      ))}
      <Legend
        entries={[
          ['blocked', 'time in this cause'],
          ['wait', 'rest of the request'],
        ]}
      />
    </>
  )
}

function Cause({ cause, rows, ...rest }: Scaled & { readonly cause: string }) {
  const finding = rows.find(row => row.finding !== null)?.finding
  const more = rows.slice(ROWS_SHOWN)
  return (
    <Panel
      title={visible(cut(rows[0]?.causeTitle ?? '', 300))}
      note={summaryOf(rows)}
      class="request-cause stacked"
    >
      {finding ? <p class="dim">{timed(`At that time: ${finding}`, rows[0]?.at)}</p> : null}
      <Rows label={`Requests: ${cause}`} rows={rows.slice(0, ROWS_SHOWN)} {...rest} />
      {more.length > 0 && (
        <details>
          <summary>{plural(more.length, 'more request')}</summary>
          <Rows label={`More requests: ${cause}`} rows={more} {...rest} />
        </details>
      )}
    </Panel>
  )
}

function summaryOf(rows: readonly RequestRow[]): string {
  const failed = rows.filter(({ isFailed }) => isFailed).length
  const tokens = [...new Set(rows.flatMap(({ token }) => token ?? []))]
  const clients =
    tokens.length > TOKENS_SHOWN ? plural(tokens.length, 'token') : visible(tokens.join(', '))
  return [plural(rows.length, 'request'), failed > 0 && `${failed} failed`, clients]
    .filter(Boolean)
    .join(' · ')
}

function Rows({ label, rows, isByKey, longest }: Scaled & { readonly label: string }) {
  const duration = durationFormat(longest)
  return (
    <Table label={label} head={HEAD}>
      {rows.map(({ at, micros, gid, ...row }) => (
        <tr>
          <td>
            <a href={linkTo('/timeline', { gid, ...around(at, at + micros / 1000) })}>
              <Time ms={at} text={time(at).slice(5)} />
            </a>
          </td>
          <td>
            {operationText(row)} <span class="dim">{`at ${visible(cut(row.node, 40))}`}</span>
            {isByKey && !row.hasKeyHashes && (
              <p class="dim">It used this key’s shard; its keys were not traced.</p>
            )}
          </td>
          <td>
            {row.token === null ? (
              '–'
            ) : (
              <a href={linkTo('/clients', { token: row.token })}>{visible(row.token)}</a>
            )}
          </td>
          <td class={row.isFailed ? 'bad' : 'dim'}>{row.isFailed ? 'failed' : 'slow'}</td>
          <td class="num">{duration(micros)}</td>
          <td>
            <svg role="img" aria-label={visible(row.sentence)}>
              <title>{visible(row.sentence)}</title>
              <rect class="tone-wait" width={percent(micros, longest)} height="100%" rx="2" />
              <rect
                class="tone-blocked"
                width={percent(row.causeMicros, longest)}
                height="100%"
                rx="2"
              />
            </svg>
          </td>
          <td>
            <p>
              <a href={`/traces/${encodeURIComponent(row.traceId)}`}>Trace</a>{' '}
              {row.replay === null ? null : <a href={row.replay}>Replay</a>}
            </p>
          </td>
        </tr>
      ))}
    </Table>
  )
}

export function operationText(row: Pick<RequestRow, 'op' | 'keys' | 'keyspace'>): string {
  const { op, keys, keyspace } = row
  const name = op === 'atomic' ? 'transaction' : visible(cut(op, 20))
  const where = keyspace === undefined ? '' : ` in ${visible(cut(keyspace, 63))}`
  return `${name}${keys === null ? '' : ` of ${plural(keys, 'key')}`}${where}`
}
