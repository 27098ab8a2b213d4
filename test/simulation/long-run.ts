// A run of very many seeds in pieces: the totals so far are kept in a file, and the next piece goes
// on with the seed after the last. A piece adds to the file only when it is whole. It begins with
// the seeds that failed: those that hold now are listed as mended, with the commit at which they
// did.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { runSeeds } from './jobs.ts'
import type { RunShape } from './options.ts'
import { playSeed } from './play.ts'
import { addResult, type Failure, noTotals, type Totals } from './totals.ts'

export type LongRun = {
  readonly shape: RunShape
  nextSeed: number
  totals: Totals
  mended?: (Failure & { readonly commit: string })[]
  /** Where each piece was made: commit, first seed, how many. */
  readonly pieces: { readonly commit: string; readonly first: number; seeds: number }[]
}

type PieceOptions = {
  readonly file: string
  readonly shape: RunShape
  readonly seeds: number
  readonly jobs: number
  readonly commit: string
}

/** One more piece; returns what all came to. */
export async function runPiece(options: PieceOptions): Promise<LongRun> {
  const { file, shape, seeds, jobs, commit } = options
  const run = read(file) ?? { shape, nextSeed: 1, totals: noTotals(), pieces: [] }
  if (JSON.stringify(run.shape) !== JSON.stringify(shape)) {
    throw new Error(`${file} is of another shape: ${JSON.stringify(run.shape)}`)
  }
  await tryFailures(run, commit)
  const first = run.nextSeed
  await runSeeds({ first, count: seeds }, { shape, jobs }, result => {
    addResult(run.totals, result)
    if (result.violation !== null) console.log(`seed ${result.seed}: ${result.violation}`)
  })
  run.nextSeed = first + seeds
  const last = run.pieces.at(-1)
  if (last?.commit === commit) last.seeds += seeds
  else run.pieces.push({ commit, first, seeds })
  writeFileSync(file, `${JSON.stringify(sorted(run), null, 2)}\n`)
  return run
}

async function tryFailures(run: LongRun, commit: string): Promise<void> {
  const { totals, shape } = run
  const held: Failure[] = []
  for (const failure of totals.failures) {
    if ((await playSeed(failure.seed, shape)).violation === null) held.push(failure)
  }
  totals.failures = totals.failures.filter(failure => !held.includes(failure))
  totals.failed -= held.length
  run.mended = [...(run.mended ?? []), ...held.map(failure => ({ ...failure, commit }))]
}

/** null: nothing was run yet. */
export function read(file: string): LongRun | null {
  if (!existsSync(file)) return null
  const run: LongRun = JSON.parse(readFileSync(file, 'utf8'))
  return run
}

function sorted(run: LongRun): LongRun {
  const counters = Object.fromEntries(
    Object.entries(run.totals.counters).sort(([a], [b]) => (a < b ? -1 : 1)),
  )
  return { ...run, totals: { ...run.totals, counters } }
}
