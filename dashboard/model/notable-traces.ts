// Finds the few traces of a time range that are worth opening: elections, handoffs, and slow or
// failed requests.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import { groupsBy } from '../../server/base/group-by.ts'
import type {
  HandoffLine,
  SpanLine,
  SpansAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type RequestRow, type RowSources, rowsOf } from '../requests/rows.ts'
import { type ArchiveResult, queryArchive } from './archive-result.ts'
import type { TimeRange } from './time-range.ts'

/** The first rows of a search, and whether it has covered its range. */
export type Listed<Row> = Pick<SpansAnswer, 'next' | 'isPartial'> & {
  readonly rows: readonly Row[]
}

/** Each list is newest first. */
export type NotableTraces = {
  readonly elections: ArchiveResult<Listed<SpanLine>>
  readonly handoffs: ArchiveResult<Listed<HandoffLine>>
  readonly requests: ArchiveResult<Listed<Alike>>
}

/** Requests with the same cause and result, newest first. */
export type Alike = readonly [RequestRow, ...RequestRow[]]

export const NOTABLE_SHOWN = 6
/** Explaining a request may take a query of its own. */
const REQUESTS_READ = 20

export async function notableTraces(
  archive: ArchiveClient,
  { from, to, fields }: TimeRange,
  sources: Omit<RowSources, 'archive'>,
): Promise<NotableTraces> {
  // Without an end, nodes whose clocks are ahead are included.
  const wanted = { from, to: fields.to === '' ? undefined : to, limit: NOTABLE_SHOWN }
  const [elections, handoffs, requests, slowest] = await Promise.all([
    queryArchive(archive, client => client.spans({ ...wanted, name: SPAN.election })),
    queryArchive(archive, client => client.handoffs(wanted)),
    queryArchive(archive, client => client.slowRequests({ ...wanted, limit: REQUESTS_READ })),
    // The last attempt of a call is its longest, and shows whether the call failed in the end.
    queryArchive(archive, client =>
      client.slowRequests({ ...wanted, order: 'slowest', limit: REQUESTS_READ }),
    ),
  ])
  const rows = await rowsOf(
    requests.value?.requests ?? [],
    { ...sources, archive },
    slowest.value?.requests,
  )
  const alike = groupsBy(rows, row => `${row.isFailed} ${row.cause}`).slice(0, NOTABLE_SHOWN)
  return {
    elections: listed(elections, ({ spans }) => spans),
    handoffs: listed(handoffs, answer => answer.handoffs),
    requests: listed(requests, () => alike),
  }
}

function listed<Answer extends Omit<Listed<unknown>, 'rows'>, Row>(
  found: ArchiveResult<Answer>,
  rowsIn: (answer: Answer) => readonly Row[],
): ArchiveResult<Listed<Row>> {
  const { value } = found
  return {
    ...found,
    value: value && { rows: rowsIn(value), next: value.next, isPartial: value.isPartial },
  }
}
