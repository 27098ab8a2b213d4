// Finds the few traces of a time range that are worth opening: elections, handoffs, and slow or
// failed requests.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import { groupsBy } from '../../server/base/group-by.ts'
import type { HandoffLine, SpanLine } from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type RequestRow, type RowSources, rowsOf } from '../requests/rows.ts'
import { type ArchiveResult, queryArchive } from './archive-result.ts'
import type { TimeRange } from './time-range.ts'

/** Each list is newest first. */
export type NotableTraces = {
  readonly elections: ArchiveResult<readonly SpanLine[]>
  readonly handoffs: ArchiveResult<readonly HandoffLine[]>
  readonly requests: ArchiveResult<readonly Alike[]>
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
    elections: { ...elections, value: elections.value?.spans ?? null },
    handoffs: { ...handoffs, value: handoffs.value?.handoffs ?? null },
    requests: { ...requests, value: requests.value && alike },
  }
}
