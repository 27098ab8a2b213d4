// Flags of a process. Every flag has an environment variable of the same name (`--peer-token-file`:
// SHARDGLASS_PEER_TOKEN_FILE); a flag wins.

import { Command, CommanderError, Option } from 'commander'
import { brokenArgument } from './arguments.ts'
import { Refusal } from './lifecycle.ts'
import { LEVELS, LOG_FORMATS } from './log.ts'

export type Flag = readonly [flag: string, text: string]

/** Every process has them; log.ts has read them by then. */
const LOG_OPTIONS = [
  new Option('--log-level <level>', 'the least that is logged (default: info)').choices(LEVELS),
  new Option('--log-format <format>', 'lines for people or for programs (default: text)').choices(
    LOG_FORMATS,
  ),
]

/** What was given, by name in camelCase. Ends the process after --help; throws Refusal. */
export function parseFlags(
  name: string,
  flags: readonly Flag[],
  argv: readonly string[],
): Readonly<Record<string, string | true | undefined>> {
  const broken = brokenArgument()
  if (broken !== null) throw new Refusal(`"${broken}" is not UTF-8, as all arguments are to be`)
  const program = new Command(name).exitOverride().configureOutput({ writeErr: () => undefined })
  for (const [flag, text] of flags) {
    const variable = /--([a-z-]+)/.exec(flag)?.[1]?.replaceAll('-', '_').toUpperCase()
    const option = new Option(flag, text) // --local is the Procfile's, and no setting
    program.addOption(flag.startsWith('--local') ? option : option.env(`SHARDGLASS_${variable}`))
  }
  for (const option of LOG_OPTIONS) {
    const variable = `SHARDGLASS_${option.attributeName().replace(/[A-Z]/, '_$&').toUpperCase()}`
    program.addOption(process.env[variable] ? option.env(variable) : option)
  }
  try {
    return program.parse(argv, { from: 'user' }).opts()
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) process.exit(0)
    if (error instanceof CommanderError) throw new Refusal(error.message.replace(/^error: /, ''))
    throw error
  }
}
