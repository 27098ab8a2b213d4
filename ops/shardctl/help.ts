// What shardctl adds to commander's help: headings, examples and a footer.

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
    ...['keyspace', 'limit', 'targets', 'completion', 'help'],
  ],
}

const FOOTER = `Without options, shardctl uses the local cluster of the current directory.
An option with a value has a variable: SHARDGLASS_TOKEN_FILE for --token-file
and so on, but TRACEPARENT. A key or value that begins with - comes after --.
A replica goes by its name, such as kv1-m2, or by GROUP/REPLICA, such as 1/2.

Exit codes: 0 done, 1 no such key or a condition does not hold, 2 usage error,
3 timeout or unknown outcome, 4 refused, 5 the output could not be written.`
const COMMAND_FOOTER = 'shardctl --help lists the options of all commands, such as --json.'

const NAMES = Object.values(HEADINGS).flat()
const NAME_COLUMNS = Math.max(...NAMES.map(name => name.length))

/** Subcommands inherit this, so set it before they are declared. */
export const HELP_STYLE: HelpConfiguration = {
  subcommandTerm: command => new Help().subcommandTerm(command).replace(' [options]', ''),
  // A list shows a description up to its first semicolon, and the command's own help all of it.
  subcommandDescription: command => command.description().replace(/;.*/, ''),
}

/** Groups the commands and adds the examples. Call it once all commands are declared. */
export function completeHelp(program: Command): void {
  program.helpCommand('help [command]', "show a command's arguments, options and examples")
  for (const [heading, names] of Object.entries(HEADINGS)) {
    for (const command of listedCommands(program))
      if (names.includes(command.name())) command.helpGroup(`${heading}:`)
  }
  // Commander lists groups and commands in the order of this array.
  const commands = program.commands as Command[]
  commands.sort((one, other) => NAMES.indexOf(one.name()) - NAMES.indexOf(other.name()))
  program.addHelpText('afterAll', ({ command }) => closingText(command))
  // On the first page each entry takes one line, and the footer names the variables.
  program.configureHelp({
    ...HELP_STYLE,
    subcommandTerm: command => command.name(),
    optionDescription: ({ description, defaultValue }) =>
      defaultValue ? `${description} (default: ${defaultValue})` : description,
    formatItem: (term, width, text, help) =>
      new Help().formatItem(term, NAMES.includes(term) ? NAME_COLUMNS : width, text, help),
  })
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

function closingText(command: Command): string {
  const lines = (EXAMPLES[pathOf(command)] ?? []).map(line => `  shardctl ${line}\n`)
  const examples = lines.length === 0 ? '' : `\nExamples:\n${lines.join('')}`
  return `${examples}\n${command.parent === null ? FOOTER : COMMAND_FOOTER}`
}
