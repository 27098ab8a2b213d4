// Runs planted bugs: npm run mutants -- --help. Exits with 1 unless each of them is caught.

import { resolve } from 'node:path'
import { Command } from 'commander'
import { killRunsOnExit } from '../support/runner/processes.ts'
import { ALL_MUTANTS } from './all.ts'
import { judgeAll } from './judge.ts'
import { sampleOf } from './sample.ts'

const ROOT = resolve(import.meta.dirname, '../..')

const command = new Command('npm run mutants --')
  .argument('[names...]', 'parts of names, or paths of source or test files; default: all')
  .option('--sample', 'only those that CI runs')
  .option('--simulation <flags>', 'run `npm run sim` with these flags in place of each test')
  .parse()
const { sample, simulation } = command.opts<{ sample?: boolean; simulation?: string }>()
const { args: names } = command
const mutants = (sample ? sampleOf(ALL_MUTANTS) : ALL_MUTANTS)
  .filter(({ name, file, by }) => {
    const paths = 'file' in by ? [file, by.file] : [file]
    return names.length === 0 || names.some(part => name.includes(part) || paths.includes(part))
  })
  .map(mutant => (simulation === undefined ? mutant : { ...mutant, by: { simulation } }))
if (mutants.length === 0) command.error(`no planted bug matches ${names.join(', ')}`)

killRunsOnExit()
const { passed, failed } = await judgeAll(ROOT, mutants)
console.log(`mutants: ${passed} of ${mutants.length} caught (${Math.round(process.uptime())} s)`)
process.exitCode = failed > 0 ? 1 : 0
