// The layout of shardctl's help: the headings, and the order of commands, flags and examples.

import { type Command, Help, type HelpConfiguration } from 'commander'
import { EXAMPLES } from './examples.ts'

/** Heading → its commands, in the order of the help and of the reference. */
export const HEADINGS: Readonly<Record<string, readonly string[]>> = {
  Inspect: ['health', 'status', 'top', 'clients', 'network', 'trace', 'audit', 'report'],
  Keys: [
    ...['get', 'put', 'del', 'list', 'watch', 'add', 'touch', 'puthash', 'atomic'],
    ...['lock', 'lock-info', 'key-history', 'du', 'export', 'import'],
  ],
  'Groups and shards': [
    ...['group', 'join', 'leave', 'move', 'balance', 'balancer', 'cancel', 'plan'],
    ...['config', 'history'],
  ],
  'Backup and recovery': ['backup', 'restore', 'recover', 'reopen', 'abandon'],
  Administration: [
    ...['create', 'machine', 'repair', 'members', 'leader', 'upgrade', 'defrag', 'token'],
    ...['keyspace', 'targets', 'completion', 'help'],
  ],
}

const FOOTER = `Without options, shardctl uses the local cluster of the current directory.
An option with a value has a variable: SHARDGLASS_TOKEN_FILE for --token-file
and so on, but TRACEPARENT. A key or value that begins with - comes after --.
A replica goes by its name, such as kv1-m2, or by GROUP/REPLICA, such as 1/2.

Exit codes: 0 done, 1 no such key or a condition does not hold, 2 usage error,
3 timeout or unknown outcome, 4 refused, 5 the output could not be written.
`

type Row = readonly [term: string, text: string]

export const HELP_LAYOUT: HelpConfiguration = {
  formatHelp: (command, help) =>
    [
      `Usage: ${help.commandUsage(command)}\n`,
      ...(command.description() === ''
        ? []
        : [`${help.boxWrap(command.description(), help.helpWidth ?? 80)}\n`]),
      ...(command.parent === null ? programSections(command, help) : sections(command, help)),
    ].join('\n'),
}

/** The subcommands that help lists. The others are twins of listed ones, and work all the same. */
export function listedCommands(command: Command): readonly Command[] {
  return new Help().visibleCommands(command)
}

/**
 * Turns `help token create` into `token create --help`. If the words name no command, leaves out
 * the request for help, so that the parser reports the mistake and suggests a spelling.
 */
export function withHelpResolved(program: Command, args: readonly string[]): readonly string[] {
  const isAsked = args[0] === 'help' || args.at(-1) === '--help' || args.at(-1) === '-h'
  const words = args[0] === 'help' ? args.slice(1) : args.slice(0, -1)
  if (!isAsked || words.some(word => word.startsWith('-') || word === 'help')) return args
  let command = program
  for (const word of words) {
    const next = command.commands.find(one => one.name() === word)
    if (next !== undefined) command = next
    else if (command.commands.length > 0 && command.registeredArguments.length === 0) return words
    else break
  }
  return [...words, '--help']
}

/** The words that call a command, such as `machine drain`; '' for the program. */
export function pathOf(command: Command): string {
  return command.parent === null ? '' : `${pathOf(command.parent)} ${command.name()}`.trim()
}

function programSections(program: Command, help: Help): readonly string[] {
  const summaries = new Map(listedCommands(program).map(one => [one.name(), summaryOf(one)]))
  const width = Math.max(...[...summaries.keys()].map(({ length }) => length))
  const commands = Object.entries(HEADINGS).flatMap(([heading, names]) => {
    const rows = names.map((name): Row => [name.padEnd(width), summaries.get(name) ?? ''])
    return table(heading, rows, help)
  })
  // The footer names the variables, which would double the length of this table.
  const options = help
    .visibleOptions(program)
    .map(
      ({ flags, description, defaultValue }): Row => [
        flags,
        defaultValue ? `${description} (default: ${defaultValue})` : description,
      ],
    )
  return [...commands, ...table('Options', options, help), ...examplesOf(program), FOOTER]
}

function sections(command: Command, help: Help): readonly string[] {
  const commands = listedCommands(command).map(
    (one): Row => [help.subcommandTerm(one).replace(' [options]', ''), summaryOf(one)],
  )
  const options = help
    .visibleOptions(command)
    .map((one): Row => [one.flags, help.optionDescription(one)])
  return [
    ...table('Commands', commands, help),
    ...table('Options', options, help),
    ...examplesOf(command),
    'shardctl --help lists the options of all commands, such as --json.\n',
  ]
}

/** A list shows a description up to its first semicolon, and the command's own help all of it. */
function summaryOf(command: Command): string {
  return command.description().replace(/;.*/, '')
}

function table(heading: string, rows: readonly Row[], help: Help): readonly string[] {
  const width = Math.max(...rows.map(([term]) => term.length))
  const lines = rows.map(([term, text]) => help.formatItem(term, width, text, help))
  return section(heading, lines)
}

function examplesOf(command: Command): readonly string[] {
  const lines = (EXAMPLES[pathOf(command)] ?? []).map(line => `  shardctl ${line}`)
  return section('Examples', lines)
}

function section(heading: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : [`${heading}:\n${lines.join('\n')}\n`]
}
