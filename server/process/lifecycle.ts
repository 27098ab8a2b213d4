// The lifecycle of a process. It either starts or logs one line on why it cannot, stops once
// however many signals arrive, and exits with a code that tells these cases apart. Any unexpected
// error ends it.

import { closeSync, openSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { isatty } from 'node:tty'
import { inspect } from 'node:util'
import { InvariantError } from '../base/assert.ts'
import { changedMount } from '../storage/pinned-folder.ts'
import { every } from './aligned-timer.ts'
import { startHeartbeats } from './heartbeat.ts'
import { createLogs, type Log } from './log.ts'
import { PLANNED_EXIT, PlannedRestart } from './planned-restart.ts'
import { isTransient } from './transient.ts'

/** Exit codes. Supervisors and operators rely on them. */
export const EXIT = {
  /** Stopped on request. */
  stopped: 0,
  /** A broken invariant, a failing disk, or a bug. */
  failed: 70,
  /** Cannot start yet: a port in use, a missing address, a wrong clock or a full disk. */
  transient: 75,
  /** Cannot start until an operator acts: wrong flags, or a foreign or damaged data directory. */
  refused: 78,
} as const

/** A refusal to start. The message explains the cause to the operator. */
export class Refusal extends Error {
  override readonly name = 'Refusal'
}

/** What a process offers to the service that runs in it. */
export type Lifecycle = {
  readonly log: Log
  /** Ends the process at once, because its state in memory can no longer be trusted. */
  readonly onFatal: (error: unknown) => void
  /** Registers a function that reloads a file at SIGHUP. */
  readonly onReload: (read: () => void) => void
  /**
   * Wraps a slow step of the start that is safe to abandon: a stop signal during it exits at once.
   */
  readonly unlessStopped: <T>(work: Promise<T>) => Promise<T>
}

export type Running = {
  /** By default, the process exits after STOP_MS_MAX even if this has not settled. */
  stop(): Promise<void>
}

/**
 * The time limit for stopping. It is shorter than the time after which supervisors send SIGKILL: 5
 * s under foreman, 4 s under the local supervisor.
 */
export const STOP_MS_MAX = 3_000
/** How often the parent processes are checked. Each check wakes an idle process. */
const WATCH_MS = 2_000
/**
 * How long to wait after SIGHUP before checking whether the terminal is gone. A closing terminal
 * sends the signal shortly before it disappears.
 */
const HANGUP_MS = 200

/**
 * Runs `start`, keeps the service up until a stop is requested, stops it and exits. With a
 * `stopMsMax` of null, stopping has no time limit.
 */
export async function runProcess(
  name: string,
  start: (lifecycle: Lifecycle) => Promise<Running>,
  { stopMsMax }: { readonly stopMsMax: number | null } = { stopMsMax: STOP_MS_MAX },
): Promise<void> {
  const { log, always } = createLogs(name)
  const onFatal = (error: unknown): void => {
    const text = describe(error)
    const mount = changedMount()?.message ?? ''
    always(
      'error',
      error instanceof PlannedRestart ? PLANNED_EXIT : 'exiting after a fatal error',
      {
        error: text,
        ...(!text.includes(mount) && { cause: mount }),
      },
    )
    process.exit(EXIT.failed)
  }
  process.on('uncaughtException', onFatal)
  process.on('unhandledRejection', onFatal)
  const readers: (() => void)[] = []
  const onReload = (read: () => void): void => void readers.push(read)
  const stopping = untilStopRequested(always, () => {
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
    running = await start({ log, onFatal, onReload, unlessStopped })
  } catch (error) {
    always('error', 'refuses to start', { reason: describe(error) })
    process.exit(isTransient(error) ? EXIT.transient : EXIT.refused)
  }
  const reason = await stopping
  always('info', 'stopping', { reason })
  const giveUp = (): void => {
    always('warn', 'shutdown timed out: exiting')
    process.exit(EXIT.stopped)
  }
  if (stopMsMax !== null) setTimeout(giveUp, stopMsMax).unref()
  await running.stop()
  always('info', 'stopped')
  process.exit(EXIT.stopped)
}

/**
 * Resolves with the reason at the first stop signal, or when a parent process is gone. SIGHUP
 * requests a reload, as is usual for daemons. A closing terminal also sends SIGHUP, and a process
 * that was started in it then stops.
 */
function untilStopRequested(log: Log, reload: () => void): Promise<string> {
  return new Promise(resolve => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => resolve(signal))
    // Under nohup, a service manager or a supervisor, no standard stream is a terminal.
    const hadTerminal = [0, 1, 2].some(isatty)
    process.on('SIGHUP', async () => {
      if (hadTerminal) await sleep(HANGUP_MS)
      if (hadTerminal && !hasTerminal()) resolve('its terminal was closed')
      else reload()
    })
    process.stdout.on('error', () => undefined) // the reader may be gone
    const watched = [process.env.SHARDGLASS_SUPERVISOR, process.env.SHARDGLASS_STARTER]
      .map(Number)
      .filter(pid => Number.isInteger(pid) && pid > 0)
    if (watched.length === 0) return
    const beat = startHeartbeats()
    const stop = every(WATCH_MS, () => {
      beat()
      if (watched.every(isAlive)) return
      stop()
      resolve('the parent process exited')
    })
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

/** An error in one line, with its causes. The stack is included only for bugs. */
export function describe(error: unknown): string {
  if (!(error instanceof Error)) {
    // An error of a library's own class arrives from a worker thread as a plain object.
    return typeof error === 'object' ? inspect(error, { breakLength: Infinity }) : String(error)
  }
  const cause = error.cause === undefined ? '' : ` (because: ${describe(error.cause)})`
  const isFault = error instanceof TypeError || error instanceof InvariantError
  const place = isFault ? ` ${error.stack?.split('\n').slice(1, 4).join(' ').trim()}` : ''
  return `${error.message}${cause}${place}`
}
