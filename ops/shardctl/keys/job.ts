// Runs a command so that it can be stopped with all its descendants. Normally it gets its own
// process group. Node can only create one along with a new session, which would take the terminal
// away from programs such as sudo and ssh; so at a terminal the command stays in our group, and
// `ps` finds its descendants.

import { type ChildProcess, type SpawnOptions, spawn, spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { exitCodeOfSignal, invocation } from '../../../server/process/invocation.ts'
import { poll } from '../../../server/process/poll.ts'
import { say } from '../session.ts'

/** The exit code of shells for a command that did not start. */
const NOT_STARTED = 127
const POLL_MS = 50
/**
 * A shell script that reads the job's pid, and kills the job if its input then closes without a
 * second line, which means that shardctl itself was killed.
 */
const WATCHDOG = 'read job && { read line || kill -s KILL -- "$job"; }'

export class Job {
  /** The exit code of the command itself. */
  readonly exited: Promise<number>
  /** False if the command could not be started. */
  readonly hasStarted: boolean
  private readonly isGroup = !hasTerminal()
  private readonly watchdog = spawn('/bin/sh', ['-c', WATCHDOG], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  /** The processes to signal, as pids for kill(2), where a process group is negative. */
  private targets: readonly number[] = []

  constructor(command: string, args: readonly string[], env: NodeJS.ProcessEnv) {
    // Ignore watchdog errors, so that the job also runs on a system without a shell.
    this.watchdog.on('error', () => undefined).stdin?.on('error', () => undefined)
    try {
      const child = start(command, args, { env, detached: this.isGroup })
      this.exited = exitCodeOf(child)
      if (child.pid !== undefined) this.targets = [this.isGroup ? -child.pid : child.pid]
    } catch (error) {
      // Node emits only the most common errors as events, and throws the others.
      this.exited = Promise.resolve(notStarted(error))
    }
    this.hasStarted = this.targets.length > 0
    this.watchdog.stdin?.write(`${this.targets.join()}\n`)
  }

  /** Signals the job's processes. Returns whether any was left to receive the signal. */
  signal(signal: NodeJS.Signals | 0): boolean {
    const targets = this.isGroup ? this.targets : withDescendants(this.targets)
    this.targets = targets.filter(target => kill(target, signal))
    return this.targets.length > 0
  }

  /** Waits for all processes to exit, and kills those that are left after `graceMs`. */
  async drain(graceMs: number): Promise<void> {
    await poll(() => !this.signal(0), Boolean, { intervalMs: POLL_MS, timeoutMs: graceMs })
    this.signal('SIGKILL')
  }

  /** Lets whatever is still running outlive shardctl. */
  disown(): void {
    this.watchdog.stdin?.end('\n')
  }
}

/** Starts the command in shardctl's folder and with its standard streams. */
function start(command: string, args: readonly string[], options: SpawnOptions): ChildProcess {
  if (invocation().isProcess) return spawn(command, args, { ...options, stdio: 'inherit' })
  const { cwd, stdin, stdout, stderr } = invocation()
  const child = spawn(command, args, { ...options, cwd, stdio: 'pipe' })
  stdin.pipe(child.stdin).on('error', () => undefined) // the command need not read its input
  child.stdout.pipe(stdout, { end: false })
  child.stderr.pipe(stderr, { end: false })
  return child
}

function exitCodeOf(child: ChildProcess): Promise<number> {
  return new Promise(resolve => {
    child.on('error', error => resolve(notStarted(error)))
    child.on('close', (code, signal) =>
      resolve(signal === null ? (code ?? 0) : exitCodeOfSignal(signal)),
    )
  })
}

function notStarted(error: unknown): number {
  const reason = error instanceof Error ? error.message : String(error)
  say(`shardctl: the command could not be started: ${reason}`)
  return NOT_STARTED
}

function hasTerminal(): boolean {
  if (!invocation().stdin.isTTY && !invocation().stderr.isTTY) return false
  try {
    closeSync(openSync('/dev/tty', 'r'))
    return true
  } catch {
    return false
  }
}

function withDescendants(pids: readonly number[]): readonly number[] {
  const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=', '-o', 'ppid='], { encoding: 'utf8' })
  const processes = [...(stdout ?? '').matchAll(/(\d+) +(\d+)/g)]
  const found = new Set(pids)
  for (const parent of found) {
    for (const [, pid, ppid] of processes) if (Number(ppid) === parent) found.add(Number(pid))
  }
  return [...found]
}

/** Sends a signal. Returns false if there is no such process, or it belongs to another user. */
function kill(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal)
  } catch {
    return false
  }
}
