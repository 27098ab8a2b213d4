// Prints the welcome screen of `npm start` where the Procfile runs without it, as under `foreman
// start`. The dashboard's supervisor starts it, and it exits once the cluster is announced.

import { describe, isAlive } from '../server/process/lifecycle.ts'
import { announce } from './local/announce.ts'
import { localCluster } from './local/defaults.ts'
import { ensureSecrets } from './local/setup.ts'

const WATCH_MS = 250

const supervisor = Number(process.env.SHARDGLASS_SUPERVISOR ?? process.ppid)
const isOver = (): boolean => !isAlive(supervisor)
setInterval(() => isOver() && process.exit(), WATCH_MS).unref()
try {
  const cluster = localCluster()
  ensureSecrets(cluster)
  await announce(cluster, { isOver, command: 'npm start', isQuiet: false })
} catch (error) {
  console.error(`cannot print the login link: ${describe(error)}`)
  process.exitCode = 1
}
