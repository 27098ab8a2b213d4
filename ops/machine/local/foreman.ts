// Runs a Procfile under foreman, and leaves no process behind when it is stopped.

import { type ChildProcess, spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { every } from '../../../server/process/aligned-timer.ts'
import { HEARTBEAT_VARIABLE } from '../../../server/process/heartbeat.ts'
import { createLogs } from '../../../server/process/log.ts'
import { isEnvNotice, type OutputLine, parseLifeSign, parseOutput } from './output.ts'
import { ProcfileWatchdog } from './procfile-watchdog.ts'
import { isWatchdogOn, WATCHDOG_TICK_MS } from './watchdog.ts'

/** The package's root folder, found from this file's location in dist/. */
export const ROOT = resolve(fileURLToPath(import.meta.url), '../../../../..')

const POLL_MS = 500
/**
 * The time allowed for stopping, after which the whole process group is killed. It is a little more
 * than the 4 s that ops/supervise.sh gives each process.
 */
const STOP_MS_MAX = 4_700

/**
 * Starts foreman in its own process group, so that Ctrl-C reaches only this process and is
 * forwarded exactly once.
 */
export function startForeman(
  folder: string,
  variables: NodeJS.ProcessEnv,
  onLine: (line: OutputLine) => void = ({ text }) => console.log(text),
): ChildProcess {
  const script = createRequire(import.meta.url).resolve('foreman/nf.js')
  const own = { SHARDGLASS_STARTER: String(process.pid), [HEARTBEAT_VARIABLE]: 'yes' }
  const env = { ...process.env, ...variables, ...own }
  // Foreman calls the deprecated util._extend; silence the warning.
  const args = [
    '--disable-warning=DEP0060',
    script,
    '--procfile',
    join(folder, 'Procfile'),
    // Give foreman an empty env file: `.env` is already applied, and foreman's parser would misread
    // `export` and override our variables.
    '--env',
    '/dev/null',
    'start',
  ]
  const foreman = spawn(process.execPath, args, {
    env,
    cwd: folder,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  process.stdout.on('error', () => undefined) // keep running if the reader of our output exits
  const ownLines = new PassThrough()
  const { log } = createLogs('supervisor', env, [], ownLines)
  const watchdog = new ProcfileWatchdog(foreman.pid ?? 0, log)
  if (isWatchdogOn(env)) {
    const stopWatching = every(WATCHDOG_TICK_MS, () => watchdog.tick())
    foreman.on('close', stopWatching)
  }
  for (const input of [foreman.stdout, foreman.stderr, ownLines]) {
    createInterface({ input }).on('line', line => {
      const life = parseLifeSign(line)
      if (life !== null) watchdog.onLifeSign(life.name, life.sign)
      else if (!isEnvNotice(line)) onLine(parseOutput(line, new Date()))
    })
  }
  return foreman
}

/**
 * Stops foreman on a signal, or when the parent process exits. Resolves to the exit code once
 * foreman and its descendants are gone.
 */
export function stopOnSignal(foreman: ChildProcess): Promise<number> {
  return new Promise((resolve, reject) => {
    let isStopping = false
    let killer: NodeJS.Timeout | null = null
    const stop = (): void => {
      if (isStopping) return
      isStopping = true
      console.log('\nstopping …')
      foreman.kill('SIGINT')
      killer = setTimeout(() => endGroup(foreman), STOP_MS_MAX)
    }
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop)
    const parent = process.ppid
    const watch = setInterval(() => {
      if (process.ppid !== parent) stop() // npm, or the terminal, is gone
    }, POLL_MS)
    foreman.on('error', reject)
    foreman.on('close', () => {
      clearInterval(watch)
      if (killer !== null) clearTimeout(killer)
      endGroup(foreman)
      console.log(isStopping ? 'stopped' : 'the cluster exited unexpectedly; see above')
      resolve(isStopping ? 0 : 1)
    })
  })
}

function endGroup({ pid }: ChildProcess): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL')
  } catch {
    // the group has already exited
  }
}
