// Prints the welcome screen when the Procfile is run without `npm start`, as by `foreman start`.
// The dashboard's supervisor starts this program, which exits once it has printed the screen.

import { describe, isAlive } from '../server/process/lifecycle.ts'
import { announce } from './machine/local/announce.ts'
import { localCluster } from './machine/local/defaults.ts'
import { ensureSecrets } from './machine/local/setup.ts'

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
