// The life of one process: it starts or refuses in one sentence, stops once however often it is
// told to, and ends with a code that says which of these it was. Nothing unexpected is survived.

import { closeSync, openSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { InvariantError } from '../base/assert.ts'
import { createLogs, type Log } from './log.ts'

/** Exit codes; the supervisor and people rely on them. */
export const EXIT = {
  /** Stopped because it was told to. */
  stopped: 0,
  /** A broken invariant, a failing disk, a fault of the program. */
  failed: 70,
  /** It does not start like this: flags, a foreign or damaged data directory, a port in use. */
  refused: 78,
} as const

/** Why a process does not start; the message is a sentence for people. */
export class Refusal extends Error {
  override readonly name = 'Refusal'
}

export type Life = {
  readonly log: Log
  /** Ends the process at once: what it holds in memory is not to be trusted. */
  readonly onFatal: (error: unknown) => void
  /** For whoever holds what a file says: at SIGHUP it reads that again, and says so. */
  readonly onReread: (read: () => void) => void
  /** For a part of the start that takes long, and may be cut anywhere: who is told to stop meanwhile ends at once. */
  readonly unlessStopped: <T>(work: Promise<T>) => Promise<T>
}

export type Running = {
  /** Must settle; at STOP_MS_MAX it is over anyway. */
  stop(): Promise<void>
}

/** Something that a node does beside serving. */
export type Duty = { stop(): void }

/** They end before the node does. */
export function withDuties<Node extends Running>(node: Node, duties: readonly Duty[]): Node {
  const stop = async (): Promise<void> => {
    for (const duty of duties) duty.stop()
    await node.stop()
  }
  return { ...node, stop }
}

/** Foremen send KILL after 5 s, the supervisor after 4. */
const STOP_MS_MAX = 3_000
/** How long a process may outlive those above it; every look is a wakeup. */
const WATCH_MS = 2_000
/** A terminal that closes says so before it is gone. */
const HANGUP_MS = 200

/** Runs `start`; never returns before the process is up, and keeps it up until a signal. */
export async function live(name: string, start: (life: Life) => Promise<Running>): Promise<void> {
  const { log, always } = createLogs(name)
  const onFatal = (error: unknown): void => {
    always('error', 'exiting after a fatal error', {
      error: describe(error),
    })
    process.exit(EXIT.failed)
  }
  process.on('uncaughtException', onFatal)
  process.on('unhandledRejection', onFatal)
  const readers: (() => void)[] = []
  const onReread = (read: () => void): void => void readers.push(read)
  const stopping = onceTold(always, () => {
    for (const read of readers) read()
  })
  const unlessStopped = async <T>(work: Promise<T>): Promise<T> => {
    const first = await Promise.race([work.then(value => ({ value })), stopping])
    if (typeof first !== 'string') return first.value
    always('info', 'stopping', { reason: first })
    always('info', 'stopped')
    process.exit(EXIT.stopped)
  }
  let running: Running
  try {
    running = await start({ log, onFatal, onReread, unlessStopped })
  } catch (error) {
    always('error', 'refuses to start', { reason: describe(error) })
    process.exit(EXIT.refused)
  }
  const reason = await stopping
  always('info', 'stopping', { reason })
  setTimeout(() => {
    always('warn', 'shutdown timed out: exiting')
    process.exit(EXIT.stopped)
  }, STOP_MS_MAX).unref()
  await running.stop()
  always('info', 'stopped')
  process.exit(EXIT.stopped)
}

/**
 * Resolves with the reason at the first signal that ends a process, or when the processes above this one
 * are gone. SIGHUP asks to read again, as daemons have it; but it also comes from a terminal that was
 * closed, and what was started by hand in one ends with it.
 */
function onceTold(log: Log, reread: () => void): Promise<string> {
  return new Promise(resolve => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => resolve(signal))
    const isByHand = [0, 1, 2].some(isatty) // nohup, services and supervisors leave no terminal there
    process.on('SIGHUP', async () => {
      if (isByHand) await sleep(HANGUP_MS)
      if (isByHand && !hasTerminal()) resolve('its terminal was closed')
      else reread()
    })
    process.stdout.on('error', () => undefined) // its reader may be gone: nothing more to say
    const watched = [process.env.SHARDGLASS_SUPERVISOR, process.env.SHARDGLASS_STARTER]
      .map(Number)
      .filter(pid => Number.isInteger(pid) && pid > 0)
    if (watched.length === 0) return
    const timer = setInterval(() => {
      if (watched.every(isAlive)) return
      clearInterval(timer)
      resolve('the parent process exited')
    }, WATCH_MS)
    timer.unref()
    log('info', 'starting', { pid: process.pid })
  })
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

/** Whether a process of this id exists. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM'
  }
}

/** An error in one line, with its causes, and its stack only where it is a fault of the program. */
export function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const cause = error.cause === undefined ? '' : ` (because: ${describe(error.cause)})`
  const isFault = error instanceof TypeError || error instanceof InvariantError
  const place = isFault ? ` ${error.stack?.split('\n').slice(1, 4).join(' ').trim()}` : ''
  return `${error.message}${cause}${place}`
}
