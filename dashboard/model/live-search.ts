// Searches the instances in the leaders' memory while the archive is unavailable. Applies the
// search form's filters and order, and reports how much was searched.

import { endOf, timeOf } from '../../ops/archive/times.ts'
import type { InstanceLine } from '../../server/telemetry/otlp/archive-responses.ts'
import type { GroupView } from './groups.ts'
import { type NodeAccess, recentInstances } from './live-instances.ts'
import type { SearchFields } from './search.ts'

export type LiveSearch = {
  readonly rows: readonly InstanceLine[]
  /** A sentence that says how much was searched. */
  readonly reach: string
}

const GROUPS_MAX = 8
const PER_GROUP = 500

export async function searchLive(
  access: NodeAccess,
  groups: readonly GroupView[],
  fields: SearchFields,
  { limit, nowMs }: { readonly limit: number; readonly nowMs: number },
): Promise<LiveSearch> {
  const wanted = groups.filter(({ gid }) => fields.gid === undefined || gid === fields.gid)
  const queried = wanted.slice(0, GROUPS_MAX)
  const found = await Promise.all(queried.map(group => recentInstances(access, group, PER_GROUP)))
  const all = found.flat()
  const rows = ordered(
    all.filter(row => matches(row, fields, nowMs)),
    fields,
  ).slice(0, limit)
  const left = wanted.length - queried.length
  const groupsText = left > 0 ? ` from ${queried.length} groups (${left} more not searched)` : ''
  const reach = `Only the newest instances in the leaders’ memory were searched: ${all.length}${groupsText}.`
  return { rows, reach }
}

function matches(row: InstanceLine, fields: SearchFields, nowMs: number): boolean {
  const { origin, minMicros = 0, from, to } = fields
  const nowMicros = nowMs * 1000
  const since = from === undefined ? null : timeOf(from, nowMicros)
  const until = to === undefined ? null : endOf(to, since ?? 0, nowMicros)
  return (
    (origin === undefined || row.origin === origin) &&
    row.durationMicros >= minMicros &&
    (since === null || row.startMicros >= since) &&
    (until === null || row.startMicros <= until)
  )
}

function ordered(rows: readonly InstanceLine[], { order }: SearchFields): readonly InstanceLine[] {
  const value = (row: InstanceLine) => (order === 'slowest' ? row.durationMicros : row.startMicros)
  return [...rows].sort((one, other) => value(other) - value(one))
}
