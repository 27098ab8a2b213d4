// The comparison as text, as Markdown and as JSON.

import type { Figures } from './drive.ts'
import { type Pair, type Spread, spreadOf } from './pairs.ts'
import type { ReplicaFigures } from './restarts.ts'
import type { Row, Wanted } from './rows.ts'

export type Outcome = {
  readonly row: Row
  readonly pairs: readonly Pair[]
  /** Where the row asks for it. */
  readonly replica?: ReplicaFigures
}

export type Line = {
  readonly row: string
  readonly work: string
  readonly clients: number
  readonly ours: string
  readonly theirs: string
  /** Ours ÷ theirs; null where there is nothing to compare with. */
  readonly ratio: Spread | Pick<Spread, 'median'> | null
  readonly wanted: string
  /** Null: nothing is wanted. */
  readonly isMet: boolean | null
  readonly note?: string
}

const UNITS = {
  perSecond: '/s',
  p99: ' ms',
  systemMicros: ' µs',
  corePercent: ' % of a core',
} as const

export function linesOf({ row, pairs, replica }: Outcome): readonly Line[] {
  const lines = row.wanted.map(wanted => lineOf(row, wanted, pairs))
  return replica === undefined ? lines : [...lines, ...replicaLines(row, replica)]
}

function replicaLines(row: Row, figures: ReplicaFigures): readonly Line[] {
  const { anonymousBytesMost = 0, startMsMost = 0 } = row.replica ?? {}
  const common = { row: row.name, clients: 0, theirs: '', ratio: null }
  const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(0)} MB`
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`
  return [
    {
      ...common,
      work: 'memory of a node outside the memory map',
      ours: megabytes(figures.anonymousBytes),
      wanted: `< ${megabytes(anonymousBytesMost)}`,
      isMet: figures.anonymousBytes < anonymousBytesMost,
    },
    {
      ...common,
      work: 'start of a replica that holds them, to ready',
      ours: seconds(figures.startMs),
      wanted: `< ${seconds(startMsMost)}`,
      isMet: figures.startMs < startMsMost,
    },
  ]
}

function lineOf(row: Row, wanted: Wanted, pairs: readonly Pair[]): Line {
  const { figure, work, ratio: bound, below, from } = wanted
  const ratio = spreadOf(pairs.map(({ ours, theirs }) => ours[figure] / theirs[figure]))
  const median = (side: keyof Pair): number =>
    spreadOf(pairs.map(pair => pair[side][figure])).median
  return {
    ...{ row: row.name, work, clients: row.clients, ratio },
    ours: figureText(median('ours'), figure),
    theirs: figureText(median('theirs'), figure),
    ...judged(ratio.median, bound),
    ...(below !== undefined && {
      wanted: `< ${below}${UNITS[figure]}`,
      isMet: median('ours') < below,
    }),
    ...(from !== undefined && {
      wanted: `≥ ${figureText(from, figure)}`,
      isMet: median('ours') >= from,
    }),
  }
}

/** The verdict on one measurement. An aim that is missed fails no run. */
export function ratioLine(
  ratio: number,
  bound: Wanted['ratio'],
  isAim = false,
): Pick<Line, 'ratio' | 'wanted' | 'isMet'> {
  const { wanted, isMet } = judged(ratio, bound)
  const verdict = isAim ? { wanted: `aim ${wanted}`, isMet: isMet || null } : { wanted, isMet }
  return { ratio: { median: ratio }, ...verdict }
}

function judged(ratio: number, bound: Wanted['ratio']): Pick<Line, 'wanted' | 'isMet'> {
  if (bound === null) return { wanted: 'stated', isMet: null }
  if ('least' in bound) return { wanted: `≥ ${bound.least}`, isMet: ratio >= bound.least }
  return { wanted: `≤ ${bound.most}`, isMet: ratio <= bound.most }
}

function figureText(value: number, figure: Wanted['figure']): string {
  return `${short(value)}${UNITS[figure]}`
}

export function short(value: number): string {
  if (value >= 1000) return `${(value / 1000).toFixed(1)} k`
  return value >= 100 ? value.toFixed(0) : value >= 10 ? value.toFixed(1) : value.toFixed(2)
}

const HEADS = ['row', 'work', 'clients', 'ours', 'theirs', 'ours ÷ theirs', 'wanted', '', '']

function ratioText(ratio: Line['ratio']): string {
  if (ratio === null) return ''
  if (!('min' in ratio)) return ratio.median.toFixed(2)
  return `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}–${ratio.max.toFixed(2)})`
}

function cellsOf(line: Line): readonly string[] {
  const { row, work, clients, ours, theirs, ratio, wanted, isMet, note = '' } = line
  return [
    row,
    work,
    clients === 0 ? '' : String(clients),
    ours,
    theirs,
    ratioText(ratio),
    wanted,
    isMet === null ? '' : isMet ? 'ok' : 'short',
    note,
  ]
}

export function textTable(lines: readonly Line[]): string {
  const rows = [HEADS, ...lines.map(cellsOf)]
  const widths = HEADS.map((_, column) => Math.max(...rows.map(row => row[column]?.length ?? 0)))
  return rows
    .map(row =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('  ')
        .trimEnd(),
    )
    .join('\n')
}

export function markdownTable(
  heads: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const lines = [heads, heads.map(() => '---'), ...rows]
  return lines.map(cells => `| ${cells.join(' | ')} |`).join('\n')
}

/** Behind each ratio: throughput, latency and processor time of both sides, medians over the pairs. */
export function detailTable(outcomes: readonly Outcome[]): string {
  const heads = ['row', 'side', 'per second', 'p50 ms', 'p99 ms', 'CPU µs', 'client µs', 'failed']
  const loaded = outcomes.filter(({ row }) => row.clients > 0)
  const lines = loaded.flatMap(({ row, pairs }) => {
    const side = (name: 'ours' | 'theirs'): readonly string[] => {
      const median = (figure: keyof Figures): number =>
        spreadOf(pairs.map(pair => pair[name][figure])).median
      const { system, load, isSeen } = row[name]
      return [
        row.name,
        `${system}${isSeen === false ? ' unseen' : ''}, ${load.target}`,
        ...FIGURES.map(figure => short(median(figure))),
      ]
    }
    return [side('ours'), side('theirs')]
  })
  return markdownTable(heads, lines)
}

const FIGURES = ['perSecond', 'p50', 'p99', 'systemMicros', 'clientMicros', 'failed'] as const
