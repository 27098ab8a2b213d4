// The CPU of two systems that are idle or lightly loaded. Both run at once, so they meet the same
// speed of the machine. There is one long measurement: a median of short ones would leave out the
// work that comes only every few seconds.

import { pause } from '../chaos/command.ts'
import { drive, type Figures, type Generator } from './drive.ts'
import type { Pair, Side } from './pairs.ts'
import { cpuMicros } from './program.ts'
import { FIRST_OF_DEPLOYMENT } from './warm-up.ts'

/** The measurement lasts as long as this many turns of other rows. */
const TURNS = 10
/** Below this share of the rate, the CPU would be that of fewer requests. */
const RATE_SHARE_MIN = 0.95
const NO_LOAD = { perSecond: 0, failed: 0, p50: 0, p99: 0, systemMicros: 0, clientMicros: 0 }

type Terms = { readonly seconds: number; readonly warmup: number; readonly generator: Generator }

/** A side without clients is idle. */
export async function measureQuiet(ours: Side, theirs: Side, terms: Terms): Promise<Pair> {
  // The work of a start, or of the load before, ends in this time.
  const restSeconds = terms.warmup * (ours.load.clients === 0 ? FIRST_OF_DEPLOYMENT : 1)
  const both = (seconds: number): Promise<Figures[]> =>
    Promise.all([ours, theirs].map(side => measure(side, { ...terms, seconds })))
  await both(restSeconds)
  const figures = await both(TURNS * terms.seconds)
  const { rate = 0 } = ours.load
  const rates = figures.map(({ perSecond }) => Math.round(perSecond))
  if (Math.min(...rates) < RATE_SHARE_MIN * rate)
    throw new Error(`of ${rate} requests a second, the sides served ${rates.join(' and ')}`)
  return { ours: figures[0], theirs: figures[1] }
}

async function measure({ system, load }: Side, terms: Terms): Promise<Figures> {
  await system.leaderUrl()
  const { pids } = system
  const before = cpuMicros(pids)
  const startedAt = performance.now()
  const isIdle = load.clients === 0
  if (isIdle) await pause(terms.seconds * 1000)
  const figures = isIdle ? NO_LOAD : await drive(system, load, terms)
  if (system.pids.join() !== pids.join())
    throw new Error('a process started or ended while the CPU was measured')
  const usedMs = (cpuMicros(pids) - before) / 1000
  return { ...figures, corePercent: (100 * usedMs) / (performance.now() - startedAt) }
}
