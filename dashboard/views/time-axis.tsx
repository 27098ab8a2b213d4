// The parts that the figures of traces share. Their SVGs have no viewBox and give x in per cent, so
// a figure fills any width while its text keeps its size.

import { clockNote } from '../../ops/cluster-state/clock-note.ts'
import { ticksOf } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { visible } from './html.ts'

/** `micros` as a share of the figure's width. */
export function percent(micros: number, total: number): string {
  return `${(100 * Math.min(1, Math.max(0, micros / Math.max(1, total)))).toFixed(2)}%`
}

export function Axis({ total }: { readonly total: number }) {
  return (
    <svg class="time-axis" aria-hidden="true">
      {ticksOf(total).map(({ at, text }) => (
        <text x={percent(at, total)} y="13" text-anchor={anchorAt(at, total)}>
          {text}
        </text>
      ))}
    </svg>
  )
}

/** Keeps a label near either end inside the figure. */
export function anchorAt(at: number, total: number): string {
  return at < 0.08 * total ? 'start' : at > 0.92 * total ? 'end' : 'middle'
}

export function Grid({ total }: { readonly total: number }) {
  const xs = ticksOf(total).map(({ at }) => percent(at, total))
  return (
    <>
      {xs.map(x => (
        <line class="grid" x1={x} x2={x} y1="0" y2="100%" />
      ))}
    </>
  )
}

export function Legend(props: {
  readonly entries: readonly (readonly [tone: string, text: string])[]
}) {
  return (
    <ul class="legend">
      {props.entries.map(([tone, text]) => (
        <li>
          <span class={`trace-key tone-${tone}`} />
          {text}
        </li>
      ))}
    </ul>
  )
}

export function ClockNote({ spans }: { readonly spans: readonly ArchivedSpan[] }) {
  const note = clockNote(spans)
  return note === null ? null : <p class="dim">{visible(note)}</p>
}
