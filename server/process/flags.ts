// Flags of a process. One table gives its help, its validation and the type of its options. The entry
// `peerTokenFile` is the flag `--peer-token-file` and the variable SHARDGLASS_PEER_TOKEN_FILE.

import { Command, CommanderError } from 'commander'
import type * as z from 'zod'
import { BOOLEAN_WORDS } from '../base/boolean.ts'
import { brokenArgument } from './arguments.ts'
import { boolean, oneOf } from './flag-values.ts'
import { Refusal } from './lifecycle.ts'
import { LEVELS, LOG_FORMATS } from './log.ts'
import { versionText } from './version.ts'

export type Flag<Value = unknown> = {
  /** Such as `<url>`; empty for a switch. */
  readonly placeholder: string
  readonly help: string
  /** Parses the text, or `undefined` if there is none. */
  readonly schema: z.ZodType<Value>
  readonly hasVariable: boolean
}

export type FlagTable = Readonly<Record<string, Flag>>
export type OptionsOf<Table extends FlagTable> = {
  readonly [Name in keyof Table]: z.output<Table[Name]['schema']>
}

/** By entry: its text, and the flag or variable that it came from. */
export type GivenFlags = ReadonlyMap<string, { readonly source: string; readonly text: string }>

/** A flag with a value. */
export function flag<Value>(
  placeholder: string,
  help: string,
  schema: z.ZodType<Value>,
): Flag<Value> {
  return { placeholder, help, schema, hasVariable: true }
}

/** A flag without a value, off by default. */
export function toggle(help: string): Flag<boolean> {
  return flag('', help, boolean.default(false))
}

/** Every process has them. They are only validated here: log.ts has read them already. */
const LOG_FLAGS = {
  logLevel: flag('<level>', `${LEVELS.join(', ')} (default: info)`, oneOf(LEVELS).optional()),
  logFormat: flag('<format>', 'text or json (default: text)', oneOf(LOG_FORMATS).optional()),
}

const VARIABLES_HELP = `
A flag overrides its variable, and an empty variable counts as unset.
The variable of a switch takes ${BOOLEAN_WORDS}.`

/** Ends the process after --help or --version. Throws a Refusal that names every mistake. */
export function parseFlags<Table extends FlagTable>(
  command: string,
  table: Table,
  argv: readonly string[],
): OptionsOf<Table> {
  return checkFlags(table, readFlags(command, table, argv))
}

/** The first half of `parseFlags`, for programs in which one flag decides which others are required. */
export function readFlags(command: string, table: FlagTable, argv: readonly string[]): GivenFlags {
  const all: FlagTable = { ...table, ...LOG_FLAGS }
  const passed = parseArguments(command, all, argv)
  const given = new Map<string, { source: string; text: string }>()
  for (const [name, { hasVariable }] of Object.entries(all)) {
    const text = process.env[variableName(name)] ?? ''
    if (name in passed) given.set(name, { source: flagName(name), text: String(passed[name]) })
    else if (hasVariable && text.trim() !== '')
      given.set(name, { source: variableName(name), text })
  }
  checkFlags(LOG_FLAGS, given)
  return given
}

/** The second half of `parseFlags`. Ignores what is not in the table. */
export function checkFlags<Table extends FlagTable>(
  table: Table,
  given: GivenFlags,
): OptionsOf<Table> {
  const options: Record<string, unknown> = {}
  const mistakes: string[] = []
  for (const [name, { schema }] of Object.entries(table)) {
    const input = given.get(name)
    const result = schema.safeParse(input?.text)
    if (result.success) options[name] = result.data
    else if (input === undefined) mistakes.push(`${flagName(name)} is required`)
    else {
      const expected = result.error.issues[0]?.message
      mistakes.push(`${input.source} must be ${expected}, not ${JSON.stringify(input.text)}`)
    }
  }
  if (mistakes.length > 0) throw new Refusal(mistakes.join('; '))
  return options as OptionsOf<Table>
}

function parseArguments(
  command: string,
  table: FlagTable,
  argv: readonly string[],
): Readonly<Record<string, unknown>> {
  const broken = brokenArgument()
  if (broken !== null) throw new Refusal(`the argument "${broken}" is not UTF-8`)
  const program = new Command(command).exitOverride().configureOutput({ writeErr: () => undefined })
  for (const [name, { placeholder, help, hasVariable }] of Object.entries(table)) {
    const text = hasVariable ? `${help} (env: ${variableName(name)})` : help
    program.option(`${flagName(name)} ${placeholder}`.trim(), text)
  }
  program.version(versionText).addHelpText('after', VARIABLES_HELP)
  try {
    return program.parse(argv, { from: 'user' }).opts()
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) process.exit(0)
    if (error instanceof CommanderError) throw new Refusal(error.message.replace(/^error: /, ''))
    throw error
  }
}

function flagName(name: string): string {
  return `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
}

function variableName(name: string): string {
  return `SHARDGLASS_${name.replace(/[A-Z]/g, '_$&').toUpperCase()}`
}
