// The simulation from the command line: many seeds, a verdict for each, what was counted in all.
// A violation prints its seed and how to see it again, and makes the exit code 1; so does, with 500
// seeds or more, anything that must happen sometimes and never did.

import { execFileSync } from 'node:child_process'
import { FLOOR_VERSION } from '../../server/base/rules.ts'
import { flagsOf } from '../lab/usage.ts'
import { AT_THE_FLOOR } from './floor/run-seed.ts'
import { runElsewhere, runSeeds } from './jobs.ts'
import { WITH_KEYSPACES } from './keyspaces/run-seed.ts'
import { LEASE_SECONDS } from './leases.ts'
import { LIGHT_SECONDS } from './light.ts'
import { runPiece } from './long-run.ts'
import { drawSiteOptions } from './machines/options.ts'
import { WITH_MACHINES } from './machines/sometimes.ts'
import { drawOptions } from './options.ts'
import { playSeed } from './play.ts'
import { describeShrunk, shrink } from './shrink.ts'
import { neverSeen, SEEDS_FOR_ALL } from './sometimes.ts'
import { addResult, countOf, noTotals, summary, type Totals } from './totals.ts'

const USAGE = `npm run sim -- [flags]

  --seeds N --from N --seconds N --jobs N --single    which seeds, and how; --quiet: only the summary
  --light                       small clusters and slow clients: cheap seeds
  --operator                    light seeds with mistakes and disasters, repaired by the runbook
  --machines                    machines that fail, their agents, the controller and an operator
  --leases                      quiet seeds with locks, in which leaders stall and return
  --keyspaces                   etcd's calls, leases and watches, through faults, recoveries and restores
  --floor                       recorded clusters of versions 0 to 5 raise themselves, and crash at each step
  --slow                        throttled processes under a burst of calls, without other faults
  --backups                     light seeds with backups, each checked as one read of all keys;
                                with --operator, a continuous backup through its disasters
  --audit                       with any but --machines: the audit gets the spans, and must find nothing
  --replay SEED [--messages]    one seed, everything that happens, a line each
  --shrink SEED                 the smallest schedule of faults that still fails
  --twice                       each seed again, and once more in another process: equal runs
  --long --state FILE           the next N seeds of a long run, added up in a file`

const { values } = flagsOf(USAGE, {
  options: {
    seeds: { type: 'string', default: '100' },
    from: { type: 'string', default: '1' },
    seconds: { type: 'string' },
    operator: { type: 'boolean', default: false },
    machines: { type: 'boolean', default: false },
    leases: { type: 'boolean', default: false },
    keyspaces: { type: 'boolean', default: false },
    floor: { type: 'boolean', default: false },
    slow: { type: 'boolean', default: false },
    backups: { type: 'boolean', default: false },
    audit: { type: 'boolean', default: false },
    light: { type: 'boolean', default: false },
    jobs: { type: 'string', default: '1' },
    single: { type: 'boolean', default: false },
    quiet: { type: 'boolean', default: false },
    replay: { type: 'string' },
    messages: { type: 'boolean', default: false },
    shrink: { type: 'string' },
    twice: { type: 'boolean', default: false },
    long: { type: 'boolean', default: false },
    state: { type: 'string' },
  },
})

if (values.machines && (values.single || values.operator || values.backups || values.audit)) {
  throw new Error('--machines excludes --single, --operator, --backups and --audit')
}
if (values.leases && (values.single || values.operator || values.backups || values.machines)) {
  throw new Error('--leases excludes --single, --operator, --backups and --machines')
}
const MODES = [
  'light',
  'operator',
  'machines',
  'backups',
  'leases',
  'keyspaces',
  'floor',
  'slow',
] as const
for (const alone of ['keyspaces', 'floor', 'slow'] as const) {
  if (values[alone] && (values.single || MODES.some(mode => mode !== alone && values[mode])))
    throw new Error(`--${alone} excludes the other kinds of seeds`)
}
const isLight = MODES.some(mode => values[mode])
const usualSeconds = values.leases ? LEASE_SECONDS : isLight ? LIGHT_SECONDS : 20
const seconds = Number(values.seconds ?? usualSeconds)
const shape = {
  isSingle: values.single,
  seconds,
  ...(isLight && { isLight }),
  ...(values.operator && { hasOperator: true }),
  ...(values.machines && { hasMachines: true }),
  ...(values.leases && { hasLeases: true }),
  ...(values.keyspaces && { hasKeyspaces: true }),
  ...(values.floor && { crossesFloor: true }),
  ...(values.slow && { isSlow: true }),
  ...(values.backups && { hasBackups: true }),
  ...(values.audit && { hasAudit: true }),
}
const seeds = { first: Number(values.from), count: Number(values.seeds) }
const jobs = Number(values.jobs)

/** Of every slot or read, too many to be read. */
const COMMON = / ← |"type":"(?:applied|slotDecided|readsConfirmed|trimmed|resent)"/

