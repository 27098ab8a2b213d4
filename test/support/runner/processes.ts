// Runs test processes side by side. Each has its own process group, so that whatever it starts ends
// with it, also when the run is interrupted.

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { stripVTControlCharacters } from 'node:util'

export type Ending = { readonly code: number | null; readonly isTimedOut: boolean }
export type Run = Ending & { readonly output: string }

type RunOptions = {
  readonly cwd: string
  readonly env?: NodeJS.ProcessEnv
  readonly timeoutMs: number
  /** Ends the process as soon as this holds for its output so far. */
  readonly isEnough?: (output: string) => boolean
  /** Stops the process now and then, as a busy machine would. */
  readonly hasPauses?: boolean
}

/** Longer pauses depose leaders so often that none lasts long enough to replace a voter. */
const PAUSE_MS_MAX = 300
const BETWEEN_PAUSES_MS_MAX = 2_000

const running = new Set<number | undefined>()

export function runNode(args: readonly string[], options: RunOptions): Promise<Run> {
  const child = spawn(process.execPath, args, {
    cwd: options.cwd,
    env: { ...process.env, ...options.env, NODE_ENV: 'test', FORCE_COLOR: '0' },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  running.add(child.pid)
  if (options.hasPauses) void pauseUntilExit(child)
  let output = ''
  let isTimedOut = false
  const timer = setTimeout(() => {
    isTimedOut = true
    killGroup(child.pid)
  }, options.timeoutMs)
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      output += stripVTControlCharacters(chunk)
      if (options.isEnough?.(output)) killGroup(child.pid)
    })
  }
  child.on('exit', () => killGroup(child.pid)) // its children may hold the pipes open
  return new Promise(done => {
    child.on('close', code => {
      clearTimeout(timer)
      running.delete(child.pid)
      done({ output, code, isTimedOut })
    })
  })
}

/** Leaves its children alone: SIGCONT would wake those that the test has frozen. */
async function pauseUntilExit(child: ChildProcess): Promise<void> {
  do {
    await sleep(Math.random() * BETWEEN_PAUSES_MS_MAX, null, { ref: false })
    child.kill('SIGSTOP')
    await sleep(Math.random() * PAUSE_MS_MAX, null, { ref: false })
  } while (child.kill('SIGCONT'))
}

/** Process groups do not get the terminal's Ctrl-C. */
export function killRunsOnExit(): void {
  process.on('exit', () => running.forEach(killGroup))
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))
}

/** Works through `items` in order, `jobs` at a time. `job` counts from 0. */
export async function inParallel<Item>(
  items: readonly Item[],
  jobs: number,
  work: (item: Item, job: number) => Promise<void>,
): Promise<void> {
  const waiting = items.values()
  const workers = Array.from({ length: jobs }, async (_, job) => {
    for (const item of waiting) await work(item, job)
  })
  await Promise.all(workers)
}

function killGroup(pid: number | undefined): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // the group is empty already
  }
}
