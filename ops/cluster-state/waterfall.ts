// Draws steps as a text waterfall of bounded width. Each line has a time offset, the node, a
// description and a bar.

import { escaped } from '../../server/process/log.ts'
import { durationText } from './format.ts'
import type { Step } from './steps.ts'
import type { DurationFormat } from './time-scale.ts'

const WIDTH_MIN = 72
const WIDTH_MAX = 160
const WIDTH = 110
/** Bounds of the bar column, which gets the width that the other columns leave. */
const BAR_MIN = 12
const BAR_MAX = 40
const ACTOR_MAX = 18
/** Steps beyond this are only counted: thousands of lines would be unreadable. */
const STEPS_MAX = 400

/** Draws the steps, one per line. Set `isActorShown` if they come from several nodes. */
export function waterfall(
  steps: readonly Step[],
  options: {
    readonly width?: number | undefined
    readonly isActorShown: boolean
    readonly duration?: DurationFormat
  },
): string {
  const { duration = durationText } = options
  const shown = steps.slice(0, STEPS_MAX)
  const start = Math.min(...shown.map(({ sinceMicros }) => sinceMicros))
  const end = Math.max(...shown.map(({ atMicros }) => atMicros))
  const rows = shown.map(({ atMicros, actor, text }) => {
    const name = options.isActorShown ? cut(escaped(actor), ACTOR_MAX) : ''
    return { after: duration(atMicros - start), name, text: escaped(text) }
  })
  const widest = (read: (row: (typeof rows)[number]) => string): number =>
    Math.max(0, ...rows.map(row => read(row).length))
  const [afterWidth, nameWidth] = [widest(({ after }) => after), widest(({ name }) => name)]
  const left = afterWidth + 2 + (nameWidth === 0 ? 0 : nameWidth + 2)
  const width = Math.min(WIDTH_MAX, Math.max(WIDTH_MIN, options.width ?? WIDTH))
  const textWidth = Math.min(
    widest(({ text }) => text),
    width - left - BAR_MIN - 4,
  )
  const barWidth = Math.min(BAR_MAX, width - left - textWidth - 4)
  const lines = rows.map(({ after, name, text }, at) => {
    const actor = nameWidth === 0 ? '' : `${name.padEnd(nameWidth)}  `
    const bar = barOf(shown[at], { start, end, width: barWidth })
    return `${after.padStart(afterWidth)}  ${actor}${cut(text, textWidth).padEnd(textWidth)}  |${bar}|`
  })
  const omitted = steps.length - shown.length
  return [...lines, ...(omitted > 0 ? [`… and ${omitted} more`] : [])].join('\n')
}

/** Draws `--*`: dashes for the step's duration, a star at its end. */
function barOf(
  step: Step | undefined,
  scale: { readonly start: number; readonly end: number; readonly width: number },
): string {
  if (step === undefined) return ''
  const { start, end, width } = scale
  const columnOf = (micros: number): number =>
    end === start ? 0 : Math.round(((micros - start) / (end - start)) * (width - 1))
  const [from, to] = [columnOf(step.sinceMicros), columnOf(step.atMicros)]
  return `${' '.repeat(from)}${'-'.repeat(Math.max(0, to - from))}*`.padEnd(width)
}

export function cut(text: string, lengthMax: number): string {
  return text.length <= lengthMax ? text : `${text.slice(0, Math.max(1, lengthMax - 1))}…`
}
