// The table of what each client or keyspace has sent within the time range.

import type { ClientTotal, ClientTotals, TotalOrder } from '../model/client-totals.ts'
import { linkTo } from '../model/time-range.ts'
import { FURTHER_CLIENTS_MAX, KEPT_CLIENTS_MAX } from '../recorder/client-sample.ts'
import { type Column, type Listing, Pages, Share, SortedHead } from './client-table.tsx'
import { bytes, seconds, short, whole } from './format.ts'
import { Empty, Panel } from './layout.tsx'
import { RangeWords } from './range-control.tsx'

/** Samples come some seconds apart, so a range that lacks less than this counts as recorded. */
const UNRECORDED_MS_MAX = 30_000
const COLUMNS: readonly Column<TotalOrder>[] = [
  ['requests', 'Requests', 'num'],
  ['failed', 'Failed or refused', 'num'],
  ['conflicts', 'Failed conditions', 'num minor'],
  ['bytes', 'Data', 'num minor'],
  ['p99', 'Highest p99, ms', 'num minor'],
]

type Props = {
  readonly totals: ClientTotals
  readonly listing: Listing
  readonly subject: 'Client' | 'Keyspace'
}

export function ClientTotalsPanel({ totals, listing, subject }: Props) {
  const { range, recordedMs, rows, by, skip, count } = totals
  const words = <RangeWords range={range} />
  const gapMs = range.to - range.from - recordedMs
  const gap = gapMs < UNRECORDED_MS_MAX ? '' : `; ${seconds(gapMs / 1000)} of it not recorded`
  const search = listing.query.get('search')?.trim() ? ' with such a name' : ''
  return (
    <Panel
      title="Totals"
      note={
        <>
          {words}; estimated from samples{gap}
        </>
      }
    >
      {recordedMs === 0 && (
        <Empty>
          Unknown: no {subject.toLowerCase()} was recorded {words}.
        </Empty>
      )}
      {recordedMs > 0 && count === 0 && (
        <Empty>
          No request of a {subject.toLowerCase() + search} was recorded {words}.
        </Empty>
      )}
      {count > 0 && (
        <section class="scroll" tabindex={0} aria-label="Totals">
          <table class="client-table">
            <SortedHead
              columns={[['name', subject, ''], ...COLUMNS]}
              order={by}
              fields={{ order: 'by', skip: 'skip' }}
              listing={listing}
            />
            <tbody>
              {rows.map(row => (
                <Row row={row} totals={totals} listing={listing} subject={subject} />
              ))}
            </tbody>
          </table>
        </section>
      )}
      {totals.isCrowded && (
        <p class="dim">
          {`Only ${KEPT_CLIENTS_MAX + FURTHER_CLIENTS_MAX} are recorded at a time, so quiet ones may be missing or too low.`}
        </p>
      )}
      <Pages listing={listing} field="skip" skip={skip} shown={rows.length} count={count} />
      <p class="dim">
        A call that succeeds on a retry is no failure here. The charts of errors count each attempt.
      </p>
    </Panel>
  )
}

function Row({ row, totals, listing, subject }: Props & { readonly row: ClientTotal }) {
  const { name, requests, failed, conflicts, p99 } = row
  const own = { [subject === 'Client' ? 'token' : 'name']: name, ...totals.range.fields }
  return (
    <tr>
      <th scope="row">
        <a href={linkTo(listing.path, own)}>{name}</a>
      </th>
      <td class="num">
        {countText(requests)}
        <Share share={requests / (totals.requests || 1)} />
      </td>
      <td class={failed > 0 ? 'num bad' : 'num dim'}>{countText(failed)}</td>
      <td class="num minor">{countText(conflicts)}</td>
      <td class="num minor">{bytes(row.bytes)}</td>
      <td class="num minor">{p99 === 0 ? '–' : short(1000 * p99)}</td>
    </tr>
  )
}

/** A single request can be estimated at less than one. */
function countText(count: number): string {
  return whole(count > 0 ? Math.max(1, count) : 0)
}
