// Parses the flags of a process. One table of flags defines the help text, the validation and the
// type of the parsed options. For example, the entry `peerTokenFile` defines the flag
// `--peer-token-file` and the environment variable SHARDGLASS_PEER_TOKEN_FILE.

import { Command, CommanderError } from 'commander'
import type * as z from 'zod'
import { BOOLEAN_WORDS } from '../base/boolean.ts'
import { brokenArgument } from './arguments.ts'
import { type Repetition, recordOptions, reviewOptions } from './command-line.ts'
import { boolean, oneOf } from './flag-values.ts'
import { Refusal } from './lifecycle.ts'
import { LEVELS, LOG_FORMATS } from './log.ts'
import { versionText } from './version.ts'

export type Flag<Value = unknown> = {
  /** The value's name in the help, such as `<url>`. Empty for a flag without a value. */
  readonly placeholder: string
  readonly help: string
  /** Parses the flag's text. Its input is `undefined` if the flag was not given. */
  readonly schema: z.ZodType<Value>
  /** Whether an environment variable can also set the flag. */
  readonly hasVariable: boolean
  /** What it means to give the flag more than once. The default is `last`. */
  readonly repetition?: Repetition
}

export type Warn = (text: string) => void

export type FlagTable = Readonly<Record<string, Flag>>
export type OptionsOf<Table extends FlagTable> = {
  readonly [Name in keyof Table]: z.output<Table[Name]['schema']>
}

/** Maps a flag's key in the table to its text, and to the flag or variable that supplied it. */
export type GivenFlags = ReadonlyMap<string, { readonly source: string; readonly text: string }>

/** A flag with a value. */
export function flag<Value>(
  placeholder: string,
  help: string,
  schema: z.ZodType<Value>,
): Flag<Value> {
  return { placeholder, help, schema, hasVariable: true }
}

/** Sets what it means to give a flag more than once. */
export function repeated<Value>(repetition: Repetition, one: Flag<Value>): Flag<Value> {
  return { ...one, repetition }
}

/** A flag without a value, off by default. */
export function toggle(help: string): Flag<boolean> {
  return flag('', help, boolean.default(false))
}

/** The flags of every process. They are only validated here: log.ts has already read them. */
export const LOG_FLAGS = {
  logLevel: flag('<level>', `${LEVELS.join(', ')} (default: info)`, oneOf(LEVELS).optional()),
  logFormat: flag('<format>', 'text or json (default: text)', oneOf(LOG_FORMATS).optional()),
}

const VARIABLES_HELP = `
A flag overrides its variable, and an empty variable counts as unset.
The variable of a switch takes ${BOOLEAN_WORDS}.`

/**
 * Parses the arguments and environment variables into options. Ends the process after --help or
 * --version. Throws a Refusal that names every mistake.
 */
export function parseFlags<Table extends FlagTable>(
  command: string,
  table: Table,
  argv: readonly string[],
  warn?: Warn,
): OptionsOf<Table> {
  return checkFlags(table, readFlags(command, table, argv, warn))
}

/**
 * Collects the texts of flags and variables, and validates only the log flags. This first half of
 * `parseFlags` is separate for programs in which one flag decides which others are required.
 */
export function readFlags(
  command: string,
  table: FlagTable,
  argv: readonly string[],
  warn: Warn = text => console.error(`${command}: warning: ${text}`),
): GivenFlags {
  const all: FlagTable = { ...table, ...LOG_FLAGS }
  const passed = parseArguments(command, all, argv, warn)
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

/** Validates the texts that `readFlags` collected. Ignores flags that are not in the table. */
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
    else mistakes.push(`${input.source} must be ${mistakeText(result.error.issues[0], input.text)}`)
  }
  if (mistakes.length > 0) throw new Refusal(mistakes.join('; '))
  return options as OptionsOf<Table>
}

/** The environment variables of a table's flags and of the log flags. */
export function variableNames(table: FlagTable): readonly string[] {
  const entries = Object.entries({ ...table, ...LOG_FLAGS })
  return entries.filter(([, { hasVariable }]) => hasVariable).map(([name]) => variableName(name))
}

function mistakeText(issue: z.core.$ZodIssue | undefined, text: string): string {
  const item: unknown = issue?.code === 'custom' ? issue.params?.item : undefined
  if (item === undefined || item === text) return `${issue?.message}, not ${JSON.stringify(text)}`
  const fault = item === '' ? 'an empty item' : `the item ${JSON.stringify(item)}`
  return `${issue?.message}, but has ${fault}`
}

function parseArguments(
  command: string,
  table: FlagTable,
  argv: readonly string[],
  warn: Warn,
): Readonly<Record<string, unknown>> {
  const broken = brokenArgument()
  if (broken !== null) throw new Refusal(`the argument "${broken}" is not UTF-8`)
  const program = new Command(command).exitOverride().configureOutput({ writeErr: () => undefined })
  for (const [name, { placeholder, help, hasVariable }] of Object.entries(table)) {
    const text = hasVariable ? `${help} (env: ${variableName(name)})` : help
    program.option(`${flagName(name)} ${placeholder}`.trim(), text)
  }
  program.version(versionText).addHelpText('after', VARIABLES_HELP)
  const takeGiven = recordOptions(program)
  try {
    program.parse(argv, { from: 'user' })
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) process.exit(0)
    if (error instanceof CommanderError) throw new Refusal(error.message.replace(/^error: /, ''))
    throw error
  }
  const { mistakes, warnings } = reviewOptions(
    takeGiven(),
    argv,
    ({ option }) => table[option.attributeName()]?.repetition ?? 'last',
  )
  if (mistakes.length > 0) throw new Refusal(mistakes.join('; '))
  for (const warning of warnings) warn(warning)
  return program.opts()
}

export function flagName(name: string): string {
  return `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
}

export function variableName(name: string): string {
  return `SHARDGLASS_${name.replace(/[A-Z]/g, '_$&').toUpperCase()}`
}
