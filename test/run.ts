// Runs the test files of a tier (docs/internals/testing.md), each in its own process, and ends with the line
// `N passed, N failed`. Exits with 1 on a failure, when no test ran and, with REQUIRE_ALL=1, when
// anything was skipped.

import { availableParallelism } from 'node:os'
import { basename, dirname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Command } from 'commander'
import {
  compile,
  filesBelow,
  startArguments,
  withSourcePositions,
} from './support/runner/compile.ts'
import {
  type Ending,
  inParallel,
  killRunsOnExit,
  runNode,
  WITHOUT_EXTRA_CERTIFICATES,
} from './support/runner/processes.ts'
import { hasBenchmarks, runsNpm, TIERS, type Tier, tierOf } from './support/runner/tiers.ts'

const ROOT = resolve(import.meta.dirname, '..')
const TEST_FILE = /\.test\.tsx?$/
/** These need the machine to themselves. */
const ALONE = [
  // Twelve nodes that start at once, or talk through proxies.
  '/course-real/shardkv',
  '/local-cluster.test',
  // Starved of CPU, a cluster raises true alarms, and its archive misses scrapes.
  '/long-quiet.test',
  '/real-prometheus.test',
]
/** Ends a file that hangs: several times what the longest takes. */
const FILE_SECONDS_MAX = Number(process.env.TEST_FILE_SECONDS ?? 1_200)

/** A line that a test prints for a part that it cannot run here. It may follow uvu's dots. */
const SKIPPED = /\bSKIPPED: (.*)$/gm
const MEASURED = /^MEASURED: (.*)$/gm
/** Printed by start.ts. Child processes are not counted. */
const CPU = /\bCPU: ([\d.]+)$/m

type Result = {
  readonly passed: number
  readonly failed: number
  readonly skipped: readonly string[]
}

type Flags = Partial<Record<'ci' | 'all' | 'extended' | 'bench' | 'list' | 'mutants', boolean>> & {
  readonly jobs: number
}

/** Counts what uvu printed. A file that ended badly without a failed test has failed once. */
export function resultOf(file: string, output: string, ending: Ending): Result {
  const total = sumOf(output, 'Total')
  const passed = sumOf(output, 'Passed')
  const uvuSkipped = sumOf(output, 'Skipped')
  const failures = Math.max(0, total - passed - uvuSkipped)
  const skipped = [...output.matchAll(SKIPPED)].map(match => `${file}: ${match[1]}`)
  const isBad = ending.code !== 0 || ending.isTimedOut || total + skipped.length === 0
  if (uvuSkipped > 0) skipped.push(`${file}: ${uvuSkipped} marked as skipped`)
  return { passed, failed: isBad ? Math.max(1, failures) : failures, skipped }
}

function sumOf(output: string, label: string): number {
  const pattern = new RegExp(`^ *${label}: +(\\d+)`, 'gm')
  return [...output.matchAll(pattern)].reduce((sum, match) => sum + Number(match[1]), 0)
}

/** Test files below a folder whose path contains one of `wanted`; all if that is empty. */
export function testFiles(folder: string, wanted: readonly string[]): readonly string[] {
  return filesBelow(dirname(folder), basename(folder), TEST_FILE)
    .filter(file => wanted.length === 0 || wanted.some(part => file.includes(part)))
    .sort()
}

function parseCommandLine(): { readonly names: readonly string[]; readonly flags: Flags } {
  const command = new Command('npm test --')
    .argument('[names...]', 'parts of paths: run these files, whatever their tier')
    .option('--ci', 'add the tests with real processes and a sample of the planted bugs')
    .option('--all', 'run every test and every planted bug')
    .option('--extended', 'run only what --all adds to --ci')
    .option('--bench', 'enforce the bounds on time and memory, one file at a time')
    .option('--no-mutants', 'leave out the planted bugs')
    .option('--jobs <count>', 'files at a time', Number, availableParallelism())
    .option('--list', 'print the files and their tiers, and run nothing')
    .parse()
  const flags = command.opts<Flags>()
  if (!Number.isInteger(flags.jobs) || flags.jobs < 1) command.error('--jobs must be 1 or more')
  const unknown = command.args.find(name => testFiles(import.meta.dirname, [name]).length === 0)
  if (unknown !== undefined) command.error(`no test file has "${unknown}" in its path`)
  return { names: command.args, flags }
}

