// Runs the test files of a tier (docs/internals/testing.md), each in its own process, and ends with
// the line `N passed, N failed`. Exits with 1 on a failure, when no test ran and, with REQUIRE_ALL=1,
// when anything was skipped.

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
import { type Cost, costReport } from './support/runner/costs.ts'
import { LONG_PARTS, planOf, type Selection, type Stage, tierOf } from './support/runner/plan.ts'
import { type Ending, inParallel, killRunsOnExit, runNode } from './support/runner/processes.ts'

const ROOT = resolve(import.meta.dirname, '..')
const TEST_FILE = /\.test\.tsx?$/
/** Ends a file that hangs. */
const FILE_SECONDS_MAX = { small: 1_200, full: 1_800 }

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

type Flags = Selection & { readonly jobs: number; readonly list?: true; readonly update?: true }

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

function parseCommandLine(): Flags {
  const command = new Command('npm test --')
    .argument('[names...]', 'parts of paths: run these files, whatever their tier')
    .option('--ci', 'add the ci tier, some planted bugs and the stories')
    .option('--long [parts...]', 'run these parts of the long tier, or list the parts')
    .option('--extended', 'run all parts of the long tier')
    .option('--all', 'run every tier')
    .option('--stress <rounds>', 'repeat the files with other jitter and random pauses', Number)
    .option('--update', 'rewrite the golden files')
    .option('--no-mutants', 'leave out the planted bugs')
    .option('--jobs <count>', 'files at a time', Number, availableParallelism())
    .option('--list', 'print the files and their tiers, and run nothing')
    .parse()
  const { long = [], ...flags } = command.opts()
  if (long === true) {
    console.log(LONG_PARTS.join('\n'))
    process.exit(0)
  }
  for (const name of ['jobs', 'stress']) {
    const count = flags[name] ?? 1
    if (!Number.isInteger(count) || count < 1) command.error(`--${name} must be 1 or more`)
  }
  const part = long.find(name => !LONG_PARTS.includes(name))
  if (part !== undefined) command.error(`no part is called "${part}": ${LONG_PARTS.join(', ')}`)
  const unknown = command.args.find(name => testFiles(import.meta.dirname, [name]).length === 0)
  if (unknown !== undefined) command.error(`no test file has "${unknown}" in its path`)
  return { ...flags, long, names: command.args }
}

const results = new Map<string, Result>()
const costs: Cost[] = []

async function runFile(file: string, { isFullSize, round }: Stage, total: number): Promise<void> {
  const startedAt = performance.now()
  const jitterSeed = Number(process.env.JITTER_SEED ?? 0) + (round ?? 0)
  const env = {
    JITTER_SEED: String(jitterSeed),
    ...(isFullSize && { TEST_SIZE: 'full' }),
  }
  const secondsMax = FILE_SECONDS_MAX[isFullSize ? 'full' : 'small']
  const timeoutMs = Number(process.env.TEST_FILE_SECONDS ?? secondsMax) * 1000
  const hasPauses = round !== undefined
  const run = await runNode(startArguments(file), { cwd: ROOT, env, timeoutMs, hasPauses })
  const tier = isFullSize ? 'long' : tierOf(file)
  const size = tier === tierOf(file) ? '' : ' at full size'
  const name = `${file}${size}${hasPauses ? ` with JITTER_SEED=${jitterSeed}` : ''}`
  const result = resultOf(name, run.output, run)
  const seconds = (performance.now() - startedAt) / 1000
  const cpuSeconds = Number(CPU.exec(run.output)?.[1] ?? 0)
  results.set(name, result)
  costs.push({ name, tier, seconds, cpuSeconds })
  const counts = `${result.passed} passed${result.failed > 0 ? `, ${result.failed} FAILED` : ''}`
  const time = `${seconds.toFixed(1)} s, ${cpuSeconds.toFixed(1)} s of CPU`
  const progress = `[${costs.length}/${total}]`
  console.log(`${progress} ${name}: ${counts} (${run.isTimedOut ? 'killed after ' : ''}${time})`)
  if (result.failed > 0) console.log(withSourcePositions(ROOT, run.output).replace(/^/gm, '    '))
  else for (const [, line] of run.output.matchAll(MEASURED)) console.log(`    ${line}`)
}

async function runPlantedBugs(which: 'sample' | 'all'): Promise<void> {
  const { ALL_MUTANTS } = await import('./mutants/all.ts')
  const { sampleOf } = await import('./mutants/sample.ts')
  const { judgeAll } = await import('./mutants/judge.ts')
  const mutants = which === 'sample' ? sampleOf(ALL_MUTANTS) : ALL_MUTANTS
  results.set('planted bugs', { ...(await judgeAll(ROOT, mutants)), skipped: [] })
}

async function runStages(stages: readonly Stage[], jobs: number): Promise<void> {
  const total = stages.flatMap(stage => stage.files).length
  const times = []
  for (const stage of stages) {
    const startedAt = performance.now()
    await inParallel(stage.files, stage.isSerial ? 1 : jobs, file => runFile(file, stage, total))
    if (stage.mutants) await runPlantedBugs(stage.mutants)
    times.push({ name: stage.name, seconds: (performance.now() - startedAt) / 1000 })
  }
  for (const line of costReport(costs, times)) console.log(line)
}

function summarize(): void {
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
  const flags = parseCommandLine()
  const stages = planOf(ROOT, testFiles(import.meta.dirname, flags.names), flags)
  if (flags.list) {
    for (const { name, files } of stages) for (const file of files) console.log(`${name}\t${file}`)
    return
  }
  killRunsOnExit()
  if (flags.update) process.env.UPDATE_GOLDEN = '1'
  await compile(ROOT)
  await runStages(stages, flags.jobs)
  summarize()
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) await main()
