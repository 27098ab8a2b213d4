// `npm run reset` and `shardglass reset`: removes the data of the stopped local cluster, and leaves
// unrelated files.

import { existsSync, readdirSync, rmdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parseFlags } from '../server/process/flags.ts'
import { describe } from '../server/process/lifecycle.ts'
import { guardOutput } from '../server/process/standard-output.ts'
import { agentsOf, MACHINES_FOLDER, servedMachines } from './machine/deploy/local-machines.ts'
import { localCluster } from './machine/local/defaults.ts'
import { LOCAL_CLUSTER_FLAGS } from './machine/local/flags.ts'
import { answeringNodes } from './machine/local/ports.ts'
import { applyLocalEnv } from './machine/local/variables.ts'
import { adoptLocalMachines } from './migrations/admin-folder.ts'

async function main(): Promise<void> {
  for (const warning of applyLocalEnv()) console.error(`reset: warning: ${warning}`)
  const { data } = parseFlags('reset', LOCAL_CLUSTER_FLAGS, process.argv.slice(2))
  if (typeof data === 'string') process.env.SHARDGLASS_DATA = data
  const cluster = localCluster()
  const { folder, nodes, services, files } = cluster
  adoptLocalMachines(folder)
  const agents = agentsOf(servedMachines(folder))
  const running = await answeringNodes([...nodes, ...services, ...agents])
  if (running.length > 0) {
    const names = running.map(({ name, port }) => `${name} ${port}`).join(', ')
    throw new Error(`the cluster is running (${names}); stop it first`)
  }
  if (!existsSync(folder)) {
    console.log(`there is no ${folder}/`)
    return
  }
  const besides = ['archive', 'dashboard', 'front', 'prometheus', 'prometheus.yml', MACHINES_FOLDER]
  const known = new Set([...nodes.map(({ name }) => name), ...besides])
  const stems = [...Object.values(files), cluster.log].map(file => basename(file))
  const isOurs = (name: string): boolean =>
    known.has(name) || stems.some(stem => name === stem || name.startsWith(`${stem}.`))
  const entries = readdirSync(folder)
  for (const name of entries.filter(isOurs)) {
    rmSync(join(folder, name), { recursive: true, force: true })
  }
  const others = entries.filter(name => !isOurs(name))
  if (others.length === 0) rmdirSync(folder)
  const left = others.length === 0 ? '' : `; kept unrelated files: ${others.join(', ')}`
  console.log(`removed the data of the local cluster in ${folder}/${left}`)
}

guardOutput(detail => console.error(`reset: ${detail}`))
try {
  await main()
} catch (error) {
  console.error(`reset: ${describe(error)}`)
  process.exitCode = 1
}
