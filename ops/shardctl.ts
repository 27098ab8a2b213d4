#!/usr/bin/env node
// shardctl: the command-line client of a cluster. Flags can also be set as SHARDGLASS_… variables.
// Without any, it finds the local cluster of the current folder.

import { CommanderError } from 'commander'
import { brokenArgument } from '../server/process/arguments.ts'
import { escaped } from '../server/process/log.ts'
import { EXIT_SIGNALLED, guardOutput, OutputClosed } from '../server/process/standard-output.ts'
import { declareCommands } from './shardctl/commands.ts'
import { optionsInContext } from './shardctl/context.ts'
import { checkInput } from './shardctl/input-check.ts'
import {
  CODE,
  type GlobalOptions,
  type Offline,
  openSession,
  reportAfterChange,
  reportFailure,
  type Session,
  say,
  sayFailure,
} from './shardctl/session.ts'

let exitCode: number = CODE.ok
const isJson = process.argv.includes('--json')

// An empty variable counts as unset.
for (const [name, value] of Object.entries(process.env)) {
  if (name.startsWith('SHARDGLASS_') && value === '') delete process.env[name]
}

const program = declareCommands(run, text =>
  sayFailure({ code: 'usage', detail: usageMessage(text) }, isJson),
)
checkInput(program, { argv: () => process.argv, warn })
guardOutput(detail => sayFailure({ code: 'unwritten', outcome: 'unknown', detail }, isJson))
await main()

async function main(): Promise<void> {
  const broken = brokenArgument()
  if (broken !== null) {
    const detail = `"${escaped(broken)}" is not UTF-8, which keys and all other arguments must be`
    sayFailure({ code: 'usage', detail }, isJson)
    process.exitCode = CODE.usage
    return
  }
  try {
    await program.parseAsync()
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    exitCode = error.exitCode === 0 ? CODE.ok : CODE.usage
  }
  process.exitCode = exitCode
  // An interrupted command does not wait for a pipe that nobody reads.
  if (exitCode > EXIT_SIGNALLED) process.exit()
}

/**
 * Wraps a command as a commander action, which opens its connections (`Session`) and sets the exit
 * code. `parts` are the command's declared arguments, then its flags. `offline` may handle the
 * command without a cluster.
 */
function run<Parts extends readonly unknown[]>(
  work: (session: Session, ...parts: Parts) => Promise<number>,
  offline?: Offline<Parts>,
) {
  return async (...parts: Parts): Promise<void> => {
    const options = program.opts<GlobalOptions>()
    let session: Session | null = null
    try {
      let running = offline?.({ isJson: options.json === true }, ...parts) ?? null
      if (running === null) {
        session = openSession(optionsInContext(program))
        running = work(session, ...parts)
      }
      exitCode = await running
    } catch (error) {
      if (error instanceof OutputClosed) return
      const report = session?.hasChanged ? reportAfterChange : reportFailure
      exitCode = report(error, options.json === true)
    } finally {
      await session?.close()
    }
  }
}

/**
 * Prints a warning. With --json it is printed only on success, because a failure must be the only
 * line on standard error.
 */
function warn(text: string): void {
  const print = (): void => say(`shardctl: warning: ${text}`)
  if (isJson) process.once('exit', code => code === CODE.ok && print())
  else print()
}

/** Commander's error message in one line, with a hint on how to proceed. */
function usageMessage(text: string): string {
  const words = text
    .trim()
    .replace(/^error: /, '')
    .replace(/\s+/g, ' ')
  if (words.startsWith("too many arguments for 'history'"))
    return 'history lists configurations; for the writes to a key, use shardctl key-history KEY'
  if (!words.startsWith('unknown option')) return `${words}; see shardctl --help for usage`
  return `${words}; a key or value that begins with - comes after --`
}