function tiersOf({ all, ci, extended }: Flags): readonly Tier[] {
  if (all || (ci && extended)) return TIERS
  if (extended) return ['extended']
  return ci ? ['quick', 'ci'] : ['quick']
}

async function runFiles(files: readonly string[], jobs: number): Promise<Map<string, Result>> {
  const results = new Map<string, Result>()
  const runFile = async (file: string): Promise<void> => {
    const startedAt = performance.now()
    const args = startArguments(file)
    const env = runsNpm(ROOT, file) ? {} : WITHOUT_EXTRA_CERTIFICATES
    const run = await runNode(args, { cwd: ROOT, env, timeoutMs: FILE_SECONDS_MAX * 1000 })
    const result = resultOf(file, run.output, run)
    results.set(file, result)
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(1)
    const counts = `${result.passed} passed${result.failed > 0 ? `, ${result.failed} FAILED` : ''}`
    const cpu = Number(CPU.exec(run.output)?.[1] ?? 0).toFixed(1)
    const time = `${run.isTimedOut ? 'killed after ' : ''}${seconds} s, ${cpu} s of CPU`
    console.log(`[${results.size}/${files.length}] ${file}: ${counts} (${time})`)
    if (result.failed > 0) console.log(withSourcePositions(ROOT, run.output).replace(/^/gm, '    '))
    else for (const [, line] of run.output.matchAll(MEASURED)) console.log(`    ${line}`)
  }
  await compile(ROOT)
  const alone = files.filter(file => ALONE.some(part => file.includes(part)))
  for (const file of alone) await runFile(file)
  const others = files.filter(file => !alone.includes(file))
  await inParallel(others, jobs, runFile)
  return results
}

async function runPlantedBugs(isSample: boolean): Promise<Result> {
  const { ALL_MUTANTS } = await import('./mutants/all.ts')
  const { recentChanges, sampleOf } = await import('./mutants/sample.ts')
  const { judgeAll } = await import('./mutants/judge.ts')
  const mutants = isSample ? sampleOf(ALL_MUTANTS, recentChanges(ROOT)) : ALL_MUTANTS
  return { ...(await judgeAll(ROOT, mutants)), skipped: [] }
}

function summarize(results: ReadonlyMap<string, Result>): void {
  const all = [...results.values()]
  const skipped = all.flatMap(result => result.skipped)
  for (const line of skipped) console.log(`skipped: ${line}`)
  for (const [name, { failed }] of results) if (failed > 0) console.log(`failed: ${name}`)
  const passed = all.reduce((sum, result) => sum + result.passed, 0)
  const failed = all.reduce((sum, result) => sum + result.failed, 0)
  const isIncomplete = process.env.REQUIRE_ALL === '1' && skipped.length > 0
  if (isIncomplete) console.log(`${skipped.length} parts were skipped, and REQUIRE_ALL=1 is set`)
  console.log(`took ${Math.round(process.uptime())} s\n${passed} passed, ${failed} failed`)
  process.exitCode = failed > 0 || passed === 0 || isIncomplete ? 1 : 0
}

async function main(): Promise<void> {
  const { names, flags } = parseCommandLine()
  const isSelection = names.length > 0 || flags.bench
  const tiers = isSelection ? TIERS : tiersOf(flags)
  const chosen = testFiles(import.meta.dirname, names)
    .filter(file => !flags.bench || hasBenchmarks(ROOT, file))
    .map(file => ({ file, tier: tierOf(ROOT, file) }))
    .filter(({ tier }) => tiers.includes(tier))
    .sort((a, b) => TIERS.indexOf(b.tier) - TIERS.indexOf(a.tier)) // long files first
  if (flags.list) return console.log(chosen.map(({ file, tier }) => `${tier}\t${file}`).join('\n'))
  killRunsOnExit()
  const files = chosen.map(({ file }) => file)
  if (flags.bench) process.env.BENCHMARK = '1'
  const results = await runFiles(files, flags.bench ? 1 : flags.jobs)
  if (flags.mutants && !isSelection && tiers.some(tier => tier !== 'quick')) {
    results.set('planted bugs', await runPlantedBugs(!tiers.includes('extended')))
  }
  summarize(results)
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await main()
