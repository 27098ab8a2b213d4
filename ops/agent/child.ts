// Keeps one child process of the agent alive, and passes on its output.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { crashCount, NO_CRASHES, withCrash } from '../../server/process/crash-streak.ts'
import { describe, EXIT } from '../../server/process/lifecycle.ts'
import type { Log } from '../../server/process/log.ts'
import { OBSTACLES, type Obstacle } from '../../server/shardmaster/fleet/report.ts'

export type ChildOptions = {
  readonly name: string
  /** Called for each start, so that a restart uses the newest addresses. */
  readonly command: () => readonly string[]
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  readonly log: Log
  readonly print: (line: string) => void
  readonly onExit: () => void
}

const RESTART_MS = [200, 600, 1_000, 2_000, 5_000]
/** After a failed start, by exit code. */
const RESTART_MS_BY_CODE = new Map<number | null, readonly number[]>([
  [EXIT.transient, [2_000, 5_000, 10_000]],
  [EXIT.refused, [2_000, 5_000, 15_000, 60_000]],
])
/** A process that has run this long is restarted without backoff. */
const STEADY_MS = 10_000
/** A process ends by itself within 3 s of SIGTERM, unless it is stuck. */
const KILL_AFTER_MS = 5_000
/** Log lines, as text or JSON, already have a time and the process's name. */
const LOG_LINE = /^(?:\d{4}-\S+Z \S+ (?:error|warn|info|debug) |\{"time":)/
/** How Node and LMDB name each obstacle in the error that a process logs last. */
const SIGNS: Readonly<Record<Obstacle, RegExp>> = {
  port: /\bEADDRINUSE\b/,
  io: /\bEIO\b|Input\/output error/,
  'read-only': /\bEROFS\b|read-only file system/i,
}

/** The pause before a restart, after this many quick exits in a row. */
export function restartDelayMs(code: number | null, quickExits: number): number {
  const delays = RESTART_MS_BY_CODE.get(code) ?? RESTART_MS
  return delays[Math.min(quickExits, delays.length - 1)] ?? 0
}

export class Child {
  /** The command of the latest start. */
  startedAs: readonly string[] = []
  private crashes = NO_CRASHES
  private readonly options: ChildOptions
  private process: ChildProcess | null = null
  private ended: Promise<void> = Promise.resolve()
  private restartTimer: NodeJS.Timeout | undefined
  private quickExits = 0
  private startedAt = 0
  private lastObstacle: Obstacle | null = null
  private isStopping = false

  /** Starts the process. */
  constructor(options: ChildOptions) {
    this.options = options
    this.start()
  }

  /** Falls to 0 after 15 minutes without one. */
  get uncleanExits(): number {
    return crashCount(this.crashes, Date.now())
  }

  /** The cause of the last exit, if it is a known one and the process has not run steadily since. */
  get obstacle(): Obstacle | null {
    const isSteady = this.isRunning && performance.now() - this.startedAt >= STEADY_MS
    return isSteady ? null : this.lastObstacle
  }

  get isRunning(): boolean {
    return this.process !== null
  }

  /** Passes on SIGHUP. An operator may have fixed a file, so a pending restart happens at once. */
  reload(): void {
    if (this.process !== null) this.process.kill('SIGHUP')
    else if (!this.isStopping) this.start()
  }

  /** Restarts the process if it would now get other arguments. */
  restartIfOutdated(): void {
    if (this.options.command().join() !== this.startedAs.join()) this.restart()
  }

  restart(): void {
    this.process?.kill('SIGTERM')
  }

  /** Resolves when the process has ended. */
  async stop(): Promise<void> {
    const { process, options } = this
    if (!this.isStopping) process?.kill('SIGTERM')
    this.isStopping = true
    clearTimeout(this.restartTimer)
    const killer = setTimeout(() => {
      options.log('warn', 'killing a process that did not stop', { process: options.name })
      process?.kill('SIGKILL')
    }, KILL_AFTER_MS)
    await this.ended
    clearTimeout(killer)
  }

  private start(): void {
    const { name, command, cwd, env, log, print } = this.options
    clearTimeout(this.restartTimer)
    this.startedAs = command()
    const [program = '', ...args] = this.startedAs
    this.startedAt = performance.now()
    const child = spawn(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.process = child
    let lastLine = ''
    child.on('error', error => {
      lastLine = describe(error)
    })
    // The streams are missing if the system has run out of file descriptors.
    for (const input of [child.stdout, child.stderr].filter(Boolean)) {
      createInterface({ input }).on('line', line => {
        lastLine = line
        print(LOG_LINE.test(line) ? line : `${new Date().toISOString()} ${name} ${line}`)
      })
    }
    log('info', 'started a process', { process: name, pid: child.pid ?? null })
    this.ended = new Promise(resolve => {
      child.on('close', (code, signal) => {
        this.process = null
        resolve()
        if (performance.now() - this.startedAt >= STEADY_MS) this.quickExits = 0
        if (!this.isStopping) this.restartLater(code, signal, lastLine)
      })
    })
  }

  private restartLater(code: number | null, signal: string | null, lastLine: string): void {
    const { name, log, onExit } = this.options
    const isRefusal = code === EXIT.refused || code === EXIT.transient
    const hasReason = isRefusal || code === EXIT.failed
    this.lastObstacle = OBSTACLES.find(one => hasReason && SIGNS[one].test(lastLine)) ?? null
    // SIGTERM itself ends a process that has not installed its handler yet.
    const isClean = code === EXIT.stopped || signal === 'SIGTERM'
    // Waiting for a port is no crash, and must leave no alert behind once the port is free.
    if (!isClean && this.lastObstacle !== 'port') this.crashes = withCrash(this.crashes, Date.now())
    const restartMs = restartDelayMs(code, this.quickExits++)
    const fields = { process: name, restartMs }
    if (isRefusal) log('error', 'a process refuses to start', { ...fields, lastLine })
    else log('warn', 'a process exited', { ...fields, exit: signal ?? code })
    this.restartTimer = setTimeout(() => this.start(), restartMs)
    onExit()
  }
}
