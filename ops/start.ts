// `npm start` and `shardglass start`: runs the local cluster. Checks the folder and the ports, runs
// the Procfile under foreman, prints the welcome screen, and stops every process on Ctrl-C.

import { rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { checkFlags, type GivenFlags, readFlags } from '../server/process/flags.ts'
import { describe } from '../server/process/lifecycle.ts'
import { refuseIfTaken } from './machine/local/conflicts.ts'
import { type LocalCluster, localCluster } from './machine/local/defaults.ts'
import { START_FLAGS } from './machine/local/flags.ts'
import { ROOT, startForeman, stopOnSignal } from './machine/local/foreman.ts'
import { logFileWriter } from './machine/local/log-file.ts'
import type { OutputLine } from './machine/local/output.ts'
import { ensureSecrets } from './machine/local/setup.ts'
import { applyLocalEnv } from './machine/local/variables.ts'

/** The folder in which the `shardglass` command was called; undefined under `npm start`. */
const SHARDGLASS_HOME = process.env.SHARDGLASS_HOME || undefined
const COMMAND = SHARDGLASS_HOME === undefined ? 'npm start' : 'npx shardglass start'

async function main(): Promise<void> {
  process.chdir(SHARDGLASS_HOME ?? ROOT)
  for (const warning of applyLocalEnv()) console.error(`${COMMAND}: warning: ${warning}`)
  const given = readFlags(COMMAND, START_FLAGS, process.argv.slice(2))
  const { data, logs, machines, basePort } = checkFlags(START_FLAGS, given)
  const logSettings = logSettingsOf(given)
  const isQuiet = !logs && Object.keys(logSettings).length === 0
  if (typeof data === 'string') process.env.SHARDGLASS_DATA = data
  const cluster = localCluster()
  if (machines !== undefined) {
    const { runMachines } = await import('./machine/deploy/local-machines.ts')
    const { adoptLocalMachines } = await import('./migrations/admin-folder.ts')
    adoptLocalMachines(cluster.folder)
    const options = { data: cluster.folder, count: machines, basePort, isQuiet, logSettings }
    return runMachines(options)
  }
  if (basePort !== undefined) throw new Error('--base-port needs --machines')
  await refuseIfTaken(cluster, COMMAND)
  ensureSecrets(cluster)
  writeFileSync(cluster.loading, '', { mode: 0o600 })
  const variables = {
    ...logSettings,
    SHARDGLASS_DATA: resolve(cluster.folder), // the Procfile runs in another folder
    SHARDGLASS_LOADING: resolve(cluster.loading),
  }
  if (isQuiet) console.log('Starting the local cluster …')
  const foreman = startForeman(ROOT, variables, printer(cluster, isQuiet))
  const stopped = stopOnSignal(foreman)
  const isOver = (): boolean => foreman.exitCode !== null || foreman.signalCode !== null
  // These are imported only now, so that the nodes need not wait for them.
  const { untilFirstGroupsServe } = await import('./machine/local/first-groups.ts')
  await untilFirstGroupsServe(cluster, isOver)
  rmSync(cluster.loading, { force: true })
  const { announce } = await import('./machine/local/announce.ts')
  await Promise.race([stopped, announce(cluster, { isOver, command: COMMAND, isQuiet })])
  process.exitCode = await stopped
}

/**
 * The log settings as variables for the child processes. Setting any of them turns off quiet mode.
 */
function logSettingsOf(given: GivenFlags): NodeJS.ProcessEnv {
  const settings = {
    SHARDGLASS_LOG_LEVEL: given.get('logLevel')?.text,
    SHARDGLASS_LOG_FORMAT: given.get('logFormat')?.text,
  }
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value))
}

function printer({ log }: LocalCluster, isQuiet: boolean): (line: OutputLine) => void {
  const keep = logFileWriter(log, error => {
    console.error(`cannot write ${log}: ${describe(error)}`)
  })
  return ({ text, notice }) => {
    keep(text)
    const shown = isQuiet ? notice : text
    if (shown !== null) console.log(shown)
  }
}

try {
  await main()
} catch (error) {
  console.error(`${COMMAND}: ${describe(error)}`)
  process.exitCode = 1
}
