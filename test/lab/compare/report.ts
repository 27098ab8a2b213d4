// The comparison as Markdown. A file that has marks for the section
// keeps all that stands around them.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { rowsNamed } from './rows.ts'
import { linesOf, markdownTable, type Outcome, pageTable } from './table.ts'

export type Report = {
  readonly machine: readonly string[]
  readonly outcomes: readonly Outcome[]
  readonly terms: { readonly pairs: string; readonly seconds: string }
}

/** For whoever works on the speed, or no news beside other rows: the command prints them, not the page. */
const LEFT_OUT = [
  ...['put-16', 'get-16', 'mix', 'put-grpc', 'clerk-put-64', 'clerk-put-1024', 'redis-16'],
  ...['limit', 'bare'],
]

export function markdownText({ machine, outcomes, terms }: Report): string {
  const { pairs, seconds } = terms
  const leftOut = new Set(rowsNamed(LEFT_OUT).map(({ name }) => name))
  const lines = outcomes.flatMap(linesOf)
  const short = lines
    .filter(({ isMet }) => isMet === false)
    .map(({ row, work }) => `${row} (${work})`)
  const repeated = outcomes.flatMap(({ row: { name, times, isQuiet } }) => {
    if (isQuiet) return ` ${name}: one measurement of both at once.`
    return times === undefined ? [] : ` ${name}: ${times} times as many, in one cluster.`
  })
  return [
    machineText(machine),
    '',
    `Medians of ${pairs} pairs of ${seconds} s each.${repeated.join('')}`,
    ...(short.length === 0 ? [] : [`Below target: ${short.join(', ')}.`]),
    '',
    pageTable(lines.filter(({ row }) => !leftOut.has(row))),
    '',
  ].join('\n')
}

/** What the figures of a section were measured on, in one paragraph. */
export function machineText(machine: readonly string[]): string {
  return `${machine.join('; ')}.`
}

/** The points of one thing that grows, as cells. */
export type Growth = readonly (readonly string[])[]

/** Of each thing that grows the ends and the middle, one table for all; the command prints every point. */
export function growthText(
  machine: readonly string[],
  heads: readonly string[],
  growths: readonly Growth[],
): string {
  const rows = growths.flatMap(points =>
    points.filter((_, at) => [0, points.length >> 1, points.length - 1].includes(at)),
  )
  return [machineText(machine), '', markdownTable(heads, rows)].join('\n')
}

/** Between `<!-- NAME -->` and `<!-- /NAME -->` of the file where it has these, else as all of it. */
export function writeSection(path: string, name: string, text: string): void {
  const before = existsSync(path) ? readFileSync(path, 'utf8') : ''
  const [begin, end] = [`<!-- ${name} -->`, `<!-- /${name} -->`]
  const from = before.indexOf(begin)
  const to = before.indexOf(end)
  if (from < 0 || to < from) return writeFileSync(path, text)
  const head = before.slice(0, from + begin.length)
  writeFileSync(path, `${head}\n\n${text.trim()}\n\n${before.slice(to)}`)
}
