// Makes the exit code of a command-line program tell whether all its output was written. By itself,
// Node drops the rest of a short write to a file, and ignores signals when it is the first process
// of a container. `guardOutput` fixes both. It works on `process.stdout` itself, so it covers every
// way in which a command prints.

import { AsyncResource } from 'node:async_hooks'
import { fstatSync, fsyncSync, type Stats, statSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { exitCodeOfSignal, type Invocation, invocation, STOP_SIGNALS } from './invocation.ts'

export const EXIT_UNWRITTEN = 5

const [STDOUT, STDERR] = [1, 2]
const HELD_CHARS_MAX = 64 * 1024

/**
 * Thrown to end a command whose output can no longer be written. The handlers of `guardOutput`
 * report the cause and set the exit code.
 */
export class OutputClosed extends Error {
  override readonly name = 'OutputClosed'
}

type OutputState = { report: (detail: string) => void; hasFailed: boolean; mustBeWhole: boolean }

const states = new WeakMap<Invocation, OutputState>()
/** Messages held back from standard error, because they would have been mixed into the data. */
let heldMessages = ''

/**
 * Installs the handlers for failed writes and signals; call it before any output. A command
 * continues after a failed write, so that `… --wait | head -1` still does its work. It then exits
 * with its own code, or with EXIT_UNWRITTEN instead of 0.
 */
export function guardOutput(onFailure: (detail: string) => void): void {
  watchOutput(onFailure)
  const stdout: NodeJS.WritableStream = process.stdout
  // Pipes and terminals are sockets, which complete their short writes.
  if (!(stdout instanceof Socket)) process.stdout._write = writeFully
  process.on('exit', onExit)
  if (process.pid !== 1) return
  for (const signal of STOP_SIGNALS) {
    process.on(signal, () => process.listenerCount(signal) === 1 && exitBySignal(signal))
  }
}

/** The part of `guardOutput` that does not concern the process. Goes with `codeAfterOutput`. */
export function watchOutput(onFailure: (detail: string) => void): void {
  const { stdout, stderr } = invocation()
  const state = outputState()
  state.report = AsyncResource.bind(onFailure)
  stdout.on('error', error => noteFailure(error, state))
  stderr.on('error', () => undefined) // the exit code still reports it
}

export function codeAfterOutput(code: number): number {
  return code === 0 && outputState().hasFailed ? EXIT_UNWRITTEN : code
}

/**
 * Makes it a failure if the reader closes the pipe early, for output that is useless unless
 * complete. By default that is no failure, so that `| head` works.
 */
export function requireWholeOutput(): void {
  outputState().mustBeWhole = true
}

/**
 * Reserves standard output for data in a file format. If standard error goes to the same file or
 * pipe (`2>&1`), messages are held back, and printed only if the command fails.
 */
export function reserveOutput(): void {
  requireWholeOutput()
  if (!invocation().isProcess) return
  if (process.stdout.isTTY || !isSameFile(fstatSync(STDOUT), fstatSync(STDERR))) return
  process.stderr.write = text => {
    heldMessages = `${heldMessages}${text}`.slice(-HELD_CHARS_MAX)
    return true
  }
}

/**
 * Writes a piece of long or endless output. Waits for a slow reader, and throws OutputClosed if the
 * write fails.
 */
export async function writeOutput(text: string): Promise<void> {
  const error = await new Promise<Error | null | undefined>(done =>
    invocation().stdout.write(text, done),
  )
  if (error) throw closedBy(error)
  // Yield to the event loop: writes to a file are synchronous, so no signal handler would run.
  await nextTurn()
}

/**
 * Syncs standard output if it is a file, since a network file system may report a full disk only
 * then. Throws OutputClosed on failure.
 */
export function syncOutput(): void {
  if (!invocation().isProcess) return
  try {
    if (fstatSync(STDOUT).isFile()) fsyncSync(STDOUT)
  } catch (error) {
    if (error instanceof Error && codeOf(error) !== 'EINVAL') throw closedBy(error)
  }
}

/**
 * Returns the standard stream that a path refers to, if any. Examples are /dev/stdout, /dev/fd/2,
 * and the file to which `>` redirects.
 */
export function streamAt(path: string): 'stdout' | 'stderr' | null {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined || !invocation().isProcess) return null
  if (isSameFile(stats, fstatSync(STDOUT))) return 'stdout'
  return isSameFile(stats, fstatSync(STDERR)) ? 'stderr' : null
}

/** Ends the program as the signal would have without a handler. */
export function exitBySignal(signal: NodeJS.Signals): void {
  const { isProcess, exit } = invocation()
  if (isProcess) process.removeAllListeners(signal).kill(process.pid, signal)
  // A process gets here only as PID 1: the kernel discards the signals that it does not handle.
  exit(exitCodeOfSignal(signal))
}

function writeFully(chunk: Uint8Array, _: string, done: (error?: Error) => void): void {
  try {
    writeFileSync(STDOUT, chunk)
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(String(cause))
    // Record the failure now: the program may exit before the stream emits the error.
    noteFailure(error)
    done(error)
    return
  }
  done()
}

function closedBy(error: Error): OutputClosed {
  noteFailure(error)
  return new OutputClosed(error.message)
}

function outputState(): OutputState {
  const own = invocation()
  return states.getOrInsertComputed(own, () => ({
    report: () => undefined,
    hasFailed: false,
    mustBeWhole: false,
  }))
}

function noteFailure(error: Error, state = outputState()): void {
  const hasReaderLeft = ['EPIPE', 'ECONNRESET'].includes(codeOf(error))
  if (state.hasFailed || (hasReaderLeft && !state.mustBeWhole)) return
  state.hasFailed = true
  state.report(`the result was not written: ${error.message}`)
}

function onExit(code: number): void {
  const { hasFailed } = outputState()
  if (code === 0 && hasFailed) process.exitCode = EXIT_UNWRITTEN
  if (heldMessages === '' || (code === 0 && !hasFailed)) return
  try {
    writeFileSync(STDERR, heldMessages)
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
