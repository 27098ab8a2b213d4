// Makes the exit code of a command-line program tell whether its output arrived. Node by itself
// drops the rest of a short write to a file, and as the first process of a container it ignores
// signals. The guard works on `process.stdout` itself, so it covers every command, however that
// prints.

import { fstatSync, fsyncSync, type Stats, statSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import { setImmediate as nextTurn } from 'node:timers/promises'

export const EXIT_UNWRITTEN = 5
/** Shells report death by a signal as this plus its number. */
export const EXIT_SIGNALLED = 128

const [STDOUT, STDERR] = [1, 2]
const FATAL_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const
const HELD_CHARS_MAX = 64 * 1024

/** Ends a command whose output goes nowhere. The guard reports the cause and sets the exit code. */
export class OutputClosed extends Error {
  override readonly name = 'OutputClosed'
}

let report: (detail: string) => void = () => undefined
let hasFailed = false
let mustBeWhole = false
/** Messages held back from standard error, because they would have been mixed into the data. */
let held = ''

/**
 * Call it first. A command goes on after a failed write, so that `… --wait | head -1` still does
 * its work; it then exits with its own code, or with EXIT_UNWRITTEN instead of 0.
 */
export function guardOutput(onFailure: (detail: string) => void): void {
  report = onFailure
  const stdout: NodeJS.WritableStream = process.stdout
  // Pipes and terminals are sockets, which complete their short writes.
  if (!(stdout instanceof Socket)) process.stdout._write = writeFully
  stdout.on('error', noteFailure)
  process.stderr.on('error', () => undefined) // the exit code still reports it
  process.on('exit', onExit)
  if (process.pid !== 1) return
  for (const signal of FATAL_SIGNALS) {
    process.on(signal, () => process.listenerCount(signal) === 1 && exitBySignal(signal))
  }
}

/**
 * For output that is useless or lost if its reader leaves early. Otherwise that is no failure, as
 * with `| head`.
 */
export function requireWholeOutput(): void {
  mustBeWhole = true
}

/**
 * For output that is a file format. After `2>&1`, messages are printed only if the command fails.
 */
export function reserveOutput(): void {
  requireWholeOutput()
  if (process.stdout.isTTY || !isSameFile(fstatSync(STDOUT), fstatSync(STDERR))) return
  process.stderr.write = text => {
    held = `${held}${text}`.slice(-HELD_CHARS_MAX)
    return true
  }
}

/**
 * For long or endless output: waits for a slow reader, and throws OutputClosed once there is none.
 */
export async function writeOutput(text: string): Promise<void> {
  const error = await new Promise<Error | null | undefined>(done =>
    process.stdout.write(text, done),
  )
  if (error) throw closedBy(error)
  await nextTurn() // writes to a file never yield, so no signal handler would run
}

/** A network file system may report a full disk only now. Throws OutputClosed. */
export function syncOutput(): void {
  try {
    if (fstatSync(STDOUT).isFile()) fsyncSync(STDOUT)
  } catch (error) {
    if (error instanceof Error && codeOf(error) !== 'EINVAL') throw closedBy(error)
  }
}

/** Which of the two streams a path names, as /dev/stdout, /dev/fd/2 or the target of `>` do. */
export function streamAt(path: string): 'stdout' | 'stderr' | null {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return null
  if (isSameFile(stats, fstatSync(STDOUT))) return 'stdout'
  return isSameFile(stats, fstatSync(STDERR)) ? 'stderr' : null
}

/** Ends the process as the signal would have without a handler. */
export function exitBySignal(signal: NodeJS.Signals): never {
  process.removeAllListeners(signal).kill(process.pid, signal)
  // Only PID 1 gets here: the kernel discards the signals that it does not handle.
  process.exit(EXIT_SIGNALLED + constants.signals[signal])
}

function writeFully(chunk: Uint8Array, _: string, done: (error?: Error) => void): void {
  try {
    writeFileSync(STDOUT, chunk)
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(String(cause))
    noteFailure(error) // now: the program may exit before the stream emits it
    done(error)
    return
  }
  done()
}

function closedBy(error: Error): OutputClosed {
  noteFailure(error)
  return new OutputClosed(error.message)
}

function noteFailure(error: Error): void {
  const hasReaderLeft = ['EPIPE', 'ECONNRESET'].includes(codeOf(error))
  if (hasFailed || (hasReaderLeft && !mustBeWhole)) return
  hasFailed = true
  report(`the result was not written: ${error.message}`)
}

function onExit(code: number): void {
  if (code === 0 && hasFailed) process.exitCode = EXIT_UNWRITTEN
  if (held === '' || (code === 0 && !hasFailed)) return
  try {
    writeFileSync(STDERR, held)
  } catch {
    // The stream is full or closed.
  }
}

function isSameFile(one: Stats, other: Stats): boolean {
  return one.dev === other.dev && one.ino === other.ino
}

function codeOf(error: Error): string {
  return 'code' in error ? String(error.code) : ''
}
