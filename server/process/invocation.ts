// What a command-line program gets from its caller: arguments, environment, folder, standard
// streams and signals. The caller is the operating system, unless the program runs within `invoke`.

import { AsyncLocalStorage } from 'node:async_hooks'
import { EventEmitter } from 'node:events'
import { fstatSync } from 'node:fs'
import { constants } from 'node:os'
import { isAbsolute, join } from 'node:path'
import { type Readable, Writable } from 'node:stream'

/** Shells report death by a signal as this plus its number. */
export const EXIT_SIGNALLED = 128
/** The signals that end a program which does not handle them. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const

type Terminal = { readonly isTTY?: boolean; readonly columns?: number }

export type Call = {
  /** The arguments after the program's name. */
  readonly args: readonly string[]
  /** Node's own variables, such as TZ and TMPDIR, are read from the process instead. */
  readonly env: NodeJS.ProcessEnv
  /** Where relative paths start; messages then name them in full. Default: the process's folder. */
  readonly cwd?: string | undefined
  readonly stdin: Readable & Terminal
  readonly stdout: Writable & Terminal
  readonly stderr: Writable & Terminal
  /** Emits the names of STOP_SIGNALS as events. */
  readonly signals: EventEmitter
}

export type Invocation = Call & {
  /** Whether the program has the process, and so its file descriptors, to itself. */
  readonly isProcess: boolean
  /** Ends the program at once. Within `invoke` it returns, and further output is discarded. */
  exit(code: number): void
}

// Node opens a standard stream at its first use.
const ofProcess: Invocation = {
  isProcess: true,
  args: process.argv.slice(2),
  env: process.env,
  get stdin() {
    return process.stdin
  },
  get stdout() {
    return process.stdout
  },
  get stderr() {
    return process.stderr
  },
  signals: process,
  exit: code => process.exit(code),
}

const current = new AsyncLocalStorage<Invocation>()

export function invocation(): Invocation {
  return current.getStore() ?? ofProcess
}

/**
 * Runs `main` as if it were a process of its own, and resolves to its exit code. A signal that it
 * does not handle ends it with the code that a shell would report.
 */
export async function invoke(call: Call, main: () => Promise<number>): Promise<number> {
  let exit = (_code: number): void => undefined
  const exited = new Promise<number>(resolve => {
    exit = code => {
      const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() })
      Object.assign(own, { stdout: nowhere, stderr: nowhere })
      resolve(code)
    }
  })
  const signals = new EventEmitter()
  const own: Invocation = { ...call, env: { ...call.env }, signals, isProcess: false, exit }
  const listeners = STOP_SIGNALS.map(name => {
    const forward = () => current.run(own, () => signals.emit(name, name))
    return [name, () => forward() || exit(exitCodeOfSignal(name))] as const
  })
  for (const [name, listener] of listeners) call.signals.on(name, listener)
  try {
    const code = await Promise.race([exited, current.run(own, main)])
    exit(code)
    return code
  } finally {
    for (const [name, listener] of listeners) call.signals.off(name, listener)
  }
}

export function exitCodeOfSignal(signal: NodeJS.Signals): number {
  return EXIT_SIGNALLED + constants.signals[signal]
}

/** A path from the arguments or the environment, in the form that file operations need. */
export function givenPath(path: string): string {
  const { cwd } = invocation()
  return cwd === undefined || path === '' || path === '-' || isAbsolute(path)
    ? path
    : join(cwd, path)
}

/** Node reads a directory on standard input as an empty file. */
export function isInputDirectory(): boolean {
  return invocation().isProcess && fstatSync(0).isDirectory()
}
