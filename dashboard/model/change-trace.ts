// Summarizes the trace of a configuration: the click, the change, each group, and one row for each
// shard. The phases of a handoff are on its own page.

import { lengthOf } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import type { Phase } from './phases.ts'

/** `from` and `to` are in µs since 1970. */
export type ChangeRow = Phase & { readonly depth: number; readonly href?: string }

type Spans = readonly [ArchivedSpan, ...ArchivedSpan[]]

const ORDER: readonly string[] = [SPAN.action, SPAN.change, SPAN.reconfiguration, SPAN.handoff]

/** The rows of a configuration's trace; null for any other spans, and for a single handoff. */
export function changeRows(spans: readonly ArchivedSpan[]): readonly ChangeRow[] | null {
  if (!spans.every(({ name }) => ORDER.includes(name))) return null
  // A handoff has two sides, and a new leader may repeat the spans of its predecessor.
  const bySubject = new Map<string, Spans>()
  for (const span of spans) {
    const subject = `${span.name} ${span.attributes[ATTR.shard] ?? span.gid}`
    bySubject.set(subject, [span, ...(bySubject.get(subject) ?? [])])
  }
  if (bySubject.size < 2) return null
  const rows = [...bySubject.values()].map(all => ({
    row: rowOf(all),
    rank: ORDER.indexOf(all[0].name),
  }))
  return [...rows, ...startRows(spans).map(row => ({ row, rank: 0 }))]
    .sort((one, other) => one.rank - other.rank || one.row.to - other.row.to)
    .map(({ row }) => row)
}

/** An added group joins only once it runs. No process has a span for that wait. */
function startRows(spans: readonly ArchivedSpan[]): readonly ChangeRow[] {
  const click = spans.find(
    one => one.name === SPAN.action && one.attributes[ATTR.op] === 'addGroup',
  )
  const join = spans.find(({ name }) => name === SPAN.change)
  if (click === undefined || join === undefined) return []
  const from = click.startMicros + click.durationMicros
  const label = 'the new replicas start and elect a leader'
  return from < join.startMicros
    ? [{ label, from, to: join.startMicros, depth: 1, tone: 'wait' }]
    : []
}

function rowOf(spans: Spans): ChangeRow {
  const [{ name, node, gid, attributes: of }] = spans
  const from = Math.min(...spans.map(({ startMicros }) => startMicros))
  const row = {
    from,
    to: from + lengthOf(spans),
    depth: Math.min(ORDER.indexOf(name), 2),
    tone: 'span',
  } as const
  const [config, shard] = [Number(of[ATTR.config]), Number(of[ATTR.shard])]
  switch (name) {
    case SPAN.action:
      return { ...row, node, label: `click by ${of[ATTR.actor]}` }
    case SPAN.change:
      return {
        ...row,
        node,
        label: `${of[ATTR.op]}: configuration ${config}`,
        href: `/configs/${config}`,
      }
    case SPAN.reconfiguration:
      return { ...row, node, label: `group ${gid} adopts it` }
    default: {
      const outcome = of[ATTR.outcome] === 'ok' ? '' : `, ${of[ATTR.outcome]}`
      const label = `shard ${shard}: group ${of[ATTR.from]} to ${of[ATTR.to]}${outcome}`
      return { ...row, label, tone: 'work', href: `/handoffs/${config}/${shard}` }
    }
  }
}
