// A machine's `.env`, read in the same way under `shardglass run` and under systemd.

import { join } from 'node:path'
import { readTextFile } from '../../server/process/text-file.ts'
import { readEnvFile } from '../local/env-file.ts'
import { flagOf, PROCESS_VARIABLES } from '../local/variables.ts'

export type MachineEnv = {
  readonly variables: Readonly<Record<string, string>>
  readonly warnings: readonly string[]
}

export function readMachineEnv(folder: string): MachineEnv {
  const { settings, warnings } = readEnvFile(join(folder, '.env'), PROCESS_VARIABLES)
  const procfile = readTextFile(join(folder, 'Procfile'))
  const overridden = settings.flatMap(({ name, place }) => {
    if (!PROCESS_VARIABLES.has(name)) return []
    const flag = flagOf(name)
    const lines = procfile.matchAll(new RegExp(`^([\\w-]+):.* ${flag}(?![\\w-])`, 'gm'))
    const names = [...lines].map(([, process]) => process).join(', ')
    const hint = flag === '--data' ? '; mount the disk at data/ instead' : ''
    return names === ''
      ? []
      : [`${place}: ${name} has no effect on ${names}: ${flag} overrides it${hint}`]
  })
  const variables = Object.fromEntries(settings.map(({ name, value }) => [name, value]))
  return { variables, warnings: [...warnings, ...overridden] }
}

/** The `.env` as shell commands, which shardglass.sh evaluates. */
export function exportLines(folder: string): readonly string[] {
  const { variables, warnings } = readMachineEnv(folder)
  for (const warning of warnings) console.error(`warning: ${warning}`)
  return Object.entries(variables).map(([name, value]) => `export ${name}=${quoted(value)}`)
}

/** Quotes a word for sh. */
export function quoted(word: string): string {
  return /^[\w.,:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
