// One run of shardctl: parses the arguments, runs the command, and gives the exit code.

import { type Command, CommanderError } from 'commander'
import { currentActTag, newActTag } from '../../server/client/connection/act-tag.ts'
import { withOwnDefaults } from '../../server/client/connection/defaults.ts'
import { type Call, invocation, invoke } from '../../server/process/invocation.ts'
import { codeAfterOutput, OutputClosed, watchOutput } from '../../server/process/standard-output.ts'
import { declareCommands } from './commands.ts'
import { optionsInContext } from './context.ts'
import { withHelpResolved } from './help.ts'
import { checkInput } from './input-check.ts'
import { LOCK_USAGE } from './keys/lock.ts'
import {
  CODE,
  type GlobalOptions,
  openSession,
  type Run,
  reportAfterChange,
  reportFailure,
  type Session,
  say,
  sayFailure,
} from './session.ts'

/** Runs shardctl within this process and resolves to its exit code. Calls may overlap. */
export function shardctl(call: Call): Promise<number> {
  return withOwnDefaults(() =>
    invoke(call, async () => {
      watchOutput(sayUnwritten)
      return codeAfterOutput(await main())
    }),
  )
}

export function isJsonWanted(): boolean {
  return invocation().args.includes('--json')
}

export function sayUnwritten(detail: string): void {
  sayFailure({ code: 'unwritten', outcome: 'unknown', detail }, isJsonWanted())
}

/** Runs the command of the current invocation. */
export function main(): Promise<number> {
  return currentActTag.run(newActTag(), runArguments)
}

async function runArguments(): Promise<number> {
  const { args, env } = invocation()
  const isJson = isJsonWanted()
  // An empty variable counts as unset.
  for (const [name, value] of Object.entries(env)) {
    if (name.startsWith('SHARDGLASS_') && value === '') delete env[name]
  }
  let exitCode: number = CODE.ok
  const run: Run =
    (work, offline) =>
    async (...parts) => {
      exitCode = await runCommand(
        program,
        session => work(session, ...parts),
        isJson => offline?.({ isJson }, ...parts) ?? null,
      )
    }
  const program = declareCommands(run)
  // With --json a warning is printed only on success: a failure must be the only line on standard
  // error.
  const heldWarnings: string[] = []
  const warn = (text: string): void => say(`shardctl: warning: ${text}`)
  checkInput(program, { args, warn: isJson ? text => void heldWarnings.push(text) : warn })
  try {
    if (hasValueLikeVersion(args)) program.error(`-V prints the version; ${DASH_HINT}`)
    await program.parseAsync(withHelpResolved(program, args), { from: 'user' })
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    exitCode = error.exitCode === 0 ? CODE.ok : CODE.usage
    if (exitCode === CODE.usage && error.code !== 'commander.help')
      sayFailure({ code: 'usage', detail: usageMessage(error, program) }, isJson)
  }
  if (exitCode === CODE.ok) heldWarnings.forEach(warn)
  return exitCode
}

/**
 * Runs `work` with its connections (`Session`), unless `offline` handles the command without a
 * cluster. Reports a failure, and resolves to the exit code.
 */
async function runCommand(
  program: Command,
  work: (session: Session) => Promise<number>,
  offline: (isJson: boolean) => Promise<number> | null,
): Promise<number> {
  const isJson = program.opts<GlobalOptions>().json === true
  let session: Session | null = null
  try {
    const running = offline(isJson)
    if (running !== null) return await running
    session = openSession(optionsInContext(program))
    return await work(session)
  } catch (error) {
    if (error instanceof OutputClosed) return CODE.ok
    return (session?.hasChanged ? reportAfterChange : reportFailure)(error, isJson)
  } finally {
    await session?.close()
  }
}

const DASH_HINT = 'a key or value that begins with - comes after --'

/** The parser would take `put key -Very` for `-V`, and exit with 0 without writing. */
function hasValueLikeVersion(args: readonly string[]): boolean {
  const words = args.includes('--') ? args.slice(0, args.indexOf('--')) : args
  const start = words.findIndex(word => word === 'put' || word === 'puthash')
  return start >= 0 && words.slice(start + 1, start + 3).some(word => word.startsWith('-V'))
}

/** What people type who know other systems → what does that job here. */
const INSTEAD = new Map([
  ['set', 'use shardctl put'],
  ['delete', 'use shardctl del'],
  ['-v', 'use shardctl --version'],
  ['list --prefix', 'use shardctl list PREFIX'],
  ['machine add', 'a machine joins when it starts: run shardglass serve there'],
  ['machine remove', 'use shardctl machine decommission NAME'],
  ['machine undrain', 'use shardctl machine drain NAME --undo'],
  ['group remove', 'use shardctl leave GID'],
])

/** Commander's error message in one line, with a hint on how to proceed. */
function usageMessage({ code, message }: CommanderError, { args, commands }: Command): string {
  const [command = ''] = args
  const typed = [command, args.slice(0, 2).join(' ')].find(words => INSTEAD.has(words))
  if (typed !== undefined) return `there is no ${typed}; ${INSTEAD.get(typed)}`
  const words = message
    .trim()
    .replace(/^error: |\.$/g, '')
    .replace(/\s+/g, ' ')
  if (code === 'commander.excessArguments' && command === 'history')
    return 'history lists configurations; for the writes to a key, use shardctl key-history KEY'
  if (code === 'commander.excessArguments' && command === 'balance')
    return 'balance acts once and takes no argument; for automatic balancing, use shardctl balancer'
  // A command that also acts alone takes a misspelt subcommand for an argument.
  const subcommands = commands.find(one => one.name() === command)?.commands ?? []
  const names = subcommands.map(one => one.name())
  if (code === 'commander.excessArguments' && names.length > 0 && !names.includes(args[1] ?? ''))
    return `${words}; the subcommands of ${command} are: ${names.join(', ')}`
  if (code === 'commander.unknownOption' && command === 'lock')
    return `${words}; put -- before the command to run`
  if (code === 'commander.missingArgument' && command === 'lock') return `${words}; ${LOCK_USAGE}`
  if (code === 'commander.missingMandatoryOptionValue')
    return `${words}; see shardctl ${args.slice(0, 2).join(' ')} --help`
  const isValue = code === 'commander.unknownOption' && !command.startsWith('-')
  return `${words}; ${isValue ? DASH_HINT : 'see shardctl --help for usage'}`
}
