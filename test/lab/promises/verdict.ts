// Judges the measurements of the manual's promises.

import { spreadOf } from '../compare/pairs.ts'
import { markdownTable } from '../compare/table.ts'
import { PROMISES, type Promised, type PromiseName } from './promises.ts'

/** A promise's name → the figure of each round. */
export type Rounds = ReadonlyMap<PromiseName, readonly number[]>

function shown(figure: number, { unit }: Promised): string {
  return `${Math.ceil(figure).toLocaleString('en-US')} ${unit}`
}

/** The cells that the manual and the report share. */
export function cellsOf(name: PromiseName): readonly string[] {
  const promise = PROMISES[name]
  return [`\`${name}\``, promise.what, shown(promise.max, promise)]
}

/** A promise is missed if its median is above it, or if nothing was measured. */
export function verdictOn(rounds: Rounds): { readonly text: string; readonly exitCode: 0 | 1 } {
  const rows = [...rounds].map(([name, figures]) => {
    const promise = PROMISES[name]
    const { median, max } = spreadOf(figures)
    const measured = [median, max].map(one => (figures.length > 0 ? shown(one, promise) : 'failed'))
    return [...cellsOf(name), ...measured, median <= promise.max ? 'kept' : 'MISSED']
  })
  const text = markdownTable(['row', 'measures', 'at most', 'median', 'worst', 'verdict'], rows)
  return { text, exitCode: rows.every(row => row.at(-1) === 'kept') ? 0 : 1 }
}
