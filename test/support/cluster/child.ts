// A program under test as a child process that can be killed and started again. Shardglass's own
// programs exit when this process is gone, however that happened.

import { type ChildProcess, spawn } from 'node:child_process'
import { join, resolve } from 'node:path'

export const ROOT = resolve(import.meta.dirname, '../../..')

/** The command for a program below the dist/ of `root`. */
export function built(program: string, flags: readonly string[], root = ROOT): readonly string[] {
  return [process.execPath, join(root, 'dist', program), ...flags]
}

const IGNORE_SET_PRIORITY = `import os from 'node:os'
import { syncBuiltinESMExports } from 'node:module'
os.setPriority = () => {}
syncBuiltinESMExports()`

/**
 * The environment for an archive that a test waits for. At its own low priority it would get a tenth
 * of the CPU that the test's busy process gets.
 */
export const SAME_PRIORITY = {
  NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import="data:text/javascript,${encodeURIComponent(IGNORE_SET_PRIORITY)}"`,
}

export class Child {
  readonly name: string
  /** What it printed, over all its starts. */
  output = ''
  /** `code N` or the signal of its last exit; null while it runs. */
  ended: string | null = null
  private readonly outputLengthMax: number
  private process: ChildProcess | null = null
  private exit = Promise.resolve(-1)

  constructor(name: string, outputLengthMax = Number.POSITIVE_INFINITY) {
    this.name = name
    this.outputLengthMax = outputLengthMax
  }

  get pid(): number | undefined {
    return this.process?.pid
  }

  get isRunning(): boolean {
    return this.process !== null
  }

  run(
    [program = '', ...args]: readonly string[],
    env: NodeJS.ProcessEnv = {},
    { detached = false, cwd = process.cwd() } = {},
  ): this {
    if (this.isRunning) throw new Error(`${this.name} is already running`)
    const child = spawn(program, args, {
      env: { ...process.env, ...env, SHARDGLASS_SUPERVISOR: String(process.pid) },
      detached,
      cwd,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.process = child
    this.ended = null
    const keep = (text: unknown): void => {
      this.output = `${this.output}${text}`.slice(-this.outputLengthMax)
    }
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', keep)
    child.on('error', keep)
    this.exit = new Promise(done => {
      child.on('close', (code, signal) => {
        this.process = null
        this.ended = signal ?? `code ${code}`
        done(code ?? -1)
      })
    })
    return this
  }

  signal(signal: NodeJS.Signals): void {
    this.process?.kill(signal)
  }

  /** Resolves when the process is gone. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.signal(signal)
    await this.exit
  }

  /** Resolves when no process runs, with the exit code; -1 after a signal. */
  gone(): Promise<number> {
    return this.exit
  }
}
