// Keeps one child process of the agent alive, and passes on its output. It is restarted when it
// exits, and killed first if it hangs.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { every } from '../../../server/process/aligned-timer.ts'
import { HEARTBEAT_VARIABLE, lifeSignIn } from '../../../server/process/heartbeat.ts'
import { Inquiry } from '../../../server/process/inquiry.ts'
import { describe, EXIT, STOP_MS_MAX } from '../../../server/process/lifecycle.ts'
import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Log } from '../../../server/process/log.ts'
import { PLANNED_EXIT } from '../../../server/process/planned-restart.ts'
import { sampleProcess } from '../local/process-sample.ts'
import { isWatchdogOn, logHang, WATCHDOG_TICK_MS, Watchdog } from '../local/watchdog.ts'
import { type Exit, Exits, obstacleIn } from './exits.ts'
import { API_DRAIN, type HostMessage, type HostOrder } from './host-protocol.ts'

export type ChildOptions = {
  readonly name: string
  /** Called for each start, so that a restart uses the newest addresses. */
  readonly command: () => readonly string[]
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  readonly log: Log
  readonly print: (line: string) => void
  readonly onExit: (exit: Exit) => void
  /** Such a process is killed sooner when it is stopped or blocked. */
  readonly isStateless?: boolean
  /** Given for a host process, which has a protocol of its own. */
  readonly onMessage?: (message: HostMessage, socket?: ListeningSocket) => void
}

const RESTART_MS = [200, 600, 1_000, 2_000, 5_000]
/** After a failed start, by exit code. */
const RESTART_MS_BY_CODE = new Map<number | null, readonly number[]>([
  [EXIT.transient, [2_000, 5_000, 10_000]],
  [EXIT.refused, [2_000, 5_000, 15_000, 60_000]],
])
/** A process ends by itself within 3 s of SIGTERM, unless it is stuck. */
const KILL_AFTER_MS = 5_000
/** A host first drains its API port. */
const KILL_HOST_AFTER_MS = API_DRAIN.maxMs + STOP_MS_MAX + 1_000
/** Log lines, as text or JSON, already have a time and the process's name. */
const LOG_LINE = /^(?:\d{4}-\S+Z \S+ (?:error|warn|info|debug) |\{"time":)/

/** The pause before a restart, after this many quick exits in a row. */
export function restartDelayMs(code: number | null, quickExits: number): number {
  const delays = RESTART_MS_BY_CODE.get(code) ?? RESTART_MS
  return delays[Math.min(quickExits, delays.length - 1)] ?? 0
}

export class Child {
  /** The command of the latest start. */
  startedAs: readonly string[] = []
  readonly exits = new Exits()
  /** Null for a host, and between two runs. */
  inquiry: Inquiry | null = null
  private readonly options: ChildOptions
  private process: ChildProcess | null = null
  private watchdog: Watchdog | null = null
  private ended: Promise<void> = Promise.resolve()
  private restartTimer: NodeJS.Timeout | undefined
  private quickExits = 0
  private isStopping = false

  /** Starts the process. */
  constructor(options: ChildOptions) {
    this.options = options
    this.start()
  }

  /** An order that cannot be sent is lost with the process, whose exit follows. */
  send(order: HostOrder): void {
    this.process?.send(order, () => undefined)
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
    if (!this.isStopping) this.process?.kill('SIGTERM')
    this.isStopping = true
    clearTimeout(this.restartTimer)
    const patienceMs = this.options.onMessage === undefined ? KILL_AFTER_MS : KILL_HOST_AFTER_MS
    const killer = setTimeout(() => this.kill(), patienceMs)
    await this.ended
    clearTimeout(killer)
  }

  kill(): void {
    this.options.log('warn', 'killing a process that did not stop', { process: this.options.name })
    this.process?.kill('SIGKILL')
  }

  /** Kills the process if it hangs. Its exit then counts as a crash. */
  tickWatchdog(): void {
    const { name, log } = this.options
    const [pid, reason] = [this.process?.pid, this.watchdog?.tick() ?? null]
    if (pid === undefined || reason === null) return
    logHang(log, { process: name, pid, reason })
    this.process?.kill('SIGKILL')
  }

  private start(): void {
    const { name, command, cwd, log, print, onMessage } = this.options
    const env = { ...this.options.env, [HEARTBEAT_VARIABLE]: 'yes' }
    clearTimeout(this.restartTimer)
    this.startedAs = command()
    const [program = '', ...args] = this.startedAs
    this.exits.onRunning()
    const child = spawn(program, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    if (onMessage === undefined) this.inquiry = new Inquiry(child)
    else child.on('message', onMessage)
    this.process = child
    const stopWatching = this.watch(child)
    let lastLine = ''
    child.on('error', error => {
      lastLine = describe(error)
    })
    // The streams are missing if the system has run out of file descriptors.
    for (const input of [child.stdout, child.stderr]) {
      if (!input) continue
      createInterface({ input }).on('line', line => {
        if (lifeSignIn(line) !== null) return this.watchdog?.onHeartbeat()
        lastLine = line
        print(LOG_LINE.test(line) ? line : `${new Date().toISOString()} ${name} ${line}`)
      })
    }
    log('info', 'started a process', { process: name, pid: child.pid ?? null })
    this.ended = new Promise(resolve => {
      child.on('close', (code, signal) => {
        this.process = null
        this.inquiry = null
        stopWatching()
        resolve()
        if (this.exits.isSteady) this.quickExits = 0
        if (this.isStopping) this.exits.onExit({ isClean: true, obstacle: this.exits.obstacle })
        else this.restartLater(code, signal, lastLine)
      })
    })
  }

  /** Returns a function that ends the watch. The timers of all children fire in one wake-up. */
  private watch({ pid }: ChildProcess): () => void {
    if (pid === undefined || !isWatchdogOn(this.options.env)) return () => {}
    this.watchdog = new Watchdog(() => sampleProcess(pid), this.options.isStateless)
    return every(WATCHDOG_TICK_MS, () => this.tickWatchdog())
  }

  private restartLater(code: number | null, signal: string | null, lastLine: string): void {
    const { name, log, onExit } = this.options
    const isRefusal = code === EXIT.refused || code === EXIT.transient
    const hasReason = isRefusal || code === EXIT.failed
    // SIGTERM itself ends a process that has not installed its handler yet.
    const isStopped = code === EXIT.stopped || signal === 'SIGTERM'
    const isClean = isStopped || (code === EXIT.failed && lastLine.includes(PLANNED_EXIT))
    const exit = { isClean, isRefusal, obstacle: hasReason ? obstacleIn(lastLine) : null }
    this.exits.onExit(exit)
    const restartMs = restartDelayMs(code, this.quickExits++)
    const fields = { process: name, restartMs }
    if (isRefusal)
      log('error', 'a process refuses to start', { ...fields, event: 'startRefused', lastLine })
    else log('warn', 'a process exited', { ...fields, exit: signal ?? code })
    this.restartTimer = setTimeout(() => this.start(), restartMs)
    onExit(exit)
  }
}