async function replay(seed: number): Promise<boolean> {
  const isShown = (line: string) =>
    values.messages || (!line.includes(' → ') && !COMMON.test(line.slice(0, 80)))
  const options = drawOptions(seed, shape)
  const { faults, ...rest } = options
  const drawn = values.machines ? drawSiteOptions(seed) : { ...rest, faults: faults.length }
  console.log(JSON.stringify(drawn, null, 2))
  const result = await playSeed(seed, shape, line => {
    if (isShown(line)) console.log(line)
  })
  console.log(`trace ${result.traceHash}, ${result.events} events, ${result.endedAt} µs`)
  console.log(result.violation ?? 'everything held')
  return result.violation === null
}

function shrinkSeed(seed: number): boolean {
  if (values.operator) throw new Error('--shrink does not work with --operator: use --replay')
  if (values.machines) throw new Error('--shrink does not work with --machines: use --replay')
  if (values.backups) throw new Error('--shrink does not work with --backups: use --replay')
  if (values.keyspaces) throw new Error('--shrink does not work with --keyspaces: use --replay')
  if (values.floor) throw new Error('--shrink does not work with --floor: use --replay')
  if (values.slow) throw new Error('--shrink does not work with --slow: use --replay')
  if (values.audit) throw new Error('--shrink does not work with --audit: use --replay')
  const smallest = shrink(drawOptions(seed, shape))
  console.log(smallest === null ? 'everything held' : describeShrunk(smallest))
  return smallest === null
}

async function runMany(): Promise<boolean> {
  const startedAt = performance.now()
  const totals = noTotals()
  await runSeeds(seeds, { shape, jobs }, result => {
    addResult(totals, result)
    if (result.violation === null) return
    console.log(`seed ${result.seed}: ${result.violation}`)
    console.log(`  again: npm run sim -- --replay ${result.seed} ${describeShape()}`)
  })
  if (!values.quiet)
    printCounters(
      totals,
      values.operator || values.machines ? /^(incident|remedy|step|outcome|audit):/ : /./,
    )
  console.log(summary(totals, (performance.now() - startedAt) / 1000))
  return totals.failed === 0 && sawEverything(totals)
}

async function runLong(): Promise<boolean> {
  const startedAt = performance.now()
  const file = values.state
  if (file === undefined) throw new Error('--long wants --state FILE')
  const piece = { file, shape, seeds: seeds.count, jobs, commit: commit() }
  const { totals } = await runPiece(piece)
  console.log(summary(totals, (performance.now() - startedAt) / 1000, seeds.count))
  return totals.failed === 0 && sawEverything(totals)
}

function sawEverything(totals: Totals): boolean {
  const ofKind = values.machines ? WITH_MACHINES : values.keyspaces ? WITH_KEYSPACES : null
  const own = values.floor ? AT_THE_FLOOR : ofKind
  if (isLight && own === null) return true
  const never =
    own?.filter(name => countOf(totals, name) === 0) ?? neverSeen(totals, shape.isSingle)
  for (const name of never) console.log(`never seen: ${name}`)
  return never.length === 0 || totals.seeds < (values.floor ? FLOOR_VERSION : SEEDS_FOR_ALL)
}

/** Runs are the same when the hashes of all that happened in them are. */
async function runTwice(): Promise<boolean> {
  const hashes = new Map<number, number>()
  let differing = 0
  const compare = (result: { readonly seed: number; readonly traceHash: number }) => {
    const known = hashes.get(result.seed)
    hashes.set(result.seed, known ?? result.traceHash)
    if (known === undefined || known === result.traceHash) return
    differing += 1
    console.log(`seed ${result.seed}: another run`)
  }
  for (let run = 0; run < 2 * seeds.count; run++) {
    compare(await playSeed(seeds.first + (run % seeds.count), shape))
  }
  await runElsewhere({ seeds: [...hashes.keys()], shape }, compare)
  console.log(`${hashes.size} seeds, three runs each: ${differing} differ`)
  return differing === 0 && hashes.size > 0
}

function printCounters(totals: Totals, shown: RegExp): void {
  for (const [name, total] of Object.entries(totals.counters).sort(([a], [b]) =>
    a < b ? -1 : 1,
  )) {
    if (shown.test(name)) console.log(`${String(total.count).padStart(12)}  ${name}`)
  }
}

function describeShape(): string {
  const modes = (['single', ...MODES, 'audit'] as const).filter(mode => values[mode])
  return `--seconds ${seconds}${modes.map(mode => ` --${mode}`).join('')} (${commit()})`
}

function commit(): string {
  try {
    return execFileSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' }).trim()
  } catch {
    return 'no git'
  }
}

async function main(): Promise<boolean> {
  if (values.shrink !== undefined) return shrinkSeed(Number(values.shrink))
  if (values.replay !== undefined) return replay(Number(values.replay))
  if (values.twice) return runTwice()
  return values.long ? runLong() : runMany()
}

process.exitCode = (await main()) ? 0 : 1
