// Runs a Procfile under foreman, and leaves no process behind when it is stopped.

import { type ChildProcess, spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { type OutputLine, parseOutput } from './output.ts'

/** The package's folder: above the built files. */
export const ROOT = resolve(fileURLToPath(import.meta.url), '../../../..')

const POLL_MS = 500
/** The supervisors give their processes 4 s; after this nothing is waited for. */
const STOP_MS_MAX = 4_700

/** In a process group of its own: a Ctrl-C of the terminal reaches us alone, and we pass on one. */
export function startForeman(
  folder: string,
  variables: NodeJS.ProcessEnv,
  onLine: (line: OutputLine) => void = ({ text }) => console.log(text),
): ChildProcess {
  const script = createRequire(import.meta.url).resolve('foreman/nf.js')
  const env = { ...process.env, ...variables, SHARDGLASS_STARTER: String(process.pid) }
  // It calls util._extend, of which Node warns for every start.
  const args = [
    '--disable-warning=DEP0060',
    script,
    '--procfile',
    join(folder, 'Procfile'),
    // Its reader misreads `export` and overrides our variables: `.env` has been applied already.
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
  process.stdout.on('error', () => undefined) // the processes outlive a reader of the log
  for (const input of [foreman.stdout, foreman.stderr]) {
    createInterface({ input }).on('line', line => {
      if (!line.includes('Loaded ENV /dev/null')) onLine(parseOutput(line, new Date()))
    })
  }
  return foreman
}

/** Resolves to the exit code once foreman and all below it are gone. A daemon outlives its login session. */
export function stopOnSignal(foreman: ChildProcess, { isDaemon = false } = {}): Promise<number> {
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
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, stop)
    process.on('SIGHUP', isDaemon ? () => {} : stop)
    const parent = process.ppid
    const watch = setInterval(() => {
      if (!isDaemon && process.ppid !== parent) stop() // npm, or the terminal, is gone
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
    // nobody is left: as it should be
  }
}
