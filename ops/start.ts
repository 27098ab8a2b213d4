// `npm start` and `shardglass start`: the local cluster from the Procfile. Checks folder and ports, runs
// the Procfile under foreman, says what is up and what to try, and on Ctrl-C leaves no process behind.

import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseFlags } from '../server/process/flags.ts'
import { describe } from '../server/process/lifecycle.ts'
import { JOINING, type LocalCluster, localCluster } from './local/defaults.ts'
import { LOCAL_CLUSTER_FLAGS } from './local/flags.ts'
import { refuseIfTaken } from './local/neighbours.ts'
import { unreadyNodes } from './local/ports.ts'
import { ensureSecrets } from './local/setup.ts'

const POLL_MS = 500
/** The supervisors give their processes 4 s; after this nothing is waited for. */
const STOP_MS_MAX = 4_700

/** On a slow machine, or where a group does not start, the others need not wait longer. */
const LOADING_MS_MAX = 20_000
const LOADING_POLL_MS = 250

/** The folder with the Procfile: above the built files. */
const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..', '..')
/** Set by `shardglass`: the folder where it was called. */
const SHARDGLASS_HOME = process.env.SHARDGLASS_HOME || undefined
const COMMAND = SHARDGLASS_HOME === undefined ? 'npm start' : 'npx shardglass start'

async function main(): Promise<void> {
  process.chdir(SHARDGLASS_HOME ?? ROOT)
  const { data } = parseFlags(COMMAND, LOCAL_CLUSTER_FLAGS, process.argv.slice(2))
  if (typeof data === 'string') process.env.SHARDGLASS_DATA = data
  const cluster = localCluster()
  await refuseIfTaken(cluster, COMMAND)
  ensureSecrets(cluster)
  writeFileSync(cluster.loading, '', { mode: 0o600 })
  const foreman = startForeman(cluster)
  const stopped = stopOnSignal(foreman)
  const isOver = (): boolean => foreman.exitCode !== null || foreman.signalCode !== null
  await firstServe(cluster, isOver)
  rmSync(cluster.loading, { force: true })
  // Only now: it takes as long to load as a node.
  const { announce } = await import('./local/announce.ts')
  await Promise.race([stopped, announce(cluster, { isOver, command: COMMAND })])
  process.exitCode = await stopped
}

/**
 * Until the shardmasters and the groups that join by themselves have a replica that is ready. A dozen
 * processes that load at once on a few cores all take the same time, and hold up elections; keys need
 * these alone.
 */
async function firstServe({ nodes }: LocalCluster, isOver: () => boolean): Promise<void> {
  const gids = [0, ...JOINING]
  const first = nodes.filter(({ gid }) => gids.includes(gid))
  while (!isOver() && performance.now() < LOADING_MS_MAX) {
    const unready = await unreadyNodes(first)
    const ready = new Set(first.filter(node => !unready.includes(node)).map(({ gid }) => gid))
    if (ready.size === gids.length) return
    await sleep(LOADING_POLL_MS)
  }
}

/** In a process group of its own: a Ctrl-C of the terminal reaches us alone, and we pass on one. */
function startForeman({ folder, loading }: LocalCluster): ChildProcess {
  const script = createRequire(import.meta.url).resolve('foreman/nf.js')
  const env = {
    ...process.env,
    SHARDGLASS_DATA: resolve(folder), // the Procfile runs in another folder
    SHARDGLASS_STARTER: String(process.pid),
    SHARDGLASS_LOADING: resolve(loading),
  }
  // It calls util._extend, of which Node warns for every start.
  const args = ['--disable-warning=DEP0060', script, '--procfile', join(ROOT, 'Procfile'), 'start']
  return spawn(process.execPath, args, {
    env,
    cwd: ROOT,
    detached: true,
    stdio: ['ignore', 'inherit', 'inherit'],
  })
}

/** Resolves to the exit code once foreman and all below it are gone. */
function stopOnSignal(foreman: ChildProcess): Promise<number> {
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
    // nobody is left: as it should be
  }
}

try {
  await main()
} catch (error) {
  console.error(`${COMMAND}: ${describe(error)}`)
  process.exitCode = 1
}
