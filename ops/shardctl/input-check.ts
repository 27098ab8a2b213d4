// Checks the flags and arguments of every shardctl command before it runs. A value's kind follows
// from its placeholder in the help, such as `<path>`, so new commands are covered automatically.

import type { Command } from 'commander'
import { ambiguityOf, microsIn, retentionAmbiguityOf, SECOND } from '../../server/base/duration.ts'
import { splitList } from '../../server/process/arguments.ts'
import {
  type GivenOption,
  type Repetition,
  recordOptions,
  reviewOptions,
} from '../../server/process/command-line.ts'
import { expectedPath, expectedSpelling } from '../../server/process/path-mistakes.ts'
import type { GlobalOptions } from './session.ts'

const PATHS = ['path', 'dir', 'file', 'backup']
const DURATIONS = ['duration', 'time', 'seconds', 'ttl']
/** Durations after which data is deleted. */
const RETENTIONS = ['--keep', '--retention']

/**
 * By command, the flags that must not be repeated: ignoring a value would change or save the wrong
 * keys, drop a condition, or grant the wrong rights.
 */
const SINGLE: Readonly<Record<string, readonly string[]>> = {
  put: ['--if-version', '--keyspace'],
  touch: ['--if-version'],
  add: ['--if-version'],
  puthash: ['--if-version'],
  del: ['--if-version', '--prefix', '--keyspace'],
  import: ['--prefix', '--keyspace'],
  export: ['--from', '--to', '--dir', '--keyspace'],
  backup: ['--follow', '--dir'],
  recover: ['--from', '--readmit'],
  restore: ['--keyspace', '--as'],
  'keyspace import': ['--from', '--prefix'],
  'token create': ['--role', '--prefix'],
}

/** Installs the checks. Call it once all commands are declared, with the arguments to be parsed. */
export function checkInput(
  program: Command,
  { args, warn }: { readonly args: readonly string[]; readonly warn: (text: string) => void },
): void {
  const takeGiven = recordOptions(program)
  program.hook('preAction', (_, command) => {
    const given = takeGiven()
    const { mistakes, warnings } = reviewOptions(given, args, repetitionOf)
    for (const one of given) {
      const { flags, long = '' } = one.option
      const kind = /<(\w+)/.exec(flags)?.[1] ?? ''
      const texts = textsInEffect(one, program)
      mistakes.push(...texts.flatMap(text => valueMistake(long, kind, text) ?? []))
    }
    for (const [index, argument] of command.registeredArguments.entries()) {
      const [kind, text] = [argument.name(), command.args[index]]
      const mistake = text === undefined ? null : valueMistake(kind.toUpperCase(), kind, text)
      if (mistake !== null) mistakes.push(mistake)
    }
    mistakes.push(...waitMistakes(command))
    if (mistakes.length > 0) command.error(mistakes.join('; '))
    const ignored = [...ignoredInput(program), ...ignoredBackupFlags(command)]
    for (const warning of [...warnings, ...ignored]) warn(warning)
  })
}

/** Some commands read `--wait-seconds` only when they have made their change. */
function* waitMistakes(command: Command): Iterable<string> {
  const { wait, waitSeconds: text } = command.opts<{ wait?: unknown; waitSeconds?: string }>()
  if (wait !== true || text === undefined || microsIn(text, SECOND) !== null) return
  yield ambiguityOf(text) ??
    `--wait-seconds must be seconds, or a duration such as 1.5s or 2min, not "${text}"`
}

/** A value that another one overrides does no harm, whatever it is. */
function textsInEffect(
  { command, option, texts }: GivenOption,
  program: Command,
): readonly string[] {
  if (option.long === '--token-file' && hasToken(program)) return []
  return Array.isArray(command.getOptionValue(option.attributeName())) ? texts : texts.slice(-1)
}

function hasToken(program: Command): boolean {
  const isFlag = (name: string): boolean => program.getOptionValueSource(name) === 'cli'
  // With the flag --context, SHARDGLASS_TOKEN is ignored.
  return (
    isFlag('token') || (program.opts<GlobalOptions>().token !== undefined && !isFlag('context'))
  )
}

function* ignoredInput(program: Command): Iterable<string> {
  const { archive = '' } = program.opts<GlobalOptions>()
  const isFlag = (name: string): boolean => program.getOptionValueSource(name) === 'cli'
  if (hasToken(program) && isFlag('tokenFile')) {
    yield `--token-file is ignored: ${isFlag('token') ? '--token' : 'SHARDGLASS_TOKEN'} is set`
  }
  if (splitList(archive).length > 1) yield '--archive takes one URL: only the first applies'
}

/** Warns of flags of `backup` that are given to one of its subcommands, which ignores them. */
function* ignoredBackupFlags(command: Command): Iterable<string> {
  const { parent } = command
  if (parent?.name() !== 'backup') return
  for (const option of parent.options) {
    const isGiven = parent.getOptionValueSource(option.attributeName()) === 'cli'
    if (isGiven && !command.options.some(({ long }) => long === option.long))
      yield `${option.long} is ignored by backup ${command.name()}`
  }
}

function repetitionOf({ command, option }: GivenOption): Repetition {
  const path = command.parent?.parent
    ? `${command.parent.name()} ${command.name()}`
    : command.name()
  return SINGLE[path]?.includes(option.long ?? '') ? 'refused' : 'last'
}

function valueMistake(name: string, kind: string, text: string): string | null {
  const check = RETENTIONS.includes(name) ? retentionAmbiguityOf : ambiguityOf
  const ambiguity = DURATIONS.includes(kind) ? check(text) : null
  if (ambiguity !== null) return `${name} ${ambiguity}`
  if (!PATHS.includes(kind)) return null
  // Allow remote paths here for backup and output files: the command rejects them with better
  // advice.
  const hasAdvice = name === '--follow' || !name.startsWith('--')
  const expected = hasAdvice ? expectedSpelling(text) : expectedPath(text)
  return expected === null ? null : `${name} must be ${expected}, not "${text}"`
}
