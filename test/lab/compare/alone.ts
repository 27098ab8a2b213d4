// etcd with the machine to itself. In a pair our idle deployment slows etcd's turn, which flatters
// the ratio.

import { isDeepStrictEqual } from 'node:util'
import type { Bench } from './bench.ts'
import { drive } from './drive.ts'
import { type PairsOptions, spreadOf } from './pairs.ts'
import type { Row } from './rows.ts'
import { markdownTable, type Outcome } from './table.ts'
import { WarmUps, warmUpSeconds } from './warm-up.ts'

/** Row name → etcd's median operations per second. */
export type Rates = Readonly<Record<string, number>>
export type Alone = { readonly before: Rates; readonly after: Rates }

const TURNS_MAX = 3
const HEADS = [
  'row',
  'ours /s',
  'etcd in pairs',
  'alone before',
  'alone after',
  'ours ÷ etcd alone',
]

/** Measures each load of the deployed rows once, on a new etcd, and leaves no system running. */
export async function measureAlone(
  bench: Bench,
  rows: readonly Row[],
  options: PairsOptions & { readonly warmup: number },
): Promise<Rates> {
  const rates: Record<string, number> = {}
  const warmUps = new WarmUps()
  await bench.have([])
  const measured = rows.filter(row => row.theirs.system === 'etcd-tls' && !row.isQuiet)
  for (const { name, theirs } of measured) {
    const same = measured.find(row => row.name in rates && isDeepStrictEqual(row.theirs, theirs))
    if (same !== undefined) {
      rates[name] = rates[same.name]
      continue
    }
    await bench.have([theirs.system])
    const etcd = bench.system(theirs.system)
    const seconds = warmUpSeconds(theirs.system, options.warmup)
    await warmUps.ensure(etcd, theirs.load, { ...options, seconds })
    const turns: number[] = []
    while (turns.length < Math.min(TURNS_MAX, options.pairs))
      turns.push((await drive(etcd, theirs.load, options)).perSecond)
    rates[name] = spreadOf(turns).median
  }
  await bench.have([])
  return rates
}

/** The ratio is to the mean of before and after. Empty if no row was measured alone. */
export function aloneTable(outcomes: readonly Outcome[], { before, after }: Alone): string {
  const lines = outcomes
    .filter(({ row }) => row.name in before && row.name in after)
    .map(({ row: { name }, pairs }) => {
      const [ours, theirs] = ['ours', 'theirs'].map(
        side => spreadOf(pairs.map(pair => pair[side].perSecond)).median,
      )
      const rates = [ours, theirs, before[name], after[name]].map(rate => rate.toFixed(0))
      return [name, ...rates, ((2 * ours) / (before[name] + after[name])).toFixed(2)]
    })
  return lines.length === 0 ? '' : `\n${markdownTable(HEADS, lines)}\n`
}
